// Package drain is a model of the drain lock of a three-node cluster (rule 26 of consensus/DESIGN.md). Its leader may
// propose any step at any time, and the entry may be committed much later, so only state.Apply protects the lock.
package drain

import (
	"fmt"
	"hash/maphash"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/model/internal/search"
)

// Group is the name of the only group, which may run on the first two nodes.
const Group ids.Group = "web"

var nodes = [...]ids.Node{"n1", "n2", "n3"}

// A Violation describes a safety property that does not hold.
type Violation string

// The violations.
const (
	TwoPermitted Violation = "two nodes have permission to go down"
	NoQuorum     Violation = "a drain was completed while another node was shut down"
	GetsGroup    Violation = "a node that has permission to go down gets a group, although its drain is not suspended"
)

// Result is the outcome of Check.
type Result struct {
	search.Stats
	// Violated is the property that Schedule violates. Schedule is a shortest counterexample, or nil.
	Violated Violation
	Schedule []string
}

// ApplyFunc has the signature of state.Apply.
type ApplyFunc = func(state.State, uint64, state.Entry) (state.State, state.Result)

// A world is one state of the model.
type world struct {
	log state.State
	// delayed is an entry that has been proposed but not committed, or nil.
	delayed *state.NodeDrain
	// permitted is set for a node from the success of its drain command until it is back or has been undrained.
	permitted [len(nodes)]bool
	violated  Violation
}

// Check explores every schedule of up to depth steps, using apply as the state machine. It looks for the given
// violation, or for any if that is "".
func Check(apply ApplyFunc, depth int, only Violation) Result {
	seed := maphash.MakeSeed()
	m := model{apply}
	stats, path := search.Graph[world, string]{
		Next: func(w world, _ bool, yield func(string, world)) { m.successors(w, yield) },
		Hash: func(w world) uint64 { return maphash.Comparable(seed, w.key()) },
		Bad:  func(w world) bool { return w.violated != "" && (only == "" || w.violated == only) },
	}.Search([]world{initialWorld()}, depth)
	if path == nil {
		return Result{Stats: stats}
	}
	return Result{stats, path.End.violated, path.Steps}
}

// A key is the part of a world that determines its future. Of indexes and incarnations, it records only whether they
// are the current ones.
type key struct {
	holder, owner                  ids.Node
	completed, suspended, returned bool
	phase                          state.Phase
	left, permitted                [len(nodes)]bool

	delayedNode             ids.Node
	delayedStep             state.DrainStep
	sameEntry, noEntry      bool
	survivors, sameSurvivor [len(nodes)]bool
}

func (w world) key() key {
	d, g := w.log.Drain, w.log.Group(Group)
	k := key{holder: d.Node, owner: g.Owner.Node, completed: d.IsCompleted(), suspended: d.SuspendedFor != "", returned: d.Returned,
		phase: g.Phase, permitted: w.permitted}
	for i, n := range w.log.Nodes {
		k.left[i] = n.Left
	}
	if c := w.delayed; c != nil {
		k.delayedNode, k.delayedStep, k.sameEntry, k.noEntry = c.Node, c.Step, c.Entry == d.Entry, c.Entry == 0
		for _, inc := range c.Survivors {
			i := slices.Index(nodes[:], inc.Node)
			k.survivors[i], k.sameSurvivor[i] = true, w.log.Nodes[i].Up == inc
		}
	}
	return k
}

// initialWorld returns a cluster whose nodes are up and whose group has no owner.
func initialWorld() world {
	timing, _ := state.Profile("default")
	s := state.State{Index: 10, Revision: 10, Format: state.Format, Groups: []state.Group{{Name: Group}}}
	s.Config = state.Config{Cluster: "model", Timing: timing, Groups: []state.GroupConfig{{Name: Group, Nodes: nodes[:2],
		StartTimeout: time.Minute, StopTimeout: time.Minute}}}
	for i, n := range nodes {
		s.Nodes = append(s.Nodes, state.Node{Name: n, Role: state.Member, Up: ids.Incarnation{Node: n, Boot: "first", Gen: uint64(i + 1)}})
	}
	return world{log: s}
}

type model struct{ apply ApplyFunc }

// commit applies the commands in order, and reports whether all of them were accepted.
func (m model) commit(w world, cmds ...state.Command) (world, bool) {
	for _, cmd := range cmds {
		var r state.Result
		if w.log, r = m.apply(w.log, w.log.Index+1, state.Entry{Cmd: cmd}); !r.OK() {
			return w, false
		}
	}
	return w, true
}

// commitDrainStep is like commit, and also checks a completion.
func (m model) commitDrainStep(w world, cmd state.NodeDrain) (world, bool) {
	otherLeft := slices.ContainsFunc(w.log.Nodes, func(n state.Node) bool { return n.Left && n.Name != cmd.Node })
	w, ok := m.commit(w, cmd)
	if ok && cmd.Step == state.DrainComplete && otherLeft {
		w.violated = NoQuorum
	}
	return w, ok
}

func (m model) successors(w world, yield func(string, world)) {
	try := func(step string, from world, cmds ...state.Command) {
		if next, ok := m.commit(from, cmds...); ok {
			yield(step, next)
		}
	}
	if c := w.delayed; c != nil {
		next := w
		next.delayed = nil
		next, _ = m.commitDrainStep(next, *c)
		yield(fmt.Sprintf("the delayed %s step of %s is committed", c.Step, c.Node), next)
	}
	try("the pending drain expires", w, state.Expire{Entry: w.log.Drain.Pending.Entry})
	g := w.log.Group(Group)
	try("the group starts", w, state.Started{Group: Group, Inc: g.Owner, Epoch: g.Epoch})
	try("the group is released", w, state.Released{Group: Group, Inc: g.Owner, Epoch: g.Epoch})
	for i, n := range w.log.Nodes {
		name := string(n.Name)
		m.proposals(w, n.Name, yield)
		granted := w
		if w.permitted[i] && w.log.Drain.SuspendedFor == "" {
			granted.violated = GetsGroup
		}
		try("the group is granted to "+name, granted, state.Grant{Group: Group, To: n.Up, Revision: w.log.Revision})
		if w.log.IsDrained(n.Name) && !w.log.Drain.Returned {
			next := w
			if next.permitted[i] = false; slices.Contains(next.permitted[:], true) {
				next.violated = TwoPermitted
			}
			next.permitted[i] = true
			yield("the drain command of "+name+" succeeds", next)
		}
		done := w
		done.permitted[i] = false
		try(name+" is undrained", done, state.NodeDrain{Node: n.Name, Step: state.DrainRelease})
		up := state.NodeUp{Node: n.Name, Boot: n.Up.Boot, Session: w.log.Index}
		if n.Left {
			try(name+" starts picket", done, up)
		} else {
			try("the daemon of "+name+" crashes or reloads", w, up)
			try(name+" stops picket", w, state.NodeLeave{Inc: n.Up}, state.NodeLeave{Inc: n.Up, Done: true})
		}
		if up.Boot = ids.Boot(fmt.Sprint("boot", w.log.Index)); g.Owner.Node != n.Name {
			try(name+" has rebooted", done, up)
		}
	}
}

// proposals yields the results of proposing each step of the drain of node n, with and without a delay.
func (m model) proposals(w world, n ids.Node, yield func(string, world)) {
	for _, step := range []state.DrainStep{state.DrainAcquire, state.DrainRenew, state.DrainCancel, state.DrainComplete, state.DrainSuspend, state.DrainReturn} {
		cmd := state.NodeDrain{Node: n, Step: step, Entry: w.log.Drain.Entry, Revision: w.log.Revision, Group: Group}
		for _, o := range w.log.Nodes {
			if o.Name != n && !o.Left && (step == state.DrainAcquire || step == state.DrainComplete) {
				cmd.Survivors = append(cmd.Survivors, o.Up)
			}
		}
		if next, ok := m.commitDrainStep(w, cmd); ok {
			yield(fmt.Sprintf("the %s step of %s is committed", step, n), next)
		}
		if w.delayed == nil {
			next := w
			next.delayed = &cmd
			yield(fmt.Sprintf("the %s step of %s is proposed", step, n), next)
		}
	}
}
