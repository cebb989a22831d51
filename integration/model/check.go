package model

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/model/internal/search"
)

// Result is the outcome of Check.
type Result struct {
	States int // the number of distinct states
	Steps  int // the number of transitions taken
	// Schedule is a shortest schedule after which a machine runs a group that the log does not assign to it, or
	// nil if there is none.
	Schedule []string
	// SplitBrain reports whether Schedule could be continued until two machines run the same group. If so,
	// Schedule includes those steps.
	SplitBrain bool
}

// Check explores, breadth first, every schedule of up to opt.Depth steps from each initial state.
func Check(opt Options) (Result, error) {
	f := canonicalizer{layouts: map[reflect.Type]*layout{}, keepStaleAnnouncements: opt.Apply != nil}
	if opt.Apply == nil {
		opt.Apply = state.Apply
	}
	if opt.From == nil {
		opt.From = Scenarios
	}
	var initial []*world
	for _, sc := range opt.From {
		w, err := sc.buildWorld()
		if err != nil {
			return Result{}, fmt.Errorf("%s: %w", sc.Name, err)
		}
		initial = append(initial, w)
	}
	s := stepFilter{opt: opt, allowed: map[step]bool{}}
	graph := search.Graph[*world, step]{Next: s.successors, Hash: f.fingerprint, Bad: (*world).hasUnauthorizedGroup}
	stats, path := graph.Search(initial, opt.Depth)
	out := Result{States: stats.States, Steps: stats.Steps}
	if path == nil {
		return out, nil
	}
	steps := path.Steps
	s.opt.StepFilter, graph.Bad = nil, (*world).hasSplitBrain
	if _, rest := graph.Search([]*world{path.End}, splitBrainDepth); rest != nil {
		steps, out.SplitBrain = append(steps, rest.Steps...), true
	}
	out.Schedule = []string{"(" + opt.From[path.Start].Name + ")"}
	for _, st := range steps {
		out.Schedule = append(out.Schedule, st.String())
	}
	return out, nil
}

// splitBrainDepth bounds the steps that it takes to start a second instance of a group that the log considers
// free: grant, apply, lease and start.
const splitBrainDepth = 6

// A stepFilter yields the steps that Options.StepFilter allows.
type stepFilter struct {
	opt     Options
	allowed map[step]bool
}

// allows reports whether Options.StepFilter allows a step. The answer is cached, because formatting the step is
// expensive.
func (s *stepFilter) allows(st step) bool {
	if s.opt.StepFilter == nil {
		return true
	}
	allowed, ok := s.allowed[st]
	if !ok {
		allowed = slices.ContainsFunc(s.opt.StepFilter, func(part string) bool { return strings.Contains(st.String(), part) })
		s.allowed[st] = allowed
	}
	return allowed
}

// successors yields the allowed successors of w. If last is set, it yields only those that may violate safety.
func (s *stepFilter) successors(w *world, last bool, yield func(step, *world)) {
	k := stepGenerator{opt: s.opt, wantsStep: s.allows}
	k.yield = func(st step, next *world) {
		if s.allows(st) {
			yield(st, next)
		}
	}
	if last {
		k.startAndOwnershipSteps(w)
	} else {
		k.allSteps(w)
	}
}

// buildWorld returns the world that results from the scenario's steps. It returns an error if a step is not
// possible.
func (sc Scenario) buildWorld() (*world, error) {
	log, err := bootstrapState()
	if err != nil {
		return nil, err
	}
	w := &world{log: &log}
	for i := range w.machines {
		m := &w.machines[i]
		m.processID, m.on = processID{1, 1}, true
		for o := range outlets[i] {
			m.power[o] = true
		}
		m.views = []view{w.viewFor(&log, i)}
	}
	for _, want := range sc.Steps {
		var next *world
		var all []string
		k := stepGenerator{
			opt: Options{Apply: state.Apply},
			yield: func(s step, n *world) {
				if all = append(all, s.String()); s.String() == want {
					next = n
				}
			},
		}
		if k.allSteps(w); next == nil {
			return nil, errors.New(want + " cannot happen; the possible steps are:\n" + strings.Join(all, "\n"))
		}
		w = next
	}
	return w, nil
}

// A Rule is a condition that the log cannot enforce, so the node or operator that acts must follow it. Each
// rule guards the steps whose code names it. Options.Without removes one.
type Rule string

// The rules that the product follows. Each belongs to one of the five principles in consensus/DESIGN.md.
const (
	// A group has one owner.
	ReleaseAfterStop      Rule = "an owner releases a group only after all its resources have stopped"
	NoStartAfterRelease   Rule = "an owner never starts a resource under an epoch that it has released"
	NoStartAfterReturn    Rule = "an owner never starts a resource under a grant that it has returned before applying it"
	ReturnOnlyNewGrants   Rule = "an owner returns a grant without a stop only if that is newer than its own announcement"
	FullExpiryWait        Rule = "the wait for expiry begins when extensions stop"
	WithdrawBeforeRelease Rule = "an owner answers health checks with 503 before it releases a group"
	AnswersExpire         Rule = "an owner stops answering 200 for a group that expires before the wait for expiry can end"
	// The lease follows the grant.
	LeaseAfterGrant       Rule = "a start requires a lease that was requested after the grant was applied"
	NoLeaseIfMarked       Rule = "a boot that is marked for fencing gets no lease"
	ApplyBeforeUsingLease Rule = "a node uses a lease only after applying every entry that was committed when it was issued"
	// Only certain evidence is proof.
	FullWatchdogWait     Rule = "the wait for the watchdog bound begins at the fence intent"
	OperatorVerifies     Rule = "an operator confirms a machine as down only after checking it"
	ReadBack             Rule = "a machine is reported as off only after its power state was read as off"
	HeartbeatRefutesOff  Rule = "a machine that sends heartbeats is not off, whatever its fence device reports"
	SimultaneousReadings Rule = "readings of two power supplies count only if they were taken at the same time"
	// Opposite power commands never overlap.
	AttemptOutlastsCommand Rule = "an attempt ends only when its command can no longer take effect"
	// A node that may have lost state does not participate.
	NoVoteAfterRestore Rule = "a voter that may have lost its state does not vote"
)

// Options selects and bounds the schedules that Check explores.
type Options struct {
	// Depth is the maximum number of steps in a schedule.
	Depth int
	// Without is a rule to remove, if any.
	Without Rule
	// Apply, if set, replaces state.Apply. Tests use it to remove one of its checks.
	Apply func(state.State, uint64, state.Entry) (state.State, state.Result)
	// StepFilter restricts the search to the steps whose text contains one of these strings. If it is nil, all
	// steps are taken.
	StepFilter []string
	// From lists the initial states of the search. If it is nil, Scenarios is used.
	From []Scenario
}

// A Scenario is an initial state of a search. It is described by the texts of the steps that lead to it from an
// idle cluster.
type Scenario struct {
	Name  string
	Steps []string
}

// grantAndStartSteps returns the steps by which a node is granted a group and starts it.
func grantAndStartSteps(node, group string) []string {
	return []string{
		"log: " + group + " is granted to " + node,
		node + " applies the pending entries",
		node + " asks for a lease and gets it",
		node + " starts " + group,
	}
}

// Scenarios lists the default initial states of a search.
var Scenarios = []Scenario{
	{"nothing runs", nil},
	{"n1 runs db, n2 runs web", slices.Concat(grantAndStartSteps("n1", "db"), grantAndStartSteps("n2", "web"))},
	{"n1 was fenced, is back with db, and is to be fenced again while its left outlet is being switched on", slices.Concat(
		grantAndStartSteps("n1", "db"),
		[]string{
			"log: n1 is marked for fencing",
			"log: outlet left of n1 is to be switched off",
			"log: outlet right of n1 is to be switched off",
			"outlet left of n1 is switched off, and read back",
			"outlet right of n1 is switched off, and read back",
			"log: outlet left of n1 was read off",
			"log: outlet right of n1 was read off",
			"log: n1 is confirmed down: it was read off",
			"log: outlet left of n1 is to be switched on",
			"log: outlet right of n1 is to be switched on",
			"outlet right of n1 is switched on, and read back",
			"log: outlet right of n1 was read on",
			"n1 boots",
			"n1 announces itself",
			"n1 applies the pending entries",
		},
		grantAndStartSteps("n1", "db"),
		[]string{"log: n1 is marked for fencing"},
	)},
}
