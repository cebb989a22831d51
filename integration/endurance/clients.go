package main

import (
	"context"
	"math/rand/v2"
	"os/exec"

	"github.com/picket-ha/picket/integration/harness"
	"github.com/picket-ha/picket/integration/netlab"
)

// clientSteps are programs that use a daemon, most of them badly. One runs at a time, so they weigh the same all along.
func clientSteps(bed *harness.Testbed) []step {
	shell := func(line string, codes ...int) func(context.Context, *rand.Rand) error {
		return func(ctx context.Context, r *rand.Rand) error {
			return runOnNode(ctx, bed, pick(r, measuredNodes), codes, "sh", "-c", line)
		}
	}
	steps := []step{
		{"follower killed", 2, shell("timeout -s KILL 2 picket events --follow --since 1s >/dev/null", 137)},
		{"follower never read", 1, shell("timeout -s KILL 8 picket events --follow --json --since 2m | sleep 8", 0)},
	}
	if _, err := exec.LookPath("curl"); err != nil {
		return steps
	}
	const halfRequest = "curl -s -m 1 --unix-socket /run/picket/picket.sock -H 'Content-Type: application/json' " +
		"-H 'Content-Length: 999' -d '{' http://picket/v1/operate"
	return append(steps,
		step{"request abandoned", 2, shell(halfRequest, 28)}, // curl's code for its time-out
		step{"scrape", 2, func(ctx context.Context, r *rand.Rand) error {
			return runOnNode(ctx, bed, netlab.Client, []int{0},
				"curl", "-sSf", "-m", "5", "--noproxy", "*", "-o", "/dev/null", "http://"+metricsAddr(pick(r, measuredNodes))+"/metrics")
		}})
}
