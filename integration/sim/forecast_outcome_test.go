package sim

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// outcome is the predicted or actual result of an event.
type outcome struct {
	// groups holds the final state, node and reason of each group.
	groups map[ids.Group]groupOutcome
	// notes describes the fences and the groups that did not survive. actions has one line for each resource
	// that was stopped or started.
	notes, actions []string
	steps          []plan.Step
}

type groupOutcome struct {
	state string
	owner ids.Node
	why   reason.Code
}

func predictedOutcome(r plan.Forecast) outcome {
	out := outcome{steps: r.Steps, groups: map[ids.Group]groupOutcome{}}
	for _, g := range r.Groups {
		out.groups[g.Name] = groupOutcome{g.State, r.Owners[g.Name], g.Reason.Code}
		if !r.Quorum && g.Reason.Code != reason.NoQuorum {
			out.groups[g.Name] = groupOutcome{} // The group had no owner, and no leader is left to give a reason.
		}
	}
	proof := map[ids.Node]string{}
	for _, x := range r.Steps {
		switch x.Kind {
		case plan.StepCondemn:
			proof[x.Node] = "not proven dead"
		case plan.StepProof:
			if x.Group == "" { // A proof for a single group is address expiry, which fences no node.
				proof[x.Node] = string(x.Reason.Code)
			}
		}
	}
	out.addFences(proof)
	if r.Quorum {
		out.addActions(predictedActions(r.Steps))
	}
	return out
}

// actualOutcome reads the outcome of the event from the log and the machines.
func (s *forecastCase) actualOutcome() outcome {
	out, w := outcome{groups: map[ids.Group]groupOutcome{}}, s.w
	var down []ids.Group
	proof := map[ids.Node]string{}
	for _, f := range w.ledger.head.Fences {
		if since := uint64(s.logStart); f.ID > since || f.Confirmed > since {
			proof[f.Target.Node] = "not proven dead"
			s.recordSeen("fenced", f.IsOpen(), "not proven dead")
			if !f.IsOpen() {
				proof[f.Target.Node] = string(state.ConfirmationReason(&f).Code)
			}
		}
	}
	out.addFences(proof)
	p := w.leader()
	for _, g := range w.ledger.head.Groups {
		x := s.actualGroupOutcome(&g, p)
		out.groups[g.Name] = x
		was := s.before.Group(g.Name)
		s.recordSeen(x.state, was != nil && x.owner != "" && was.Epoch != 0 && was.Owner.Node != x.owner, "moved")
		if x.owner == "" && slices.Contains(s.served, g.Name) {
			down = append(down, g.Name)
		}
	}
	if p != nil {
		out.addActions(s.actualActions())
	}
	if s.hasSurvivalClaim {
		out.addSurvival(down)
	}
	return out
}

// actualGroupOutcome returns the group's state and reason according to the leader p, if there is one, and the
// node on which the group really runs.
func (s *forecastCase) actualGroupOutcome(g *state.Group, p *process) groupOutcome {
	out, m := groupOutcome{}, s.w.machine(g.Owner.Node)
	switch {
	case p != nil:
		now, named := p.core.View(), func(x plan.GroupView) bool { return x.Name == g.Name }
		views := now.Plan.Groups
		if !slices.ContainsFunc(views, named) { // The cached plan may predate the newest entries.
			views = plan.Decide(now.State, now.Facts).Groups
		}
		v := views[slices.IndexFunc(views, named)]
		out.state, out.why = v.State, v.Reason.Code
	case m != nil && m.isOn() && m.boot == g.Owner.Boot:
		out.state, out.why = "stopped", reason.NoQuorum
	case m != nil:
		out.state, out.why = "held", reason.NoQuorum
	}
	if s.w.isGroupServed(g) {
		out.owner = g.Owner.Node
	}
	return out
}

// isGroupServed reports whether all of a group's resources are running on its owner. For an unmanaged group,
// which picket leaves as it is, one running resource is enough.
func (w *World) isGroupServed(g *state.Group) bool {
	m := w.machine(g.Owner.Node)
	if !w.ledger.head.IsUnmanaged(g) || m == nil {
		return w.groupProblem(g) == ""
	}
	return slices.ContainsFunc(m.runningResources(), func(r ids.Resource) bool { return m.running[r].group == g.Name })
}

// recordSeen adds always to the coverage list, and adds what as well if also is set.
func (s *forecastCase) recordSeen(always string, also bool, what string) {
	if s.seen = append(s.seen, always); also {
		s.seen = append(s.seen, what)
	}
}

func (o *outcome) addFences(how map[ids.Node]string) {
	for _, n := range slices.Sorted(maps.Keys(how)) {
		o.notes = append(o.notes, fmt.Sprintf("%s is fenced: %s", n, how[n]))
	}
}

// addSurvival adds a note that lists the groups that do not survive the loss of a node, as the "survives" line
// of status does.
func (o *outcome) addSurvival(down []ids.Group) {
	o.notes = append(o.notes, fmt.Sprintf("not survived by %v", down))
}

// resourceAction is one start or stop of a resource.
type resourceAction struct {
	resource ids.Resource
	node     ids.Node
	verb     string
}

// addActions adds one line for each affected resource, which lists its starts and stops chronologically.
func (o *outcome) addActions(acts []resourceAction) {
	slices.SortStableFunc(acts, func(a, b resourceAction) int { return cmp.Compare(a.resource, b.resource) })
	for i, a := range acts {
		if i == 0 || acts[i-1].resource != a.resource {
			o.actions = append(o.actions, string(a.resource)+":")
		}
		o.actions[len(o.actions)-1] += fmt.Sprintf(" %s %s it.", a.node, a.verb)
	}
}

// predictedActions extracts the starts and stops from the text of a forecast's steps, which is what users read.
func predictedActions(steps []plan.Step) (out []resourceAction) {
	for _, x := range steps {
		if x.Kind != plan.StepStart && x.Kind != plan.StepStop && x.Kind != plan.StepChange {
			continue
		}
		verb := ""
		for _, word := range strings.Fields(x.Text) {
			switch {
			case word == "starts" || word == "stops":
				verb = word
			case strings.HasPrefix(word, "ip:"):
				out = append(out, resourceAction{ids.Resource(strings.TrimSuffix(word, ",")), x.Node, verb})
			}
		}
	}
	return out
}

// actualActions extracts the starts and stops since the event from the trace.
func (s *forecastCase) actualActions() (out []resourceAction) {
	for _, l := range s.w.trace[s.traceStart:] {
		f := strings.Fields(l)
		if len(f) < 4 || !strings.HasPrefix(f[2], "ip:") {
			continue
		}
		if verb := map[string]string{"stops": "stops", "runs": "starts"}[f[3]]; verb != "" {
			out = append(out, resourceAction{ids.Resource(f[2]), ids.Node(strings.TrimSuffix(f[1], ":")), verb})
		}
	}
	return out
}

// diff describes how the predicted outcome o differs from the actual one, or returns an empty string if they
// agree. If several groups stop, the order in which they finish is a matter of chance. A group may then run on
// another node briefly, and may end up on any of the nodes that the forecast names as possible.
func (o outcome) diff(actual outcome) string {
	stops, open := 0, map[ids.Group]string{}
	for _, x := range o.steps {
		switch x.Kind {
		case plan.StepStop:
			stops++
		case plan.StepUnsure:
			open[x.Group] = x.Text
		}
	}
	same := maps.EqualFunc(o.groupsAllowingLateGrants(actual), actual.groups, func(a, b groupOutcome) bool {
		return a == b ||
			// The reason depends on which other nodes were eligible at that moment.
			(stops > 1 && a.state == "running" && a.state == b.state && a.owner == b.owner)
	})
	if slices.Equal(o.notes, actual.notes) && same &&
		(slices.Equal(o.actions, actual.actions) || stops > 1 || (stops > 0 && slices.Equal(withoutTransientActions(o.actions), withoutTransientActions(actual.actions)))) {
		return ""
	}
	if len(open) > 0 && slices.Equal(o.notes, actual.notes) {
		same = true
		for g, e := range actual.groups {
			same = same && (e == o.groups[g] || strings.Contains(open[g], cmp.Or(string(e.owner), "nowhere")))
		}
		if same {
			return ""
		}
	}
	text := "foretold:\n"
	for i, x := range o.steps {
		text += fmt.Sprintf("  %d %s: %s\n", i+1, x.Kind, x.Text)
	}
	return text + o.String() + "truth:\n" + actual.String()
}

// groupsAllowingLateGrants returns the predicted groups, adjusted for a grant that a concurrent stop has
// overtaken. A grant may wait for a heartbeat, and a forecast does not predict durations. If the stop makes another
// node eligible in that time, the same owner is chosen as the preferred node instead of as the only one.
func (o outcome) groupsAllowingLateGrants(actual outcome) map[ids.Group]groupOutcome {
	out, stopping := maps.Clone(o.groups), map[ids.Group]bool{}
	for _, x := range o.steps {
		switch x.Kind {
		case plan.StepRevoke:
			stopping[x.Group] = true
		case plan.StepStop, plan.StepProof:
			delete(stopping, x.Group)
		case plan.StepGrant:
			if g := out[x.Group]; len(stopping) > 0 && x.Reason.Code == reason.OnlyCandidate &&
				g.why == reason.Eligible && actual.groups[x.Group].why == reason.PreferredNode {
				g.why = reason.PreferredNode
				out[x.Group] = g
			}
		}
	}
	return out
}

// withoutTransientActions removes a start that is directly followed by a stop on the same node, and the
// reverse. A group may start a new resource just before it has to move, and a group that is ordered after a
// starting group may or may not be stopped for it.
func withoutTransientActions(acts []string) (out []string) {
	for _, l := range acts {
		for _, n := range []string{"node1", "node2", "node3"} {
			l = strings.ReplaceAll(l, " "+n+" starts it. "+n+" stops it.", "")
			l = strings.ReplaceAll(l, " "+n+" stops it. "+n+" starts it.", "")
		}
		if !strings.HasSuffix(l, ":") {
			out = append(out, l)
		}
	}
	return out
}

func (o outcome) String() string {
	out := ""
	for _, g := range slices.Sorted(maps.Keys(o.groups)) {
		e := o.groups[g]
		out += fmt.Sprintf("  group %s is %s on %s [%s]\n", g, e.state, cmp.Or(e.owner, "-"), e.why)
	}
	for _, l := range slices.Concat(o.notes, o.actions) {
		out += "  " + l + "\n"
	}
	return out
}
