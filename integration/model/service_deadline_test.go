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
	"github.com/picket-ha/picket/integration/model/internal/search"
	"github.com/picket-ha/picket/integration/scenario"
)

// The owner's parts of rule 33.
const (
	checkAfterEachStart = "the owner checks the coverage after each start"
	reportAfterChanges  = "the owner reports only after it has applied a change"
	frozenByLapse       = "the owner does not move a deadline after it has applied the Lapse"
	liftAfterStop       = "the owner lifts a deadline only after a verified stop"
	reportExposure      = "the owner reports that a service with data escapes"
)

// serviceWorld is a state of the model of rule 33. It has one group, whose owner lags behind the log. Any start of the group's service
// can fail to attach the filter.
type serviceWorld struct {
	// log holds the owner's latest applied state, followed by the states that it has yet to apply.
	log []state.State
	serviceFacts
}

type serviceFacts struct {
	inc ids.Incarnation
	// startedFor is the log index of the latest entry for which this process has started or adopted the service.
	startedFor uint64
	// filtered is true if the service has a deadline, and late if that comes from a renewal after the Lapse.
	filtered, late bool
	seenFiltered   bool // what the owner believes
	// knownToEscape is true if the log has recorded that the service has no filter, and it has not been started again.
	knownToEscape bool
	report        state.ServicesCovered
	events        int // the number of restarts and configuration changes
	reports       int
}

type serviceModel struct {
	apply   applyFunc
	configs []state.Config
	without string
}

func (w serviceWorld) head() *state.State { return &w.log[len(w.log)-1] }

func (m serviceModel) commit(w serviceWorld, text string, cmd state.Command, yield func(string, serviceWorld)) {
	if s, r := m.apply(*w.head(), w.head().Index+1, state.Entry{Cmd: cmd}); r.OK() {
		w.log = append(slices.Clip(w.log), s)
		yield(text, w)
	}
}

func (m serviceModel) logSteps(w serviceWorld, yield func(string, serviceWorld)) {
	g, n := w.head().Group("web"), w.head().Node("n1")
	m.commit(w, "the report is committed", w.report, func(text string, next serviceWorld) {
		next.knownToEscape = w.report.Gap != "" && !w.filtered && w.report.Applied >= w.startedFor
		yield(text, next)
	})
	m.commit(w, "the group lapses", state.Lapse{Group: g.Name, Epoch: g.Epoch}, yield)
	if w.events++; w.events > 2 {
		return
	}
	m.commit(w, "a restart is ordered", state.GroupRestart{Group: g.Name, Operator: "root"}, yield)
	for i, c := range m.configs {
		if !state.SameResources(c.Groups[0].Resources, g.Held) {
			m.commit(w, fmt.Sprint("configuration ", i, " is applied"), state.ConfigSet{Config: c, Base: w.head().Revision}, yield)
		}
	}
	up := state.NodeUp{Node: n.Name, Boot: n.Up.Boot, Session: n.Session + 1, Start: n.Start + 1, Version: n.Version}
	m.commit(w, "the daemon is restarted", up, func(text string, next serviceWorld) {
		next.log, next.inc = next.log[len(next.log)-1:], next.head().Node("n1").Up
		yield(text, next)
	})
}

func (m serviceModel) ownerSteps(w serviceWorld, yield func(string, serviceWorld)) {
	step := func(text string, change func(*serviceWorld)) {
		next := w
		change(&next)
		yield(text, next)
	}
	if len(w.log) > 1 {
		step("the owner applies an entry", func(n *serviceWorld) { n.log = n.log[1:] })
	}
	g := w.log[0].Group("web")
	if g.LapseAt != 0 {
		step("the owner gets a lease", func(n *serviceWorld) { n.late = m.without == frozenByLapse })
		step("the stop hangs", func(n *serviceWorld) { n.filtered = n.filtered && m.without != liftAfterStop })
		return
	}
	due := max(g.RestartAt, g.HeldAt, w.inc.Gen)
	if due > w.startedFor {
		for _, attaches := range []bool{true, false} {
			step(fmt.Sprint("the service is started; the filter can be attached: ", attaches), func(n *serviceWorld) {
				n.startedFor, n.filtered = due, attaches && slices.ContainsFunc(g.Held, state.ResourceConfig.HasServiceDeadline)
				n.knownToEscape = n.knownToEscape && !attaches && slices.ContainsFunc(g.Held, state.ResourceConfig.HasServiceDeadline)
				if m.without != checkAfterEachStart {
					n.seenFiltered = n.filtered
				}
			})
		}
		if m.without != reportAfterChanges {
			return
		}
	}
	m.commit(w, "the restart is reported", state.Started{Group: g.Name, Inc: w.inc, Epoch: g.Epoch, Restart: g.RestartAt}, yield)
	if len(g.Dropped) > 0 && len(w.head().Group("web").Dropped) > 0 {
		m.commit(w, "the change is reported", state.Settled{Group: g.Name, Inc: w.inc, Epoch: g.Epoch, At: g.HeldAt}, yield)
	}
	report := state.ServicesCovered{Group: g.Name, Inc: w.inc, Epoch: g.Epoch, Applied: w.log[0].Index}
	if !w.seenFiltered {
		report.Gap, report.Exposed = "no filter", m.without != reportExposure && state.NeedsCoverage(g.Held, &g.Held[1])
	}
	if g.AcceptsCoverage() && report.Changes(g) && w.reports < 2 {
		step("the owner reports the coverage", func(n *serviceWorld) { n.report, n.reports = report, n.reports+1 })
	}
}

// isBad reports whether the log can record a former owner as silenced although its service can use the network, or can
// end an ownership although it has recorded that a service with data escapes.
func (m serviceModel) isBad(w serviceWorld) bool {
	g := w.head().Group("web")
	if g.LapseAt != 0 && w.knownToEscape && slices.ContainsFunc(g.Held, state.ResourceConfig.ReservesDisk) {
		return true
	}
	if g.LapseAt == 0 || w.filtered && !w.late {
		return false
	}
	s, r := m.apply(*w.head(), w.head().Index+1, state.Entry{Cmd: state.Lapsed{Group: g.Name, Epoch: g.Epoch, At: g.LapseAt, Waited: time.Hour}})
	return r.OK() && s.FormerOwners[0].Silenced
}

func (w serviceWorld) key() string {
	key := fmt.Sprint(w.serviceFacts)
	for i := range w.log {
		g := w.log[i].Group("web")
		key += fmt.Sprint(" ", w.log[i].Index, g.Coverage, g.RestartAt, g.HeldAt, g.LapseAt, len(g.Dropped), len(g.Added), g.Held[1].NetworkLife)
	}
	return key
}

// TestEveryScheduleOfServiceDeadline checks that a former owner which the log records as silenced is silent, and that it need not be if a
// part of rule 33 is removed.
func TestEveryScheduleOfServiceDeadline(t *testing.T) {
	check := newServiceCheck(t, "ip1^")
	for _, rule := range []string{"", checkAfterEachStart, reportAfterChanges, frozenByLapse, liftAfterStop} {
		check(rule, state.Apply)
	}
	check("a delayed report is refused", bypassCheck(func(s *state.State, cmd state.ServicesCovered) state.Command {
		cmd.Applied = s.Index
		return cmd
	}))
	check("a restart withdraws the report", keepCoverageAcross[state.Started]())
	check("a configuration change withdraws the report", keepCoverageAcross[state.ConfigSet]())
	check("an announcement withdraws the report", keepCoverageAcross[state.NodeUp]())
}

// TestEveryScheduleOfEscapingService checks that a group with data does not lapse after its service is known to escape.
func TestEveryScheduleOfEscapingService(t *testing.T) {
	check := newServiceCheck(t, "/srv@/dev/sdb^")
	check("", state.Apply)
	check(reportExposure, state.Apply)
	check("an escape outlasts a restart", wrapApply(func(*state.State, state.GroupRestart) func(*state.State) {
		return func(s *state.State) {
			s.Groups = slices.Clone(s.Groups)
			s.Groups[0].Coverage.Exposed = false
		}
	}))
}

// newServiceCheck returns a function that searches the schedules of a group with the given expiring resource and a service. It expects a
// counterexample unless name, which is that of the missing rule, is empty.
func newServiceCheck(t *testing.T, expiring string) func(name string, apply applyFunc) {
	var configs []state.Config
	for _, service := range []string{"svc^^", "svc^"} {
		c, err := scenario.ParseConfig("node n1\ngroup web n1 " + expiring + "," + service)
		if err != nil {
			t.Fatal(err)
		}
		configs = append(configs, c)
	}
	s := stateWithRunningGroup(t, configs[0])
	start := serviceWorld{[]state.State{s}, serviceFacts{inc: s.Nodes[0].Up, startedFor: s.Index, filtered: true, seenFiltered: true}}
	return func(name string, apply applyFunc) {
		t.Run(cmp.Or(name, "all rules"), func(t *testing.T) {
			m, seed := serviceModel{apply, configs, name}, maphash.MakeSeed()
			stats, path := search.Graph[serviceWorld, string]{
				Next: func(w serviceWorld, _ bool, yield func(string, serviceWorld)) {
					m.logSteps(w, yield)
					m.ownerSteps(w, yield)
				},
				Hash: func(w serviceWorld) uint64 { return maphash.String(seed, w.key()) },
				Bad:  m.isBad,
			}.Search([]serviceWorld{start}, search.Unlimited)
			var schedule []string
			if path != nil {
				schedule = path.Steps
			}
			logSearch(t, stats, schedule)
			if (path != nil) != (name != "") {
				t.Errorf("found a counterexample: %t, want %t", path != nil, name != "")
			}
		})
	}
}

// keepCoverageAcross returns a state machine in which a command of type T leaves the owner's report valid.
func keepCoverageAcross[T state.Command]() applyFunc {
	return wrapApply(func(s *state.State, _ T) func(*state.State) {
		was := s.Groups[0].Coverage.Covered
		return func(s *state.State) {
			s.Groups = slices.Clone(s.Groups)
			s.Groups[0].Coverage = state.ServiceCoverage{At: s.Index + 1, Covered: was}
		}
	})
}
