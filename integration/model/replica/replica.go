// Package replica is a bounded model of the in-sync replica set (rule 24 of consensus/DESIGN.md). It applies
// entries with the real state.Apply.
package replica

import (
	"fmt"
	"hash/maphash"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/model/internal/search"
)

// A Rule is a condition that the model enforces outside state.Apply. Config.Without removes one.
type Rule string

// Rules that the owner and its replica follow.
const (
	WaitFromPromotion   Rule = "a new primary waits for every node of the set"
	ExcludeFirst        Rule = "the owner stops waiting for a node only after an Exclude is committed"
	ExcludeAlways       Rule = "the owner commits an Exclude even if the node is not in the set"
	WaitBeforeInclude   Rule = "the owner waits for a node before it asks for an Include"
	CatchUpFirst        Rule = "the owner includes only a node with every acknowledged write"
	ResyncBeforeReturn  Rule = "the owner includes itself only after its disk has been resynchronized"
	RefuseLostDisk      Rule = "a replica with a lost disk is not promoted"
	ReportLostDisk      Rule = "a lost disk is used again only after its node has left the set and is not adding itself"
	CheckOnRestart      Rule = "a restart in place checks that the owner is in the set"
	AwaitDemotion       Rule = "a promotion waits while another node reports that it is a primary"
	DemoteBeforeRelease Rule = "the owner releases the group only after the demotion"
	Handover            Rule = "an asynchronous primary that stops excludes the standbys that lack writes"
	ReleaseAfterExclude Rule = "the release waits for these exclusions"
	CancelIncludes      Rule = "a demotion excludes the nodes whose Include is on its way, and a promotion waits for that"
)

// Further rules for fencing by replication (rule 28).
const (
	DetachBeforeReport Rule = "a standby stops receiving writes before it reports that it has detached"
	StayDetached       Rule = "a detached standby does not follow that primary again after a restart"
	KeepWaiting        Rule = "a former primary ignores later changes of the set"
	CatchUpInherited   Rule = "the owner includes only a node with the unacknowledged writes that it has inherited"
)

// Further rules for the stop position and for the minimum number of standbys.
const (
	RefuseBehindStop   Rule = "a replica whose data ends before the stop position is not promoted"
	ReleaseAfterStop   Rule = "the release waits until the stop position is committed"
	StopReachedByAll   Rule = "the stop position is one that every awaited node has reached"
	IncludeAfterStop   Rule = "the owner includes only a node that has reached the stop position"
	BlockFromPromotion Rule = "a primary that is promoted with too few standbys blocks its writes"
	BlockWithExclude   Rule = "the owner blocks its writes in the step in which it stops waiting for a required standby"
	AwaitStalled       Rule = "the owner keeps waiting for a stalled standby that stays in the set"
)

// ExcludeBeforeAsync is the further rule for asynchronous nodes.
const ExcludeBeforeAsync Rule = "the owner waits for a node that has become asynchronous until an Exclude is committed"

// The rules for a client that cancels the wait of its commit.
const (
	HoldCanceled   Rule = "a canceled commit is acknowledged only when the awaited nodes have it"
	EndUnconfirmed Rule = "a demotion disconnects the clients of canceled commits instead of resuming them"
)

// SeparateStorage is the condition on which a fence may omit the drain time (rule 11).
const SeparateStorage Rule = "a node writes only to its own disk"

// A Violation is a safety property that does not hold.
type Violation uint8

// The violations that the model detects.
const (
	None Violation = iota
	TwoPrimaries
	LostWrite
	LossySwitchover
	EmptySet
	DeposedWrite
	NeedlessRefusal
	UnprotectedWrite
	AsyncNodeTrusted
	NeedlessBlock
)

// String describes the violation.
func (v Violation) String() string {
	return [...]string{
		None:             "no violation",
		TwoPrimaries:     "a replica is promoted beside a known primary",
		LostWrite:        "a promoted replica lacks an acknowledged write",
		LossySwitchover:  "a switchover loses an acknowledged write",
		EmptySet:         "the set is empty although no node was removed",
		DeposedWrite:     "a former primary acknowledges a write that it accepted after its ownership had ended",
		NeedlessRefusal:  "an in-sync replica is behind the stop position although it was not restored",
		UnprotectedWrite: "a write is acknowledged with too few standbys",
		AsyncNodeTrusted: "an asynchronous node joins the set or receives the group",
		NeedlessBlock:    "writes require a standby that has never been in sync",
	}[v]
}

// Faults is a set of optional events. Delayed requests, restarts, release, fencing and accept-loss are always possible.
type Faults uint8

// The optional events.
const (
	LostDisks    Faults = 1 << iota // a disk fails, and is resynchronized or returns with stale data
	Rejoins                         // a node is reinstalled and joins under its old name
	StrayPrimary                    // a replica is promoted manually, outside the cluster's control

	AllFaults = LostDisks | Rejoins | StrayPrimary
)

// An ApplyFunc is state.Apply or a mutant of it.
type ApplyFunc = func(state.State, uint64, state.Entry) (state.State, state.Result)

// Config selects and bounds a model.
type Config struct {
	Nodes   int // 2 or 3
	Writes  int // number of writes in a schedule; at most 8
	Delayed int // number of Include and Exclude requests that can be in flight at once; at most 2
	Depth   int // length of a schedule; 0 for no limit
	Async   bool
	Faults  Faults
	// Detach lets an ownership lapse while its primary keeps running (rule 28). It excludes Async and StrayPrimary.
	Detach bool
	// Restores records stop positions, and lets disks return to an earlier state unnoticed after a graceful stop. It excludes Async,
	// Detach and Faults.
	Restores bool
	// MinStandbys is the resource's min_standbys. It excludes Async and Detach.
	MinStandbys int
	// DefaultStandby makes the resource a postgresql one without min_standbys. It needs three nodes, and excludes Async and Detach.
	DefaultStandby bool
	// Stalls lets the owner stop counting a standby of the set toward the minimum, and count it again, at any time.
	Stalls bool
	// FirstStart begins with the standbys outside the set, as before their first base backup.
	FirstStart bool
	// Confirms extends Restores with the positions that a running primary records, and with restores after a crash.
	Confirms bool
	// NoDrain lets the writes and acknowledgements of a fenced primary arrive at any time after the confirmation.
	NoDrain bool
	// AsyncNode lets the configuration move the last node to async_nodes and back at any time. It excludes StrayPrimary.
	AsyncNode bool

	Without Rule      // a rule to remove, if any
	Apply   ApplyFunc // nil for state.Apply
}

// Result is the outcome of Check.
type Result struct {
	search.Stats
	// Violation is the violation that was found, or None. Schedule is a shortest schedule that leads to it, or
	// nil.
	Violation Violation
	Schedule  []string
}

// Check explores every schedule within the bounds. It begins with n1 as the primary and, without FirstStart, all nodes in the
// in-sync set.
func Check(c Config) (Result, error) {
	if c.Nodes < 2 || c.Nodes > maxNodes || c.Writes > 8 || c.Restores && c.Writes > 3 || c.Delayed > maxDelayed {
		return Result{}, fmt.Errorf("unsupported bounds: %d nodes, %d writes, %d delayed requests", c.Nodes, c.Writes, c.Delayed)
	}
	if c.Apply == nil {
		c.Apply = state.Apply
	}
	if c.Depth == 0 {
		c.Depth = search.Unlimited
	}
	logs := &logGraph{apply: c.Apply, nodes: c.Nodes, detach: c.Detach, config: &c, known: map[logKey]*logState{}}
	first, err := logs.initial()
	if err != nil {
		return Result{}, err
	}
	seed := maphash.MakeSeed()
	graph := search.Graph[world, step]{
		Next: func(w world, _ bool, yield func(step, world)) {
			m := model{Config: &c, logs: logs, yield: yield}
			m.allSteps(w)
		},
		Hash: func(w world) uint64 { return maphash.Comparable(seed, w) },
		Bad:  func(w world) bool { return w.violation != None },
	}
	w := world{log: first, role: primary, promised: int8(min(first.inSync.count()-1, c.wantedStandbys()))}
	if !c.Async {
		w.awaited = first.inSync.without(0)
	}
	stats, path := graph.Search([]world{w}, c.Depth)
	r := Result{Stats: stats}
	if path != nil {
		r.Violation = path.End.violation
		for _, s := range path.Steps {
			r.Schedule = append(r.Schedule, s.String())
		}
	}
	return r, nil
}

// A step describes a transition. Its format has a node as %[1]s.
type step struct {
	format string
	node   int
}

func (s step) String() string { return fmt.Sprintf(s.format+"%.0[1]s", nodeNames[s.node]) }
