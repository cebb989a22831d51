package core

import (
	"encoding/json"
	"hash/fnv"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// localGroup is one resource group on this node, under one epoch.
//
// Its lifecycle is in state. The boolean fields are separate facts that do not follow from the state: parallel
// is configuration, leftover and wasUnmanaged describe what is known about the resources, recorded mirrors the
// record, and steady caches the result of isSteady.
type localGroup struct {
	serial uint64
	name   ids.Group
	epoch  ids.Epoch
	state  localState
	held   []state.ResourceConfig
	// dropped lists the resources of earlier configurations that may be running until they have been stopped.
	dropped      []state.ResourceConfig
	diskKeys     []DiskKey // never modified in place, because a Record shares it
	parallel     bool
	stopTimeout  time.Duration
	startTimeout time.Duration
	runner       *resources.Runner
	// grantedAt is when this node applied the grant or, for a group from the record, when this process started.
	// A start requires a renewal that was sent later. Until the first lease grant arrives, the lease of running
	// resources counts from this time.
	grantedAt time.Duration
	// leftover is true if an earlier process of this boot may have left the group running. It is cleared once
	// every resource has been adopted or a stop has begun.
	leftover bool
	// wasFoundStopped is true until a group runs that an earlier process has stopped without the log showing it.
	wasFoundStopped bool
	// observedOutage is the failure that a leftover group had when it became managed again, or nil.
	observedOutage *resources.Problem
	// grace is how long the record allows the group to run without a lease grant. It is zero for a group that
	// does not come from the record.
	grace time.Duration
	// right limits which resources the stop of a stray may touch.
	right          resources.StopRight
	stopBeganAt    time.Duration
	firstStoppedAt time.Duration // when the stop first removed a resource, zero before
	stopReason     reason.Reason
	stopFailure    string // why the stop last failed, or "" if it has not
	drainPhase     drainPhase
	serving        servingState
	keep           keepState
	expeditedTo    time.Duration               // reset deadline for which the stop was last expedited
	added          []state.AddedResource       // as last passed to the runner
	retries        map[ids.Resource]startRetry // start attempts of added resources
	// plannedInterruption is true while a healthy group is being stopped on purpose; see noteInterruption.
	plannedInterruption bool
	// pausing is the resource whose stop may still be pausing clients, or "".
	pausing ids.Resource
	// wasExposed is true once this ownership has had a service that escapes a deadline which it needs. The other nodes may then be waiting
	// for the watchdog.
	wasExposed bool
	// wasUnmanaged is true if recent health check failures were not reported because the group was unmanaged.
	wasUnmanaged bool
	// pendingFailures holds the failed health checks that have not been reported yet, at most one per resource.
	// lastRestart is the log index of the last restart order that was carried out.
	pendingFailures []resources.ResourceState
	lastRestart     uint64
	// inconclusive is the group's RunEntry.Inconclusive. It is never modified in place, because a Record shares it.
	inconclusive map[ids.Resource]int
	// heldAt identifies the newest configuration that changed held and has been applied to this group.
	heldAt    uint64
	startedAt time.Duration // when the group was last started, restarted or reconfigured
	steady    bool
	recheckAt time.Duration // when the group must be visited even without an event; see scheduleVisit
	runnerDue time.Duration // when the runner next has work to do, or -1
	recorded  bool          // the newest Record lists the group
	// extendedRenewal is the send time of the newest renewal whose grant was passed on to the group's
	// addresses.
	extendedRenewal time.Duration
	// extendedAt is when a lease grant last arrived in time to extend the addresses, or 0 if none has.
	extendedAt time.Duration
	// deadline is when the kernel stops, or has stopped, answering for the addresses. It is 0 if they have no deadline.
	deadline time.Duration
	// silenceLoggedAt is the time up to which interruptions of the addresses have been logged.
	silenceLoggedAt time.Duration
	// nextAdoptionAt is when the adoption of the remaining addresses of an unmanaged group is retried.
	nextAdoptionAt time.Duration
	// monitoredAt is when health checks of the group were last begun, or 0 if none have been.
	monitoredAt time.Duration
}

// newLocalGroup returns an active group with the resources and timeouts of e.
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
	if len(e.Dropped) > 0 { // The previous process ended during a change, so resources of both lists may be running.
		l.runner = resources.NewRunner(e.Group, runnerSpecs(e.Dropped), e.Start, e.Stop)
		l.runner.SetParallel(e.Parallel)
		l.runner.MarkUnknown(now)
		l.runner.Update(now, runnerSpecs(e.Held))
		l.runner.MarkUnknown(now)
	}
	if len(e.Inconclusive) > 0 {
		l.inconclusive = e.Inconclusive
		l.runner.InheritInconclusiveChecks(now, e.Inconclusive)
	}
	return l
}

// runnerSpecs converts resource configurations to the form that resources.Runner uses.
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
		if c := r.Check; c != nil {
			s.Check = &resources.CheckSpec{Rise: c.Rise, Fall: c.Fall, Precondition: c.Precondition, Services: c.Services}
			s.MonitorTimeout += probeMargin
		}
		out = append(out, s)
	}
	return out
}

// probeMargin is the time that the runner grants a built-in check beyond its timeout. The check enforces that
// timeout itself, and then needs some time to kill its command.
const probeMargin = time.Second

// paramsHash returns a hash of a resource's parameters. Equal parameters have the same hash in every process.
func paramsHash(r state.ResourceConfig) uint64 {
	b, err := json.Marshal(r.DefiningFields())
	if err != nil {
		return 0 // This cannot happen, because the configuration was decoded from JSON.
	}
	h := fnv.New64a()
	h.Write(b) // A hash.Hash never returns an error.
	return h.Sum64()
}

// isStopped reports whether all of the group's resources are verified to be stopped on this node.
func (l *localGroup) isStopped() bool {
	p := l.runner.Phase()
	return !l.leftover && (p == resources.PhaseStopped || p == resources.PhaseStartFailed)
}

// groupProgress summarizes the state of a group, so that a step can detect that it has changed. After a change
// another step is needed, because the group may be able to advance further, and so may the code that examines
// it earlier in a step, such as the watchdog and the shutdown.
type groupProgress struct {
	phase               resources.Phase
	heldAt, lastRestart uint64
	leftover            bool
	state               localState
}

func (l *localGroup) progress() groupProgress {
	return groupProgress{l.runner.Phase(), l.heldAt, l.lastRestart, l.leftover, l.state}
}

// resourceFor returns the configuration that a runner's request refers to, which may be a current or a dropped
// one.
func (l *localGroup) resourceFor(r resources.Request) (state.ResourceConfig, bool) {
	for _, list := range [][]state.ResourceConfig{l.held, l.dropped} {
		if i := slices.IndexFunc(list, func(h state.ResourceConfig) bool { return h.ID == r.Resource && paramsHash(h) == r.Rev }); i >= 0 {
			return list[i], true
		}
	}
	return state.ResourceConfig{}, false
}

// groupSet holds the groups on this node.
type groupSet struct {
	byName map[ids.Group]*localGroup // modified only by put and drop
	sorted []*localGroup             // the same groups, sorted by name
}

// sortedGroups returns the groups sorted by name. The returned slice is never modified, so the caller may add
// or remove groups while it iterates.
func (s *groupSet) sortedGroups() []*localGroup { return s.sorted }

func (s *groupSet) put(l *localGroup) {
	s.byName[l.name] = l
	s.replaceSorted(l.name, l)
}

func (s *groupSet) drop(g ids.Group) {
	delete(s.byName, g)
	s.replaceSorted(g)
}

// replaceSorted replaces the named group, which may be absent, in a copy of the sorted list.
func (s *groupSet) replaceSorted(name ids.Group, with ...*localGroup) {
	i, found := slices.BinarySearchFunc(s.sorted, name, func(l *localGroup, n ids.Group) int { return strings.Compare(string(l.name), string(n)) })
	rest := s.sorted[i:]
	if found {
		rest = rest[1:]
	}
	s.sorted = slices.Concat(s.sorted[:i], with, rest)
}

// mayBeRunning reports whether any resource may be running on this node. If none is, a lost lease no longer
// matters, and a group that has been granted since may request a new one.
func (s *groupSet) mayBeRunning() bool {
	for _, l := range s.byName {
		if !l.isStopped() {
			return true
		}
	}
	return false
}

// hasUnreleasedGroups reports whether this node holds a grant that it has not given back, even one that it has
// not started. A group that it has given back is no longer a reason to reset the machine, whether or not the
// log has recorded the release.
func (s *groupSet) hasUnreleasedGroups() bool {
	for _, l := range s.byName {
		if l.state.holdsGrant() {
			return true
		}
	}
	return false
}

// isRunning reports whether the named group has not been given back and may have running resources on this
// node.
func (s *groupSet) isRunning(name ids.Group) bool {
	l := s.byName[name]
	return l != nil && !l.state.hasReturnedGrant() && !l.isStopped()
}

// hasNoStrays reports whether all strays have been stopped and removed.
func (s *groupSet) hasNoStrays() bool {
	for _, l := range s.byName {
		if l.state == localStray {
			return false
		}
	}
	return true
}

// noteInterruption records whether a stop, restart or change that is about to begin interrupts a working service on
// purpose. It must be called before the runner begins that operation, because the group does not count as healthy afterward.
func (o *owner) noteInterruption(l *localGroup, planned bool) {
	g := o.groupInLog(l)
	l.plannedInterruption = planned && g != nil && o.isHealthy(l, g)
}

// isPlannedStop reports whether a stop with the given reason is a shutdown, or was ordered although the group works.
func (o *owner) isPlannedStop(l *localGroup, why reason.Reason) bool {
	g := o.groupInLog(l)
	ordered := g != nil && g.Phase == state.PhaseRevoked && g.Why.Code == why.Code
	return why.Code == reason.CleanStop || ordered && plan.AllowsPause(why)
}

// isHandover reports whether the stop of resource r may take the time to pause clients. That is worthwhile only if the
// same resource is going to be started again, and allowed only while nothing makes the stop urgent.
func (o *owner) isHandover(l *localGroup, r state.ResourceConfig) bool {
	if !l.plannedInterruption || !r.PausesClients() {
		return false
	}
	g, conf := o.groupInLog(l), o.st.Config.Group(l.name)
	if g == nil || conf == nil || g.Stopped {
		return false
	}
	next := conf.Resource(r.ID)
	startsAgain := next != nil && state.SameParameters(*next, r)
	hasTime := g.Epoch == l.epoch && g.LapseAt == 0 && !o.reachedOrWakeAt(o.latestStopStartTime(l))
	return startsAgain && hasTime
}

// cancelPause ends the wait for a pool's transactions, because the stop has become urgent.
func (o *owner) cancelPause(l *localGroup) {
	if id := l.pausing; id != "" {
		l.pausing, l.plannedInterruption = "", false
		l.markChanged()
		o.emitRuns(l, l.runner.RepeatStop(o.now, id))
	}
}

// noteInconclusiveChecks arranges for a change in the group's inconclusive health checks to be recorded, so that the next process
// continues their count.
func (o *owner) noteInconclusiveChecks(l *localGroup) {
	if counts := l.runner.InconclusiveChecks(); !maps.Equal(counts, l.inconclusive) {
		l.inconclusive, o.inconclusiveChanged = counts, true
	}
}

// recordInconclusiveChecks repeats the newest Record with the current counts, in a step that needs no other Record. Everything else
// stays as it was, so that the process can continue if this write fails.
func (o *owner) recordInconclusiveChecks() {
	if !o.inconclusiveChanged || len(o.lastRecord) == 0 {
		return
	}
	entries := slices.Clone(o.lastRecord)
	for i, e := range entries {
		if l := o.byName[e.Group]; l != nil && l.epoch == e.Epoch {
			entries[i].Inconclusive = l.inconclusive
		}
	}
	o.emit(Record{Entries: entries, IsOptional: true})
}
