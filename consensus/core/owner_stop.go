package core

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// stop begins the ordered stop of a group, once.
func (o *owner) stop(l *local, why reason.Reason) {
	o.allow(l)
	if l.state == localActive { // A stray remains a stray while it stops.
		l.state = localStopping
	}
	l.why = why
	l.began = o.now
	l.peace = false
	if l.mayRun {
		l.runner.MarkUnknown(o.now)
		l.mayRun = false
	}
	o.hurry(l)
	o.run(l, l.runner.Stop(o.now))
}

// hurry has a stop be done before the machine is reset for want of a lease: to kill a service costs less than that.
func (o *owner) hurry(l *local) {
	if l.state == localStray || lapses(l) || !o.reached(o.stopBy(l)) {
		return
	}
	if end := o.resetAt(l); end != l.hurried {
		l.hurried = end
		o.run(l, l.runner.Hurry(o.now, end))
	}
}

// driveStop follows a stop to its end: released, or a stop that failed.
func (o *owner) driveStop(l *local, phase resources.Phase) {
	switch phase {
	case resources.PhaseStopped, resources.PhaseStartFailed:
		l.state = localReleased
		o.record()
		o.reports.sayOf("group/"+string(l.name), l.began, state.Released{Group: l.name, Inc: o.inc, Epoch: l.epoch, Why: l.why})
	case resources.PhaseStopFailed:
		o.reports.say(
			"stopfailed/"+string(l.name),
			state.StopFailed{Group: l.name, Inc: o.inc, Epoch: l.epoch, Why: l.runner.Failure()},
		)
		if end, ok := o.lease.Until(); (!ok || o.reached(end)) && !lapses(l) {
			// It runs without a lease and cannot be stopped: this machine must not live on.
			o.resetNow(o.about(reason.StopFailed, "group", string(l.name), "why", l.runner.Failure()))
			return
		}
		o.run(l, l.runner.Stop(o.now)) // for as long as the group is here
	}
}

// downtime returns how long ago the stop of a group removed its first resource. It returns 0 if that has not happened,
// or if the log format has no field for it.
func (o *owner) downtime(name ids.Group) time.Duration {
	if l := o.byName[name]; l != nil && l.firstStopped != 0 && o.st.FormatEnabled(9) {
		return (o.now - l.firstStopped).Round(time.Millisecond)
	}
	return 0
}

// selfStop begins to stop everything when the lease is about to end (rule 6), and has the stops that are under way
// hurry.
func (o *owner) selfStop() {
	for _, l := range o.locals() {
		if !l.state.holdsGrant() || !o.reached(o.stopBy(l)) {
			continue
		}
		if l.state == localStopping {
			o.hurry(l)
			continue
		}
		why := o.about(reason.LeaseLost)
		o.journal("lease", 0, why, string(l.name), "")
		o.stop(l, why)
	}
}

// stopBy is when the ordered stop of a group must begin unless another grant comes.
func (o *owner) stopBy(l *local) time.Duration {
	by := o.lease.StopBy(l.since)
	if l.grace > 0 && o.st.Revision == 0 {
		by = min(by, l.since+l.grace) // the log is not replayed yet: the lease is the one recorded
	}
	return by
}

// leaseOver reports whether what runs of a group has no lease any more.
func (o *owner) leaseOver(l *local) bool {
	end, ok := o.lease.Until()
	return o.passed(o.stopBy(l), o.timing.StopBudget) && (!ok || o.reached(end))
}

// outOfTime resets the machine if anything still may run at the end of its lease, and no stop that began within it
// has a part of its budget left: what it runs by then nobody stands for. A stop that began late, because this
// process did not run, has the whole budget; where others wait for a watchdog that is no risk, it strikes by itself.
func (o *owner) outOfTime() bool {
	for _, l := range o.locals() {
		if l.state != localStopping || l.atRest() || lapses(l) {
			continue
		}
		if o.reached(o.resetAt(l)) && o.leaseOver(l) {
			o.resetNow(o.about(reason.StopTooLong, "group", string(l.name), "budget", ms(o.stopTime(l))))
			return true
		}
	}
	return false
}

// resetAt is when the machine is reset for a group that it is stopping, unless a grant of the lease comes.
func (o *owner) resetAt(l *local) time.Duration {
	return max(o.stopBy(l), l.began, o.advanced(l)) + o.stopTime(l)
}

// unleased is the first group that may run here without a lease, and is not in people's hands; "" for none.
func (o *owner) unleased() ids.Group {
	for _, l := range o.locals() {
		if g := o.st.Group(l.name); !l.atRest() && !lapses(l) && o.leaseOver(l) && (g == nil || !o.st.IsUnmanaged(g)) {
			return l.name
		}
	}
	return ""
}

// stopTime is how long an ordered stop may take beyond the end of its lease. What the reset after the stop budget is
// for is that the others, who wait for a proof of death, get one soon; where the log says that there are none, the
// group's own time counts. A watchdog knows nothing of that, and strikes.
func (o *owner) stopTime(l *local) time.Duration {
	if o.unawaited() {
		return max(o.timing.StopBudget, l.stopTimeout)
	}
	return o.timing.StopBudget
}

// advanced is when the time began that the stop of a group has which nobody waits for; zero for any other.
func (o *owner) advanced(l *local) time.Duration {
	if o.unawaited() {
		return max(l.runner.Began(), 0)
	}
	return 0
}

// unawaited reports whether nobody waits for a proof that this machine is dead, and no watchdog strikes.
func (o *owner) unawaited() bool { return !o.dog.strikes() && o.deserted() }

// deserted reports whether so many voters have left in order, by the log, that the others are no majority: until one of
// them is back nobody can own anything anew, and whoever is back finds in the log what this node owns.
func (o *owner) deserted() bool {
	voters, stay := 0, 0
	for _, s := range o.servers {
		if s.Voter {
			voters++
			if n := o.st.Node(s.Name); n == nil || !n.Left {
				stay++
			}
		}
	}
	return voters > 0 && 2*stay <= voters
}

// giveBack returns what was granted and can not be started for want of a watchdog.
func (o *owner) giveBack() {
	if !o.dog.missing() {
		return
	}
	for _, l := range o.locals() {
		if l.state == localActive && l.atRest() {
			o.stop(l, o.dog.trouble())
		}
	}
}

// stopRunning begins the ordered stop of everything that runs here.
func (o *owner) stopRunning(why reason.Reason) {
	for _, l := range o.locals() {
		if l.state == localActive && !l.atRest() {
			o.stop(l, why)
		}
	}
}

// stopAll begins the clean stop of every group that need not wait for another one. It reports whether anything still
// runs.
func (o *owner) stopAll(waits func(ids.Group) bool) bool {
	running := false
	for _, l := range o.locals() {
		if l.state == localActive && !waits(l.name) {
			o.stop(l, o.about(reason.CleanStop))
		}
		running = running || !l.atRest()
	}
	return running
}

// stuck reports whether a stop has taken all of its group's time and more: whatever still runs then is not waited for.
func (o *owner) stuck() bool {
	for _, l := range o.byName {
		if l.state.hasBegunStop() && !l.atRest() && o.passed(l.began, l.stopTimeout+o.timing.Lease) {
			return true
		}
	}
	return false
}

// allow gives a group that runs the longer times of a configuration that came after its grant. Shorter ones count from
// its next grant on: what is under way was begun with the others.
func (o *owner) allow(l *local) {
	if conf := o.st.Config.Group(l.name); conf != nil {
		l.start, l.stopTimeout = max(l.start, conf.StartTimeout), max(l.stopTimeout, conf.StopTimeout)
		l.runner.Allow(l.start, l.stopTimeout)
	}
}

// Advance says that the time for the stop of a group began so long ago: after the start that it had to wait for, or anew
// since it gets on (resources.ErrAdvancing). The leader, who fences a silent owner when it is over, counts it from there.
type Advance struct {
	Group ids.Group     `json:"group"`
	Ago   time.Duration `json:"ago"`
}

// advances lists the stops that go with every renewal.
func (o *owner) advances() []Advance {
	var out []Advance
	for _, l := range o.locals() {
		if at := l.runner.Began(); l.state == localStopping && at > l.began {
			out = append(out, Advance{l.name, o.now - at})
		}
	}
	return out
}

// cleanUp stops what may have been left running on this boot. It is done only where no record of this boot exists: a
// record says exactly what may run (rule 5). Of a group that this boot owns by the log that is what the log says that it
// holds, which may be something else by now, and what is configured. Of any other one nothing was started here: what
// runs is somebody else's, unless it is shown to be the group's own.
func (o *owner) cleanUp() {
	if o.opt.HasRecord {
		return
	}
	for i := range o.st.Config.Groups {
		g := &o.st.Config.Groups[i]
		right, held, dropped := resources.RightUnlisted, g.Resources, []state.ResourceConfig(nil)
		if slices.Contains(g.Nodes, o.opt.Self) {
			right = resources.RightListed
		}
		own := o.st.Group(g.Name)
		if own != nil && own.Epoch != 0 && own.Owner.SameBoot(o.inc) {
			right, held, dropped = resources.RightOwner, union(own.Held, held), own.Dropped
		} else if own != nil && own.Unmanaged || o.st.Node(o.opt.Self).Maintenance {
			continue // what runs of it is in people's hands
		}
		o.stray(RunEntry{
			Group:    g.Name,
			Held:     held,
			Dropped:  dropped,
			Parallel: g.Parallel,
			Start:    g.StartTimeout,
			Stop:     g.StopTimeout,
		}, right)
	}
	for i := range o.st.Groups {
		if g := &o.st.Groups[i]; g.Epoch != 0 && g.Owner.SameBoot(o.inc) {
			o.stray(heldBy(g), resources.RightOwner) // dropped from the configuration while it was owned
		}
	}
}

// stray stops, verified, what a group may have left running, once for each group.
func (o *owner) stray(e RunEntry, right resources.Right) {
	if _, ok := o.byName[e.Group]; ok {
		return
	}
	e.Epoch = 0
	l := newLocal(e, o.now, true)
	l.state, l.right = localStray, right
	o.put(l)
	o.stop(l, o.about(reason.CleanStop))
}

// union is the resources of both lists; where they share an id, as the first has it.
func union(a, b []state.ResourceConfig) []state.ResourceConfig {
	out := slices.Clone(a)
	for _, r := range b {
		if !slices.ContainsFunc(a, func(x state.ResourceConfig) bool { return x.ID == r.ID }) {
			out = append(out, r)
		}
	}
	return out
}
