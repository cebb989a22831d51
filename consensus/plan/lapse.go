package plan

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// LapseFact applies to a group whose Lapse has been applied. Age is a lower bound, safe to use as evidence, on
// the time since the last lease renewal that may have extended the group's addresses.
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

// lapseOps returns the operations that end ownerships by address expiry: a Lapse to stop the renewals, and a
// Lapsed once the wait has elapsed. Expiry runs in parallel with fencing, and the first proof ends the
// ownership.
func lapseOps(s state.State, f Facts, v nodeViews) []Op {
	var ops []Op
	for i := range s.Groups {
		g := &s.Groups[i]
		if g.LapseAt != 0 {
			if age := f.lapseAge(g.Name); age >= g.LapseFor && age >= unawareOwnerWait(s, g) && s.UndetachedResource(g) == "" {
				ops = append(ops, Op{"lapsed/" + string(g.Name),
					state.Lapsed{Group: g.Name, Epoch: g.Epoch, At: g.LapseAt, Waited: age}})
			}
			continue
		}
		if why := addressLapseReason(s, f, v, g); !why.IsZero() {
			ops = append(ops, Op{"lapse/" + string(g.Name), state.Lapse{Group: g.Name, Epoch: g.Epoch, Why: why}})
		}
	}
	return ops
}

// unawareOwnerWait returns how long the owner of g may go on answering health checks because it does not know that the
// group expires (rule 27). A configuration can give a running group its first expiring resource, together with the
// permission to run the others twice, without any report from the owner. An owner that has not applied that entry relies on
// its whole lease. The result is zero if the owner has started one of the expiring resources.
func unawareOwnerWait(s state.State, g *state.Group) time.Duration {
	isKnown := func(r state.ResourceConfig) bool {
		switch r.Proof().Kind {
		case state.ProofReplication:
			return true
		case state.ProofReservation, state.ProofAddress:
			return g.FindAdded(r.ID) == nil
		case state.ProofFencing, state.ProofNone:
		}
		return false
	}
	if slices.ContainsFunc(g.Held, isKnown) || !slices.ContainsFunc(g.Held, func(r state.ResourceConfig) bool { return r.MayRunTwice }) {
		return 0
	}
	return timingOf(s).Lease
}

// addressLapseReason returns the reason to stop renewing the addresses of group g, or the zero Reason. Renewals stop
// if everything that the owner may be running expires automatically, and the owner is lost, is being fenced or
// cannot stop the group.
func addressLapseReason(s state.State, f Facts, v nodeViews, g *state.Group) reason.Reason {
	if s.IsUnmanaged(g) {
		return reason.Reason{}
	}
	switch g.Proof().Kind {
	case state.ProofReplication:
		return detachReason(s, f, v, g)
	case state.ProofReservation, state.ProofAddress, state.ProofNone:
		return ownerFailureReason(s, f, v, g)
	case state.ProofFencing:
	}
	return reason.Reason{}
}

// ownerFailureReason returns why the owner of g is lost, is being fenced or cannot stop the group, or the zero Reason.
func ownerFailureReason(s state.State, f Facts, v nodeViews, g *state.Group) reason.Reason {
	x := v.get(g.Owner.Node)
	if x != nil && x.lost && g.Owner.SameBoot(x.node.Up) {
		return x.lostReason
	}
	if fe := s.OpenFence(g.Owner.Node, g.Owner.Boot); fe != nil {
		return fe.Reason
	}
	return stopFailureReason(s, f, g)
}

// reliesOnlyOnExpiry reports whether fencing a boot is unnecessary, because everything that it owns expires
// automatically and its node has no fence device that could provide proof sooner.
func reliesOnlyOnExpiry(s state.State, f Facts, v nodeViews, inc ids.Incarnation) bool {
	nc := s.Config.Node(inc.Node)
	if needsFenceDespiteStandbys(s, f, v, inc) {
		return false
	}
	return (nc == nil || len(nc.Fence) == 0) && s.OwnsOnlyExpiringGroups(inc.Node, inc.Boot)
}

// lapseWaitReason describes the progress of the wait for a group's addresses to expire.
func lapseWaitReason(f Facts, g *state.Group) reason.Reason {
	age := f.lapseAge(g.Name)
	return reason.New(reason.WaitsForLapse, "what", g.DescribeExpiring(), "node", string(g.Owner.Node), "waited", formatDuration(age),
		"bound", formatDuration(g.LapseFor), "sum", g.LapseFormula(), "left", formatDuration(max(0, g.LapseFor-age)))
}

// exposedGroupConditions reports the groups that cannot rely on their 'proof' key, because a service escapes the deadline (rule 33).
func exposedGroupConditions(s state.State) (out []Condition) {
	for i := range s.Groups {
		if g := &s.Groups[i]; g.IsExposed() && g.Coverage.Gap != "" { // The gap is empty between a restart and the next report.
			why := reason.New(reason.ServiceUncovered, "group", string(g.Name), "node", string(g.Owner.Node), "why", g.Coverage.Gap)
			out = append(out, Condition{string(g.Name), why})
		}
	}
	return out
}
