package core

import (
	"encoding/json"
	"hash/fnv"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// local is one group on this node, under one epoch.
//
// Its lifecycle is in state. The boolean fields are separate facts that do not follow from the state: parallel is
// configuration, mayRun and untouched describe what is known about the resources, noted mirrors the record, and peace
// caches the result of atPeace.
type local struct {
	serial uint64
	name   ids.Group
	epoch  ids.Epoch
	state  localState
	held   []state.ResourceConfig
	// dropped is what may run besides, of earlier configurations, until it is stopped.
	dropped     []state.ResourceConfig
	parallel    bool
	stopTimeout time.Duration
	start       time.Duration
	runner      *resources.Runner
	// since is when the grant was applied here, or the process started on what the record names: a start
	// needs a renewal sent later, and the lease of what runs counts from it at the earliest.
	since time.Duration
	// mayRun: an earlier process of this boot may have left it running. It holds until every resource
	// was taken over, or stopped.
	mayRun bool
	// grace is the record's word on how long it may run without a grant; zero if it is not of a record.
	grace time.Duration
	// right limits which resources the stop of a stray may touch.
	right        resources.Right
	began        time.Duration // when the stop began
	firstStopped time.Duration // when the stop first removed a resource, zero before
	why          reason.Reason
	hurried      time.Duration        // the end of the lease for which its stop hurries
	tries        map[ids.Resource]try // of what was added
	// untouched: what monitors found lately was not answered, since nobody is to touch the group.
	untouched bool
	// failed are monitors that failed and are not told yet, one per resource; restarted is the order of a restart that was
	// carried out last.
	failed    []resources.ResourceState
	restarted uint64
	// heldAt is the configuration that changed what is held, of those that were put in place.
	heldAt uint64
	begun  time.Duration // when it was started last
	// peace: nothing is to be done about it before next, unless something happens to it (attention.go).
	peace bool
	next  time.Duration
	due   time.Duration // the next moment of its runner; -1 for none
	noted bool          // the newest Record has it
	// extended is the sending of the newest renewal whose grant was handed on to its addresses.
	extended time.Duration
	// kept is when a grant last came in time to extend them; 0 for never.
	kept time.Duration
	// watched is when monitors of it were begun last; 0 for never.
	watched time.Duration
}

// newLocal makes the group that an entry of the record describes.
func newLocal(e RunEntry, now time.Duration, mayRun bool) *local {
	l := &local{
		name:        e.Group,
		epoch:       e.Epoch,
		held:        e.Held,
		dropped:     e.Dropped,
		parallel:    e.Parallel,
		start:       e.Start,
		stopTimeout: e.Stop,
		since:       now,
		mayRun:      mayRun,
		runner:      resources.NewRunner(e.Group, specs(e.Held), e.Start, e.Stop),
	}
	l.runner.SetParallel(e.Parallel)
	if len(e.Dropped) > 0 { // a life that ended in the middle of a change: anything of both lists may run
		l.runner = resources.NewRunner(e.Group, specs(e.Dropped), e.Start, e.Stop)
		l.runner.SetParallel(e.Parallel)
		l.runner.MarkUnknown(now)
		l.runner.Update(now, specs(e.Held))
		l.runner.MarkUnknown(now)
	}
	return l
}

// specs are resources as the runner sees them.
func specs(held []state.ResourceConfig) []resources.Spec {
	out := make([]resources.Spec, 0, len(held))
	for _, r := range held {
		s := resources.Spec{
			ID:             r.ID,
			Rev:            rev(r),
			Monitor:        r.Monitor,
			MonitorTimeout: r.MonitorTimeout,
			StartTimeout:   r.StartTimeout,
			StopTimeout:    r.StopTimeout,
		}
		for _, d := range r.Deep {
			s.Deep = append(s.Deep, resources.Check{Depth: d.Depth, Interval: d.Interval, Timeout: d.Timeout})
		}
		out = append(out, s)
	}
	return out
}

// rev numbers the parameters of a resource: the same parameters, the same number, in every process.
func rev(r state.ResourceConfig) uint64 {
	b, err := json.Marshal(r.Parameters())
	if err != nil {
		return 0 // cannot happen: it came out of the log as JSON
	}
	h := fnv.New64a()
	h.Write(b) // never fails (hash.Hash)
	return h.Sum64()
}

// atRest reports whether nothing of the group runs here, verified.
func (l *local) atRest() bool {
	p := l.runner.Phase()
	return !l.mayRun && (p == resources.PhaseStopped || p == resources.PhaseStartFailed)
}

// standing is how far a group has come. Where a step has taken it on, the next one may do so again, and so may whoever
// looks at the group earlier in a step: the watchdog, a node that leaves.
type standing struct {
	phase             resources.Phase
	heldAt, restarted uint64
	mayRun            bool
	state             localState
}

func (l *local) stands() standing {
	return standing{l.runner.Phase(), l.heldAt, l.restarted, l.mayRun, l.state}
}

// find is the resource that a request of the runner is about: as it is held, or as it was.
func (l *local) find(r resources.Request) (state.ResourceConfig, bool) {
	for _, list := range [][]state.ResourceConfig{l.held, l.dropped} {
		if i := slices.IndexFunc(list, func(h state.ResourceConfig) bool { return h.ID == r.Resource && rev(h) == r.Rev }); i >= 0 {
			return list[i], true
		}
	}
	return state.ResourceConfig{}, false
}

// groups are those on this node.
type groups struct {
	byName map[ids.Group]*local // put and drop change it
	sorted []*local             // nil where it has to be made anew
}

// locals are the groups on this node, sorted by name. The list is never changed in place.
func (s *groups) locals() []*local {
	if s.sorted == nil && len(s.byName) > 0 {
		s.sorted = make([]*local, 0, len(s.byName))
		for _, l := range s.byName {
			s.sorted = append(s.sorted, l)
		}
		slices.SortFunc(s.sorted, func(a, b *local) int { return strings.Compare(string(a.name), string(b.name)) })
	}
	return s.sorted
}

func (s *groups) put(l *local) { s.byName[l.name], s.sorted = l, nil }

func (s *groups) drop(g ids.Group) {
	delete(s.byName, g)
	s.sorted = nil
}

// mayRun reports whether anything may be running here. Where nothing is, a lease that was lost concerns
// nothing any more: what was granted since may ask for another.
func (s *groups) mayRun() bool {
	for _, l := range s.byName {
		if !l.atRest() {
			return true
		}
	}
	return false
}

// owes reports whether a group is on this node that it has not given back, be it only granted. What it has given
// back is no more a reason to be reset, whether or not the log has heard of it.
func (s *groups) owes() bool {
	for _, l := range s.byName {
		if l.state.holdsGrant() {
			return true
		}
	}
	return false
}

// runs reports whether something of a group runs here that is not given back.
func (s *groups) runs(name ids.Group) bool {
	l := s.byName[name]
	return l != nil && !l.state.isFinal() && !l.atRest()
}

// clean reports whether no stray is left.
func (s *groups) clean() bool {
	for _, l := range s.byName {
		if l.state == localStray {
			return false
		}
	}
	return true
}

// lookAnyway is how often a group that is at peace is looked at although nothing has happened to it.
const lookAnyway = time.Second

// attention says which groups of this node an event may concern. A node with hundreds of them that looked at each one
// after every heartbeat would have no time left for its lease.
type attention struct {
	all   bool
	group ids.Group // the only one; "" for none
}

// touched notes what an applied entry may have changed for the owner of a group.
func (o *owner) touched(cmd state.Command) {
	if _, tick := cmd.(state.LeaseTick); tick {
		return
	}
	g := state.AffectedGroup(cmd)
	if g == "" || (o.look.group != "" && o.look.group != g) {
		o.look.all = true
	}
	o.look.group = g
}

func (o *owner) lookAtAll() { o.look.all = true }

// concerns reports whether a group is to be looked at now.
func (o *owner) concerns(l *local) bool {
	return !l.peace || o.look.all || o.look.group == l.name || o.now >= l.next // at any step: it is no reason for one
}

// atPeace reports whether nothing is to be done about a group before something happens to it, or its runner's next
// moment comes: it runs, whole, and the log says so.
func (o *owner) atPeace(l *local, g *state.Group) bool {
	return l.runner.Phase() == resources.PhaseRunning && l.state == localActive && !l.mayRun && !l.untouched &&
		len(l.failed)+len(l.dropped) == 0 && g != nil && g.Owner == o.inc && g.Epoch == l.epoch && g.Phase == state.PhaseStarted &&
		g.HeldAt <= l.heldAt && g.RestartAt <= l.restarted && len(g.Dropped)+len(g.Added) == 0 &&
		!o.st.IsUnmanaged(g)
}

// looked notes when a group is to be looked at next.
func (o *owner) looked(l *local) {
	l.due = l.runner.Next()
	o.awaits(l.due)
	if l.peace = o.atPeace(l, o.st.Group(l.name)); !l.peace {
		return
	}
	l.next = o.now + lookAnyway
	if l.due >= 0 {
		l.next = min(l.next, l.due)
	}
}
