package model

import (
	"fmt"
	"hash/maphash"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/model/internal/search"
	"github.com/picket-ha/picket/integration/scenario"
)

// instanceConfigs put the service into groups with and without fencing. The model begins with one of the first two.
var instanceConfigs = []string{
	"group web n1,n2 svc^,ip1^",
	"group web n1,n2 svc,ip1",
	"group app n1,n2 svc\ngroup web n1,n2 ip1^",
	"group app n1,n2 svc^,ip1^",
}

const (
	instanceService ids.Resource = "disk:svc"
	// maxInstanceChanges is enough to give up the guarantee, move the service to another group, and restore the guarantee.
	maxInstanceChanges = 3
)

// instanceWorld is a state of the model of state/single_instance.go. A machine runs the service from the moment at which the log allows
// that until it reports a stop, however its ownership ends.
type instanceWorld struct {
	log     state.State
	runs    [2]bool
	byHand  bool // The operator runs the service on a machine of their choice, because picket was told to leave it alone.
	changes int
}

type instanceModel struct {
	apply   applyFunc
	configs []state.Config
}

func isInstanceService(r state.ResourceConfig) bool { return r.ID == instanceService }

// runsTwice reports whether two instances run although the current configuration relies on fencing, or one was started by hand.
func (w instanceWorld) runsTwice() bool {
	gc := w.log.Config.Group(w.log.GroupOf(instanceService))
	return w.byHand && (w.runs[0] || w.runs[1]) || w.runs[0] && w.runs[1] && !gc.Resource(instanceService).MayRunTwice
}

// commit yields w after cmd, if the state machine accepts that.
func (m instanceModel) commit(w instanceWorld, cmd state.Command, yield func(string, instanceWorld)) {
	var r state.Result
	if w.log, r = m.apply(w.log, w.log.Index+1, state.Entry{Cmd: cmd}); r.OK() {
		yield(fmt.Sprintf("%s, under %q", state.DescribeCommand(cmd), w.log.Config.Source), w)
	}
}

func (m instanceModel) operatorSteps(w instanceWorld, yield func(string, instanceWorld)) {
	s, changed := &w.log, w
	changed.changes++
	for _, c := range m.configs {
		if w.changes < maxInstanceChanges && c.Source != s.Config.Source && s.WhyRestrictionEnds(&c) == "" { // "picket apply" checks that.
			m.commit(changed, state.ConfigSet{Base: s.Revision, Config: c}, yield)
			m.commit(changed, state.ConfigSet{Base: s.Revision, Config: c, ConfirmWithin: time.Minute}, yield)
		}
	}
	m.commit(w, state.ConfigRollback{Revision: s.Revision, Elapsed: time.Minute}, yield)

	g, next := s.Group(s.GroupOf(instanceService)), w
	isLeaving := func(o state.Group) bool { return o.Name != g.Name && slices.ContainsFunc(o.Held, isInstanceService) }
	switch {
	case w.byHand:
	case slices.ContainsFunc(s.Groups, isLeaving): // The operator waits until the status shows the service in its group.
	case s.IsUnmanaged(g):
		next.runs, next.byHand = [2]bool{}, true
		yield("the operator stops every instance, and starts one by hand", next)
	default:
		m.commit(w, state.GroupManage{Group: g.Name, Unmanaged: true, Operator: "root"}, yield)
		if g.Epoch != 0 {
			m.commit(w, state.NodeMaintenance{Node: g.Owner.Node, Operator: "root"}, yield)
		}
	}
}

// nodeSteps yields the steps of node i, and what a leader could propose for it.
func (m instanceModel) nodeSteps(w instanceWorld, i int, yield func(string, instanceWorld)) {
	s, inc, stopped := &w.log, w.log.Nodes[i].Up, w
	stopped.runs[i] = false
	if j := slices.IndexFunc(s.FormerOwners, func(f state.FormerOwner) bool { return f.Owner == inc }); j >= 0 {
		m.commit(stopped, state.FormerOwnerStopped{Inc: inc, Epochs: []ids.Epoch{s.FormerOwners[j].Epoch}}, yield)
		return
	}
	m.commit(w, state.Grant{Group: s.GroupOf(instanceService), To: inc, Revision: s.Revision}, yield)
	for _, g := range s.Groups {
		if g.Owner != inc || s.IsUnmanaged(&g) && s.Config.Group(g.Name) != nil {
			continue
		}
		holds, drops, next := slices.ContainsFunc(g.Held, isInstanceService), slices.ContainsFunc(g.Dropped, isInstanceService), w
		if next.runs[i] = true; holds && !s.IsUnmanaged(&g) {
			yield(string(inc.Node)+" starts the service", next)
		}
		next.runs[i] = w.runs[i] && !drops
		m.commit(next, state.Settled{Group: g.Name, Inc: inc, Epoch: g.Epoch, At: g.HeldAt}, yield)
		next.runs[i] = w.runs[i] && !drops && !holds
		m.commit(next, state.Released{Group: g.Name, Inc: inc, Epoch: g.Epoch}, yield)
		m.commit(w, state.Lapse{Group: g.Name, Epoch: g.Epoch}, yield)
		m.commit(w, state.Lapsed{Group: g.Name, Epoch: g.Epoch, At: g.LapseAt, Waited: time.Hour}, yield)
	}
}

func (w instanceWorld) key() string {
	s := &w.log
	key := []any{w.runs, w.byHand, w.changes, s.Config.Source, s.Nodes[0].Maintenance, s.Nodes[1].Maintenance}
	if s.Confirmation != nil {
		key = append(key, s.Confirmation.Previous.Source)
	}
	for _, g := range s.Groups {
		key = append(key, g.Name, g.Owner.Node, g.LapseAt != 0, g.Unmanaged, g.Promised, len(g.Held))
		for _, r := range slices.Concat(g.Held, g.Dropped) {
			key = append(key, r.ID, r.Proof().Kind)
		}
	}
	for _, f := range s.FormerOwners {
		key = append(key, f.Owner.Node, f.StillRunning, len(f.Claims))
	}
	return fmt.Sprintln(key...)
}

// hiddenFrom returns a state machine in which a command of type C is accepted if it would be after hide has changed the state.
func hiddenFrom[C state.Command](hide func(*state.State)) applyFunc {
	return wrapApply(func(s *state.State, _ C) func(*state.State) {
		was := *s
		s.Groups, s.Nodes = slices.Clone(s.Groups), slices.Clone(s.Nodes)
		hide(s)
		return func(s *state.State) {
			s.FormerOwners, s.Nodes, s.Groups = was.FormerOwners, was.Nodes, slices.Clone(s.Groups)
			for i := range s.Groups {
				if g := was.Group(s.Groups[i].Name); g != nil {
					s.Groups[i].LapseAt, s.Groups[i].Unmanaged = g.LapseAt, g.Unmanaged
				}
			}
		}
	})
}

// TestEveryScheduleOfSingleInstance checks that no change and no automatic rollback leads to a second instance beside that of a former
// owner or of an operator, and that each check is needed for that.
func TestEveryScheduleOfSingleInstance(t *testing.T) {
	var configs []state.Config
	for _, groups := range instanceConfigs {
		c, err := scenario.ParseConfig("node n1\nnode n2\n" + groups)
		if err != nil {
			t.Fatal(err)
		}
		c.Source = groups
		configs = append(configs, c)
	}
	var starts []instanceWorld
	for _, c := range configs[:2] {
		starts = append(starts, instanceWorld{log: stateWithRunningGroup(t, c), runs: [2]bool{true, false}})
	}
	formerOwners := func(s *state.State) { s.FormerOwners = nil }
	inGroups := func(hide func(*state.Group)) func(*state.State) {
		return func(s *state.State) {
			for i := range s.Groups {
				hide(&s.Groups[i])
			}
		}
	}
	for name, apply := range map[string]applyFunc{
		"all rules":                           state.Apply,
		"a change ignores a former owner":     hiddenFrom[state.ConfigSet](formerOwners),
		"a rollback ignores a former owner":   hiddenFrom[state.ConfigRollback](formerOwners),
		"a change ignores a pending lapse":    hiddenFrom[state.ConfigSet](inGroups(func(g *state.Group) { g.LapseAt = 0 })),
		"a rollback ignores a pending lapse":  hiddenFrom[state.ConfigRollback](inGroups(func(g *state.Group) { g.LapseAt = 0 })),
		"a rollback ignores unmanaged mode":   hiddenFrom[state.ConfigRollback](inGroups(func(g *state.Group) { g.Unmanaged = false })),
		"a rollback ignores maintenance mode": hiddenFrom[state.ConfigRollback](func(s *state.State) { s.Nodes[0].Maintenance = false }),
		"a change records no promise": wrapApply(func(*state.State, state.ConfigSet) func(*state.State) {
			return func(s *state.State) {
				s.Groups = slices.Clone(s.Groups)
				inGroups(func(g *state.Group) { g.Promised = nil })(s)
			}
		}),
	} {
		t.Run(name, func(t *testing.T) {
			m, seed := instanceModel{apply, configs}, maphash.MakeSeed()
			stats, path := search.Graph[instanceWorld, string]{
				Next: func(w instanceWorld, _ bool, yield func(string, instanceWorld)) {
					m.operatorSteps(w, yield)
					m.nodeSteps(w, 0, yield)
					m.nodeSteps(w, 1, yield)
				},
				Hash: func(w instanceWorld) uint64 { return maphash.String(seed, w.key()) },
				Bad:  instanceWorld.runsTwice,
			}.Search(starts, search.Unlimited)
			if t.Logf("%+v", stats); path != nil {
				t.Log(strings.Join(path.Steps, "\n"))
			}
			if want := name != "all rules"; (path != nil) != want {
				t.Errorf("found a counterexample: %t, want %t", !want, want)
			}
		})
	}
}
