package replica

// ownerSteps yields the steps of the node that owns the group.
func (m *model) ownerSteps(w world) {
	o := w.log.owner
	if w.role == primary {
		m.writeSteps(w)
		m.canceledCommitSteps(w)
		m.demotionStep(w)
		if m.Confirms {
			m.confirmSteps(w)
		}
		if next := w; w.blocked != m.mustBlock(w) {
			next.blocked = !w.blocked
			m.emit(next, "%[1]s counts its standbys again", o)
		}
		for i := range m.Nodes {
			m.replicationStep(w, i)
			m.includeSteps(w, i)
			if i != o {
				m.excludeSteps(w, i)
				m.stallStep(w, i)
			}
		}
	} else {
		m.promotionSteps(w)
	}
	for i := range m.Nodes {
		if next := w; w.pendingExcludes.has(i) && m.applyOp(&next, opExclude, i, 0) {
			m.emit(next, "the Exclude of %[1]s that the demotion asked for is committed", i)
		}
	}
	m.recordStopStep(w)
	m.releaseStep(w)
}

// promotionSteps yields the first promotion under a grant, a restart in place, or the adoption of a running primary.
func (m *model) promotionSteps(w world) {
	o := w.log.owner
	adopts := w.stray.has(o)
	switch {
	case w.lostDisks.has(o) && m.enforces(RefuseLostDisk),
		w.former[o].running,
		w.isBehindStop(o) && m.enforces(RefuseBehindStop),
		w.pendingExcludes != 0 && w.log.hasPendingInclude(),
		!w.log.mayPromote && m.enforces(CheckOnRestart),
		w.log.otherPrimary && !adopts && m.enforces(AwaitDemotion):
		return
	case w.hasOrphanPrimary || !adopts && w.reported != 0:
		w.violation = TwoPrimaries
	case !m.Async && !w.disks[o].contains(w.acked), w.awaitsAcknowledgedWrite(o):
		w.violation = LostWrite
	case !w.disks[o].contains(w.required):
		w.violation = LossySwitchover
	}
	w.stray, w.reported = w.stray.without(o), w.reported.without(o)
	w.leaveFormerPrimaries(o)
	w.role, w.primaryWrites = primary, w.disks[o]
	w.acked, w.required = w.acked&w.primaryWrites, 0 // An asynchronous failover may lose writes.
	if !m.Async && m.enforces(WaitFromPromotion) {
		w.awaited = w.log.inSync.without(o)
	}
	w.stopped, w.blocked = false, m.mustBlock(w) && m.enforces(BlockFromPromotion)
	m.emit(w, "%[1]s is promoted", o)
}

// writeSteps yields a new write and the acknowledgement of each write that all awaited nodes have.
func (m *model) writeSteps(w world) {
	o := w.log.owner
	if int(w.writes) < m.Writes {
		next := w
		next.primaryWrites |= 1 << w.writes
		next.writes++
		if !w.lostDisks.has(o) {
			next.disks[o] = next.primaryWrites
		}
		m.emit(next, "a client writes on %[1]s", o)
	}
	confirmed := w.primaryWrites
	for i := range m.Nodes {
		if w.awaited.has(i) {
			confirmed &= w.disks[i]
		}
	}
	onSomeDisk := !w.lostDisks.has(o) || w.awaited != 0
	if onSomeDisk && !w.blocked && !w.acked.contains(confirmed) {
		copies := 0
		for i := range m.Nodes {
			if i != o && w.disks[i].contains(confirmed) {
				copies++
			}
		}
		if copies < int(w.promised) {
			w.violation = UnprotectedWrite
		}
		w.acked |= confirmed
		m.emit(w, "%[1]s acknowledges what the awaited nodes have", o)
	}
}

// canceledCommitSteps yields what a cancellation can do without its rules. With them, a canceled commit is like any other.
func (m *model) canceledCommitSteps(w world) {
	if w.acked.contains(w.primaryWrites) {
		return
	}
	w.acked |= w.primaryWrites
	switch {
	case !m.enforces(HoldCanceled):
		m.emit(w, "%[1]s acknowledges the commits whose wait was canceled", w.log.owner)
	case !m.enforces(EndUnconfirmed):
		m.stopPrimary(&w, standby)
		m.emit(w, "%[1]s is demoted, and resumes the commits whose wait was canceled", w.log.owner)
	}
}

// replicationStep yields the world in which the disk of node i has exactly the primary's writes. That may require a
// rewind or a full resynchronization.
func (m *model) replicationStep(w world, i int) {
	if w.stray.has(i) || w.detached.has(i) || w.former[i].running || w.disks[i] == w.primaryWrites && !w.lostDisks.has(i) {
		return
	}
	format := "%[1]s receives the primary's writes"
	if w.lostDisks.has(i) {
		format = "the disk of %[1]s is replaced and resynchronized"
	}
	w.disks[i], w.lostDisks = w.primaryWrites, w.lostDisks.without(i)
	w.restored = w.restored.without(i)
	w.leaveFormerPrimaries(i)
	m.emit(w, format, i)
}

// includeSteps yields the owner's requests to add node i, which may be the owner itself, to the in-sync set.
func (m *model) includeSteps(w world, i int) {
	if w.log.inSync.has(i) {
		return
	}
	if i == w.log.owner {
		if w.lostDisks.has(i) && m.enforces(ResyncBeforeReturn) {
			return
		}
		w.lostDisks = w.lostDisks.without(i) // A mutant treats the stale disk as up to date.
	} else if !m.Async {
		if (w.lostDisks.has(i) || !w.disks[i].contains(w.acked)) && m.enforces(CatchUpFirst) {
			return
		}
		if !w.disks[i].contains(w.pendingWrites()&w.primaryWrites) && m.enforces(CatchUpInherited) {
			return
		}
		if (w.disks[i]&w.primaryWrites).count() < max(w.log.stop, int(w.pendingStop)) && m.enforces(IncludeAfterStop) {
			return
		}
		if m.enforces(WaitBeforeInclude) {
			w.awaited = w.awaited.with(i)
		}
	}
	if next := w; m.applyOp(&next, opInclude, i, 0) {
		m.emit(next, "the owner commits an Include of %[1]s", i)
	}
	m.delayedRequestSteps(w, opSendInclude, i, "the owner sends an Include of %[1]s, which is delayed")
}

// excludeSteps yields the owner's requests to remove node i from the in-sync set.
func (m *model) excludeSteps(w world, i int) {
	next := w
	next.awaited = w.awaited.without(i)
	if m.enforces(BlockWithExclude) {
		next.blocked = m.mustBlock(next)
	}
	if w.awaited.has(i) && (!m.enforces(ExcludeFirst) || !m.enforces(ExcludeAlways) && !w.log.inSync.has(i)) {
		m.emit(next, "the owner stops waiting for %[1]s without an entry", i)
	}
	if m.applyOp(&next, opExclude, i, 0) {
		m.emit(next, "the owner commits an Exclude of %[1]s and stops waiting for it", i)
	}
	m.delayedRequestSteps(w, opSendExclude, i, "the owner sends an Exclude of %[1]s, which is delayed")
}

// delayedRequestSteps yields the worlds in which a request is in flight, one for each slot. An earlier request in that
// slot is lost.
func (m *model) delayedRequestSteps(w world, o op, i int, format string) {
	for slot := range m.Delayed {
		if next := w; m.applyOp(&next, o, i, slot) {
			m.emit(next, format, i)
		}
	}
}

// stopPrimary stops the primary and gives the owner role r, without ending the ownership.
func (m *model) stopPrimary(w *world, r role) {
	w.role, w.primaryWrites, w.awaited, w.stalled, w.blocked = r, 0, 0, 0, false
	for _, r := range w.log.requests {
		if r.include && r.sameEpoch && r.node != w.log.owner && m.enforces(CancelIncludes) {
			w.pendingExcludes = w.pendingExcludes.with(r.node)
		}
	}
}

// demotionStep yields the graceful demotion of the primary.
func (m *model) demotionStep(w world) {
	o := w.log.owner
	if !m.Async {
		next := standby
		if m.Restores {
			next, w.pendingStop = handedOver, m.stopPosition(w)
		}
		m.stopPrimary(&w, next)
		m.emit(w, "%[1]s is demoted", o)
		return
	}
	for i := range m.Nodes {
		if i != o && w.log.inSync.has(i) && (w.lostDisks.has(i) || !w.disks[i].contains(w.primaryWrites)) && m.enforces(Handover) {
			w.pendingExcludes = w.pendingExcludes.with(i)
		}
	}
	m.stopPrimary(&w, handedOver)
	m.emit(w, "%[1]s is demoted, and asks to exclude the nodes of the set that lack writes", o)
}

// releaseStep yields the world in which the owner has released the group.
func (m *model) releaseStep(w world) {
	o := w.log.owner
	switch {
	case w.role == primary && m.enforces(DemoteBeforeRelease),
		w.pendingStop != 0 && m.enforces(ReleaseAfterStop),
		w.pendingExcludes != 0 && m.enforces(ReleaseAfterExclude):
		return
	}
	if w.role == handedOver {
		w.required, w.stopped = w.acked, m.Restores
	}
	w.hasOrphanPrimary = w.hasOrphanPrimary || w.role == primary
	w.resetOwner()
	if m.applyOp(&w, opRelease, o, 0) {
		m.emit(w, "%[1]s releases the group", o)
	}
}
