package main

import (
	"context"
	"math/rand/v2"
	"os/exec"

	"github.com/picket-ha/picket/integration/harness"
	"github.com/picket-ha/picket/integration/netlab"
)

// clientSteps returns steps that act as clients of a daemon, most of them badly behaved. Only one runs at a
// time, so their load is constant throughout the run.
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
		step{"request abandoned", 2, shell(halfRequest, 28)}, // curl's exit code for a timeout
		step{"scrape", 2, func(ctx context.Context, r *rand.Rand) error {
			return runOnNode(ctx, bed, netlab.Client, []int{0},
				"curl", "-sSf", "-m", "5", "--noproxy", "*", "-o", "/dev/null", "http://"+metricsAddr(pick(r, measuredNodes))+"/metrics")
		}})
}
