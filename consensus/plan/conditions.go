package plan

import (
	"slices"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// collectConditions returns the conditions of fences, groups, replicas, nodes and devices, most severe first.
func collectConditions(s state.State, f Facts, v nodeViews, groups []GroupView, placements []placement) []Condition {
	var out []Condition
	reported := map[string]bool{} // A group that is held for a fence does not repeat the fence's condition.
	add := func(subject string, r reason.Reason) {
		out = append(out, Condition{subject, r})
		reported[r.String()] = true
	}
	for i := range s.Fences {
		if r := fenceCondition(s, f, v, &s.Fences[i]); !r.IsZero() {
			add(string(s.Fences[i].Target.Node), r)
		}
	}
	for _, g := range groups {
		if (g.Is(state.GroupHeld, state.GroupFailed) || g.Reason.Code.Has(reason.Noteworthy)) && !reported[g.Reason.String()] &&
			g.Reason.Code != reason.StateDiverged {
			add(string(g.Name), g.Reason)
		}
	}
	out = append(out, groupConditions(s, f)...)
	out = append(out, formerOwnerConditions(&s, f, v)...)
	out = append(out, clientCheckConditions(&s, f, placements)...)
	out = append(out, minStandbysConditions(&s)...)
	out = append(out, replicaConditions(&s, v)...)
	for _, gc := range s.Config.Groups {
		for _, n := range gc.Nodes {
			if s.Node(n) != nil || s.Config.SingleNode {
				continue
			}
			if r := reason.New(reason.NodeNotAdmitted, "node", string(n), "group", string(gc.Name)); !reported[r.String()] {
				add(string(n), r)
			}
		}
	}
	for _, x := range v {
		name := string(x.node.Name)
		if x.state() == state.NodeFencing {
			continue // Its open fence has already been reported.
		}
		absent := x.state() != state.NodeOnline && !x.reason(f).IsZero()
		if absent {
			add(name, x.conditionReason(f))
		}
		shown := x.restrictions.WithoutDrain() // drainConditions reports a drain.
		if absent || shown.Forbids(state.ActManage) {
			shown = shown.Allowing(state.ActKeep) // The order to give up the groups has no effect for now.
		}
		for r := range shown.All() {
			add(name, x.restrictionReason(&f, r, nil))
		}
	}
	for _, c := range append(deviceConditions(s, f, v), exposedGroupConditions(s)...) {
		// An open fence reports the same problem, with advice that fits a lost node.
		same := func(x Condition) bool { return x.Subject == c.Subject && x.Reason.Code == c.Reason.Code }
		if c.Reason.Code != reason.FenceNoDevice || !slices.ContainsFunc(out, same) {
			out = append(out, c)
		}
	}
	out = append(out, drainConditions(s, f, v)...)
	out = append(out, watchdogConditions(s, v)...)
	out = append(out, reachConditions(s, f, v)...)
	out = append(out, logReplicationConditions(s, v)...)
	if r := ConfirmationReason(&s, f); !r.IsZero() {
		add("", r)
	}
	if s.Revision == 0 {
		add(string(f.Self), reason.New(reason.NoConfig))
	}
	slices.SortStableFunc(out, func(a, b Condition) int {
		return int(b.Reason.Code.Severity()) - int(a.Reason.Code.Severity())
	})
	return slices.CompactFunc(out, func(a, b Condition) bool { return a.Subject == b.Subject && a.Reason.String() == b.Reason.String() })
}

// groupConditions reports operators' overrides on groups, and the groups' recorded failures.
func groupConditions(s state.State, f Facts) []Condition {
	var out []Condition
	add := func(subject string, r reason.Reason) { out = append(out, Condition{subject, r}) }
	for i := range s.Groups {
		g := &s.Groups[i]
		if g.Unmanaged {
			add(string(g.Name), unmanagedReason(f, g))
		}
		if d := f.activity(g); d.checksOldDefinition(&s, g) {
			add(string(g.Name), reason.New(reason.CheckOutdated, "group", string(g.Name), "node", string(g.Owner.Node),
				"resource", string(d.Resource)))
		}
		// A group that the configuration stops is not a condition.
		if g.Stopped && s.Config.Group(g.Name) != nil && s.Config.StartDisabledBy(g.Name) == "" {
			add(string(g.Name), stoppedReason(&s, g))
		}
	}
	for _, g := range s.Groups {
		for _, fl := range g.Failures {
			if once := fl.RecentCount() < 2 && !fl.Away && !fl.ExcludesNode(); once && g.Phase == state.PhaseStarted {
				continue // A single successful restart appears only in the events.
			}
			add(string(g.Name), failureReason(&s, &g, fl))
		}
		for _, a := range g.Added {
			if a.Why != "" && g.Epoch != 0 {
				add(string(g.Name), addedFailureReason(&g, a))
			}
		}
	}
	return out
}
