// Command picket is both the daemon and the command line of the picket high-availability cluster manager. This
// package only passes the process's arguments and signals to package cli, together with the hooks that connect
// the commands to a node.
package main

import (
	"context"
	"os"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/cli"
	"github.com/picket-ha/picket/internal/daemon"
	"github.com/picket-ha/picket/internal/daemon/bootstrap"
	"github.com/picket-ha/picket/internal/daemon/machine"
	"github.com/picket-ha/picket/internal/daemon/members"
	"github.com/picket-ha/picket/internal/daemon/node"
	"github.com/picket-ha/picket/packaging"
)

// heapSampleInterval is the number of allocated bytes between two samples of the heap profile. The runtime
// keeps a record for every sampled stack and size and never frees it, so the default of 512 KiB makes a busy
// daemon grow for hours.
const heapSampleInterval = 4 << 20

func main() {
	runtime.MemProfileRate = heapSampleInterval
	if code, ok := machine.RunKeeperIfRequested(os.Args); ok {
		os.Exit(code)
	}
	if code, ok := daemon.RunLauncherIfRequested(os.Args); ok {
		os.Exit(code)
	}
	if node.Version == node.DevVersion {
		info, _ := debug.ReadBuildInfo()
		node.Version = versionFromBuild(strings.TrimSpace(packaging.Version), info)
	}
	ctx := cli.WithSignalCancel(context.Background())
	cli.Exit(ctx, cli.Run(
		ctx,
		os.Args[1:],
		os.Stdin,
		os.Stdout,
		os.Stderr,
		cli.Hooks{
			Daemon:       daemon.Run,
			Check:        daemon.CheckCanStart,
			Units:        members.UpdateSystemdUnits,
			Init:         members.Init,
			Join:         members.Join,
			EndShadow:    members.RemoveShadowNode,
			Decisions:    node.SavedDecisions,
			Replay:       node.NewDecisionReplayer(node.Version),
			BrowserCA:    members.BrowserCA,
			StartWitness: members.StartWitnessUnit,
			Version:      node.Version,

			Bootstrap:       bootstrap.Run,
			BootstrapRecord: bootstrap.SecretRecord,
		},
	))
}
