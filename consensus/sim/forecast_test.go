package sim

import (
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/tier"
)

// TestForecast lets the leaders of random clusters at rest foretell what the loss of nodes, or another cluster file,
// would come to. Then it really happens, and both must be the same: who runs what at the end and why, what is stopped
// and started where, in order, who is fenced and by what proof, and whether the promise holds. It plays one scene of
// three machines and one of two for every perScene of -seeds, with three forecasts each: -seeds 6700 is for 2,000 of either.
func TestForecast(t *testing.T) {
	n := *seeds
	if !tier.Slow && !isSet("seeds") {
		n = 2 * perScene
	}
	if v, err := strconv.Atoi(os.Getenv("PICKET_SIM_SEEDS")); err == nil && v > 0 {
		n = v
	}
	n = max(n/perScene, 1)
	var next, bad, compared atomic.Int64
	var mu sync.Mutex
	seen := map[string]int{}
	var wg sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		wg.Go(func() {
			for i := next.Add(1); i <= int64(2*n) && bad.Load() < int64(*stop); i = next.Add(1) {
				s := newScene(*from+uint64(i-1)/2, i%2 == 0)
				diff := s.play()
				compared.Add(int64(s.compared))
				mu.Lock()
				for _, k := range s.seen {
					seen[k]++
				}
				if diff != "" || *tell {
					fmt.Printf("seed %d: %s\n%s\n", s.seed, s.act, strings.Join(s.told(), "\n"))
				}
				if diff != "" {
					bad.Add(1)
					t.Errorf("seed %d: %s: go test ./consensus/sim -run TestForecast -from %d -seeds 1 -tell\n%s",
						s.seed, s.act, s.seed, diff)
				}
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	t.Logf("%d scenes, %d forecasts held against what happened: %v", 2*n, compared.Load(), seen)
	for _, k := range []string{actLose, actCord, actTwo, actFile, "running", "held", "fenced", "moved"} {
		if n >= 200/perScene && bad.Load() == 0 && seen[k] == 0 {
			t.Errorf("the forecasts saw too little to mean anything: never %q", k)
		}
	}
}

// TestForecastRegressions plays the scenes in which a forecast once differed from what happened.
func TestForecastRegressions(t *testing.T) {
	for _, c := range []struct {
		seed uint64
		pair bool
	}{
		{28, false}, // One node receives nothing on a NIC, and the third node, which showed whose fault that is, dies.
	} {
		s := newScene(c.seed, c.pair)
		if diff := s.play(); diff != "" {
			t.Errorf("seed %d: %s\n%s\n%s", s.seed, s.act, strings.Join(s.told(), "\n"), diff)
		}
	}
}

// perScene is how many seeds of TestSeeds cost as much as a scene here, about.
const perScene = 10

// What happens to a cluster at rest.
const (
	actLose = "a node dies"
	actCord = "a node and its BMC lose their power"
	actTwo  = "two nodes die"
	actFile = "another cluster file"
)

// scene is a cluster at rest, and what happens to it next.
type scene struct {
	w    *World
	seed uint64
	act  string
	lost []ids.Node
	file state.Config
	// before, lines and entries are the state, the story and the log before it happened.
	before         state.State
	lines, entries int
	// served are the groups that ran before; promised says that the leader made a promise for the node that dies.
	served   []ids.Group
	promised bool
	seen     []string
	compared int
	// sees is what each machine sees of its clients' network; pings says that the cluster file names ping nodes.
	sees  map[ids.Node]core.Connectivity
	pings bool
}

// play lets one thing after the other happen, each foretold, and says where the two differ.
func (s *scene) play() string {
	for i := range 3 {
		if i > 0 {
			s.mend()
		}
		s.act = []string{actLose, actFile, actCord, actLose, actFile, actTwo}[(s.seed+uint64(i)*5)%6]
		p := s.w.leader()
		if p == nil || len(s.w.bad) > 0 {
			break
		}
		s.known(s.act == actFile)
		v := p.c.View()
		s.before, s.lines, s.entries = v.State, len(s.w.story), len(s.w.ledger.entries)
		told := s.foretell(v.State, v.Facts)
		s.happen()
		s.rest()
		is := s.truth()
		s.compared++
		if diff := told.differs(is); diff != "" && len(s.w.bad) == 0 {
			return diff
		}
	}
	return strings.Join(s.w.bad, "\n")
}

func (s *scene) foretell(st state.State, f plan.Facts) outcome {
	w, m := s.w, s.w.any()
	s.seen, s.served, s.promised = append(s.seen, s.act), nil, false
	for _, g := range st.Groups {
		if w.serves(&g) {
			s.served = append(s.served, g.Name)
		}
	}
	a := plan.Assumptions{Proof: plan.ProofChecked}
	switch s.lost = []ids.Node{m.name}; s.act {
	case actFile:
		s.lost = nil
		return foretold(s.otherFile(st, f))
	case actCord:
		a.Proof = plan.ProofNone
	case actTwo:
		s.lost = append(s.lost, w.other(m).name)
		slices.Sort(s.lost)
	}
	a.Lost = s.lost
	out := foretold(plan.Simulate(st, f, a))
	if s.act == actLose {
		promise := plan.PredictSurvival(st, f, plan.Assumptions{})
		if i := slices.IndexFunc(promise, func(x plan.Survival) bool { return x.Node == m.name }); i >= 0 {
			out.promised(promise[i].Groups)
			s.promised = true
		}
	}
	s.act += fmt.Sprint(" ", s.lost)
	return out
}

// otherFile picks a file that the cluster accepts, and says what it would come to.
func (s *scene) otherFile(st state.State, f plan.Facts) plan.Forecast {
	for range 50 {
		s.file = s.randomFile()
		if then, r := plan.SimulateEntry(st, f, state.Entry{Cmd: state.ConfigSet{Base: st.Revision, Config: s.file}}, plan.Assumptions{}); r.OK() {
			return then
		}
	}
	s.w.violation("no random file is accepted")
	return plan.Forecast{}
}

func (s *scene) happen() {
	for _, m := range s.w.machines {
		m.stays = true // a forecast ends before a node is back
	}
	if len(s.lost) == 0 {
		s.w.configure(s.file)
	}
	for _, n := range s.lost {
		m := s.w.machine(n)
		m.cord = !strings.HasPrefix(s.act, actCord)
		m.powerOff("as foretold")
	}
}

// told is the story of what differed, or all of it.
func (s *scene) told() []string {
	if *tell {
		return s.w.story
	}
	return s.w.story[min(s.lines, len(s.w.story)):]
}
