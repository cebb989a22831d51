package cli

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/internal/api/operate"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/display"
)

// restartTimeout limits the wait for the new daemon process to respond, and then separately the wait for it to
// announce itself.
const restartTimeout = 15 * time.Second

func (r *runner) reloadCommand() *cobra.Command {
	var asJSON, unitsOnly bool
	c := &cobra.Command{
		Use:     "reload",
		GroupID: "act",
		Short:   "Load a changed node configuration or an upgraded binary in place",
		Long: `Replaces this node's daemon with the installed picket binary and loads the current node
configuration. No resources are stopped or moved, and the process keeps its PID.

The new binary first checks all of the node's files. If it finds an error, the command reports
it with the line number and the running daemon continues unchanged. Reloads on different nodes
run one at a time. Before the daemon is replaced, it transfers leadership if it is the leader,
and sends any changed links to the other nodes. The command returns when the new process has
announced itself to the cluster or, if the node had no quorum before the reload, as soon as the
new process responds.

Sending SIGHUP to the daemon also reloads it, but only this command updates the systemd unit
of a picket that was installed without a package.

Exit codes: 0 the new daemon is running, 1 the daemon did not come back or did not rejoin the
cluster, 2 the node configuration is invalid, 3 no daemon, or this node runs groups and has no
quorum, or it cannot transfer its leadership, 4 refused.`,
		Args: exactArgs(),
		RunE: wrapRunErrors(func(cmd *cobra.Command, _ []string) error {
			err := r.updateSystemdUnits(cmd.Context(), unitsOnly)
			if unitsOnly {
				return err
			}
			if err != nil { // The daemon also works under an older unit, so the reload continues.
				r.notef("warning: %v", err)
			}
			before, err := r.client().Status(cmd.Context())
			if err != nil {
				return err
			}
			a, err := r.sendOperation(cmd, control.Operation{Kind: operate.Reload})
			if err != nil {
				return err
			}
			after, err := r.waitForRestart(cmd.Context(), before)
			if err != nil {
				return err
			}
			if err := r.printResult(asJSON, a, display.Printable(a.Text)); err != nil {
				return err
			}
			if !hasNewIncarnation(before, after) {
				if before.State == control.StateNoQuorum {
					r.notef("The new daemon is running. This node had no quorum before the reload; to see whether it has now, run: picket status")
					return nil
				}
				r.notef("The new daemon has not announced itself yet, because that requires quorum. See: picket status")
				return exitCode(control.ExitDegraded)
			}
			if u := after.Upgrade; u != nil {
				r.notef("note: %s; %s", u.Text, u.Action)
			}
			return nil
		}),
	}
	addJSONFlag(c, &asJSON)
	c.Flags().BoolVar(&unitsOnly, "units-only", false, "for package scripts: remove unit files that override the packaged units, without reloading the daemon")
	_ = c.Flags().MarkHidden("units-only")
	return c
}

// updateSystemdUnits brings the systemd units up to date and prints the resulting notes. It does nothing if the
// command addresses a daemon with a non-default socket.
func (r *runner) updateSystemdUnits(ctx context.Context, installed bool) error {
	if r.hooks.Units == nil || r.paths.Socket != config.DefaultSocket {
		return nil
	}
	notes, err := r.hooks.Units(ctx, installed)
	for _, note := range notes {
		r.notef("note: %s", note)
	}
	return err
}

// localNodeStatus returns the entry in s for the node that produced s.
func localNodeStatus(s control.Status) control.NodeStatus {
	if i := slices.IndexFunc(s.Nodes, func(n control.NodeStatus) bool { return n.Name == s.Node }); i >= 0 {
		return s.Nodes[i]
	}
	return control.NodeStatus{}
}

// hasNewIncarnation reports whether the local node announced a new daemon process to the cluster between the
// two statuses.
func hasNewIncarnation(before, after control.Status) bool {
	i := localNodeStatus(after).Incarnation
	return i != "" && i != localNodeStatus(before).Incarnation
}

// waitForRestart waits up to restartTimeout for the new daemon process to respond, and then as long again for
// it to announce itself to the cluster. An announcement requires quorum, so it does not wait for one if the
// node had no quorum before.
func (r *runner) waitForRestart(ctx context.Context, before control.Status) (control.Status, error) {
	var restarted *control.Status
	for end := time.Now().Add(restartTimeout); ; {
		reqCtx, cancel := context.WithTimeout(ctx, 2*time.Second)
		s, err := r.client().Status(reqCtx)
		cancel()
		if err == nil && !s.Started.Equal(before.Started) {
			if restarted == nil {
				end = time.Now().Add(restartTimeout)
			}
			restarted = &s
			if hasNewIncarnation(before, s) || before.State == control.StateNoQuorum {
				return s, nil
			}
		}
		if time.Now().After(end) {
			if restarted != nil {
				return *restarted, nil
			}
			return control.Status{}, fmt.Errorf("the daemon was replaced but has not responded within %v; check its log on this node: journalctl -u picket",
				restartTimeout)
		}
		if !bounded.Sleep(ctx, 50*time.Millisecond) {
			return control.Status{}, ctx.Err()
		}
	}
}
