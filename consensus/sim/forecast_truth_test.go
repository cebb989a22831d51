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

// outcome is what something came to, foretold or true.
type outcome struct {
	// ends says of each group how and where it is at the end, and why.
	ends map[ids.Group]end
	// others are lines on fences, and on what the loss of a node costs; acts one for each resource that was stopped or
	// started.
	others, acts []string
	steps        []plan.Step
}

type end struct {
	state string
	owner ids.Node
	why   reason.Code
}

func foretold(r plan.Forecast) outcome {
	out := outcome{steps: r.Steps, ends: map[ids.Group]end{}}
	for _, g := range r.Groups {
		out.ends[g.Name] = end{g.State, r.Owners[g.Name], g.Reason.Code}
		if !r.Quorum && g.Reason.Code != reason.NoQuorum {
			out.ends[g.Name] = end{} // nobody owned it, and nobody is left to say why
		}
	}
	proof := map[ids.Node]string{}
	for _, x := range r.Steps {
		switch x.Kind {
		case plan.StepCondemn:
			proof[x.Node] = "not proven dead"
		case plan.StepProof:
			if x.Group == "" { // else its addresses have expired, and it is not fenced
				proof[x.Node] = string(x.Reason.Code)
			}
		}
	}
	out.fenced(proof)
	if r.Quorum {
		out.does(foretoldActs(r.Steps))
	}
	return out
}

// truth is what the log and the machines say at the end.
func (s *scene) truth() outcome {
	out, w := outcome{ends: map[ids.Group]end{}}, s.w
	var down []ids.Group
	proof := map[ids.Node]string{}
	for _, f := range w.ledger.head.Fences {
		if since := uint64(s.entries); f.ID > since || f.Confirmed > since {
			proof[f.Target.Node] = "not proven dead"
			s.note("fenced", f.Open(), "not proven dead")
			if !f.Open() {
				proof[f.Target.Node] = string(state.ConfirmationReason(&f).Code)
			}
		}
	}
	out.fenced(proof)
	p := w.leader()
	for _, g := range w.ledger.head.Groups {
		x := s.end(&g, p)
		out.ends[g.Name] = x
		was := s.before.Group(g.Name)
		s.note(x.state, was != nil && x.owner != "" && was.Epoch != 0 && was.Owner.Node != x.owner, "moved")
		if x.owner == "" && slices.Contains(s.served, g.Name) {
			down = append(down, g.Name)
		}
	}
	if p != nil {
		out.does(s.trueActs())
	}
	if s.promised {
		out.promised(down)
	}
	return out
}

// end is how a group is at the end, by the leader's word where there is one, and where it really runs.
func (s *scene) end(g *state.Group, p *process) end {
	out, m := end{}, s.w.machine(g.Owner.Node)
	switch {
	case p != nil:
		now, named := p.c.View(), func(x plan.GroupView) bool { return x.Name == g.Name }
		views := now.Plan.Groups
		if !slices.ContainsFunc(views, named) { // its own plan may be older than the newest entries
			views = plan.Decide(now.State, now.Facts).Groups
		}
		v := views[slices.IndexFunc(views, named)]
		out.state, out.why = v.State, v.Reason.Code
	case m != nil && m.isOn() && m.boot == g.Owner.Boot:
		out.state, out.why = "stopped", reason.NoQuorum
	case m != nil:
		out.state, out.why = "held", reason.NoQuorum
	}
	if s.w.serves(g) {
		out.owner = g.Owner.Node
	}
	return out
}

// serves reports whether a group really runs where the log says: whole, but for one that nobody is to touch, which
// stays as it was.
func (w *World) serves(g *state.Group) bool {
	m := w.machine(g.Owner.Node)
	if !w.ledger.head.IsUnmanaged(g) || m == nil {
		return w.why(g) == ""
	}
	return slices.ContainsFunc(m.sortedRuns(), func(r ids.Resource) bool { return m.runs[r].group == g.Name })
}

// note remembers what was seen.
func (s *scene) note(always string, also bool, what string) {
	if s.seen = append(s.seen, always); also {
		s.seen = append(s.seen, what)
	}
}

func (o *outcome) fenced(how map[ids.Node]string) {
	for _, n := range slices.Sorted(maps.Keys(how)) {
		o.others = append(o.others, fmt.Sprintf("%s is fenced: %s", n, how[n]))
	}
}

// promised adds what the line "survives" says of the loss of a node.
func (o *outcome) promised(down []ids.Group) {
	o.others = append(o.others, fmt.Sprintf("not survived by %v", down))
}

// act is one start or stop of a resource.
type act struct {
	resource ids.Resource
	node     ids.Node
	does     string
}

// does adds a line for each resource that anything happens to, in order.
func (o *outcome) does(acts []act) {
	slices.SortStableFunc(acts, func(a, b act) int { return cmp.Compare(a.resource, b.resource) })
	for i, a := range acts {
		if i == 0 || acts[i-1].resource != a.resource {
			o.acts = append(o.acts, string(a.resource)+":")
		}
		o.acts[len(o.acts)-1] += fmt.Sprintf(" %s %s it.", a.node, a.does)
	}
}

// foretoldActs reads from the steps which resources are stopped and started, on which node, in the words that people
// read.
func foretoldActs(steps []plan.Step) (out []act) {
	for _, x := range steps {
		if x.Kind != plan.StepStart && x.Kind != plan.StepStop && x.Kind != plan.StepChange {
			continue
		}
		does := ""
		for _, word := range strings.Fields(x.Text) {
			switch {
			case word == "starts" || word == "stops":
				does = word
			case strings.HasPrefix(word, "ip:"):
				out = append(out, act{ids.Resource(strings.TrimSuffix(word, ",")), x.Node, does})
			}
		}
	}
	return out
}

// trueActs reads from the world's story what really was stopped and started.
func (s *scene) trueActs() (out []act) {
	for _, l := range s.w.story[s.lines:] {
		f := strings.Fields(l)
		if len(f) < 4 || !strings.HasPrefix(f[2], "ip:") {
			continue
		}
		if does := map[string]string{"stops": "stops", "runs": "starts"}[f[3]]; does != "" {
			out = append(out, act{ids.Resource(f[2]), ids.Node(strings.TrimSuffix(f[1], ":")), does})
		}
	}
	return out
}

// differs says how what was foretold differs from what is, or nothing. Where several groups stop, it is by chance which
// of them has stopped first: then a group may stay elsewhere for a moment on its way, and may come to rest at any of
// the places that the forecast names for that.
func (o outcome) differs(is outcome) string {
	stops, open := 0, map[ids.Group]string{}
	for _, x := range o.steps {
		switch x.Kind {
		case plan.StepStop:
			stops++
		case plan.StepUnsure:
			open[x.Group] = x.Text
		}
	}
	same := maps.EqualFunc(o.ends, is.ends, func(a, b end) bool {
		return a == b ||
			(stops > 1 && a.state == "running" && a.state == b.state && a.owner == b.owner) // who else could have had it then
	})
	if slices.Equal(o.others, is.others) && same &&
		(slices.Equal(o.acts, is.acts) || stops > 1 || (stops > 0 && slices.Equal(inPassing(o.acts), inPassing(is.acts)))) {
		return ""
	}
	if len(open) > 0 && slices.Equal(o.others, is.others) {
		same = true
		for g, e := range is.ends {
			same = same && (e == o.ends[g] || strings.Contains(open[g], cmp.Or(string(e.owner), "nowhere")))
		}
		if same {
			return ""
		}
	}
	text := "foretold:\n"
	for i, x := range o.steps {
		text += fmt.Sprintf("  %d %s: %s\n", i+1, x.Kind, x.Text)
	}
	return text + o.String() + "truth:\n" + is.String()
}

// inPassing leaves out what was started only to be stopped: a group may be given a resource in the moment before it has
// to move. And a group after one that is about to start may stop for that, or not.
func inPassing(acts []string) (out []string) {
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
	for _, g := range slices.Sorted(maps.Keys(o.ends)) {
		e := o.ends[g]
		out += fmt.Sprintf("  group %s is %s on %s [%s]\n", g, e.state, cmp.Or(e.owner, "-"), e.why)
	}
	for _, l := range slices.Concat(o.others, o.acts) {
		out += "  " + l + "\n"
	}
	return out
}
