package plan

import (
	"slices"
	"strconv"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
)

// Divergence says that a node had a different state than this one after applying the log up to the same index.
type Divergence struct {
	Node  ids.Node `json:"node"`
	Index uint64   `json:"index"`
}

// Reason describes the divergence as the given node sees it.
func (d Divergence) Reason(self ids.Node) reason.Reason {
	return reason.New(reason.StateDiverged, "node", string(self), "other", string(d.Node), "entry", strconv.FormatUint(d.Index, 10))
}

// divergenceReason returns the reason for the first divergence, or the zero Reason if there is none.
func (f Facts) divergenceReason() reason.Reason {
	if len(f.Diverged) == 0 {
		return reason.Reason{}
	}
	return f.Diverged[0].Reason(f.Self)
}

func divergenceConditions(f Facts) (out []Condition) {
	for _, d := range f.Diverged {
		out = append(out, Condition{string(d.Node), d.Reason(f.Self)})
	}
	if !f.Skipped.IsZero() {
		out = append(out, Condition{"", f.Skipped})
	}
	return out
}

// suspendsFence reports whether a divergence prevents the power-off attempts of an open fence.
func (f Facts) suspendsFence(fe *state.Fence) bool { return len(f.Diverged) > 0 && fe.Operator == "" }

// dropOpsIfDiverged removes the operations that fence a node or end its ownership while states differ, because
// this node's state may be the wrong one. A fence that an operator has ordered continues, because it is a way
// to resolve the divergence.
func dropOpsIfDiverged(s *state.State, f Facts, ops []Op) []Op {
	if len(f.Diverged) == 0 {
		return ops
	}
	return slices.DeleteFunc(ops, func(op Op) bool {
		switch cmd := op.Cmd.(type) {
		case state.FenceIntent, state.Lapse, state.Lapsed:
			return true
		case state.FenceBegin:
			return cmd.Op == fencing.OpOff && f.suspendsFence(s.Fence(cmd.Fence))
		}
		return false
	})
}
