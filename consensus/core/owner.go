package core

import (
	"fmt"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/lease"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// owner runs what this node owns, under its lease, and nothing else.
type owner struct {
	*shared
	reports *reports
	dog     *watchdog
	lease   lease.Owner
	groups
	look     attention
	tempo    tempo
	recordAt int // the place of this step's Record among its actions, 0 for none
	disks    disks
	adopted  adopted
	slow     map[ids.Group]int // how many starts of a group ran into their time here, one after the other
}

// adopted is up to where a node has looked for its grants, and as whom.
type adopted struct {
	index uint64
	inc   ids.Incarnation
}

func newOwner(s *shared, r *reports) *owner {
	o := &owner{shared: s, reports: r, groups: groups{byName: map[ids.Group]*local{}}, slow: map[ids.Group]int{}}
	o.dog, o.disks = newWatchdog(s, o), disks{shared: s, reports: r, mounts: o.mounts}
	for _, e := range s.opt.Record {
		l := newLocal(e, s.now, true)
		l.grace = e.Grace
		o.put(l)
	}
	return o
}

func (o *owner) configure() {
	t := o.timing
	o.lease.SetConfig(lease.Config{Renew: t.Renew, Retry: t.Retry, Lease: t.Lease, Budget: t.StopBudget})
}

// begin begins a step of the node. One that comes late has a node that is slow, whatever its newest renewal took.
func (o *owner) begin(late time.Duration) {
	o.recordAt, o.tempo.free, o.tempo.looks = 0, -1, -1
	o.tempo.took = max(o.tempo.took, late)
}

// step brings what runs here to what the log says of it.
func (o *owner) step() {
	o.adoptGrants()
	o.dog.step()
	o.renew()
	o.extend()
	o.awaits(o.lease.Moments()...)
	o.selfStop()
	o.giveBack()
	if o.outOfTime() {
		return
	}
	for _, l := range o.locals() {
		if !o.concerns(l) {
			o.awaits(l.due)
			continue
		}
		waits := l.watches(o.now) && !o.mayWatch(l)
		if waits && !o.ordered(l) {
			continue
		}
		was := l.stands()
		if !waits {
			o.run(l, l.runner.Tick(o.now))
		}
		o.driveGroup(l)
		if o.reset {
			return
		}
		if l.stands() != was {
			o.again()
		}
		if !waits {
			o.looked(l)
		}
	}
	o.look = attention{}
	o.disks.step()
}

// toStop reports whether the owner of a group has to stop it: after a failed stop, too, for an earlier process may have
// tried. Where a failed monitor costs the owner its power nobody stops anything.
func toStop(g *state.Group) bool {
	return g.Phase == state.PhaseRevoked || g.Phase == state.PhaseStopFailed && g.Why.Code == reason.StopFailed
}

// adoptGrants makes a local group of every grant of this very incarnation, and finds the local groups
// that are no longer its own.
func (o *owner) adoptGrants() {
	o.adopt()
	for _, l := range o.locals() {
		if !o.concerns(l) {
			continue
		}
		name, g := l.name, o.st.Group(l.name)
		mine := g != nil && g.Epoch == l.epoch && g.Epoch != 0 && g.Owner.SameBoot(o.inc)
		switch {
		case l.state == localStray:
		case mine && toStop(g) && g.Owner == o.inc && l.state == localActive:
			o.stop(l, g.Why)
		case mine:
		case l.atRest():
			o.forget(name)
			if l.noted {
				o.record()
			}
		case o.stage >= lifeUp && l.state == localActive:
			o.stop(l, o.about(reason.RefusedNotOwner, "group", string(name), "epoch", fmt.Sprint(l.epoch)))
		}
	}
}

// adopt makes a local group of every grant, where there may be a new one: after an entry, and once what was in its
// place is gone.
func (o *owner) adopt() {
	at := adopted{o.st.Index, o.inc}
	if o.adopted == at && !o.look.all {
		return
	}
	o.adopted = at
	for i := range o.st.Groups {
		g := &o.st.Groups[i]
		if g.Epoch == 0 || o.inc.Gen == 0 || g.Owner.Gen != o.inc.Gen || g.Owner != o.inc {
			continue
		}
		l := o.byName[g.Name]
		if l == nil || (l.epoch != g.Epoch && l.atRest()) {
			e := heldBy(g)
			e.Dropped = nil // of a configuration in which nothing was started here
			o.put(newLocal(e, o.now, false))
			o.byName[g.Name].heldAt = g.HeldAt
			o.prepare(g)
			o.disks.look(o.byName[g.Name])
			o.byName[g.Name].setAdded(g)
		}
	}
}

// forget drops a group of which nothing is left here. Whoever goes by that comes earlier in a step.
func (o *owner) forget(g ids.Group) {
	o.drop(g)
	o.adopted = adopted{}
	o.again()
}

// heldBy is what the owner of a group may have running.
func heldBy(g *state.Group) RunEntry {
	return RunEntry{
		Group:    g.Name,
		Epoch:    g.Epoch,
		Held:     g.Held,
		Dropped:  g.Dropped,
		Parallel: g.HeldParallel,
		Start:    g.HeldStart,
		Stop:     g.HeldStop,
	}
}

// renew keeps the lease while anything is owned or runs, and rests otherwise.
func (o *owner) renew() {
	var newest time.Duration
	need := false
	for _, l := range o.byName {
		if l.state.holdsGrant() {
			need = true
			newest = max(newest, o.dog.since(l.since))
		}
	}
	if !need || o.inc.Gen == 0 || (o.wantsWatchdog() && !o.dog.isArmed() && !o.mayRun()) {
		o.lease.Rest() // the first renewal of a streak is sent once the watchdog is armed (rule 7)
		return
	}
	if o.lease.Stale(o.now) && !o.mayRun() {
		o.lease.Rest()
	}
	due := o.lease.Due(o.now) || o.beat && o.lease.Soon(o.now, o.timing.Interval/2)
	if o.leader == "" || !(due || (o.lease.NeedsFresh(newest) && o.lease.Open() < maxFresh)) {
		return
	}
	o.do(Send{o.leader, Message{Renew: &Renew{
		Inc:      o.inc,
		Renewal:  o.lease.Send(o.now),
		Applied:  o.st.Index,
		Advances: o.advances(),
		Doings:   o.doings(),
	}}})
}

// granted is when the newest granted renewal was sent.
func (o *owner) granted() (time.Duration, bool) { return o.lease.Sent() }

// driveGroup takes one group one step on.
func (o *owner) driveGroup(l *local) {
	phase := l.runner.Phase()
	g := o.st.Group(l.name)
	switch {
	case l.state == localStray:
		if phase == resources.PhaseStopped {
			o.forget(l.name)
		} else if phase == resources.PhaseStopFailed {
			o.run(l, l.runner.Stop(o.now))
		}
	case l.state.isFinal():
	case l.state == localStopping:
		o.driveStop(l, phase)
	case o.halfChanged(l):
	case g == nil || g.Owner != o.inc || g.Epoch != l.epoch:
	case o.takeOver(l, g, phase):
	case phase == resources.PhaseStopped:
		if o.stage == lifeUp && !o.st.IsUnmanaged(g) && o.covered(l) && o.disksFree(l, g) && o.mayBegin() {
			o.startGroup(l)
		}
	case phase == resources.PhaseStartFailed: // everything that may have been running is stopped, verified
		l.mayRun, l.state = false, localStartFailed
		if l.runner.Late() {
			o.slow[l.name] = min(o.slow[l.name]+1, maxSlow)
		}
		f := state.StartFailed{Group: l.name, Inc: o.inc, Epoch: l.epoch, Why: l.runner.Failure()}
		if o.st.FormatEnabled(7) {
			f.Resource, f.At = l.runner.Culprit(), l.heldAt
		}
		o.reports.say("group/"+string(l.name), f)
	case phase == resources.PhaseStopFailed:
		l.state, l.began = localStopping, o.now
		l.why = o.about(reason.StopFailed, "group", string(l.name), "why", l.runner.Failure())
		o.driveStop(l, phase)
	case phase == resources.PhaseRunning:
		l.mayRun = false
		delete(o.slow, l.name)
		if _, lacks := l.runner.Problem(o.now); g.Phase == state.PhaseGranted {
			o.reports.say("started/"+string(l.name), state.Started{Group: l.name, Inc: o.inc, Epoch: l.epoch})
		} else if !lacks && g.RestartAt != 0 && g.RestartAt == l.restarted && o.st.FormatEnabled(8) {
			o.reports.say("started/"+string(l.name),
				state.Started{Group: l.name, Inc: o.inc, Epoch: l.epoch, Restart: g.RestartAt})
		}
		o.restart(l, g)
		o.added(l, g)
	}
	o.settle(l, g)
	o.failures(l, g)
}

// covered reports whether something of a group may be started, as far as the watchdog (rule 7) and the lease go: its
// renewal was sent after the grant, and after the watchdog was armed (rule 6).
func (o *owner) covered(l *local) bool {
	return o.dog.ready(l.mayRun) && o.lease.MayStart(o.now, o.dog.since(l.since), o.st.Index)
}

// maxSlow bounds how often a start that ran into its time gets four times as much at the next try on the same node: a
// database that recovers would else be broken off for ever. The first try has the time that was set, so that one that
// hangs is soon tried elsewhere.
const maxSlow = 2

// startGroup writes down what may run from now on, and starts it.
func (o *owner) startGroup(l *local) {
	g := o.st.Group(l.name)
	l.restarted, l.begun = g.RestartAt, o.now // a start is one, too
	l.setAdded(g)
	l.runner.Lengthen(1 << (2 * o.slow[l.name]))
	reqs := l.runner.Start(o.now, l.epoch, l.mayRun)
	o.record()
	o.run(l, reqs)
}

// record asks for what may run to be written down: every local group that is not verified at rest. What follows in this
// step waits for it; so one Record is enough for all that the step begins.
func (o *owner) record() {
	if o.recordAt == 0 {
		o.do(Record{})
		o.recordAt = len(o.out)
	}
}

func (o *owner) writeRecord() {
	if o.recordAt == 0 {
		return
	}
	var out []RunEntry
	for _, l := range o.locals() {
		if l.noted = l.state.holdsGrant() && !l.atRest(); l.noted {
			grace := o.timing.Lease - o.timing.StopBudget
			if l.grace > 0 && o.st.Revision == 0 {
				grace = l.grace
			}
			out = append(out, RunEntry{
				Group:    l.name,
				Epoch:    l.epoch,
				Held:     l.held,
				Dropped:  l.dropped,
				Parallel: l.parallel,
				Start:    l.start,
				Stop:     l.stopTimeout,
				Grace:    grace,
				Armed:    o.dog.armed(),
			})
		}
	}
	o.out[o.recordAt-1] = Record{out}
}

// run turns the runner's requests into actions.
func (o *owner) run(l *local, reqs []resources.Request) {
	for _, r := range reqs {
		if conf, ok := l.find(r); ok {
			if l.serial == 0 {
				l.serial = o.id()
			}
			r.Right = l.right
			o.do(Run{Serial: l.serial, Resource: conf, Request: r})
		}
	}
}

func (o *owner) ran(e Ran) {
	o.disks.forget(e)
	if l := o.byName[e.Result.Group]; l != nil && l.serial == e.Serial {
		l.peace = false
		if l.state.hasBegunStop() && l.firstStopped == 0 && e.Result.Op == resources.OpStop && e.Result.Err == "" {
			l.firstStopped = o.now
		}
		o.run(l, l.runner.Done(o.now, e.Result))
	}
}

// checkSoon looks at everything that runs here once a cable that was pulled has been out for as long
// as a silent node is waited for. Without it a service would wait for its next monitor, several seconds;
// at once, and every short flap of a link would move it.
func (o *owner) checkSoon() {
	for _, l := range o.locals() {
		l.runner.Check(o.now, o.timing.Dead)
		l.peace = false
	}
}

// viewLease is the own lease for status, nil for none.
func (o *owner) viewLease() *LeaseView {
	end, ok := o.lease.Until()
	if !ok {
		return nil
	}
	sent := end - o.timing.Lease
	return &LeaseView{Age: o.now - sent, Left: end - o.now, Sent: sent}
}

// view is what this node runs, for status.
func (o *owner) view() (out []LocalGroup) {
	for _, l := range o.locals() {
		out = append(out, LocalGroup{l.name, l.runner.Phase(), l.state.holdsGrant() && !l.atRest(), o.expiredFor(l) > 0,
			l.runner.Resources()})
	}
	return out
}

// mounts is a group that is still to run here, nil for one that is not.
func (o *owner) mounts(name ids.Group, serial uint64) *local {
	l, g := o.byName[name], o.st.Group(name)
	if l == nil || l.serial != serial || l.state != localActive ||
		g == nil || g.Epoch != l.epoch || l.epoch == 0 || g.Owner != o.inc {
		return nil
	}
	return l
}

// claims reports whether the log is still to be asked for disks: the group runs here.
func (o *owner) claims(cmd state.ClaimDisk) bool {
	l := o.byName[cmd.Group]
	return l != nil && l.epoch == cmd.Epoch && l.state == localActive
}

// disksFree reports whether a group need not wait for a disk that another one has. It is not begun before that: a
// start that waits for a long stop elsewhere would fail, and count against this node. What may run already is taken
// over all the same.
func (o *owner) disksFree(l *local, g *state.Group) bool {
	why := o.st.DiskWaitReason(g)
	return l.mayRun || why.IsZero()
}
