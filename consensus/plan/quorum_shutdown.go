package plan

import (
	"strings"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// quorumShutdownReason returns a reason that names the nodes whose clean shutdown is about to end quorum, or
// the zero Reason if quorum will remain. Without quorum, the remaining nodes would lose their leases, possibly
// during a stop that takes longer than the stop budget. So every group is stopped gracefully while quorum still
// exists, and no group is granted. Package core makes the departing nodes wait for that.
//
// A voter counts if its daemon is running, whether or not it has announced itself, because that is what Raft's
// quorum depends on. A voter whose daemon is restarting, or whose disk is briefly busy, is expected to return
// and also counts.
func quorumShutdownReason(s state.State, f Facts) reason.Reason {
	t := timingOf(s)
	lenient := t
	lenient.Dead = min(logWarningFactor*t.Dead, t.OwnerLostTimeout()/2) // A departing node waits only for t.OwnerLostTimeout().
	voters, running, staying := 0, 0, 0
	var leaving []string
	for _, n := range f.Nodes {
		if !n.Voter {
			continue
		}
		voters++
		silent := n.Age
		if !n.Ever {
			silent = f.Uptime
		}
		switch {
		case n.Refused && !n.Leaving && silent < t.RestartGrace:
			if f.Vote.IsAvailableTo(n.Name) {
				return reason.Reason{}
			}
			running++
			staying++
		case n.Name != f.Self && (!n.Ever || n.Silent || n.Mute >= t.Dead || n.isLogStalled(lenient)):
		case n.Leaving:
			running++
			leaving = append(leaving, string(n.Name))
		case f.Vote.WillBeAvailableTo(n.Name):
			return reason.Reason{}
		default:
			running++
			staying++
		}
	}
	if len(leaving) == 0 || voters < 2 || 2*running <= voters || 2*staying > voters {
		return reason.Reason{}
	}
	return reason.New(reason.MajorityLeaves, "nodes", strings.Join(leaving, ", "))
}
