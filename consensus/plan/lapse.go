package plan

import (
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// LapseFact is how long ago, for evidence, the newest grant was given that may have extended the addresses of a group
// whose Lapse was applied.
type LapseFact struct {
	Group ids.Group     `json:"group"`
	Age   time.Duration `json:"age"`
}

func (f Facts) lapseAge(g ids.Group) time.Duration {
	for _, x := range f.Lapses {
		if x.Group == g {
			return x.Age
		}
	}
	return 0
}

// lapseOps ends the ownership of groups that end by themselves, beside all fences: whichever proves first.
func lapseOps(s state.State, f Facts, v nodeViews) []Op {
	var ops []Op
	for i := range s.Groups {
		g := &s.Groups[i]
		if g.LapseAt != 0 {
			if age := f.lapseAge(g.Name); age >= g.LapseFor {
				ops = append(ops, Op{"lapsed/" + string(g.Name),
					state.Lapsed{Group: g.Name, Epoch: g.Epoch, At: g.LapseAt, Waited: age}})
			}
			continue
		}
		if why := expiryReason(s, f, v, g); !why.IsZero() {
			ops = append(ops, Op{"lapse/" + string(g.Name), state.Lapse{Group: g.Name, Epoch: g.Epoch, Why: why}})
		}
	}
	return ops
}

// expiryReason says why the addresses of a group are to be extended no more, or nothing: its owner is lost, or cannot stop
// it, and all that it may run ends by itself.
func expiryReason(s state.State, f Facts, v nodeViews, g *state.Group) reason.Reason {
	if _, ok := g.ExpiresAfter(); !ok || !s.FormatEnabled(7) || s.IsUnmanaged(g) {
		return reason.Reason{}
	}
	x := v.get(g.Owner.Node)
	if x != nil && x.lost && g.Owner.SameBoot(x.node.Up) {
		return x.lostReason
	}
	if fe := s.OpenFence(g.Owner.Node, g.Owner.Boot); fe != nil {
		return fe.Reason
	}
	return stopFailureReason(s, f, g)
}

// reliesOnlyOnExpiry reports whether nobody needs the death of a boot: all that it owns ends by itself, and its node has no fence
// device, which might prove it sooner.
func reliesOnlyOnExpiry(s state.State, inc ids.Incarnation) bool {
	nc := s.Config.Node(inc.Node)
	return s.FormatEnabled(7) && (nc == nil || len(nc.Fence) == 0) && s.OwnsOnlyExpiringGroups(inc.Node, inc.Boot)
}

// lapseWaitReason says how far the wait for a group's addresses is.
func lapseWaitReason(f Facts, g *state.Group) reason.Reason {
	age := f.lapseAge(g.Name)
	return reason.New(reason.WaitsForLapse, "what", g.DescribeExpiring(), "node", string(g.Owner.Node), "waited", formatDuration(age),
		"bound", formatDuration(g.LapseFor), "sum", g.LapseFormula(), "left", formatDuration(max(0, g.LapseFor-age)))
}
