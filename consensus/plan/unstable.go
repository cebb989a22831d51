package plan

import (
	"fmt"
	"strings"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// keepsFailingAt is how many failures within the window of restarts, on all nodes together, are more than bad luck: the
// group may run at the moment, and its clients are cut off again and again.
const keepsFailingAt = 3

// keepsFailing says that a group which runs has failed time and again.
func keepsFailing(s state.State, g *state.Group) Trouble {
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
	if count < keepsFailingAt {
		return Trouble{}
	}
	why, fix := causeOf(newest.Why)
	t := Trouble{
		Code:   reason.FailedOften,
		Action: fix,
		Cause: fmt.Sprintf("the group keeps failing, %d times within %s on %s: %s", count,
			dur(s.Config.Group(g.Name).RestartLimit().Window), strings.Join(nodes, ", "), why),
	}
	if fix == "" {
		t.Action = fmt.Sprintf("look for the cause on %s, in what the service logged before it failed", newest.Node)
	}
	t.changed(s, g)
	return t
}
