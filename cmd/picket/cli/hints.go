package cli

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/config"
	"github.com/picket-ha/picket/cmd/picket/control"
)

// From init to the first takeover each command ends with the next one. That is for terminals alone: scripts read stdout.

// toleratesNodeFailure reports whether that many nodes survive the loss of one.
func toleratesNodeFailure(nodes int, s control.Status) bool {
	return nodes >= 3 || nodes == 2 && s.Witness != nil
}

// renderNextStep says a step, and its commands on lines of their own.
func renderNextStep(text string, commands ...string) string {
	out := hangingLine("", bold("Next:")+" "+text) + "\n"
	for _, c := range commands {
		out += "  " + sanitize(c) + "\n"
	}
	return out
}

func addNodeHint() string {
	return renderNextStep("to tolerate a node failure, the cluster needs three nodes, or two nodes and a witness (picket witness use). To add a node, run:",
		"picket token create")
}

func createConfigHint() string {
	return renderNextStep("configure the first service. Specify an unused address as its virtual IP and, optionally, its systemd unit:",
		"picket config new ADDRESS [UNIT] >cluster.yaml")
}

// hintAfterJoin invites the third node, as init does the second. started says that this node's daemon is on its way.
func (r *runner) hintAfterJoin(cmd *cobra.Command, res config.JoinResult, started bool) string {
	var s control.Status
	if started {
		s = r.waitForLeader(cmd.Context())
	}
	switch {
	case toleratesNodeFailure(res.Nodes, s) && s.Leader != "" && s.Revision == 0 && !s.Shadow:
		return createConfigHint()
	case toleratesNodeFailure(res.Nodes, s):
		return renderNextStep("check that all nodes are online:", "picket status")
	case s.Leader != "":
		if a, err := r.sendOperation(cmd, control.Operation{Kind: "token-create"}); err == nil {
			return renderJoinInstructions(a.JoinCommand)
		}
	}
	return addNodeHint()
}

// leaderWaitTimeout bounds the wait of a join for its daemon, which only serves to say what is next.
const leaderWaitTimeout = 10 * time.Second

// waitForLeader returns the status once it is the leader's, or an empty one.
func (r *runner) waitForLeader(ctx context.Context) control.Status {
	ctx, cancel := context.WithTimeout(ctx, leaderWaitTimeout)
	defer cancel()
	for {
		s, err := r.client().Status(ctx)
		if err != nil { // under systemd the socket is open by now: nobody has started a daemon
			return control.Status{}
		}
		if s.Source == control.SourceLeader {
			return s
		}
		time.Sleep(100 * time.Millisecond)
	}
}

func hintAfterApply(dryRun bool) string {
	if dryRun {
		return hangingLine("", bold("Next:")+" to apply the configuration, rerun the command without --dry-run.")
	}
	return renderNextStep("check the result:", "picket status")
}

// hintAfterStatus says what a new cluster lacks: nodes, a cluster file, or a first takeover. While something else is wrong,
// status has said what to do.
func (r *runner) hintAfterStatus(ctx context.Context, s control.Status) string {
	switch {
	case s.Shadow || s.Leaderless():
		return ""
	case s.Revision == 0 && !toleratesNodeFailure(len(s.Nodes), s):
		return "\n" + addNodeHint()
	case s.Revision == 0:
		return "\n" + createConfigHint()
	}
	at := slices.IndexFunc(s.Groups, func(g control.GroupStatus) bool { return g.State == "running" })
	hasDevice := slices.ContainsFunc(s.Nodes, func(n control.NodeStatus) bool { return len(n.Fence) > 0 || n.Watchdog != nil })
	if at < 0 || hasDevice || s.State != control.StateOK || s.Survives == nil || !s.Survives.AnyOne {
		return "" // devices have their drills, which status asks for
	}
	if len(s.Lately) > 0 || !r.isNewlyConfigured(ctx) {
		return ""
	}
	g := s.Groups[at]
	return "\n" + renderNextStep(fmt.Sprintf("failover has not been tested yet. At a time when %s can be interrupted, power off %s and watch from another node:",
		sanitizeLine(g.Name), sanitizeLine(g.Owner)), "picket status --watch")
}

// isNewlyConfigured reports whether the cluster has its first file, and for less than the day that status remembers.
func (r *runner) isNewlyConfigured(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, quickQueryTimeout)
	defer cancel()
	revisions, err := r.client().ConfigHistory(ctx)
	return err == nil && len(revisions) == 1 && r.now().Sub(revisions[0].Applied) < 24*time.Hour
}
