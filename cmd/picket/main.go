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
	"github.com/picket-ha/picket/internal/lazyregexp"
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

// commitLength is the number of digits of the commit ID in a version. The Makefile uses the same number, so that
// nodes built from one commit report one version, however they were built.
const commitLength = 9

// pseudoVersion matches the version that the go command assigns to a commit without a tag, and captures the commit.
var pseudoVersion = lazyregexp.New(`[-.]\d{14}-([0-9a-f]{12})(\+.*)?$`)

// versionFromBuild returns the version of a binary whose version was not set through the linker. source is the
// version of the source tree, and info, which may be nil, is what the go command recorded in the binary.
//
// A pseudo-version contributes only its commit, because its number derives from the previous tag and not from
// the version under development. A released module is identified by its tag, and has no record of its commit.
func versionFromBuild(source string, info *debug.BuildInfo) string {
	if info == nil {
		return source
	}
	commit, modified := "", false
	for _, s := range info.Settings {
		switch s.Key {
		case "vcs.revision":
			commit = s.Value
		case "vcs.modified":
			modified = s.Value == "true"
		}
	}
	if m := pseudoVersion.FindStringSubmatch(info.Main.Version); m != nil && commit == "" {
		commit = m[1]
	}
	if commit == "" {
		if release, ok := strings.CutPrefix(info.Main.Version, "v"); ok {
			return release
		}
		return source
	}
	version := source + "+g" + commit[:min(len(commit), commitLength)]
	if modified {
		version += ".dirty"
	}
	return version
}
