package plan

import (
	"fmt"
	"strings"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// repeatedFailureThreshold is the number of failures within the restart window, across all nodes, at which a
// group is reported as repeatedly failing. It may be running at the moment, but its clients are interrupted
// each time.
const repeatedFailureThreshold = 3

// repeatedFailureTrouble returns the trouble for a running group that has reached repeatedFailureThreshold, and
// otherwise the zero Trouble.
func repeatedFailureTrouble(s state.State, g *state.Group) Trouble {
	var nodes []string
	count, newest := 0, state.Failure{}
	for _, f := range g.Failures {
		if f.RecentCount() == 0 {
			continue
		}
		count += f.RecentCount()
		nodes = append(nodes, string(f.Node))
		if f.Index > newest.Index {
			newest = f
		}
	}
	if count < repeatedFailureThreshold {
		return Trouble{}
	}
	why, fix := splitCauseAndFix(newest.Why)
	t := Trouble{
		Code:   reason.FailedOften,
		Action: fix,
		Cause: fmt.Sprintf("the group keeps failing, %d times within %s on %s: %s", count,
			formatDuration(s.Config.Group(g.Name).RestartLimit().Window), strings.Join(nodes, ", "), why),
	}
	if fix == "" {
		t.Action = fmt.Sprintf("look for the cause on %s, in what the service logged before it failed", newest.Node)
	}
	t.addRollbackAdvice(s, g)
	return t
}
