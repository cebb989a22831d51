package status

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// troubles lists the services that are down or in danger, and why. Only the leader knows. A node without a
// majority says what it still runs and that it cannot tell of the rest, and gives the first of its own conditions as the cause.
func (r *Status) troubles(v core.View, q control.Quorum, conditions []control.Condition) []control.Trouble {
	out := []control.Trouble{}
	if v.Leading {
		byHand := r.byHand(v)
		for _, t := range plan.Troubles(v.State, v.Facts, v.Plan, r.survive.losses(v)) {
			if t.Groups = slices.DeleteFunc(t.Groups, byHand); len(t.Groups) == 0 {
				continue
			}
			x := control.Trouble{
				Groups:  ids.Strings(t.Groups),
				State:   control.TroubleDanger,
				Code:    string(t.Code),
				Ordered: t.Ordered,
			}
			if t.Down {
				x.State = control.TroubleDown
			} else if t.Silent {
				x.State = control.TroubleUnknown
			}
			x.Text, x.Action = r.Reports.FailedStarts.Causes(t.Text(), t.Action)
			if i := slices.IndexFunc(conditions, func(c control.Condition) bool {
				return c.Code == string(reason.CannotStartThere) && strings.HasPrefix(c.Text, "group "+x.Groups[0]+" ")
			}); i >= 0 && x.State == control.TroubleDanger && t.Code == reason.NoCandidate {
				claim, _, _ := strings.Cut(x.Text, " dies: ") // what follows is of the forecast, as if it had happened
				x.Text, x.Action = claim+" dies: "+conditions[i].Text, conditions[i].Action
			}
			if t.Code == reason.NodeNotAdmitted && slices.ContainsFunc(conditions, isForeign) {
				x.Action = "another cluster takes this machine for one of its nodes, and may run that: start nothing here. To be a " +
					"node of it again, stop picket here, move /var/lib/picket and /etc/picket/node.yaml away, and join it"
			}
			if t.Down {
				t.For = max(t.For, downBeforeStart(v, t.Groups))
			}
			x.Text, x.ForMS = reason.Lasting(x.Text, t.For), t.For.Milliseconds()
			out = append(out, x)
		}
		return out
	}
	var wanted []ids.Group
	for i := range v.State.Groups {
		if g := &v.State.Groups[i]; !g.Stopped && v.State.Config.Group(g.Name) != nil {
			wanted = append(wanted, g.Name)
		}
	}
	if len(wanted) == 0 || len(conditions) == 0 || q.OK && conditions[0].Code != string(reason.Leaderless) {
		return out
	}
	c := conditions[0]
	if code := reason.Code(c.Code); code == reason.NodeRemoved || code == reason.NodeReplaced {
		return append(out,
			control.Trouble{Groups: ids.Strings(wanted), State: control.TroubleUnknown, Action: c.Action, Code: c.Code, Text: c.Text})
	}
	var here, unknown []ids.Group
	for _, g := range wanted {
		serves := func(l core.LocalGroup) bool { return l.Name == g && l.Phase == resources.PhaseRunning && !l.Expired }
		if slices.ContainsFunc(v.Local, serves) {
			here = append(here, g)
		} else {
			unknown = append(unknown, g)
		}
	}
	add := func(groups []ids.Group, state, claim string) {
		if len(groups) == 0 {
			return
		}
		are := "are"
		if len(groups) == 1 {
			are = "is"
		}
		out = append(out, control.Trouble{
			Groups: ids.Strings(groups),
			State:  state,
			Action: c.Action,
			Code:   c.Code,
			Text:   fmt.Sprintf("%s %s %s: %s", plan.Named(groups), are, claim, c.Text),
		})
	}
	add(unknown, control.TroubleUnknown, fmt.Sprintf("not served by %s, and it cannot tell whether others do", r.member().Self()))
	add(here, control.TroubleDanger, fmt.Sprintf("in danger: %s serves only until its lease ends", r.member().Self()))
	return out
}

// downBeforeStart returns how long groups have been down according to the timestamps in the Raft log. It considers only
// outages that began before this daemon started, which the daemon could not time with its own clock.
func downBeforeStart(v core.View, groups []ids.Group) (longest time.Duration) {
	for _, u := range v.Facts.Unserved {
		if !u.Older || !slices.Contains(groups, u.Group) {
			continue
		}
		var since int64
		if g := v.State.Group(u.Group); g != nil && g.Phase != state.PhaseStarted {
			since = g.Since
		} else if g != nil {
			if f := v.State.OpenFence(g.Owner.Node, g.Owner.Boot); f != nil {
				since = f.At
			}
		}
		if since != 0 {
			longest = max(longest, time.Since(At(since)))
		}
	}
	return longest
}

func isForeign(c control.Condition) bool { return c.Code == string(reason.ForeignCluster) }

// byHand returns whether a group without an owner or management runs all the same, as some node reports.
func (r *Status) byHand(v core.View) func(ids.Group) bool {
	reported := r.reported(v.State, v.Leading)
	return func(g ids.Group) bool {
		return slices.ContainsFunc(reported, func(c plan.Condition) bool {
			return c.Reason.Code == reason.GroupByHand && c.Reason.Get("group") == string(g)
		})
	}
}
