// Package sim is a deterministic simulator for consensus/core. It runs the production core of every node
// against simulated clocks, networks, disks, fence devices, watchdogs, resources and operators, and against a
// model of Raft that provides Raft's guarantees and no others. A seed determines the whole run.
//
// After every committed entry and every action that affects a machine, the simulator compares what picket
// believes with what is actually true, and records each broken invariant as a violation. Only tests use this
// package. DESIGN.md describes its assumptions and checks.
package sim

import (
	"fmt"
	"hash"
	"hash/fnv"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/consensus/vote"
)

// World is one simulated cluster. It runs on a single goroutine, in virtual time.
type World struct {
	batchedEntries int // see raftServer.applyBatch

	opt               Options
	rng               *rand.Rand
	now               time.Duration
	seq               uint64
	q                 eventQueue
	machines          []*machine // sorted by name
	hash              hash.Hash64
	trace             []string
	violations        []string
	stats             Stats
	blocked           map[link]bool
	deviceHosts       deviceHosts
	ledger            ledger
	renewals          renewalHistory
	net               netConfig
	resourceBehavior  resourceBehavior
	tracedEntries     map[uint64]bool // log indexes whose journal line is already in the trace
	maxTerm           uint64
	firstElectionWins bool                      // whether no election is lost by chance
	leaderOverstay    time.Duration             // how long beyond its Raft lease an isolated leader keeps leading
	dropProposals     bool                      // enables the faults of proposeWithFaults
	reservations      map[int]reservationHolder // latest registration on each reserved disk, by disk number
	hasEscaped        map[ids.Epoch]bool        // the ownerships in which a service has started without its packet filter
	mayOutlive        map[ownedResource]bool    // the resources that were allowed to run twice when their ownership lapsed
	issuedKeys        []issuedKey
	unconfirmedFor    time.Duration // the time limit of the current revision, or 0 if it needs no confirmation
	wallClocksJump    bool
	wallOffsets       map[ids.Node]time.Duration // fixed wall clock errors, used if wallClocksJump is false
	gentle            bool                       // whether any automatic fence is a violation
	onlyPlannedStops  bool                       // enables checkStopOrder
	// optionalMoves counts the failbacks and the moves for prefer_apart.
	optionalMoves   int
	traps           map[string]func()             // one-shot callbacks by kind of event; see fireEventCallback
	confirmedRounds map[ids.Node][]confirmedRound // successful quorum rounds, by leader
	hideLinkEvents  bool                          // omits changes of single links from the trace
	forbidLeaseLoss bool                          // whether a lost lease is a violation
	stores          map[vote.Place]*witnessStore
	electedAt       time.Duration // when the newest term began
	thirdMachine    *machine      // the node that joined a pair, even if it has left again
	clientHistories map[ids.Group]*clientHistory
	convergence     time.Duration // how long after its start a service becomes reachable from outside

	observer       observer // nil unless a test checks what the nodes report
	clients        clients
	pool           connectionPool
	branches       []ledger // logs that overrules have discarded
	lastElected    *machine
	voteVoidedAt   time.Duration // when a leader last wrote a void witness vote
	overruleWarned bool          // whether the operator has seen a current warning about an overruled node
	healed         bool          // whether the faults have ended
	unattended     bool          // whether the operator has left
	corrupted      bool          // whether a test has corrupted the state of a node
	ended          bool          // whether a documented hazard has occurred, after which nothing is guaranteed
}

// observer follows a run without influencing it.
type observer interface {
	// stepped is called after every event.
	stepped()
	// journaled is called for every journal line of a process.
	journaled(*process, core.Journal)
}

type confirmedRound struct{ begun, done time.Duration }

// newWorld returns a world whose machines are off and have the initial log on their disks.
func newWorld(seed uint64, o Options) *World {
	if o.Profile == "" {
		o.Profile = "fast"
	}
	if o.Groups == 0 {
		o.Groups = 2
	}
	w := &World{
		opt:             o,
		wallOffsets:     map[ids.Node]time.Duration{},
		hasEscaped:      map[ids.Epoch]bool{},
		mayOutlive:      map[ownedResource]bool{},
		reservations:    map[int]reservationHolder{},
		stores:          map[vote.Place]*witnessStore{},
		rng:             rand.New(rand.NewPCG(seed, 0x9e3779b97f4a7c15)),
		hash:            fnv.New64a(),
		blocked:         map[link]bool{},
		tracedEntries:   map[uint64]bool{},
		confirmedRounds: map[ids.Node][]confirmedRound{},
		traps:           map[string]func(){},
		clientHistories: map[ids.Group]*clientHistory{},
		now:             time.Second,
	}
	w.renewals = renewalHistory{map[renewalID]time.Duration{}, map[ids.Boot]time.Duration{}, map[ids.Boot]bool{}}
	w.net = netConfig{delay: 500 * time.Microsecond, jitter: 2 * time.Millisecond}
	w.resourceBehavior = resourceBehavior{maxDuration: 20 * time.Millisecond}
	for i := range 3 {
		if i < 2 || o.Pair == "" {
			w.machines = append(w.machines, newMachine(w, i))
		}
	}
	if o.SecondSite {
		m := newMachine(w, len(w.machines))
		m.role, w.machines = state.ReplicaOnly, append(w.machines, m)
	}
	w.bootstrapLog()
	return w
}

// start powers every machine on, and starts the database clients and the operator if the options ask for them.
func (w *World) start() {
	for _, m := range w.machines {
		m.powerOn(w.randomDuration(0, 500*time.Millisecond))
	}
	if w.opt.Replicas {
		w.runDatabaseRound()
	}
	if w.opt.Operator {
		w.runOperatorVisit()
	}
}

// shouldStop reports whether the run should end early, because of too many violations or a documented hazard.
func (w *World) shouldStop() bool { return len(w.violations) >= maxViolations || w.ended }

func (w *World) machine(n ids.Node) *machine {
	for _, m := range w.machines {
		if m.name == n {
			return m
		}
	}
	if w.thirdMachine != nil && w.thirdMachine.name == n {
		return w.thirdMachine
	}
	return nil
}

// after schedules do to run after d of virtual time. A negative delay counts as zero.
func (w *World) after(d time.Duration, do func()) {
	w.seq++
	w.q.push(event{w.now + max(d, 0), w.seq, do})
}

// run processes the events of the next d of virtual time.
func (w *World) run(d time.Duration) {
	end := w.now + d
	for sameInstant := 0; len(w.q) > 0 && w.q[0].at <= end && !w.shouldStop(); sameInstant++ {
		e := w.q.pop()
		if e.at > w.now {
			sameInstant = 0
		} else if sameInstant > maxEventsPerInstant {
			w.violationf("simulated time does not advance: an operation is retried without a delay")
			break
		}
		w.now = e.at
		w.stats.Events++
		e.do()
		if w.observer != nil {
			w.observer.stepped()
		}
	}
	w.now = end
}

// maxEventsPerInstant is the number of events at one instant above which the simulation is considered stuck.
const maxEventsPerInstant = 1_000_000

// maxViolations is the number of violations after which a run ends.
const maxViolations = 5

// randomDuration returns a random duration in [a, b). If the range is empty, it returns a without drawing a
// random number.
func (w *World) randomDuration(a, b time.Duration) time.Duration {
	if b <= a {
		return a
	}
	return a + time.Duration(w.rng.Int64N(int64(b-a)))
}

// chance returns true with the given probability in percent. It always draws a random number.
func (w *World) chance(percent int) bool { return w.rng.IntN(100) < percent }

// tracef adds a line to the trace and to the trace hash. Lines beyond the first 20,000 are only hashed.
func (w *World) tracef(f string, a ...any) {
	line := fmt.Sprintf(f, a...)
	w.addToTraceHashf("%d %s", int64(w.now), line)
	if len(w.trace) < 20000 {
		w.trace = append(w.trace, fmt.Sprintf("%9.3f  %s", w.now.Seconds(), line))
	}
}

// addToTraceHashf adds text to the trace hash only.
func (w *World) addToTraceHashf(f string, a ...any) { fmt.Fprintf(w.hash, f, a...) }

// violationf records a broken invariant. It ignores duplicates, and anything that follows a documented hazard.
func (w *World) violationf(f string, a ...any) {
	line := fmt.Sprintf(f, a...)
	if w.ended || slices.Contains(w.violations, line) {
		return
	}
	w.violations = append(w.violations, line)
	w.tracef("VIOLATION %s", line)
}

func (w *World) result() Result {
	return Result{Hash: w.hash.Sum64(), Violations: w.violations, Trace: w.trace, Stats: w.stats}
}

func (w *World) timing() state.Timing {
	t, err := state.Profile(w.opt.Profile)
	if err != nil {
		t, _ = state.Profile("fast")
	}
	return t
}

// traceJournalLine adds a daemon's journal line to the trace. A line about a log entry appears only once, and a local
// observation appears with the name of the node.
func (w *World) traceJournalLine(p *process, a core.Journal) {
	if w.observer != nil {
		w.observer.journaled(p, a)
	}
	if a.History {
		return // The line was already traced when the entry was first applied.
	}
	if a.Reason.Code == reason.StateDiverged && !w.corrupted {
		w.violationf("FALSE ALARM: %s", a.Text)
	}
	if a.Index == 0 {
		if a.Kind == "lease" {
			w.flagForbiddenLeaseLoss(p, a.Text)
		}
		if !w.hideLinkEvents || a.Kind != "link" {
			w.tracef("%s sees: %s", p.m.name, a.Text)
		}
		return
	}
	if !w.tracedEntries[a.Index] {
		w.tracedEntries[a.Index] = true
		w.tracef("[%d] %s", a.Index, a.Text)
	}
}

// event is a scheduled callback. Events with equal times run in the order in which they were scheduled.
type event struct {
	at  time.Duration
	seq uint64
	do  func()
}

func (e *event) before(o *event) bool { return e.at < o.at || e.at == o.at && e.seq < o.seq }

// eventQueue is a binary heap of events. It does not use container/heap, which would allocate twice for each event.
type eventQueue []event

func (q *eventQueue) push(e event) {
	h := append(*q, e)
	i := len(h) - 1
	for ; i > 0 && e.before(&h[(i-1)/2]); i = (i - 1) / 2 {
		h[i] = h[(i-1)/2]
	}
	h[i], *q = e, h
}

func (q *eventQueue) pop() event {
	h, n := *q, len(*q)-1
	first, last := h[0], h[n]
	i := 0
	for child := 1; child < n; child = 2*i + 1 {
		if child+1 < n && h[child+1].before(&h[child]) {
			child++
		}
		if !h[child].before(&last) {
			break
		}
		h[i], i = h[child], child
	}
	h[i], *q = last, h[:n]
	return first
}
