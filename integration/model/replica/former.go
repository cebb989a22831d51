package replica

// A formerPrimary is a primary that keeps running after its ownership has lapsed (rule 28).
type formerPrimary struct {
	running   bool
	inFlight  bool // its machine is off, but what it has sent may still arrive (see lateWrites)
	writes    writeSet
	awaited   nodeSet
	followers nodeSet            // nodes that may still receive its writes
	confirmed [maxNodes]writeSet // what each node has confirmed, or may have a confirmation on its way for

	// The following fields are known only to the checker.
	pending writeSet // accepted before the ownership ended, and neither acknowledged nor given up by an operator
	late    writeSet // accepted afterward
}

// leaveFormerPrimaries makes node i stop following every former primary.
func (w *world) leaveFormerPrimaries(i int) {
	for j := range w.former {
		w.former[j].followers = w.former[j].followers.without(i)
	}
}

// pendingWrites returns the writes that a former primary may still acknowledge.
func (w *world) pendingWrites() (all writeSet) {
	for _, f := range w.former {
		all |= f.pending
	}
	return all
}

// lapseSteps yields the steps by which an ownership ends while the owner may be running.
func (m *model) lapseSteps(w world) {
	o := w.log.owner
	if next := w; m.applyOp(&next, opLapse, o, 0) {
		m.emit(next, "the log deposes %[1]s", o)
	}
	if !w.log.deposed {
		return
	}
	for i := range m.Nodes {
		next := w
		if m.enforces(DetachBeforeReport) {
			next.detached = w.detached.with(i)
			next.leaveFormerPrimaries(i)
		}
		if !w.former[i].running && m.applyOp(&next, opReportDetached, i, 0) {
			m.emit(next, "%[1]s reports that it has detached", i)
		}
	}
	if w.role == primary {
		w.former[o] = m.asFormerPrimary(w)
	}
	if w.resetOwner(); m.applyOp(&w, opLapsed, o, 0) {
		m.emit(w, "the ownership of %[1]s lapses", o)
	}
}

// asFormerPrimary returns the owner's primary as it is when its ownership ends.
func (m *model) asFormerPrimary(w world) formerPrimary {
	f := formerPrimary{running: true, writes: w.primaryWrites, awaited: w.awaited, pending: w.primaryWrites &^ w.acked}
	f.followers = w.awaited &^ w.detached
	for i := range m.Nodes {
		if f.awaited.has(i) {
			f.confirmed[i] = w.disks[i] & f.pending
		}
	}
	return f
}

// formerPrimarySteps yields the steps of the former primary on node o.
func (m *model) formerPrimarySteps(w world, o int) {
	f := w.former[o]
	next := w
	next.former[o] = formerPrimary{}
	m.emit(next, "the former primary on %[1]s stops", o)

	if next = w; f.running && int(w.writes) < m.Writes {
		next.former[o].writes |= 1 << w.writes
		next.former[o].late |= 1 << w.writes
		next.writes++
		if !w.lostDisks.has(o) {
			next.disks[o] = next.former[o].writes
		}
		m.emit(next, "a client writes on the former primary %[1]s", o)
	}
	confirmed := f.pending | f.late
	for i := range m.Nodes {
		if f.awaited.has(i) {
			confirmed &= f.confirmed[i]
			m.formerStandbySteps(w, o, i)
		}
	}
	if confirmed == 0 {
		return
	}
	switch {
	case confirmed&f.late != 0:
		w.violation = DeposedWrite
	case w.role == primary && !w.primaryWrites.contains(confirmed):
		w.violation = LostWrite
	}
	w.acked |= confirmed
	w.former[o].pending &^= confirmed
	m.emit(w, "the former primary %[1]s acknowledges what the awaited nodes have confirmed", o)
}

// formerStandbySteps yields the steps between the former primary on node o and a node i that it waits for.
func (m *model) formerStandbySteps(w world, o, i int) {
	f := w.former[o]
	isStandby := !w.isPrimary(i) && !w.former[i].running && !w.lostDisks.has(i)
	if next := w; f.followers.has(i) && isStandby && f.writes.contains(w.disks[i]) {
		next.disks[i], next.former[o].confirmed[i] = f.writes, f.pending|f.late
		m.emit(next, "%[1]s receives the writes of a former primary", i)
	}
	if next := w; !m.enforces(StayDetached) {
		next.former[o].followers = f.followers.with(i)
		m.emit(next, "%[1]s restarts and follows a former primary again", i)
	}
	if next := w; !w.log.inSync.has(i) && !m.enforces(KeepWaiting) {
		next.former[o].awaited = f.awaited.without(i)
		m.emit(next, "a former primary learns that %[1]s has left the set, and stops waiting for it", i)
	}
}

// lateWrites returns what may still be in flight when the owner's primary is confirmed off without the drain time. It
// behaves like a former primary that accepts no more writes, and that does not keep its machine from running a new server.
func (m *model) lateWrites(w world) formerPrimary {
	f := m.asFormerPrimary(w)
	f.running, f.inFlight = false, true
	if m.Async {
		f.followers, f.pending = w.log.inSync.without(w.log.owner), 0
	}
	return f
}

// awaitsAcknowledgedWrite reports whether an acknowledged write is still on its way from a fenced primary to node i, so
// that the drain time would have saved it.
func (w *world) awaitsAcknowledgedWrite(i int) bool {
	for _, f := range w.former {
		if f.inFlight && f.followers.has(i) && !w.disks[i].contains(f.writes&w.acked) {
			return true
		}
	}
	return false
}

// sharedStorageStep yields the world in which a late write from node o lands on the disk of the current owner.
func (m *model) sharedStorageStep(w world, o int) {
	if w.former[o].inFlight && w.log.owner != noOwner && w.log.owner != o && !m.enforces(SeparateStorage) {
		w.disks[w.log.owner] = w.former[o].writes
		m.emit(w, "a late write of %[1]s overwrites the data of its successor", o)
	}
}
