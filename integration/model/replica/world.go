package replica

import (
	"math/bits"

	"github.com/picket-ha/picket/consensus/state"
)

// A writeSet is a set of writes, with one bit for each.
type writeSet uint8

func (h writeSet) contains(o writeSet) bool { return h&o == o }

// A role is the state of the owner's replica under the current grant.
type role uint8

const (
	standby role = iota // also used while there is no owner
	primary
	handedOver // a healthy primary was demoted gracefully; only used with Async or Restores
)

// A world is one state of the model. Every machine is up, because one that is down can do no more harm than one
// that is slow.
type world struct {
	log *logState

	disks     [maxNodes]writeSet
	lostDisks nodeSet // nodes whose disk is unusable, which their replica knows
	stray     nodeSet // nodes whose replica is a primary that the cluster did not promote
	detached  nodeSet // nodes that no longer receive writes from the owner
	former    [maxNodes]formerPrimary

	// The following fields are the state of the owner.
	role            role
	primaryWrites   writeSet // the primary's own disk lacks some of these if it is lost
	awaited         nodeSet  // a write is acknowledged only when these nodes have it
	pendingExcludes nodeSet  // exclusions that a demotion has requested and that are not committed yet
	pendingStop     uint8    // the stop position that a demotion has submitted and that is not committed yet
	stalled         nodeSet  // nodes of the set that do not count toward MinStandbys
	blocked         bool     // no write is acknowledged, because of MinStandbys

	// The remaining fields are known only to the checker.
	writes           uint8
	acked            writeSet
	required         writeSet // the writes that the next primary of an asynchronous resource must have
	reported         nodeSet  // stray primaries whose report the log has applied
	hasOrphanPrimary bool     // a primary runs on a node that no longer owns the group
	stopped          bool     // the last primary was demoted gracefully, and has released the group
	restored         nodeSet  // nodes whose disk has been restored since it last received writes
	promised         int8     // the number of standbys that an acknowledged write must have
	confirmed        uint8    // the latest position that a running primary has seen committed
	violation        Violation
}

// A model generates the successors of a world.
type model struct {
	*Config
	logs  *logGraph
	yield func(step, world)
}

func (m *model) enforces(r Rule) bool { return m.Without != r }

func (m *model) emit(w world, format string, node int) { m.yield(step{format, node}, w) }

// applyOp performs an operation on the log of w, and reports whether the log accepted it.
func (m *model) applyOp(w *world, o op, node, arg int) bool {
	l := m.logs.transition(w.log, o, node, arg)
	if l == nil {
		return false
	}
	if l.inSync == 0 && w.log.inSync != 0 && o != opRejoin {
		w.violation = EmptySet
	}
	if w.log.trustsAsyncNode(l) {
		w.violation = AsyncNodeTrusted
	}
	w.log = l
	m.updatePromise(w, o)
	if o == opExclude || o == opRejoin {
		w.pendingExcludes = w.pendingExcludes.without(node)
	}
	return true
}

func (m *model) allSteps(w world) {
	if w.log.owner != noOwner {
		m.ownerSteps(w)
		if m.Detach {
			m.lapseSteps(w)
		}
	}
	for i := range m.Nodes {
		m.ownershipSteps(w, i)
		m.reportStep(w, i)
		if w.former[i].running || w.former[i].inFlight {
			m.sharedStorageStep(w, i)
			m.formerPrimarySteps(w, i)
		}
		if m.Faults&LostDisks != 0 {
			m.diskSteps(w, i)
		}
		if m.Restores {
			m.restoreSteps(w, i)
		}
		if m.Faults&Rejoins != 0 {
			m.reinstallStep(w, i)
		}
		if m.Faults&StrayPrimary != 0 {
			m.strayPrimarySteps(w, i)
		}
	}
	if m.AsyncNode {
		m.asyncSteps(w)
	}
	m.deliverySteps(w)
}

func (w *world) isPrimary(i int) bool { return w.log.owner == i && w.role == primary }

// resetOwner discards the state of the current owner.
func (w *world) resetOwner() {
	w.role, w.primaryWrites, w.awaited, w.pendingExcludes = standby, 0, 0, 0
	w.detached, w.pendingStop, w.stalled, w.blocked = 0, 0, 0, false
}

// ownershipSteps yields the entries that a leader or an operator may propose for node i, regardless of what the
// planner would choose.
func (m *model) ownershipSteps(w world, i int) {
	if next := w; m.applyOp(&next, opGrant, i, 0) {
		next.hasOrphanPrimary = w.hasOrphanPrimary || w.role == primary
		next.resetOwner()
		m.emit(next, "the group is granted to %[1]s", i)
	}
	if next := w; m.applyOp(&next, opAccept, i, 0) {
		next.acked &= w.disks[i]
		next.stopped, next.restored, next.confirmed = false, 0, 0
		next.required &= w.disks[i]
		for j := range next.former {
			next.former[j].pending &= w.disks[i]
		}
		m.emit(next, "the operator accepts the loss of what %[1]s lacks", i)
	}
	next := w
	switch {
	case w.log.fencing.has(i):
		if w.log.owner == i {
			next.resetOwner()
		}
		next.stray, next.reported = w.stray.without(i), w.reported.without(i)
		next.former[i] = formerPrimary{}
		if m.NoDrain && w.isPrimary(i) {
			next.former[i] = m.lateWrites(w)
		}
		if m.applyOp(&next, opConfirmFence, i, 0) {
			m.emit(next, "%[1]s is confirmed off and boots again", i)
		}
	case w.log.owner == i || w.stray.has(i):
		if m.applyOp(&next, opOpenFence, i, 0) {
			m.emit(next, "a fence of %[1]s is opened", i)
		}
	}
}

// reportStep yields the world in which the log has applied node i's report on its replica.
func (m *model) reportStep(w world, i int) {
	next, arg, format := w, 0, "%[1]s reports that it is a standby"
	if w.stray.has(i) || w.isPrimary(i) {
		arg, format = reportPrimary, "%[1]s reports that it is a primary"
	}
	if w.lostDisks.has(i) {
		arg, format = arg|reportLost, "%[1]s reports that its disk is lost"
	}
	if w.stray.has(i) && w.log.owner != i {
		next.reported = w.reported.with(i)
	}
	if m.applyOp(&next, opReport, i, arg) && next != w {
		m.emit(next, format, i)
	}
}

// deliverySteps yields the arrival of each delayed request. The request remains in flight, so it can arrive again.
func (m *model) deliverySteps(w world) {
	for slot, r := range w.log.requests {
		if next := w; r.pending && m.applyOp(&next, opDeliver, 0, slot) {
			switch {
			case r.include:
				m.emit(next, "the delayed Include of %[1]s is committed", r.node)
			case r.position != 0:
				m.emit(next, "the delayed position from %[1]s is committed", r.node)
			default:
				m.emit(next, "the delayed Exclude of %[1]s is committed", r.node)
			}
		}
	}
}

// diskSteps yields the failure and the return of the disk of node i.
func (m *model) diskSteps(w world, i int) {
	next := w
	switch {
	case !w.lostDisks.has(i):
		next.lostDisks = w.lostDisks.with(i)
		if m.Async && w.isPrimary(i) {
			m.stopPrimary(&next, standby) // Only a synchronous primary can keep running on the disks of other nodes.
		}
		m.emit(next, "the disk of %[1]s fails", i)
	case !w.isPrimary(i) && (!w.log.inSync.has(i) && !w.log.isRejoiningSet(i) || !m.enforces(ReportLostDisk)):
		next.lostDisks = w.lostDisks.without(i)
		m.emit(next, "the disk of %[1]s comes back with its old data", i)
	}
}

// reinstallStep yields the world in which node i has been reinstalled with an empty database that appears to be intact.
func (m *model) reinstallStep(w world, i int) {
	w.disks[i], w.lostDisks = 0, w.lostDisks.without(i)
	w.stray, w.reported = w.stray.without(i), w.reported.without(i)
	w.former[i] = formerPrimary{}
	w.leaveFormerPrimaries(i)
	if m.applyOp(&w, opRejoin, i, 0) {
		m.emit(w, "%[1]s is reinstalled and joins again", i)
	}
}

// strayPrimarySteps yields the manual promotion of replica i, and its demotion.
func (m *model) strayPrimarySteps(w world, i int) {
	next := w
	switch {
	case w.stray.has(i):
		next.stray, next.reported = w.stray.without(i), w.reported.without(i)
		m.emit(next, "the unexpected primary on %[1]s is demoted", i)
	case w.log.owner != i:
		next.stray = w.stray.with(i)
		m.emit(next, "%[1]s is promoted by hand", i)
	}
}

func (s nodeSet) count() int { return bits.OnesCount8(uint8(s)) }

// mustBlock reports whether the owner waits for too few nodes of the set.
func (m *model) mustBlock(w world) bool {
	return state.BlocksWrites((w.awaited & w.log.inSync &^ w.stalled).count(), w.log.required)
}

// stallStep yields the world in which standby i stalls and stays in the set, or has recovered.
func (m *model) stallStep(w world, i int) {
	switch {
	case w.stalled.has(i):
		w.stalled = w.stalled.without(i)
		m.emit(w, "the owner counts %[1]s again", i)
	case m.Stalls && w.log.inSync.has(i):
		w.stalled = w.stalled.with(i)
		if w.blocked = m.mustBlock(w); w.blocked && !m.enforces(AwaitStalled) {
			w.awaited = w.awaited.without(i)
		}
		m.emit(w, "%[1]s stalls, and stays in the set", i)
	}
}

// wantedStandbys returns the number of standbys that the configuration asks for.
func (c *Config) wantedStandbys() int {
	if c.DefaultStandby {
		return 1
	}
	return c.MinStandbys
}

// updatePromise keeps the checker's account of the standbys that a write must have, after operation o.
func (m *model) updatePromise(w *world, o op) {
	if o == opAccept && m.DefaultStandby {
		w.promised = 0
	}
	w.promised = max(w.promised, int8(min(w.log.inSync.count()-1, m.wantedStandbys())))
	if w.log.required > int(w.promised) {
		w.violation = NeedlessBlock
	}
}
