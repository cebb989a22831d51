package plan

import (
	"strings"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// quorumShutdownReason says that the majority is about to end by clean stops, and names the nodes that take it along; nothing where
// it stays. Whoever is left then could keep no group: its lease would end, perhaps in the middle of a stop that takes
// longer than the stop budget. So every group is stopped in order while there is a majority, and none is given to
// anybody. The nodes that leave wait for that (consensus/core, life_leave.go).
//
// A voter counts by its daemon, announced or not: that is what raft's majority is made of. One whose daemon is being
// started anew is expected back, and so is one whose disk is busy for a moment.
func quorumShutdownReason(s state.State, f Facts) reason.Reason {
	t := timingOf(s)
	lenient := t
	lenient.Dead = min(logWarningFactor*t.Dead, t.LostTimeout()/2) // who leaves waits for t.Lost()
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
			if f.Vote.Serves(n.Name) {
				return reason.Reason{}
			}
			running++
			staying++
		case n.Name != f.Self && (!n.Ever || n.Silent || n.Mute >= t.Dead || n.isLogStalled(lenient)):
		case n.Leaving:
			running++
			leaving = append(leaving, string(n.Name))
		case f.Vote.WillServe(n.Name):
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
