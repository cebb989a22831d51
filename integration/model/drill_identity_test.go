package model

import (
	"cmp"
	"fmt"
	"hash/maphash"
	"slices"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/integration/model/internal/search"
	"github.com/picket-ha/picket/integration/scenario"
)

const reportBeforeReset = "the target resets itself only after its report is in the log"

// drillWorld is a state of the model of an identity drill of n2, whose fence device reports no UUID. The configured
// address leads either to the machine or to something else, and can change at any time. The leader may take any
// silence for a power-off, because the wrong device may cut the target off from the network.
type drillWorld struct {
	log state.State
	drillFacts
}

type drillFacts struct {
	boot    int
	running bool
	usedOwn bool // the attempt in progress uses the machine's own device
	changes int
}

type drillModel struct {
	apply   applyFunc
	configs []state.Config
	without string
}

func isOwnDevice(d state.FenceDevice) bool { return d.IPMI.Host == "own" }

func (m drillModel) steps(w drillWorld, _ bool, yield func(string, drillWorld)) {
	commit := func(text string, cmd state.Command, effect func(*drillFacts)) {
		if s, r := m.apply(w.log, w.log.Index+1, state.Entry{Cmd: cmd}); r.OK() {
			next := drillWorld{s, w.drillFacts}
			effect(&next.drillFacts)
			yield(text, next)
		}
	}
	nothing := func(*drillFacts) {}
	n := w.log.Node("n2")
	if w.changes < 2 {
		for _, c := range m.configs {
			commit("the device is set to "+c.Nodes[1].Fence[0].IPMI.Host, state.ConfigSet{Config: c, Base: w.log.Revision}, func(x *drillFacts) { x.changes++ })
		}
	}
	if len(w.log.Fences) == 0 {
		commit("the drill begins", state.FenceIntent{Target: n.Up, Operator: "root", Drill: "pdu", Identify: true}, nothing)
		return
	}
	f := &w.log.Fences[0]
	if f.Begun < 2 && !slices.ContainsFunc(f.Attempts, func(a state.Attempt) bool { return a.End == 0 }) {
		commit("an attempt begins", state.FenceBegin{Fence: f.ID, N: f.Begun + 1, Executor: "n1", Device: "pdu", Op: fencing.OpOff, Deadline: time.Second},
			func(x *drillFacts) { x.usedOwn = isOwnDevice(f.Devices[0]) })
	}
	off := fencing.Report{Op: fencing.OpOff, Outcome: fencing.OutcomeOff, Identity: fencing.IdentityUnproven, Sent: 1, OffReadings: 2}
	commit("the device reads off", state.FenceEnd{Fence: f.ID, N: f.Begun, Report: off}, func(x *drillFacts) { x.running = x.running && !x.usedOwn })
	for i := range f.Begun {
		commit("the fence is confirmed", state.FenceConfirm{Fence: f.ID, Evidence: state.Evidence{Kind: state.PowerOff, Attempt: i + 1}}, nothing)
	}
	switch {
	case w.boot > 0:
	case w.running:
		commit("the target's report is committed", state.DrillSurvived{Fence: f.ID}, nothing)
		if f.Survived || m.without == reportBeforeReset {
			next := w
			next.running = false
			yield("the target resets itself", next)
		}
	default:
		up := state.NodeUp{Node: n.Name, Boot: ids.Boot("next"), Session: n.Session + 1, Start: n.Start + 1, UUID: n.UUID, Version: n.Version}
		commit("the machine is back", up, func(x *drillFacts) { x.boot, x.running = 1, true })
	}
}

func (w drillWorld) device() state.FenceDevice { return w.log.Config.Node("n2").Fence[0] }

func (w drillWorld) isProven() bool { return w.log.IsDrilled(w.log.Node("n2"), w.device()) }

// TestEveryScheduleOfIdentityDrill checks that a drill can prove the identity of the right device, and never that of a wrong one.
func TestEveryScheduleOfIdentityDrill(t *testing.T) {
	var configs []state.Config
	var starts []drillWorld
	for _, host := range []string{"own", "other"} {
		c, err := scenario.ParseConfig("node n1\nnode n2 pdu bmc=" + host)
		if err != nil {
			t.Fatal(err)
		}
		s, err := bootstrapState()
		if err != nil {
			t.Fatal(err)
		}
		c.Cluster = s.Config.Cluster
		for _, cmd := range []state.Command{state.ConfigSet{Config: c, Base: s.Revision}, state.NodeMode{Node: "n2", Standby: true, Operator: "root"}} {
			var r state.Result
			if s, r = state.Apply(s, s.Index+1, state.Entry{Cmd: cmd}); !r.OK() {
				t.Fatal(r.Refused.Text())
			}
		}
		configs, starts = append(configs, c), append(starts, drillWorld{s, drillFacts{running: true}})
	}
	isWrong := func(w drillWorld) bool { return w.isProven() && !isOwnDevice(w.device()) }
	check := func(name string, apply applyFunc, goal func(drillWorld) bool) {
		t.Run(cmp.Or(name, "all rules"), func(t *testing.T) {
			seed := maphash.MakeSeed()
			stats, path := search.Graph[drillWorld, string]{
				Next: drillModel{apply, configs, name}.steps,
				Hash: func(w drillWorld) uint64 {
					return maphash.String(seed, fmt.Sprint(w.drillFacts, w.device().IPMI.Host, scenario.FormatState(w.log)))
				},
				Bad: goal,
			}.Search(starts, search.Unlimited)
			var schedule []string
			if path != nil {
				schedule = path.Steps
			}
			logSearch(t, stats, schedule)
			if (path != nil) != (name != "") {
				t.Errorf("found a schedule: %t, want %t", path != nil, name != "")
			}
		})
	}
	check("", state.Apply, isWrong)
	check("the right device can be proved", state.Apply, drillWorld.isProven)
	check(reportBeforeReset, state.Apply, isWrong)
	check("the target's report refutes the drill", wrapApply(func(s *state.State, _ state.NodeUp) func(*state.State) {
		s.Fences = slices.Clone(s.Fences)
		s.Fences[0].Survived = false
		return func(*state.State) {}
	}), isWrong)
}
