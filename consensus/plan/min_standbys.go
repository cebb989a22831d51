package plan

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// tooFewStandbysReason returns the reason why the writes of a started group are waiting, or the zero Reason.
func tooFewStandbysReason(s *state.State, g *state.Group) reason.Reason {
	isOwner := func(n ids.Node) bool { return n == g.Owner.Node }
	for i := range g.Held {
		r := &g.Held[i]
		if r.Copies != state.Promoted || g.Phase != state.PhaseStarted {
			continue
		}
		if count, required := len(slices.DeleteFunc(s.WorkingReplicas(r.ID), isOwner)), s.RequiredStandbys(r); state.BlocksWrites(count, required) {
			return reason.New(reason.TooFewStandbys, "group", string(g.Name), "resource", string(r.ID),
				"min", strconv.Itoa(required), "count", strconv.Itoa(count))
		}
	}
	return reason.Reason{}
}

// stalledReason describes a replica for which State.IsStalled is true.
func stalledReason(r ids.Resource, n ids.Node) reason.Reason {
	return reason.New(reason.CopyBusy, "node", string(n), "resource", string(r), "why", "it confirms no new writes")
}

// minStandbysConditions reports the groups whose writes are waiting for more standbys.
func minStandbysConditions(s *state.State) (out []Condition) {
	for i := range s.Groups {
		if why := tooFewStandbysReason(s, &s.Groups[i]); !why.IsZero() {
			out = append(out, Condition{string(s.Groups[i].Name), why})
		}
	}
	return out
}

func (c *troubleCase) lacksStandbys() *Trouble {
	why := tooFewStandbysReason(&c.s, c.group)
	if why.IsZero() || !c.view.Is(state.GroupRunning, state.GroupUnmanaged) {
		return nil
	}
	return &Trouble{Down: true, Problem: why.Problem("")}
}

// describeBlockedWrites explains why writes to a resource of g would wait without the given nodes, whichever of the others
// is the primary. It returns "" if they would not.
func describeBlockedWrites(s *state.State, g *state.GroupConfig, without ...ids.Node) string {
	for i := range g.Resources {
		r := &g.Resources[i]
		if r.Copies != state.Promoted {
			continue
		}
		left := slices.DeleteFunc(s.WorkingReplicas(r.ID), func(n ids.Node) bool { return slices.Contains(without, n) })
		if required := s.RequiredStandbys(r); state.BlocksWrites(len(left)-1, required) {
			return fmt.Sprintf("commits to %s wait for another standby, because min_standbys is %d", r.ID, required)
		}
	}
	return ""
}
