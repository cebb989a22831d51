package sim

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
)

// TestForecast checks forecasts against reality. The leader of a random, stable cluster predicts the effect of
// losing nodes or of applying a new configuration, and the event then really happens. The two must agree on
// where each group ends up and why, on the order of each resource's stops and starts, on which nodes are fenced
// and with what proof, and on which groups survive.
//
// Each seed has one three-node and one two-node case, with three forecasts each.
func TestForecast(t *testing.T) {
	var mu sync.Mutex
	seen := map[string]int{eventNodeDies: 0, eventPowerLoss: 0, eventTwoNodesDie: 0, eventNewConfig: 0, "running": 0, "held": 0, "fenced": 0, "moved": 0}
	compared := 0
	window{normal: 2, slow: 25, required: func() map[string]int { return maps.Clone(seen) }}.run(t, func(seed uint64) bool {
		for _, isPair := range []bool{false, true} {
			s := newForecastCase(seed, isPair)
			diff := s.run()
			mu.Lock()
			compared += s.compared
			for _, k := range s.seen {
				seen[k]++
			}
			mu.Unlock()
			if diff != "" || *printTrace {
				fmt.Printf("seed %d: %s\n%s\n", seed, s.event, strings.Join(s.relevantTrace(), "\n"))
			}
			if diff != "" {
				t.Errorf("seed %d: %s\n%s", seed, s.event, diff)
				return false
			}
		}
		return true
	})
	t.Logf("%d forecasts compared with the simulation: %v", compared, seen)
}

// TestForecastRegressions checks the cases in which a forecast once differed from reality.
func TestForecastRegressions(t *testing.T) {
	for _, c := range []struct {
		seed uint64
		pair bool
	}{
		{28, false},     // One node receives nothing on a NIC, and the third node, which showed whose fault that is, dies.
		{41, true},      // A stop makes a second node eligible while a grant waits for a heartbeat.
		{86, true},      // A start has failed on the only surviving node, and its retry delay has ended.
		{300007, false}, // A stop makes room on the preferred node while a grant waits for a heartbeat.
		{300007, true},
	} {
		s := newForecastCase(c.seed, c.pair)
		if diff := s.run(); diff != "" {
			t.Errorf("seed %d: %s\n%s\n%s", s.seed, s.event, strings.Join(s.relevantTrace(), "\n"), diff)
		}
	}
}

// These are the events whose effect is predicted.
const (
	eventNodeDies    = "a node dies"
	eventPowerLoss   = "a node and its BMC lose their power"
	eventTwoNodesDie = "two nodes die"
	eventNewConfig   = "another cluster file"
)

// forecastCase is a stable cluster together with the event that happens to it next.
type forecastCase struct {
	w         *World
	seed      uint64
	event     string
	lost      []ids.Node
	newConfig state.Config
	// before is the state before the event. traceStart and logStart are the lengths of the trace and the log at
	// that time.
	before               state.State
	traceStart, logStart int
	// served lists the groups that were running before the event.
	served []ids.Group
	// hasSurvivalClaim is set if the leader predicted which groups would survive the loss of the node.
	hasSurvivalClaim bool
	seen             []string
	compared         int
	// connectivity holds what each machine can reach on the client network.
	connectivity map[ids.Node]core.Connectivity
	// hasPingNodes is set if the configuration names ping nodes.
	hasPingNodes bool
}

// run predicts and triggers up to three events in turn. It returns the first difference between a forecast and
// reality, or the world's violations, or an empty string.
func (s *forecastCase) run() string {
	for i := range 3 {
		if i > 0 {
			s.restartNodes()
		}
		s.event = []string{eventNodeDies, eventNewConfig, eventPowerLoss, eventNodeDies, eventNewConfig, eventTwoNodesDie}[(s.seed+uint64(i)*5)%6]
		p := s.w.leader()
		if p == nil || len(s.w.violations) > 0 {
			break
		}
		v := p.core.View()
		s.clearUnknownStartFaults(v.Facts, s.event == eventNewConfig)
		s.before, s.traceStart, s.logStart = v.State, len(s.w.trace), len(s.w.ledger.entries)
		predicted := s.predict(v.State, v.Facts)
		s.triggerEvent()
		s.waitUntilStable()
		actual := s.actualOutcome()
		s.compared++
		if diff := predicted.diff(actual); diff != "" && len(s.w.violations) == 0 {
			return diff
		}
	}
	return strings.Join(s.w.violations, "\n")
}

func (s *forecastCase) predict(st state.State, f plan.Facts) outcome {
	w, m := s.w, s.w.randomMachine()
	s.seen, s.served, s.hasSurvivalClaim = append(s.seen, s.event), nil, false
	for _, g := range st.Groups {
		if w.isGroupServed(&g) {
			s.served = append(s.served, g.Name)
		}
	}
	a := plan.Assumptions{Proof: plan.ProofChecked}
	switch s.lost = []ids.Node{m.name}; s.event {
	case eventNewConfig:
		s.lost = nil
		return predictedOutcome(s.predictNewConfig(st, f))
	case eventPowerLoss:
		a.Proof = plan.ProofNone
	case eventTwoNodesDie:
		s.lost = append(s.lost, w.randomOtherMachine(m).name)
		slices.Sort(s.lost)
	}
	a.Lost = s.lost
	out := predictedOutcome(plan.Simulate(st, f, a))
	for _, x := range plan.PredictSurvival(st, f, plan.Assumptions{}) {
		if x.Node == m.name && (s.event == eventNodeDies || s.event == eventPowerLoss && x.OK && !x.NeedsDevice) {
			out.addSurvival(x.Groups)
			s.hasSurvivalClaim = true
		}
	}
	s.event += fmt.Sprint(" ", s.lost)
	return out
}

// predictNewConfig picks a random configuration that the cluster accepts, and returns the forecast for applying
// it.
func (s *forecastCase) predictNewConfig(st state.State, f plan.Facts) plan.Forecast {
	for range 50 {
		s.newConfig = s.randomConfig()
		if then, r := plan.SimulateEntry(st, f, state.Entry{Cmd: state.ConfigSet{Base: st.Revision, Config: s.newConfig}}, plan.Assumptions{}); r.OK() {
			return then
		}
	}
	s.w.violationf("no random file is accepted")
	return plan.Forecast{}
}

func (s *forecastCase) triggerEvent() {
	for _, m := range s.w.machines {
		m.noAutostart = true // A forecast does not cover the return of a node.
	}
	if len(s.lost) == 0 {
		s.w.applyConfig(s.newConfig)
	}
	for _, n := range s.lost {
		m := s.w.machine(n)
		m.pluggedIn = !strings.HasPrefix(s.event, eventPowerLoss)
		m.powerOff("as foretold")
	}
}

// relevantTrace returns the trace since the latest event, or the whole trace with -tell.
func (s *forecastCase) relevantTrace() []string {
	if *printTrace {
		return s.w.trace
	}
	return s.w.trace[min(s.traceStart, len(s.w.trace)):]
}
