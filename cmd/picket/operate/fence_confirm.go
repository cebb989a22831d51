package operate

import (
	"context"
	"fmt"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

var fenceConfirm = Verb{
	Kind:   "fence-confirm",
	Object: "node",
	Check: func(op control.Operation) *control.Error {
		switch {
		case op.Confirm != op.Node:
			return control.Usage("fence confirm of %s was not confirmed: the node's name must be typed once more", control.Cut(op.Node, 80))
		case op.Reason == "":
			return control.Usage("fence confirm needs a reason: how do you know that %s is off?", control.Cut(op.Node, 80))
		}
		return nil
	},
	Line: &Line{
		Parent: "fence",
		Use:    "confirm NODE",
		Short:  "Tell the cluster that a node is off, when nothing else can prove it",
		Long: `Tells the cluster that NODE has no power, on your word, so that what it ran may start
elsewhere. Your name, the time and your reason are kept in the log.

IF NODE IS STILL RUNNING, ITS DATA WILL BE DESTROYED: two nodes will then write to the same disks and answer on the ` +
			`same address. "It does not answer" is not proof. Before you confirm, do one of these:

  - see with your own eyes that it is off, or pull its power cords;
  - power it off at the PDU, or in the hypervisor, and see that it is off.

Keep it off until this command has answered.`,
		Example: `  picket fence confirm node2 --reason 'both power cords pulled, rack 4'
  picket fence confirm node2 --confirm node2 --reason '...'      # in a script`,
		Flags: func(f Flags, op *control.Operation) func() error {
			f.StringVar(&op.Reason, "reason", "", "how you know that it is off, in your own `WORDS`")
			f.StringVar(&op.Confirm, "confirm", "", "the `NODE`'s name once more, instead of typing it when asked")
			f.StringVar(&op.Confirm, "yes-i-mean", "", "the same as --confirm `NODE`")
			return nil
		},
		Ask: func(op control.Operation) Question {
			return Question{
				Warning: fmt.Sprintf("If %s is still running, its data will be destroyed. Is it certain that it has no power?", op.Node),
				Flags:   "both are needed: --confirm " + op.Node + " and --reason 'how you know that it is off'",
				Reason:  "How do you know that it is off? ",
			}
		},
	},
	waits: untilFenced,
	Run:   confirm,
}

// confirm accepts an operator's word that a node is off. It is refused while the node shows signs of life, and
// needs the node's name once more and a reason. It stays in the log for ever.
func confirm(ctx context.Context, r *Operations, op control.Operation) (control.Answer, error) {
	if op.Confirm != op.Node || strings.TrimSpace(op.Reason) == "" {
		return control.Answer{}, control.Usage("fence confirm needs the node's name once more (--confirm %s) and --reason", op.Node)
	}
	s := r.State()
	x := s.Node(ids.Node(op.Node))
	if x == nil {
		return control.Answer{}, cluster.Refusal(reason.New(reason.RefusedUnknown, "what", "node", "name", op.Node))
	}
	var open *state.Fence
	for i := range s.Fences {
		if f := &s.Fences[i]; f.Open() && f.Target.Node == x.Name {
			open = f
		}
	}
	// Signs of life of a later boot say nothing about the fenced one.
	if open == nil || open.Target.Boot == x.Up.Boot {
		if sign := r.Alive(ctx, x.Name); sign != "" {
			return control.Answer{}, cluster.Refusal(reason.New(reason.RefusedAlive, "node", op.Node, "why", sign))
		}
		if sign := r.Outlived(ctx, x.Name); sign != "" && op.Typed {
			return control.Answer{}, control.Refused(string(reason.RefusedAlive),
				fmt.Sprintf("%s lived a moment ago without its picket (%s): it may only be cut off, and run on", x.Name, sign),
				fmt.Sprintf("cut its power first; if you did: picket fence confirm %s --confirm %s", x.Name, x.Name))
		}
	}
	if open == nil {
		return control.Answer{}, control.Refused(string(reason.RefusedOpen),
			fmt.Sprintf("no fence of %s waits for proof: there is nothing to confirm", op.Node), "see: picket fence history")
	}
	return r.commit(ctx, op, state.FenceConfirm{
		Fence:    open.ID,
		Evidence: state.Evidence{Kind: state.Human, Operator: op.Operator, Why: op.Reason},
	}, op.Node+" is manually confirmed down, and its groups are released for failover")
}
