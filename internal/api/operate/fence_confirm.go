package operate

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/report/status"
)

var fenceConfirm = Verb{
	Kind:   "fence-confirm",
	Object: "node",
	Check: func(op control.Operation) *control.Error {
		switch {
		case op.Confirm != op.Node:
			return control.Usage("fence confirm requires the node's name a second time: add --confirm %s", display.Truncate(op.Node, 80))
		case op.Reason == "":
			return control.Usage("fence confirm requires --reason: explain how you know that %s is off", display.Truncate(op.Node, 80))
		}
		return nil
	},
	Line: &Line{
		Parent: "fence",
		Use:    "confirm NODE",
		Short:  "Confirm manually that a node is off when fencing fails",
		Long: `Confirms that NODE is powered off, so that its groups can fail over. Your name, the time and
your reason are recorded in the Raft log. This command does not power anything off; to do that,
use "picket node fence NODE".

IF NODE IS STILL RUNNING, ITS DATA WILL BE DESTROYED: two nodes will write to the same disks
and use the same virtual IP. A node that does not respond is not necessarily off. Before you
confirm, do one of the following:

  - Check in person that the machine is off, or unplug its power cables.
  - Power it off at the PDU or in the hypervisor, and verify that it is off.

Keep the machine off until this command has completed.`,
		Example: `  picket fence confirm node2 --reason 'both power cables unplugged, rack 4'
  picket fence confirm node2 --confirm node2 --reason '...'      # in a script`,
		Flags: func(f Flags, op *control.Operation) func() error {
			f.StringVar(&op.Reason, "reason", "", "`TEXT` that explains how you know that the node is off")
			f.StringVar(&op.Confirm, "confirm", "", "confirm without a prompt by repeating the name of the `NODE`")
			return nil
		},
		Ask: func(op control.Operation) Question {
			return Question{
				Warning: fmt.Sprintf("If %s is still running, its data will be destroyed. Are you certain that it is powered off?", op.Node),
				Flags:   "you must pass --confirm " + op.Node + " and --reason 'how you know that it is off'",
				Reason:  "How do you know that it is off? ",
			}
		},
	},
	waits: fenceWaits,
	Run:   runFenceConfirm,
}

// runFenceConfirm records an operator's manual confirmation that a node is off. It requires the node's name a
// second time and a reason, and is refused while the node shows signs of life. The confirmation stays in the
// Raft log permanently.
func runFenceConfirm(ctx context.Context, r *Operations, op control.Operation) (control.Answer, error) {
	if op.Confirm != op.Node || strings.TrimSpace(op.Reason) == "" {
		return control.Answer{}, control.Usage("fence confirm requires --confirm %s and --reason", op.Node)
	}
	s := r.State()
	x := s.Node(ids.Node(op.Node))
	if x == nil {
		return control.Answer{}, cluster.RefusalError(reason.New(reason.RefusedUnknown, "what", "node", "name", op.Node))
	}
	var open *state.Fence
	for i := range s.Fences {
		if f := &s.Fences[i]; f.IsOpen() && f.Target.Node == x.Name {
			open = f
		}
	}
	// Signs of life from a later boot are irrelevant to the boot that is being fenced.
	if open == nil || open.Target.Boot == x.Up.Boot {
		if sign := r.Alive(ctx, x.Name); sign != "" {
			return control.Answer{}, cluster.RefusalError(reason.New(reason.RefusedAlive, "node", op.Node, "why", sign))
		}
		if sign := r.Outlived(ctx, x.Name); sign != "" && op.Typed {
			return control.Answer{}, control.Refused(string(reason.RefusedAlive),
				fmt.Sprintf("the kernel of %s responded recently although its daemon did not (%s), so the node may be disconnected but still running", x.Name, sign),
				fmt.Sprintf("power it off first; if you already have, run: picket fence confirm %s --confirm %s", x.Name, x.Name))
		}
	}
	if open == nil && s.IsMarkedForFencing(x.Name, x.Up.Boot) {
		return r.answerUnchanged(ctx, op, status.DescribeExistingFence(s, x)), nil
	}
	// A node whose groups have failed over without fencing is not being fenced, but others may still wait for its stop.
	if open == nil && slices.ContainsFunc(s.FormerOwners, func(f state.FormerOwner) bool { return f.Owner.Node == x.Name }) {
		intent := state.FenceIntent{Target: x.Up, Operator: operatorNameWithReason(op), Reason: reason.New(reason.OperatorFence, "why", op.Reason)}
		if _, err := r.Propose(ctx, intent); err != nil {
			return control.Answer{}, err
		}
		s = r.State()
		open = s.OpenFence(x.Name, x.Up.Boot)
	}
	if open == nil {
		return control.Answer{}, control.Refused(string(reason.RefusedOpen),
			fmt.Sprintf("%s is not being fenced, so there is nothing to confirm", op.Node), "see: picket fence history")
	}
	return r.commit(ctx, op, state.FenceConfirm{
		Fence:    open.ID,
		Evidence: state.Evidence{Kind: state.Human, Operator: op.Operator, Why: op.Reason},
	}, op.Node+" is manually confirmed down, and its groups are released for failover")
}
