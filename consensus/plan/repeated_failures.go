package plan

import (
	"fmt"
	"strings"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// repeatedFailureThreshold is how many failures within the window of restarts, on all nodes together, are more than bad luck: the
// group may run at the moment, and its clients are cut off again and again.
const repeatedFailureThreshold = 3

// repeatedFailureTrouble says that a group which runs has failed time and again.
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
	why, fix := splitCause(newest.Why)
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
