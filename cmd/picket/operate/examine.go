package operate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/cmd/picket/config"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// callExamine asks a node whether it could run and fence what a cluster file has.
const callExamine = "examine"

// ExaminerOptions is what NewExaminer needs.
type ExaminerOptions struct {
	cluster.Cluster
	Resources interface {
		Examine(ctx context.Context, c state.ResourceConfig) *resources.Obstacle
		Twin(ctx context.Context, c state.ResourceConfig) string
		LeastTimes(ctx context.Context, c state.ResourceConfig) (config.RequiredTimes, bool)
		Running(ctx context.Context, c state.ResourceConfig) (bool, error)
	}
	// Alerts says what may keep alerts of this node from arriving, by target.
	Alerts func(context.Context, []state.AlertTarget) map[string]string
	// Watchdog says why this node could not use the watchdog that a file gives it.
	Watchdog func(state.WatchdogConfig) error
	// Shadow says that another cluster manager runs the services, so it does not matter where they run.
	Shadow bool
	Look   func(context.Context) (core.View, error)
	// Post hands the core an event.
	Post func(core.Event)
	Log  *slog.Logger
}

// Examiner asks the nodes whether they have what a cluster file needs.
type Examiner struct {
	ExaminerOptions
}

// NewExaminer also registers the answers to other nodes.
func NewExaminer(h ExaminerOptions, t cluster.CallMux) *Examiner {
	r := &Examiner{ExaminerOptions: h}
	t.Handle(callExamine, func(ctx context.Context, c cluster.Call) ([]byte, error) {
		var q question
		if err := json.Unmarshal(c.Body, &q); err != nil {
			return nil, fmt.Errorf("cannot decode the examination request: %w", err)
		}
		return json.Marshal(r.here(ctx, q))
	})
	t.Handle(callExamined, r.told)
	return r
}

// nodeAnswers is what the nodes say about a cluster file, and why some said nothing.
type nodeAnswers struct {
	answers map[ids.Node]answer
	silent  map[ids.Node]string
}

// questions returns what each node is asked: about the resources of the groups that it may own, and the fence
// devices that it may have to use. Unless all is set, only about those that the file adds or changes.
func questions(c, old state.Config, nodes []state.Node, all bool) map[ids.Node]question {
	out := map[ids.Node]question{}
	for _, g := range c.Groups {
		was := mayRun(old, g.Name)
		if c.StartDisabledBy(g.Name) != "" {
			was = old.Group(g.Name)
		}
		for _, r := range g.Resources {
			fresh := func(n ids.Node) bool { return all || !hadAlready(was, n, r) }
			twins := mustDiffer(r) && slices.ContainsFunc(g.Nodes, fresh)
			for _, name := range g.Nodes {
				q := out[name]
				switch {
				case len(q.Resources) >= maxExamined:
				case fresh(name):
					q.Resources = append(q.Resources, r)
				case twins:
					q.Twins = append(q.Twins, r)
				}
				if r.IP == nil && len(q.Times) < maxExamined {
					q.Times = append(q.Times, r)
				}
				out[name] = q
			}
		}
	}
	for _, x := range c.Nodes {
		was := old.Node(x.Name)
		for _, d := range x.Fence {
			if !all && was != nil &&
				slices.ContainsFunc(was.Fence, func(o state.FenceDevice) bool { return o.SameOptions(d) }) {
				continue
			}
			for _, by := range nodes {
				if by.Name != x.Name {
					q := out[by.Name]
					q.Fence = append(q.Fence, fenceOf{x.Name, d})
					out[by.Name] = q
				}
			}
		}
	}
	for _, x := range nodes { // a witness owns nothing
		if q, ok := out[x.Name]; ok && x.Role != state.Member {
			q.Resources, q.Twins, q.Times = nil, nil, nil
			out[x.Name] = q
		}
	}
	return out
}

// mayRun is a group of a configuration, unless that keeps it stopped: nothing was demanded of such a group, so it counts
// as new when it is to run.
func mayRun(c state.Config, g ids.Group) *state.GroupConfig {
	if c.StartDisabledBy(g) != "" {
		return nil
	}
	return c.Group(g)
}

// hadAlready reports whether a node could own a group with exactly that resource before.
func hadAlready(g *state.GroupConfig, n ids.Node, r state.ResourceConfig) bool {
	return g != nil && slices.Contains(g.Nodes, n) &&
		slices.ContainsFunc(g.Resources, func(o state.ResourceConfig) bool { return state.SameParameters(o, r) })
}

// askAll asks the nodes at once. A node that does not answer in time, or does not know the question, is named.
func (r *Examiner) askAll(ctx context.Context, s state.State, asked map[ids.Node]question) nodeAnswers {
	ctx, cancel := context.WithTimeout(ctx, examineTimeout)
	defer cancel()
	out := nodeAnswers{map[ids.Node]answer{}, map[ids.Node]string{}}
	states := map[ids.Node]string{}
	if v, err := r.Look(ctx); err == nil {
		for _, x := range v.Plan.Nodes {
			states[x.Name] = x.State
		}
	}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for name, q := range asked {
		if len(q.Resources)+len(q.Twins)+len(q.Fence)+len(q.Times)+len(q.Running)+len(q.Names)+len(q.Alerts) == 0 &&
			q.Watchdog == nil {
			continue
		}
		switch st := states[name]; {
		case s.Node(name) == nil:
			out.silent[name] = "it has not joined yet"
			continue
		case name != r.Self() && st != "" && st != "online":
			out.silent[name] = "it is " + st
			continue
		}
		wg.Go(func() {
			a, why := r.ask(ctx, name, q)
			mu.Lock()
			defer mu.Unlock()
			if why != "" {
				out.silent[name] = why
			} else {
				out.answers[name] = a
			}
		})
	}
	wg.Wait()
	maps.DeleteFunc(out.silent, func(name ids.Node, _ string) bool { return !asked[name].checks() })
	return out
}

// checks reports whether the question is about more than times. Only then does a missing answer leave something
// unchecked.
func (q question) checks() bool { return len(q.Resources)+len(q.Twins)+len(q.Fence) > 0 }

// ask asks one node. why says why it did not answer.
func (r *Examiner) ask(ctx context.Context, name ids.Node, q question) (a answer, why string) {
	if name == r.Self() {
		return r.here(ctx, q), ""
	}
	body, err := json.Marshal(q)
	if err != nil {
		return a, err.Error()
	}
	b, err := r.CallIdempotent(ctx, name, callExamine, body)
	switch {
	case err != nil:
		return a, whySilent(err)
	case json.Unmarshal(b, &a) != nil:
		return a, "its response could not be decoded"
	}
	return a, ""
}

// whySilent says why a node did not answer a call.
func whySilent(err error) string {
	var re *mesh.RemoteError
	if errors.As(err, &re) && re.Code == cluster.CodeUnknownMethod {
		return "it runs an older version of picket that does not support the check"
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return "it did not respond in time"
	}
	return "the request failed: " + err.Error()
}

// verdict is the result of an examination.
type verdict struct {
	warnings, notes []string
	findings        []control.Finding
	// impossible lists the groups that none of their nodes can run, and why.
	impossible []string
	// cannot lists what each node certainly could not start, for the forecast.
	cannot []plan.StartBlocker
}

// judge sums up the answers, each thing once, with its place in the file. A group that was in force with exactly
// that resource is not called impossible because of it.
func (e nodeAnswers) judge(c config.Cluster, old state.Config) verdict {
	v := verdict{cannot: e.cannot(c.Config)}
	unguarded := e.judgeWatchdogs(c, &v)
	for _, g := range c.Config.Groups {
		was, stuck, sure := mayRun(old, g.Name), map[ids.Node]bool{}, []string{}
		for i, r := range g.Resources {
			for _, f := range e.obstacles(&c.Config, g, i) {
				line := f.head(c.AtResource(r.ID), g.Name)
				if f.broughtBy != "" || mayRun(c.Config, g.Name) == nil {
					v.notes = append(v.notes, line)
					continue
				}
				v.add(line, f, control.Finding{Group: string(g.Name), Resource: string(r.ID), Line: c.AtResource(r.ID).Line})
				if f.twins && slices.ContainsFunc(f.nodes, func(n ids.Node) bool { return !hadAlready(was, n, r) }) {
					v.impossible = append(v.impossible, fmt.Sprintf("group %s is not safe: %s", g.Name, f.at(c.AtResource(r.ID)).Head()))
				}
				if !f.o.Sure {
					continue
				}
				sure = append(sure, f.at(c.AtResource(r.ID)).Head())
				for _, n := range f.nodes {
					stuck[n] = stuck[n] || !hadAlready(was, n, r)
				}
			}
		}
		for _, n := range g.Nodes {
			if why, lacks := unguarded[n]; lacks && mayRun(c.Config, g.Name) != nil {
				accepted := was != nil && slices.Contains(was.Nodes, n) && old.WatchdogTimeout(n) == c.Config.WatchdogTimeout(n)
				if stuck[n] = stuck[n] || !accepted; !slices.Contains(sure, why) {
					sure = append(sure, why)
				}
			}
		}
		able := slices.DeleteFunc(slices.Clone(g.Nodes), func(n ids.Node) bool { return stuck[n] })
		answers := func(n ids.Node) bool { return e.silent[n] == "" }
		switch {
		case len(able) == len(g.Nodes):
		case len(able) == 0:
			v.impossible = append(v.impossible, fmt.Sprintf("no node can run group %s: %s", g.Name, strings.Join(sure, "; ")))
		case was != nil && !slices.ContainsFunc(able, answers): // a group that is in force would go down for a guess
			v.impossible = append(v.impossible,
				fmt.Sprintf("no reachable node can run group %s: %s", g.Name, strings.Join(sure, "; ")))
		}
	}
	e.judgeFence(c, &v)
	e.judgeNames(c, &v)
	e.judgeAlerts(c, &v)
	for _, n := range slices.Sorted(maps.Keys(e.silent)) {
		v.notes = append(v.notes, fmt.Sprintf("%s was not checked for missing requirements or already running resources: %s", n, e.silent[n]))
		v.findings = append(v.findings, control.Finding{Node: string(n), Kind: control.FindingUnchecked, Text: e.silent[n]})
	}
	return v
}

// finding is an obstacle, and the nodes that have it.
type finding struct {
	o     resources.Obstacle
	nodes []ids.Node
	mild  bool // another node has what these lack
	twins bool // the nodes look like one machine to what they use
	// broughtBy is a resource that starts earlier, and may provide what is missing now.
	broughtBy ids.Resource
}

// obstacles lists what would keep one resource of a group from starting.
func (e nodeAnswers) obstacles(c *state.Config, g state.GroupConfig, i int) []finding {
	var out []finding
	r, fine := g.Resources[i], 0
	for _, n := range g.Nodes {
		a, ok := e.answers[n]
		o, bad := a.Resources[r.ID]
		if ok && !bad {
			fine++
		}
		if !bad {
			continue
		}
		by := broughtBy(c, g, i, o)
		if by != "" && !o.Sure {
			continue // a program complains of what is not started yet
		}
		at := slices.IndexFunc(out, func(f finding) bool { return f.o == o })
		if at < 0 {
			at, out = len(out), append(out, finding{o: o, broughtBy: by})
		}
		out[at].nodes = append(out[at].nodes, n)
	}
	for j := range out {
		out[j].mild = out[j].o.Shared && fine > 0
	}
	return append(out, e.twins(g, r.ID)...)
}

// broughtBy names a resource that starts before the ith of a group, in it or in a group that it needs, and may provide
// what that lacks now; "" for none.
func broughtBy(c *state.Config, g state.GroupConfig, i int, o resources.Obstacle) ids.Resource {
	if !o.Absent {
		return ""
	}
	for gc := range c.GroupAndDependencies(g.Name) {
		before := gc.Resources
		if gc.Name == g.Name {
			if g.Parallel {
				continue
			}
			before = before[:i]
		}
		for _, r := range slices.Backward(before) {
			if brings(r, g.Resources[i], o) || gc.Name != g.Name && !o.Sure {
				return r.ID
			}
		}
	}
	return ""
}

// brings reports whether one resource may provide what another lacks. A service may make a NIC or a device, and a disk
// holds files. A unit is installed by none of them: only a script of the site's own, or a disk that holds units, may.
func brings(r, to state.ResourceConfig, o resources.Obstacle) bool {
	switch {
	case r.IP != nil:
		return false
	case o.Uninstalled:
		return r.Script != nil || r.Filesystem != nil && strings.Contains(r.Filesystem.Mount, "/systemd")
	case r.Filesystem != nil:
		return to.IP == nil && to.Filesystem == nil
	}
	return true
}

// at is the finding at its place in the file.
func (f finding) at(at config.Diag) config.Diag {
	at.Text = fmt.Sprintf("%s: %s", onNodes(f.nodes), strings.Replace(f.o.Text, " on this node", "", 1))
	return at
}

// head is the finding on one line, with its consequence.
func (f finding) head(at config.Diag, g ids.Group) string {
	at = f.at(at)
	switch {
	case f.o.Works:
	case f.broughtBy != "":
		at.Fix = fmt.Sprintf("group %s can start there only if %s provides it", g, f.broughtBy)
	case f.mild:
		at.Fix = fmt.Sprintf("group %s cannot start there until this is resolved", g)
	case f.o.Sure:
		at.Fix = fmt.Sprintf("group %s cannot start there", g)
	default:
		at.Fix = fmt.Sprintf("group %s might fail to start there", g)
	}
	return at.Head()
}

func (v *verdict) add(line string, f finding, about control.Finding) {
	if f.o.Works {
		v.warnings = append(v.warnings, line) // this is no finding, because nothing is missing
		return
	}
	about.Kind, about.Text = control.FindingMissing, f.o.Text
	if f.mild {
		v.notes = append(v.notes, line)
	} else {
		v.warnings = append(v.warnings, line)
	}
	for _, n := range f.nodes {
		about.Node = string(n)
		v.findings = append(v.findings, about)
	}
}

// judgeFence adds why nodes cannot use the fence devices of others.
func (e nodeAnswers) judgeFence(c config.Cluster, v *verdict) {
	for _, x := range c.Config.Nodes {
		for _, d := range x.Fence {
			key, at := (fenceOf{x.Name, d}).key(), c.AtFence(x.Name, d.ID)
			by := map[string][]ids.Node{}
			for _, n := range slices.Sorted(maps.Keys(e.answers)) {
				if text := e.answers[n].Fence[key]; text != "" {
					by[text] = append(by[text], n)
					v.findings = append(v.findings,
						control.Finding{Node: string(n), Kind: control.FindingFence, Device: d.ID, Line: at.Line, Text: text})
				}
			}
			for _, text := range slices.Sorted(maps.Keys(by)) {
				at.Text = fmt.Sprintf("%s: %s", onNodes(by[text]), strings.Replace(text, " on this node", "", 1))
				at.Fix = fmt.Sprintf("%s cannot be fenced from there", x.Name)
				v.warnings = append(v.warnings, at.Head())
			}
		}
	}
}

func onNodes(list []ids.Node) string { return "on " + strings.Join(ids.Strings(list), ", ") }

// File asks the nodes about a file that is to be applied, and adds to the answer what they lack. Unless the
// operator forces it, it refuses a file with a group that none of its nodes can run, or that already runs where
// the cluster must not have it.
func (r *Examiner) File(ctx context.Context, c *config.Cluster, s state.State, op control.Operation, a *control.Answer) (Examined, error) {
	dry := op.Kind == ApplyCheck || op.DryRun
	asked := questions(c.Config, s.Config, s.Nodes, dry)
	var unknown map[ids.Group][]state.ResourceConfig
	if !r.Shadow {
		unknown = neverStarted(c.Config, s)
		askWatchdogs(asked, c.Config, s.Nodes)
	}
	askRunning(asked, unknown, s.Nodes)
	askNames(asked, c.Config, s.Nodes)
	askAlerts(asked, c.Config, s.Nodes)
	said := r.askAll(ctx, s, asked)
	v := said.judge(*c, s.Config)
	running := said.running(*c, s, unknown, &v)
	v.warnings = append(v.warnings, c.ApplyRequiredTimes(said.least(c.Config, s.Config))...)
	for _, name := range slices.Sorted(maps.Keys(asked)) {
		if len(asked[name].Resources) == maxExamined {
			v.notes = append(v.notes, fmt.Sprintf("only the first %[2]d resources were checked on %[1]s", name, maxExamined))
		}
	}
	a.Examined = true
	a.Warnings, a.Notes = append(a.Warnings, v.warnings...), append(a.Notes, v.notes...)
	a.Findings = append(a.Findings, v.findings...)
	if len(v.impossible) > 0 && !op.Force {
		return Examined{}, control.Refused(string(reason.RefusedConfig), strings.Join(v.impossible, "; "),
			"fix the problem first, or add --force to apply the file anyway")
	}
	return Examined{Cannot: v.cannot, Watchdogs: said.watchdogs(), Running: running}, nil
}
