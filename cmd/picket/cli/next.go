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

// enough reports whether that many nodes survive the loss of one.
func enough(nodes int, s control.Status) bool { return nodes >= 3 || nodes == 2 && s.Witness != nil }

// nextStep says a step, and its commands on lines of their own.
func nextStep(text string, commands ...string) string {
	out := hanging("", bold("Next:")+" "+text) + "\n"
	for _, c := range commands {
		out += "  " + printable(c) + "\n"
	}
	return out
}

func nextNode() string {
	return nextStep("to tolerate a node failure, the cluster needs three nodes, or two nodes and a witness (picket witness use). To add a node, run:",
		"picket token create")
}

func nextFile() string {
	return nextStep("configure the first service. Specify an unused address as its virtual IP and, optionally, its systemd unit:",
		"picket config new ADDRESS [UNIT] >cluster.yaml")
}

// afterJoin invites the third node, as init does the second. started says that this node's daemon is on its way.
func (r *runner) afterJoin(cmd *cobra.Command, res config.JoinResult, started bool) string {
	var s control.Status
	if started {
		s = r.awaitLeader(cmd.Context())
	}
	switch {
	case enough(res.Nodes, s) && s.Leader != "" && s.Revision == 0 && !s.Shadow:
		return nextFile()
	case enough(res.Nodes, s):
		return nextStep("check that all nodes are online:", "picket status")
	case s.Leader != "":
		if a, err := r.send(cmd, control.Operation{Kind: "token-create"}); err == nil {
			return renderInvitation(a.JoinCommand)
		}
	}
	return nextNode()
}

// leaderWait bounds the wait of a join for its daemon, which only serves to say what is next.
const leaderWait = 10 * time.Second

// awaitLeader returns the status once it is the leader's, or an empty one.
func (r *runner) awaitLeader(ctx context.Context) control.Status {
	ctx, cancel := context.WithTimeout(ctx, leaderWait)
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

func afterApply(dryRun bool) string {
	if dryRun {
		return hanging("", bold("Next:")+" to apply the configuration, rerun the command without --dry-run.")
	}
	return nextStep("check the result:", "picket status")
}

// afterStatus says what a new cluster lacks: nodes, a cluster file, or a first takeover. While something else is wrong,
// status has said what to do.
func (r *runner) afterStatus(ctx context.Context, s control.Status) string {
	switch {
	case s.Shadow || s.Leaderless():
		return ""
	case s.Revision == 0 && !enough(len(s.Nodes), s):
		return "\n" + nextNode()
	case s.Revision == 0:
		return "\n" + nextFile()
	}
	at := slices.IndexFunc(s.Groups, func(g control.GroupStatus) bool { return g.State == "running" })
	hasDevice := slices.ContainsFunc(s.Nodes, func(n control.NodeStatus) bool { return len(n.Fence) > 0 || n.Watchdog != nil })
	if at < 0 || hasDevice || s.State != control.StateOK || s.Survives == nil || !s.Survives.AnyOne {
		return "" // devices have their drills, which status asks for
	}
	if len(s.Lately) > 0 || !r.isFirstDay(ctx) {
		return ""
	}
	g := s.Groups[at]
	return "\n" + nextStep(fmt.Sprintf("failover has not been tested yet. At a time when %s can be interrupted, power off %s and watch from another node:",
		plain(g.Name), plain(g.Owner)), "picket status --watch")
}

// isFirstDay reports whether the cluster has its first file, and for less than the day that status remembers.
func (r *runner) isFirstDay(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, warningTimeout)
	defer cancel()
	files, err := r.client().ConfigHistory(ctx)
	return err == nil && len(files) == 1 && r.now().Sub(files[0].Applied) < 24*time.Hour
}
