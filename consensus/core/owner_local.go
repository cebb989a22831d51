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

// localGroup is one group on this node, under one epoch.
//
// Its lifecycle is in state. The boolean fields are separate facts that do not follow from the state: parallel is
// configuration, mayRun and untouched describe what is known about the resources, noted mirrors the record, and peace
// caches the result of isSteady.
type localGroup struct {
	serial uint64
	name   ids.Group
	epoch  ids.Epoch
	state  localState
	held   []state.ResourceConfig
	// dropped is what may run besides, of earlier configurations, until it is stopped.
	dropped      []state.ResourceConfig
	parallel     bool
	stopTimeout  time.Duration
	startTimeout time.Duration
	runner       *resources.Runner
	// grantedAt is when the grant was applied here, or the process started on what the record names: a start
	// needs a renewal sent later, and the lease of what runs counts from it at the earliest.
	grantedAt time.Duration
	// leftover: an earlier process of this boot may have left it running. It holds until every resource
	// was taken over, or stopped.
	leftover bool
	// grace is the record's word on how long it may run without a grant; zero if it is not of a record.
	grace time.Duration
	// right limits which resources the stop of a stray may touch.
	right          resources.StopRight
	stopBeganAt    time.Duration // when the stop began
	firstStoppedAt time.Duration // when the stop first removed a resource, zero before
	stopReason     reason.Reason
	expeditedTo    time.Duration               // the end of the lease for which its stop hurries
	retries        map[ids.Resource]startRetry // of what was added
	// wasUnmanaged: what monitors found lately was not answered, since nobody is to touch the group.
	wasUnmanaged bool
	// pendingFailures are monitors that failed and are not told yet, one per resource; restarted is the order of a restart that was
	// carried out last.
	pendingFailures []resources.ResourceState
	lastRestart     uint64
	// heldAt is the configuration that changed what is held, of those that were put in place.
	heldAt    uint64
	startedAt time.Duration // when it was started last
	// steady: nothing is to be done about it before next, unless something happens to it (attention.go).
	steady    bool
	recheckAt time.Duration
	runnerDue time.Duration // the next moment of its runner; -1 for none
	recorded  bool          // the newest Record has it
	// extendedRenewal is the sending of the newest renewal whose grant was handed on to its addresses.
	extendedRenewal time.Duration
	// extendedAt is when a grant last came in time to extend them; 0 for never.
	extendedAt time.Duration
	// monitoredAt is when monitors of it were begun last; 0 for never.
	monitoredAt time.Duration
}

// newLocalGroup makes the group that an entry of the record describes.
func newLocalGroup(e RunEntry, now time.Duration, leftover bool) *localGroup {
	l := &localGroup{
		name:         e.Group,
		epoch:        e.Epoch,
		held:         e.Held,
		dropped:      e.Dropped,
		parallel:     e.Parallel,
		startTimeout: e.Start,
		stopTimeout:  e.Stop,
		grantedAt:    now,
		leftover:     leftover,
		runner:       resources.NewRunner(e.Group, runnerSpecs(e.Held), e.Start, e.Stop),
	}
	l.runner.SetParallel(e.Parallel)
	if len(e.Dropped) > 0 { // a life that ended in the middle of a change: anything of both lists may run
		l.runner = resources.NewRunner(e.Group, runnerSpecs(e.Dropped), e.Start, e.Stop)
		l.runner.SetParallel(e.Parallel)
		l.runner.MarkUnknown(now)
		l.runner.Update(now, runnerSpecs(e.Held))
		l.runner.MarkUnknown(now)
	}
	return l
}

// runnerSpecs are resources as the runner sees them.
func runnerSpecs(held []state.ResourceConfig) []resources.Spec {
	out := make([]resources.Spec, 0, len(held))
	for _, r := range held {
		s := resources.Spec{
			ID:             r.ID,
			Rev:            paramsHash(r),
			Monitor:        r.Monitor,
			MonitorTimeout: r.MonitorTimeout,
			StartTimeout:   r.StartTimeout,
			StopTimeout:    r.StopTimeout,
		}
		for _, d := range r.Deep {
			s.Deep = append(s.Deep, resources.DeepCheck{Depth: d.Depth, Interval: d.Interval, Timeout: d.Timeout})
		}
		out = append(out, s)
	}
	return out
}

// paramsHash numbers the parameters of a resource: the same parameters, the same number, in every process.
func paramsHash(r state.ResourceConfig) uint64 {
	b, err := json.Marshal(r.Parameters())
	if err != nil {
		return 0 // cannot happen: it came out of the log as JSON
	}
	h := fnv.New64a()
	h.Write(b) // never fails (hash.Hash)
	return h.Sum64()
}

// isStopped reports whether nothing of the group runs here, verified.
func (l *localGroup) isStopped() bool {
	p := l.runner.Phase()
	return !l.leftover && (p == resources.PhaseStopped || p == resources.PhaseStartFailed)
}

// groupProgress is how far a group has come. Where a step has taken it on, the next one may do so again, and so may whoever
// looks at the group earlier in a step: the watchdog, a node that leaves.
type groupProgress struct {
	phase               resources.Phase
	heldAt, lastRestart uint64
	leftover            bool
	state               localState
}

func (l *localGroup) progress() groupProgress {
	return groupProgress{l.runner.Phase(), l.heldAt, l.lastRestart, l.leftover, l.state}
}

// resourceFor is the resource that a request of the runner is about: as it is held, or as it was.
func (l *localGroup) resourceFor(r resources.Request) (state.ResourceConfig, bool) {
	for _, list := range [][]state.ResourceConfig{l.held, l.dropped} {
		if i := slices.IndexFunc(list, func(h state.ResourceConfig) bool { return h.ID == r.Resource && paramsHash(h) == r.Rev }); i >= 0 {
			return list[i], true
		}
	}
	return state.ResourceConfig{}, false
}

// groupSet are those on this node.
type groupSet struct {
	byName map[ids.Group]*localGroup // put and drop change it
	sorted []*localGroup             // nil where it has to be made anew
}

// sortedGroups are the groups on this node, sorted by name. The list is never changed in place.
func (s *groupSet) sortedGroups() []*localGroup {
	if s.sorted == nil && len(s.byName) > 0 {
		s.sorted = make([]*localGroup, 0, len(s.byName))
		for _, l := range s.byName {
			s.sorted = append(s.sorted, l)
		}
		slices.SortFunc(s.sorted, func(a, b *localGroup) int { return strings.Compare(string(a.name), string(b.name)) })
	}
	return s.sorted
}

func (s *groupSet) put(l *localGroup) { s.byName[l.name], s.sorted = l, nil }

func (s *groupSet) drop(g ids.Group) {
	delete(s.byName, g)
	s.sorted = nil
}

// mayBeRunning reports whether anything may be running here. Where nothing is, a lease that was lost concerns
// nothing any more: what was granted since may ask for another.
func (s *groupSet) mayBeRunning() bool {
	for _, l := range s.byName {
		if !l.isStopped() {
			return true
		}
	}
	return false
}

// hasUnreleasedGroups reports whether a group is on this node that it has not given back, be it only granted. What it has given
// back is no more a reason to be reset, whether or not the log has heard of it.
func (s *groupSet) hasUnreleasedGroups() bool {
	for _, l := range s.byName {
		if l.state.holdsGrant() {
			return true
		}
	}
	return false
}

// isRunning reports whether something of a group runs here that is not given back.
func (s *groupSet) isRunning(name ids.Group) bool {
	l := s.byName[name]
	return l != nil && !l.state.isFinal() && !l.isStopped()
}

// hasNoStrays reports whether no stray is left.
func (s *groupSet) hasNoStrays() bool {
	for _, l := range s.byName {
		if l.state == localStray {
			return false
		}
	}
	return true
}

// steadyRecheckInterval is how often a group that is at peace is looked at although nothing has happened to it.
const steadyRecheckInterval = time.Second

// dirtyGroups says which groups of this node an event may concern. A node with hundreds of them that looked at each one
// after every heartbeat would have no time left for its lease.
type dirtyGroups struct {
	all   bool
	group ids.Group // the only one; "" for none
}

// markDirty notes what an applied entry may have changed for the owner of a group.
func (o *owner) markDirty(cmd state.Command) {
	if _, tick := cmd.(state.LeaseTick); tick {
		return
	}
	g := state.AffectedGroup(cmd)
	if g == "" || (o.dirty.group != "" && o.dirty.group != g) {
		o.dirty.all = true
	}
	o.dirty.group = g
}

func (o *owner) markAllDirty() { o.dirty.all = true }

// needsVisit reports whether a group is to be looked at now.
func (o *owner) needsVisit(l *localGroup) bool {
	return !l.steady || o.dirty.all || o.dirty.group == l.name || o.now >= l.recheckAt // at any step: it is no reason for one
}

// isSteady reports whether nothing is to be done about a group before something happens to it, or its runner's next
// moment comes: it runs, whole, and the log says so.
func (o *owner) isSteady(l *localGroup, g *state.Group) bool {
	return l.runner.Phase() == resources.PhaseRunning && l.state == localActive && !l.leftover && !l.wasUnmanaged &&
		len(l.pendingFailures)+len(l.dropped) == 0 && g != nil && g.Owner == o.inc && g.Epoch == l.epoch && g.Phase == state.PhaseStarted &&
		g.HeldAt <= l.heldAt && g.RestartAt <= l.lastRestart && len(g.Dropped)+len(g.Added) == 0 &&
		!o.st.IsUnmanaged(g)
}

// scheduleVisit notes when a group is to be looked at next.
func (o *owner) scheduleVisit(l *localGroup) {
	l.runnerDue = l.runner.NextTick()
	o.wakeAt(l.runnerDue)
	if l.steady = o.isSteady(l, o.st.Group(l.name)); !l.steady {
		return
	}
	l.recheckAt = o.now + steadyRecheckInterval
	if l.runnerDue >= 0 {
		l.recheckAt = min(l.recheckAt, l.runnerDue)
	}
}
