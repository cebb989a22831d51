package operate

import (
	"context"
	"fmt"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

var groupManage = Verb{
	Kind:      "group-manage",
	Object:    "group",
	Operators: true,
	Line: &Line{
		Parent: "group",
		Use:    "manage GROUP [--accept-data-loss]",
		Short:  "Let picket manage a group again",
		Long: `Ends "picket group unmanage GROUP". picket then handles any failure that occurred while the
group was unmanaged.

The command is refused while a manually promoted replica is a primary, because picket would
demote it and discard the writes that only it has.`,
		Flags: addResumeFlags,
	},
	movesGroups: true,
	already:     func(op control.Operation) string { return "group " + op.Group + " is already managed" },
	waits: func(o *prediction, op control.Operation) []wait {
		name := ids.Group(op.Group)
		if findGroupView(o.forecast.Groups, name).Is(state.GroupUnmanaged) {
			return o.groupWait(name, "is still left alone")
		}
		return o.settleWaits(name)
	},
	Run: func(ctx context.Context, r *Operations, op control.Operation) (control.Answer, error) {
		cmd := state.GroupManage{Group: ids.Group(op.Group), Operator: operatorNameWithReason(op)}
		return r.resumeManagement(ctx, op, cmd, fmt.Sprintf("group %s is managed again", op.Group))
	},
}

func addResumeFlags(f Flags, op *control.Operation) func() error {
	AddAcceptLossFlag(f, &op.AcceptLoss)
	f.BoolVar(&op.Force, "accept-data-loss", false, "demote a manually promoted primary and lose the writes that only it has")
	return func() error { return nil }
}

// resumeManagement proposes a command that ends unmanaged mode or maintenance mode. It refuses if picket would then start
// a second instance or, unless op.Force is set, demote a primary that an operator has promoted.
func (r *Operations) resumeManagement(ctx context.Context, op control.Operation, cmd state.Command, text string) (control.Answer, error) {
	before := r.State()
	after, _ := state.Apply(before, before.Index+1, state.Entry{Cmd: cmd})
	for _, p := range before.UnexpectedPrimaries() {
		if !op.Force && before.IsPrimaryUnmanaged(p) && !after.IsPrimaryUnmanaged(p) {
			why := p.Reason(reason.PrimaryByHand)
			return control.Answer{}, control.Refused(string(why.Code), why.Text(), why.Advice()+"; to demote it now, add --accept-data-loss")
		}
	}
	if x, found := r.findStrayInstance(ctx, cmd); found {
		return control.Answer{}, x.refusal()
	}
	return r.commit(ctx, op, cmd, text)
}
