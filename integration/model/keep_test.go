package model

import (
	"fmt"
	"hash/maphash"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/model/internal/search"
	"github.com/picket-ha/picket/integration/scenario"
)

// keepWorld is a state of the model of rule 32. It has one running group, whose owner lags behind the log while an operator switches
// between 'on_quorum_loss: keep' and 'proof: expiry'.
type keepWorld struct {
	// log holds the owner's latest applied state, followed by the states that it has yet to apply.
	log []state.State
	// keeps is true if the owner's process would keep the group without a lease, and recorded if its next process would.
	keeps, recorded bool
	report          state.Command // the owner's report that is in flight, or nil
	changes         int           // how many configurations have been applied
	released        bool          // whether the owner has given the group back
	twoOwners       bool
}

// keepModel holds the rules of the model.
type keepModel struct {
	apply applyFunc
	// reportsBeforeRecord removes the rule that the owner rewrites its record before it reports KeepEnded.
	reportsBeforeRecord bool
	// releasesBeforeRecord does the same for the report that gives the group back.
	releasesBeforeRecord bool
	configs              map[string]state.Config
}

// keepConfigs differ in such a way that a change stops no resource, so that nothing but rule 32 delays the permission to lapse.
var keepConfigs = [][2]string{{"keep", "svc onquorumloss=keep"}, {"fencing", "svc"}, {"expiry", "svc^,ip1^"}}

// maxKeepChanges is enough to remove the setting, add it and remove it again.
const maxKeepChanges = 4

func (w keepWorld) head() state.State { return w.log[len(w.log)-1] }

// commit returns the world after the leader has committed cmd, and whether the state machine has accepted it.
func (m keepModel) commit(w keepWorld, cmd state.Command) (keepWorld, bool) {
	next, r := m.apply(w.head(), w.head().Index+1, state.Entry{Cmd: cmd})
	if r.OK() {
		w.log = append(slices.Clip(w.log), next)
	}
	return w, r.OK()
}

func (m keepModel) successors(w keepWorld, _ bool, yield func(string, keepWorld)) {
	if next := w; w.released { // The log can grant the group to another node, and the former owner is cut off.
		next.twoOwners = w.recorded
		yield("the daemon restarts without quorum", next)
		return
	}
	if next := w; !w.recorded || m.releasesBeforeRecord {
		next.keeps, next.released = false, true
		yield("the owner stops the group and gives it back", next)
	}
	for _, c := range keepConfigs {
		if next, ok := m.commit(w, state.ConfigSet{Base: w.head().Revision, Config: m.configs[c[0]]}); ok && w.changes < maxKeepChanges {
			next.changes++
			yield("an operator selects "+c[0], next)
		}
	}
	if next := w; len(w.log) > 1 {
		next.log = w.log[1:]
		next.keeps = next.log[0].IsKeptWithoutQuorum(next.log[0].Group("web"))
		yield("the owner applies an entry", next)
	}
	written, restarted := w, w
	written.recorded, restarted.keeps = w.keeps, w.recorded
	yield("the owner writes its record", written)
	yield("the daemon restarts without quorum", restarted)

	view := &w.log[0]
	if g, next := view.Group("web"), w; view.AwaitsKeepEnded(g) && !w.keeps && (!w.recorded || m.reportsBeforeRecord) {
		next.report = state.KeepEnded{Group: g.Name, Inc: g.Owner, Epoch: g.Epoch, Revision: view.Revision}
		yield("the owner reports that it no longer keeps the group", next)
	}
	if w.report != nil {
		next, _ := m.commit(w, w.report)
		yield("the report is committed", next)
	}
	m.lapse(w, yield)
}

// lapse lets the leader wait for the owner, which is cut off, and end its ownership.
func (m keepModel) lapse(w keepWorld, yield func(string, keepWorld)) {
	g := w.log[0].Group("web")
	w, ok := m.commit(w, state.Lapse{Group: g.Name, Epoch: g.Epoch})
	if !ok {
		return
	}
	if _, ok := m.commit(w, state.Lapsed{Group: g.Name, Epoch: g.Epoch, At: w.head().Index, Waited: time.Hour}); !ok {
		return
	}
	// The owner may apply any number of the entries that precede the Lapse before it is cut off.
	keepsLater := slices.ContainsFunc(w.log[1:], func(s state.State) bool { return s.IsKeptWithoutQuorum(s.Group("web")) })
	if w.twoOwners = w.keeps || keepsLater; w.twoOwners {
		yield("the ownership lapses while the owner keeps the group", w)
	}
}

func (w keepWorld) key() string {
	key := fmt.Sprint(w.keeps, w.recorded, w.report, w.changes, w.released, w.twoOwners)
	for i := range w.log {
		s := &w.log[i]
		g := s.Group("web")
		key += fmt.Sprint(" ", s.Revision, g.MayBeKept, s.Config.Groups[0].KeepWithoutQuorum, len(g.Held), len(g.Dropped))
	}
	return key
}

// TestEveryScheduleOfKeep checks that no ownership lapses while its owner may keep the group without a lease, and that one does if
// a part of rule 32 is removed.
func TestEveryScheduleOfKeep(t *testing.T) {
	configs := map[string]state.Config{}
	for _, c := range keepConfigs {
		conf, err := scenario.ParseConfig("node n1\ngroup web n1 " + c[1])
		if err != nil {
			t.Fatal(err)
		}
		configs[c[0]] = conf
	}
	start := stateWithRunningGroup(t, configs["fencing"])
	forgetSetting := wrapApply(func(*state.State, state.ConfigSet) func(*state.State) {
		return func(s *state.State) {
			s.Groups = slices.Clone(s.Groups)
			s.Groups[0].MayBeKept = s.Config.Groups[0].KeepWithoutQuorum
		}
	})
	acceptOldReport := bypassCheck(func(s *state.State, cmd state.KeepEnded) state.Command {
		cmd.Revision = s.Revision
		return cmd
	})
	for _, tt := range []struct {
		name   string
		model  keepModel
		isSafe bool
	}{
		{"all rules", keepModel{apply: state.Apply}, true},
		{"the setting counts until the owner reports its end", keepModel{apply: forgetSetting}, false},
		{"a report counts only for its own configuration", keepModel{apply: acceptOldReport}, false},
		{"the record is written before the report", keepModel{apply: state.Apply, reportsBeforeRecord: true}, false},
		{"the record is written before the release", keepModel{apply: state.Apply, releasesBeforeRecord: true}, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			tt.model.configs = configs
			seed := maphash.MakeSeed()
			stats, path := search.Graph[keepWorld, string]{
				Next: tt.model.successors,
				Hash: func(w keepWorld) uint64 { return maphash.String(seed, w.key()) },
				Bad:  func(w keepWorld) bool { return w.twoOwners },
			}.Search([]keepWorld{{log: []state.State{start}}}, search.Unlimited)
			switch {
			case path != nil && tt.isSafe:
				t.Errorf("two owners:\n%s", strings.Join(path.Steps, "\n"))
			case path != nil:
				t.Logf("counterexample:\n%s", strings.Join(path.Steps, "\n"))
			case !tt.isSafe || !stats.Complete:
				t.Errorf("no counterexample in %+v", stats)
			default:
				t.Logf("%+v", stats)
			}
		})
	}
}

// stateWithRunningGroup returns a state in which node n1 runs group web.
func stateWithRunningGroup(t *testing.T, c state.Config) state.State {
	start := scenario.NewState()
	var lines []string
	for i, n := range c.Nodes {
		admit := fmt.Sprintf("admit %s member eth0=10.0.0.%d", n.Name, i+1)
		if i > 0 {
			lines, admit = append(lines, "mint "+string(n.Name)), admit+" tok="+string(n.Name)
		}
		lines = append(lines, admit, fmt.Sprintf("up %s boot=%c", n.Name, 'a'+i))
	}
	for _, line := range append(lines, "", "grant web n1", "started web") {
		var cmd state.Command = state.ConfigSet{Config: c}
		if line != "" {
			cmd, _ = scenario.ParseCommand(start, line)
		}
		var r state.Result
		if start, r = state.Apply(start, start.Index+1, state.Entry{Cmd: cmd}); !r.OK() {
			t.Fatalf("%s: %s", state.DescribeCommand(cmd), r.Refused)
		}
	}
	return start
}
