// Package deadline models the address deadline (rule 29 in consensus/DESIGN.md) and the early start of the wait for it (rule 30).
package deadline

import (
	"fmt"
	"hash/maphash"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/lease"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/model/internal/search"
)

// A Rule is a condition that a node must follow, because the log cannot enforce it.
type Rule string

// The rules of the owner.
const (
	ArmFirst       Rule = "a node enforces a shorter deadline before it declares it"
	DisarmLast     Rule = "a node enforces a deadline until it has applied its replacement"
	OneAtATime     Rule = "a node has one declaration in flight at a time"
	FrozenByLapse  Rule = "a node does not move a deadline after it has applied the Lapse"
	ApplyFirst     Rule = "a node uses a lease only after applying every entry that was committed when it was issued"
	AnnounceFirst  Rule = "a process does not touch its predecessor's deadlines before it has applied its announcement"
	GuardBeforeAdd Rule = "an address gets its deadline before it is added"
)

// Options configures a search.
type Options struct {
	// Log is the initial state, in which Group has an owner and consists of an expiring address.
	Log   state.State
	Group ids.Group
	Apply func(state.State, uint64, state.Entry) (state.State, state.Result)
	// Declarations is the number of declarations in a schedule, at most four.
	Declarations int
	Without      Rule
}

const maxDeclarations = 4

// A view is what a process learns from a replicated state.
type view struct {
	announced, lapsed bool
	deadline          state.AddressDeadline
}

// A declaration has been sent, and can arrive at any time and any number of times.
type declaration struct {
	process  int
	deadline state.AddressDeadline
}

// facts is the part of a world that identifies it.
type facts struct {
	// views[0] is the view that the process has applied, and the next pending ones follow it.
	views   [maxDeclarations + 3]view
	pending int
	process int
	// declared is the newest declaration of the process, and lateLease is set if its lease is newer than the Lapse.
	declared  state.AddressDeadline
	lateLease bool
	sent      [maxDeclarations]declaration
	numSent   int
	// The kernel has the address if configured is set. It stops answering the time armed after a renewal, if that is not 0.
	// lateDeadline is set if that renewal is newer than the Lapse.
	configured, lateDeadline bool
	armed                    time.Duration
	// logged and wait summarize the log.
	logged state.AddressDeadline
	wait   time.Duration
}

type world struct {
	facts
	log  *state.State
	incs [2]ids.Incarnation // by process
}

// Check explores every schedule. The result is a schedule after which the ownership can end while the owner's kernel still
// answers, or nil.
func Check(o Options) (search.Stats, []string) {
	w := world{log: &o.Log}
	w.incs[0], w.views[0].announced = o.Log.Group(o.Group).Owner, true
	lifetime := o.Log.Group(o.Group).Proof().Lifetime
	seed := maphash.MakeSeed()
	return schedule(search.Graph[world, string]{
		Next: func(w world, _ bool, yield func(string, world)) { o.logSteps(w, yield); o.ownerSteps(w, yield) },
		Hash: func(w world) uint64 { return maphash.Comparable(seed, w.facts) },
		Bad: func(w world) bool { // The ownership model covers a wait for the whole lifetime.
			short := w.wait != 0 && w.wait < lease.ExpiryWait(lifetime)
			return short && w.configured && (w.armed == 0 || w.lateDeadline || lease.DeadlineWait(w.armed) > w.wait)
		},
	}.Search([]world{w}, search.Unlimited))
}

func schedule[S any](stats search.Stats, p *search.Path[S, string]) (search.Stats, []string) {
	if p == nil {
		return stats, nil
	}
	return stats, p.Steps
}

// logSteps yields the entries that can be committed.
func (o *Options) logSteps(w world, yield func(string, world)) {
	first := o.Log.Node(w.incs[0].Node)
	commit := func(text string, cmd state.Command) {
		s, r := o.Apply(*w.log, w.log.Index+1, state.Entry{Cmd: cmd})
		if !r.OK() || w.pending+1 == len(w.views) {
			return
		}
		n, node, g := w, s.Node(first.Name), s.Group(o.Group)
		n.log, n.logged, n.wait = &s, node.AddressDeadline, g.LapseFor
		var v view
		if node.Session == first.Session+uint64(w.process) {
			n.incs[w.process], v = node.Up, view{true, g.LapseAt != 0, node.AddressDeadline}
		}
		if v != n.views[n.pending] {
			n.pending++
			n.views[n.pending] = v
		}
		yield("log: "+text, n)
	}
	commit("the group lapses", state.Lapse{Group: o.Group, Epoch: w.log.Group(o.Group).Epoch})
	for _, d := range w.sent[:w.numSent] {
		commit(fmt.Sprintf("process %d declares %v", d.process, d.deadline.After), state.NodeDeadline{Inc: w.incs[d.process], Deadline: d.deadline})
	}
	if w.incs[w.process].IsZero() {
		commit("the new process is announced", state.NodeUp{
			Node: first.Name, Boot: first.Up.Boot, Session: first.Session + 1, Start: first.Start + 1, Version: first.Version})
	}
}

// ownerSteps yields what the owner's daemon can do. The second process may have no access to the filter, in which case it
// declares nothing and takes only the steps that leave the kernel's deadline alone.
func (o *Options) ownerSteps(w world, yield func(string, world)) {
	step := func(text string, change func(n *world)) {
		n := w
		change(&n)
		yield(text, n)
	}
	if w.process == 0 {
		step("the daemon is restarted", func(n *world) {
			clear(n.views[:])
			n.process, n.pending, n.declared, n.lateLease = 1, 0, state.AddressDeadline{}, false
		})
	}
	if w.pending > 0 {
		step("the owner applies an entry", func(n *world) { n.applyViews(1) })
	}
	v := w.views[0]
	if v.announced || o.Without == AnnounceFirst {
		step("the owner writes the deadline", o.write)
	}
	if !v.announced {
		return
	}
	step("the owner gets a lease", func(n *world) {
		if n.lateLease = w.wait != 0; o.Without != ApplyFirst {
			n.applyViews(n.pending)
		}
	})
	if w.configured {
		step("the owner stops the address", func(n *world) { n.configured, n.armed, n.lateDeadline = false, 0, false })
	} else if !v.lapsed {
		step("the owner adds the address", func(n *world) {
			if n.configured = true; o.Without != GuardBeforeAdd {
				o.write(n)
			}
		})
		if w.process == 1 && w.declared.Seq == 0 {
			step("the owner adds the address without a filter", func(n *world) { n.configured = true })
		}
	}
	if w.numSent == o.Declarations || v.deadline.Seq != w.declared.Seq && o.Without != OneAtATime {
		return
	}
	for _, after := range []time.Duration{0, time.Second, 2 * time.Second} {
		if after != w.declared.After {
			step(fmt.Sprintf("the owner sends the declaration %v", after), func(n *world) {
				n.declared = state.AddressDeadline{Seq: w.declared.Seq + 1, After: after}
				n.sent[n.numSent] = declaration{w.process, n.declared}
				if n.numSent++; o.Without != ArmFirst {
					o.write(n)
				}
			})
		}
	}
}

// write passes the enforced deadline and the newest lease to the kernel.
func (o *Options) write(w *world) {
	if !w.configured || w.views[0].lapsed && o.Without != FrozenByLapse {
		return
	}
	w.armed, w.lateDeadline = lease.EnforcedDeadline(w.views[0].deadline.After, w.declared.After), w.lateLease
	if o.Without == DisarmLast {
		w.armed = w.declared.After
	}
}

func (w *world) applyViews(n int) {
	copy(w.views[:], w.views[n:])
	w.pending -= n
	clear(w.views[w.pending+1:])
}
