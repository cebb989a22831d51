package daemon

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/node"
)

// installedBinary returns the path of the program that a reload executes. It is the path by which this process
// was started, with links unresolved, so that a reload follows a symbolic link that an upgrade has changed.
func installedBinary() (string, error) {
	if filepath.IsAbs(os.Args[0]) {
		return os.Args[0], nil
	}
	if p, err := exec.LookPath(os.Args[0]); err == nil {
		return filepath.Abs(p)
	}
	return os.Executable()
}

// checkTimeout bounds the trial run of the new program before a reload.
const checkTimeout = 15 * time.Second

// newBinaryCheckFunc returns a function that runs "daemon --check" with the installed binary and returns that binary's
// version. It passes the number of entry kinds that the Raft log may contain, because a program that supports
// fewer would exit on the first unknown entry, and its node would be fenced.
func newBinaryCheckFunc(binary string, p config.Paths) node.ReloadTrial {
	return func(ctx context.Context, logKinds int) (string, error) {
		ctx, cancel := context.WithTimeout(ctx, checkTimeout)
		defer cancel()
		cmd := exec.CommandContext(ctx, binary, "daemon", "--check", "--log-kinds", strconv.Itoa(logKinds),
			"--config", p.ConfigPath, "--state-dir", p.StateDir, "--socket", p.Socket)
		cmd.WaitDelay = time.Second
		stdout, stderr := bounded.Head{Limit: 4096}, bounded.Head{Limit: 4096}
		cmd.Stdout, cmd.Stderr = &stdout, &stderr
		err := cmd.Run()
		switch {
		case ctx.Err() != nil:
			return "", fmt.Errorf("%s daemon --check did not finish within %v", binary, checkTimeout)
		case err != nil && strings.TrimSpace(stderr.String()) != "":
			return "", fmt.Errorf("%s", strings.TrimPrefix(strings.TrimSpace(stderr.String()), "picket: "))
		case err != nil:
			return "", fmt.Errorf("%s daemon --check: %w", binary, err)
		}
		version, _, _ := strings.Cut(strings.TrimSpace(stdout.String()), "\n")
		return version, nil
	}
}

// CheckCanStart verifies that this program could start the node, and returns the program's version. It reads every file
// that a start reads before the node joins the cluster. It leaves nothing behind and does not depend on a
// running daemon. logKinds is the state.RequiredLogKinds of the running daemon's Raft log, or 0 if no daemon is
// running.
func CheckCanStart(p config.Paths, logKinds int) (string, error) {
	if known := state.RequiredLogKinds(state.Format); logKinds > known {
		return "", fmt.Errorf("this binary (%s) %s: it supports %d kinds of Raft log entries, but the log may contain %d",
			node.Version, node.LogTooNewMessage, known, logKinds)
	}
	if logKinds > 0 && logKinds < state.RequiredLogKinds(state.OldestWorkingFormat) {
		return "", fmt.Errorf("picket %s cannot replace a daemon in place while the cluster has the log format of a release before %s. "+
			"Either install picket %[2]s on all nodes and run \"picket upgrade finalize\" first, or stop picket on all nodes, "+
			"install this version on all of them and start them again, which interrupts the services", node.Version, state.OldestWorkingVersion())
	}
	return node.Version, node.CheckFiles(p)
}
