package cli

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/display"
)

// From "picket init" until the first failover, each command ends with a hint about the next step. Hints are
// printed only to a terminal, because scripts parse stdout.

// toleratesNodeFailure reports whether a cluster with the given number of nodes, and the witness in s if there
// is one, keeps quorum when one node fails.
func toleratesNodeFailure(nodes int, s control.Status) bool {
	return nodes >= 3 || nodes == 2 && s.Witness != nil
}

// renderNextStep renders a hint, followed by its commands on separate lines.
func renderNextStep(text string, commands ...string) string {
	out := hangingLine("", bold("Next:")+" "+text) + "\n"
	for _, c := range commands {
		out += "  " + display.Printable(c) + "\n"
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

// prepareNextJoinHint returns the next step after a successful join. If the cluster needs another node, it creates a
// join token for that node, as init does for the second one. started is true if the join has started this
// node's daemon.
func (r *runner) prepareNextJoinHint(cmd *cobra.Command, res config.JoinResult, started bool) string {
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

// leaderWaitTimeout limits how long join waits for the new daemon, which it needs only to choose a hint.
const leaderWaitTimeout = 10 * time.Second

// waitForLeader polls until the daemon returns a status that comes from the leader. It returns an empty status
// after an error or a timeout.
func (r *runner) waitForLeader(ctx context.Context) control.Status {
	ctx, cancel := context.WithTimeout(ctx, leaderWaitTimeout)
	defer cancel()
	for {
		s, err := r.client().Status(ctx)
		if err != nil { // Under systemd the socket would be open by now, so no daemon has been started.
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

// hintAfterStatus returns a hint about what a new cluster still lacks: nodes, a configuration, or a first
// failover test. It suggests the test only for a healthy cluster, because otherwise the status already says
// what to do.
func (r *runner) hintAfterStatus(ctx context.Context, s control.Status) string {
	switch {
	case s.Shadow || s.LacksLeaderOrQuorum():
		return ""
	case s.Revision == 0 && !toleratesNodeFailure(len(s.PossibleVoters()), s):
		return "\n" + addNodeHint()
	case s.Revision == 0:
		return "\n" + createConfigHint()
	}
	at := slices.IndexFunc(s.Groups, func(g control.GroupStatus) bool { return g.Is(state.GroupRunning) })
	hasDevice := slices.ContainsFunc(s.Nodes, func(n control.NodeStatus) bool { return len(n.Fence) > 0 || n.Watchdog != nil })
	if at < 0 || hasDevice || s.State != control.StateOK || s.Survives == nil || !s.Survives.AnyOne {
		return "" // A cluster with fence devices is tested with drills, which the status already suggests.
	}
	if len(s.Lately) > 0 || !r.isNewlyConfigured(ctx) {
		return ""
	}
	g := s.Groups[at]
	return "\n" + renderNextStep(fmt.Sprintf("failover has not been tested yet. At a time when %s can be interrupted, power off %s and watch from another node:",
		display.Line(g.Name), display.Line(g.Owner)), "picket status --watch")
}

// isNewlyConfigured reports whether the cluster has only one configuration revision and that revision is less
// than a day old. The status remembers incidents for a day, so it then covers the cluster's entire history.
func (r *runner) isNewlyConfigured(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, quickQueryTimeout)
	defer cancel()
	revisions, err := r.client().ConfigHistory(ctx)
	return err == nil && len(revisions) == 1 && r.now().Sub(revisions[0].Applied) < 24*time.Hour
}
