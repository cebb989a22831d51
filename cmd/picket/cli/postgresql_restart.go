package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/api/operate"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/resources/postgresql"
)

// restartResult is the JSON output of "picket postgresql restart".
type restartResult struct {
	changeResult
	// Order lists the nodes in the order of their restarts.
	Order []ids.Node `json:"order"`
}

// rollingRestart restarts the servers of a database one at a time. It keeps no state in the cluster, so an interrupted
// run leaves nothing to clean up.
type rollingRestart struct {
	*runner
	cmd                             *cobra.Command
	pendingOnly, switchover, dryRun bool
	acceptLoss                      bool
	node                            string
	timeout                         time.Duration

	db      database
	servers postgresql.Comparison
}

func (r *runner) postgresqlRestartCommand() *cobra.Command {
	var asJSON bool
	x := rollingRestart{runner: r, timeout: defaultWaitTimeout}
	c := &cobra.Command{
		Use:   "restart [GROUP] [--pending] [--node NODE] [--switchover] [--dry-run]",
		Short: "Restart the servers one at a time",
		Long: `Restarts the standbys of GROUP and then its primary, and waits after each restart until all
replicas are in sync again. To lower max_connections or a similar limit, it restarts the primary
first. It refuses to begin if a server's configuration is invalid, and does not continue if a
server fails to return.

If the command is interrupted, run it again with --pending.
See docs/how-to/postgresql-settings.md.

Exit codes: 0 all servers were restarted, 4 the request was refused, 7 the timeout expired,
8 a server did not return, or the primary changed unexpectedly.`,
		Example: "  picket postgresql restart db --pending",
		Args:    atMostOneArg,
		RunE: wrapRunErrors(func(cmd *cobra.Command, args []string) (err error) {
			x.cmd = cmd
			if x.db, err = r.findDatabase(cmd.Context(), args); err != nil {
				return err
			}
			result, err := x.run(cmd.Context())
			if err != nil {
				return err
			}
			return r.printResult(asJSON, result, result.Text)
		}),
	}
	f := c.Flags()
	f.BoolVar(&x.pendingOnly, "pending", false, "restart only the servers that have pending changes")
	f.StringVar(&x.node, "node", "", "restart only the server on this `NODE`")
	f.BoolVar(&x.switchover, "switchover", false, "switch over to a restarted standby instead of restarting the primary in place")
	operate.AddAcceptLossFlag(f, &x.acceptLoss)
	f.BoolVar(&x.dryRun, "dry-run", false, "print the order of the restarts and change nothing")
	f.Var((*timeoutFlag)(&x.timeout), "timeout", "give up if one server takes longer than this `TIME`")
	addJSONFlag(c, &asJSON)
	return c
}

func (x *rollingRestart) run(ctx context.Context) (result restartResult, err error) {
	if result.Order, err = x.plan(ctx); err != nil {
		return result, err
	}
	order := strings.Join(ids.Strings(result.Order), ", then ")
	switch result.Changed = len(result.Order) > 0; {
	case !result.Changed:
		x.warnOfPendingRestarts()
		result.Text = "no restart is pending"
		return result, nil
	case x.dryRun:
		result.Text = "would restart " + order
		return result, nil
	}
	for _, node := range result.Order {
		if err := x.restart(ctx, node); err != nil {
			return result, err
		}
	}
	x.warnOfPendingRestarts()
	result.Text = fmt.Sprintf("restarted %s; the primary is %s", order, x.db.group.Owner)
	return result, nil
}

func (x *rollingRestart) warnOfPendingRestarts() {
	for _, s := range x.servers.Servers {
		if len(s.PendingRestart) > 0 {
			x.notef("warning: a restart is still pending on %s for %s; to restart that server, use --node", s.Node,
				display.Line(strings.Join(s.PendingRestart, ", ")))
		}
	}
}

// plan checks that the servers can be restarted, and returns the order.
func (x *rollingRestart) plan(ctx context.Context) ([]ids.Node, error) {
	g := x.db.group
	if x.node != "" && !slices.ContainsFunc(x.db.replicas, func(c control.CopyStatus) bool { return c.Node == x.node }) {
		return nil, control.Usage("%s is not a node of group %s", display.Line(x.node), g.Name)
	}
	if !g.Is(state.GroupRunning) {
		return nil, control.Refused(g.Reason.Code, fmt.Sprintf("group %s is %s", g.Name, g.State), "to see why, run: picket why "+g.Name)
	}
	var err error
	if x.servers, err = x.compareServers(ctx, x.db); err != nil {
		return nil, err
	}
	if err := x.refuseProblems(); err != nil {
		return nil, err
	}
	if err := x.await(ctx, func() string { return "" }); err != nil {
		return nil, err
	}
	order := append([]ids.Node{}, x.servers.RestartOrder(x.pendingOnly)...)
	order = slices.DeleteFunc(order, func(n ids.Node) bool { return !x.involves(n) })
	if x.node != "" {
		order = slices.Compact(order)
	}
	if x.switchover && x.servers.AwaitsPrimary(ids.Node(g.Owner)) {
		return nil, control.Refused("", "a switchover cannot lower max_connections or a similar limit", "omit --switchover")
	}
	if err := x.refuseLossySwitchover(ctx, order); err != nil {
		return nil, err
	}
	return order, x.refuseProblems()
}

// refuseLossySwitchover refuses the switchover before any server is restarted for it. If the primary does not answer, the move decides.
func (x *rollingRestart) refuseLossySwitchover(ctx context.Context, order []ids.Node) error {
	primary := ids.Node(x.db.group.Owner)
	if !x.switchover || x.acceptLoss || !slices.Contains(order, primary) {
		return nil
	}
	var loss string
	if err := x.askDatabase(ctx, x.db, string(primary), &loss, postgresql.RequestSwitchoverLoss, ""); err != nil || loss == "" {
		return nil
	}
	return operate.SwitchoverRefusal(ids.Resource(x.db.resource), primary, display.Line(loss))
}

// involves reports whether the command depends on a node's server. An asynchronous one must be named, so that its loss
// does not hold up the others.
func (x *rollingRestart) involves(n ids.Node) bool {
	isAsync := slices.ContainsFunc(x.db.replicas, func(c control.CopyStatus) bool { return c.Node == string(n) && c.Async })
	return x.node == "" && !isAsync || x.node == string(n)
}

func (x *rollingRestart) refuseProblems() error {
	var problems []string
	for _, s := range x.servers.Servers {
		if !x.involves(s.Node) {
			continue
		}
		if why := x.servers.RestartHazard(s.Node); why != "" {
			return control.Refused("", "no server is restarted with settings that have failed", display.Line(why))
		}
		problems = append(problems, serverProblems(s)...)
	}
	if len(problems) == 0 {
		return nil
	}
	return control.Refused("", "the servers cannot be restarted safely: "+display.Line(strings.Join(problems, "; ")),
		"fix the problem first, or restart a healthy server with --node")
}

// server returns the latest report of a node, or an empty one if the node has left the group.
func (x *rollingRestart) server(node ids.Node) postgresql.ServerReport {
	for _, s := range x.servers.Servers {
		if s.Node == node {
			return s
		}
	}
	return postgresql.ServerReport{}
}

// restart restarts one server, and waits until the database has recovered.
func (x *rollingRestart) restart(ctx context.Context, node ids.Node) (err error) {
	if err := x.refuseProblems(); err != nil {
		return err
	}
	before, primary := x.server(node), x.db.group.Owner
	// The checkpoints shorten the shutdown, during which commits wait. A standby can use only one that the primary has made.
	for _, n := range slices.Compact([]string{primary, string(node)}) {
		_ = x.askDatabase(ctx, x.db, n, nil, postgresql.RequestCheckpoint)
	}
	moves := before.Primary && x.switchover
	switch {
	case moves:
		x.notef("switching over from the primary on %s", node)
		_, err = x.sendOperation(x.cmd, control.Operation{Kind: "group-move", Group: x.db.group.Name, AcceptLoss: x.acceptLoss})
	case before.Primary:
		x.notef("restarting the primary on %s", node)
		_, err = x.sendOperation(x.cmd, control.Operation{Kind: "group-restart", Group: x.db.group.Name, Resource: x.db.resource})
	default:
		x.notef("restarting the standby on %s", node)
		err = x.askDatabase(ctx, x.db, string(node), nil, postgresql.RequestRestart, before.StartedAt)
	}
	if err != nil {
		return err
	}
	x.changed = true
	err = x.await(ctx, func() string {
		if x.server(node).StartedAt == before.StartedAt {
			return fmt.Sprintf("%s has not restarted yet", node)
		}
		for _, s := range x.servers.Servers {
			if before.Primary && x.involves(s.Node) && x.servers.AwaitsPrimary(s.Node) {
				return fmt.Sprintf("%s does not have the lowered limits yet", s.Node)
			}
		}
		return ""
	})
	if owner := x.db.group.Owner; err == nil && (owner != primary) != moves {
		return x.giveUp(control.ExitNotAchieved, "the primary is unexpectedly on "+owner)
	}
	return err
}

// restartFailurePatience is how long a replica may be reported as failed before a rolling restart gives up. It allows for
// two more attempts to start the server.
const restartFailurePatience = 12 * time.Second

// await polls until all servers have settled and missing returns "". It leaves the latest state in x.db and x.servers.
func (x *rollingRestart) await(ctx context.Context, missing func() string) error {
	began, healthyAt, shown := time.Now(), time.Now(), ""
	for {
		why := x.refresh(ctx)
		if why == "" {
			why = missing()
		}
		failed := slices.IndexFunc(x.db.replicas, func(c control.CopyStatus) bool { return c.State == "failed" && x.involves(ids.Node(c.Node)) })
		if failed < 0 {
			healthyAt = time.Now()
		}
		switch {
		case why == "":
			return nil
		case failed >= 0 && time.Since(healthyAt) > restartFailurePatience:
			replica := x.db.replicas[failed]
			return x.giveUp(control.ExitNotAchieved, replica.Node+": "+cmp.Or(x.server(ids.Node(replica.Node)).Error, replica.Text))
		case time.Since(began) >= x.timeout:
			return x.giveUp(control.ExitTimeout, fmt.Sprintf("timed out after %s: %s", formatAge(x.timeout), why))
		case why != shown && time.Since(began) > 5*progressDelay:
			shown = why
			x.notef("waiting: %s", display.Line(why))
		}
		if !bounded.Sleep(ctx, maxPollInterval) {
			return ctx.Err()
		}
	}
}

// refresh fetches the current state, and returns what has not settled, or "".
func (x *rollingRestart) refresh(ctx context.Context) string {
	db, err := x.findDatabase(ctx, []string{x.db.resource})
	if err == nil {
		x.db = db
		x.servers, err = x.compareServers(ctx, db)
	}
	switch {
	case err != nil:
		return err.Error()
	case db.status.Source != control.SourceLeader || !db.status.Quorum.OK:
		return "the cluster has no leader"
	case !db.group.Is(state.GroupRunning) || db.group.Pending != nil:
		return fmt.Sprintf("group %s has not settled: %s", db.group.Name, db.group.Reason.Text)
	}
	for i, s := range x.servers.Servers {
		switch replica := db.replicas[i]; {
		case !x.involves(s.Node):
		case s.Error != "":
			return fmt.Sprintf("%s: %s", s.Node, s.Error)
		case s.Applying:
			return fmt.Sprintf("%s is applying the cluster configuration", s.Node)
		case replica.Async && replica.State == "ready":
		case !replica.Complete || replica.State != "ready" || !s.Primary && !s.Streaming || s.Primary != (replica.Node == db.group.Owner):
			return fmt.Sprintf("%s is not in sync", s.Node)
		}
	}
	return ""
}

// giveUp ends the command with an exit code.
func (x *rollingRestart) giveUp(code int, why string) error {
	advice := "fix the problem, then run: picket postgresql restart " + x.db.group.Name + " --pending"
	for _, s := range x.servers.Servers {
		advice = cmp.Or(display.Line(x.servers.RestartHazard(s.Node)), advice)
	}
	x.printedError = control.Refused("", "no further server is restarted: "+display.Line(why), advice)
	x.notef("picket: %s", x.printedError)
	return exitCode(code)
}
