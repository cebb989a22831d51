package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/api/operate"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/report/headline"
)

const (
	// defaultDrainTimeout allows for the reboots of several nodes that are ahead in the queue.
	defaultDrainTimeout = 30 * time.Minute
	// confirmPatience is how long --no-wait still waits for the leader to establish which nodes are alive.
	confirmPatience = 10 * time.Second
	// interruptPatience is how long an interrupted drain waits for its last request, and again for the withdrawal.
	// Both must fit into interruptGrace.
	interruptPatience = 900 * time.Millisecond
)

// temporaryDrainRefusals lists the refusals that a drain waits out.
var temporaryDrainRefusals = []reason.Code{reason.DrainHeld, reason.UnsafeQuorum, reason.UnsafeWitness, reason.UnsafeFencing,
	reason.UnsafeUnconfirmed, reason.UnsafeGroup, reason.UnsafeReplica, reason.UnsafeMoving, reason.UnsafeUnknown,
	reason.RefusedMaintenance, reason.RefusedRevision, reason.StateDiverged}

func (r *runner) drainCommand() *cobra.Command {
	var asJSON bool
	d := drainer{op: control.Operation{Kind: operate.NodeDrain}, timeout: defaultDrainTimeout, notef: r.notef}
	c := &cobra.Command{
		Use:   "drain [NODE] [--timeout TIME] [--no-wait] [--keep] [--allow-down GROUP]",
		Short: "Wait until a node may go down, and move its groups away",
		Long: `Acquires the drain lock, which only one node can hold, and moves every group off NODE. NODE
defaults to this node. The lock is granted only if the cluster keeps its quorum without NODE, and
every group can run on another node that has an in-sync replica. The command waits for that, and
succeeds once the groups run elsewhere. You can then reboot or shut down NODE.

The lock is released when NODE is back and healthy after a reboot, or after a stop and a start of
picket, or when you run "picket node undrain". The lock of a successful drain never expires. If the
command fails or is interrupted, it withdraws its request. See docs/how-to/maintenance.md.

Exit codes: 0 the node is drained, 7 the timeout expired, 3 the timeout expired and the daemon or
the leader could not be reached, 4 the request was refused, 8 the drain began but was given up,
because a group could not run elsewhere or somebody undrained the node.`,
		Example: "  picket node drain && systemctl reboot",
		Args:    atMostOneArg,
		RunE: wrapRunErrors(func(cmd *cobra.Command, args []string) (err error) {
			if d.timeout == 0 {
				return control.Usage("--timeout must be longer than 0, because moving the groups takes time; to fail if the lock is not available now, use --no-wait")
			}
			if d.op.Node, err = optionalNodeArg(cmd, args); err != nil {
				return err
			}
			d.status, d.operate = r.client().Status, r.client().Operate
			a, code, err := d.run(cmd.Context())
			r.changed = a.Changed
			if code != 0 {
				r.printedError = err
				r.notef("picket: %s", err)
				return exitCode(code)
			} else if err != nil {
				return err
			}
			return r.printResult(asJSON, a, display.Printable(a.Text))
		}),
	}
	f := c.Flags()
	f.Var((*timeoutFlag)(&d.timeout), "timeout", "give up after this `TIME`")
	f.BoolVar(&d.noWait, "no-wait", false, "fail with exit code 4 if the lock cannot be granted now")
	f.BoolVar(&d.op.Keep, "keep", false, "keep the node drained after its return, until \"picket node undrain\"")
	f.StringSliceVar(&d.op.AllowDown, "allow-down", nil, "accept that this `GROUP` is down if no other node can run it (repeatable)")
	operate.AddAcceptLossFlag(f, &d.op.AcceptLoss)
	addJSONFlag(c, &asJSON)
	return c
}

func (r *runner) undrainCommand() *cobra.Command {
	var asJSON bool
	c := &cobra.Command{
		Use:   "undrain [NODE]",
		Short: "Release the drain lock of a node",
		Long: `Releases the drain lock if NODE holds it, so that NODE can run groups again and another node can
be drained. NODE defaults to this node. A node that is on standby stays on standby.

Do not undrain a node that is about to reboot, because another node could then go down with it.`,
		Args: atMostOneArg,
		RunE: wrapRunErrors(func(cmd *cobra.Command, args []string) error {
			node, err := optionalNodeArg(cmd, args)
			if err == nil && node == "" {
				ctx, cancel := requestContext(cmd)
				defer cancel()
				var s control.Status
				s, err = r.client().Status(ctx)
				node = s.Node
			}
			if err != nil {
				return err
			}
			a, err := r.sendOperation(cmd, control.Operation{Kind: operate.NodeUndrain, Node: node})
			if err != nil {
				return err
			}
			return r.printResult(asJSON, a, display.Printable(a.Text))
		}),
	}
	addJSONFlag(c, &asJSON)
	return c
}

// optionalNodeArg returns the node that args names, or "" if args is empty. An unset shell variable must not stand
// for this node.
func optionalNodeArg(cmd *cobra.Command, args []string) (string, error) {
	if len(args) == 0 {
		return "", nil
	}
	if args[0] == "" {
		return "", control.Usage("the name is empty; usage: %s", cmd.UseLine())
	}
	return args[0], nil
}

// drainer repeats a request to drain a node until the node is drained.
type drainer struct {
	// op is the request. If its Node is empty, the drainer asks the daemon for its name.
	op      control.Operation
	timeout time.Duration
	noWait  bool
	status  func(context.Context) (control.Status, error)
	operate func(context.Context, control.Operation) (control.Answer, error)
	notef   func(string, ...any)

	changed bool
}

// run drains the node. If it fails, it withdraws the request, and code is the exit code, or 0 if the error's own
// applies. Answer.Changed covers all requests, and is valid in either case.
func (d *drainer) run(ctx context.Context) (a control.Answer, code int, err error) {
	if a, code, err = d.poll(ctx); err != nil && d.op.Drain != 0 {
		d.withdraw(ctx)
	}
	a.Changed = d.changed
	return a, code, err
}

func (d *drainer) poll(ctx context.Context) (control.Answer, int, error) {
	start, shown := time.Now(), ""
	for pause := minPollInterval; ; pause = min(pause*3/2, maxPollInterval) {
		a, err := d.request(ctx)
		obstacle := &control.Error{}
		switch {
		case ctx.Err() != nil:
			return a, 0, ctx.Err()
		case err == nil && len(a.Waiting) == 0:
			return a, 0, nil
		case err == nil:
			why := a.Waiting[0].Reason
			obstacle = control.Refused(why.Code, why.Text, headline.Advice(why.Remedy()))
		case !errors.As(err, &obstacle):
			return a, 0, err
		case d.op.Drain != 0 && (obstacle.Code == string(reason.DrainSuspended) || obstacle.Code == string(reason.DrainEnded)):
			return a, control.ExitNotAchieved, d.giveUpError(obstacle)
		case obstacle.ExitCode() != control.ExitUnavailable && !slices.Contains(temporaryDrainRefusals, reason.Code(obstacle.Code)):
			return a, 0, err
		}
		elapsed := time.Since(start)
		if d.noWait && d.op.Drain == 0 && (obstacle.Code != string(reason.UnsafeUnconfirmed) || elapsed >= min(confirmPatience, d.timeout)) {
			return a, 0, obstacle
		}
		if elapsed >= d.timeout {
			e := *obstacle
			if e.Text = fmt.Sprintf("timed out after %s, and the node must not go down: %s", formatAge(elapsed), e.Text); e.Class != control.ClassRefused {
				return a, 0, &e
			}
			return a, control.ExitTimeout, &e
		}
		if key := string(obstacle.Class) + obstacle.Code; key != shown && elapsed >= progressDelay {
			shown = key
			d.notef("waiting: %s", display.Line(obstacle.Error()+" "+bracketReasonCode(obstacle.Code)))
		}
		if a.Changed {
			pause = minPollInterval
		}
		if !bounded.Sleep(ctx, min(pause, d.timeout-elapsed)) {
			return a, 0, ctx.Err()
		}
	}
}

// giveUpError explains why a drain that had begun has ended.
func (d *drainer) giveUpError(cause *control.Error) error {
	return control.Refused(cause.Code, d.op.Node+" must not go down: "+cause.Text, "to see why, run: picket events")
}

// request sends the request once. An interrupt does not abandon it immediately, because only its answer tells whether
// there is a drain to withdraw.
func (d *drainer) request(interrupted context.Context) (control.Answer, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(interrupted), requestTimeout)
	defer cancel()
	defer context.AfterFunc(interrupted, func() { time.AfterFunc(interruptPatience, cancel) })()
	if d.op.Node == "" {
		s, err := d.status(ctx)
		if err != nil {
			return control.Answer{}, err
		}
		d.op.Node = s.Node
	}
	if err := operate.Check(d.op); err != nil {
		return control.Answer{}, err
	}
	a, err := d.operate(ctx, d.op)
	if err != nil {
		return a, operate.ExplainUnknownOperation(err, d.op, "this node's daemon or the leader")
	}
	if d.changed = d.changed || a.Changed; a.Drain != nil {
		d.op.Drain = a.Drain.Entry
	}
	return a, nil
}

// withdraw gives up the drain for which the command was waiting, and tells the user if the node keeps the lock.
func (d *drainer) withdraw(interrupted context.Context) {
	limit := requestTimeout
	if interrupted.Err() != nil {
		limit = interruptPatience
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(interrupted), limit)
	defer cancel()
	switch a, err := d.operate(ctx, control.Operation{Kind: operate.NodeUndrain, Node: d.op.Node, Drain: d.op.Drain}); {
	case err != nil:
		d.notef("warning: %s may still hold the drain lock, because the request could not be withdrawn: %v", d.op.Node, err)
		d.notef("warning: an incomplete drain expires within a minute; check with picket status, and if necessary run: picket node undrain %s", d.op.Node)
	case a.Changed:
		d.notef("the drain of %s was withdrawn; groups that have moved stay where they are", d.op.Node)
	case a.Drain != nil && a.Drain.Node == d.op.Node:
		d.notef("warning: %s keeps the drain lock, because its drain was completed earlier; to release it, run: picket node undrain %[1]s", d.op.Node)
	}
}
