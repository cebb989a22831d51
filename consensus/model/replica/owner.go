package replica

// owner yields the steps of the node that owns the group.
func (m *model) owner(w world) {
	o := w.log.owner
	if w.role == primary {
		m.write(w)
		m.demote(w)
		for i := range m.Nodes {
			m.replicate(w, i)
			m.include(w, i)
			if i != o {
				m.exclude(w, i)
			}
		}
	} else {
		m.promote(w)
	}
	for i := range m.Nodes {
		if next := w; w.removals.has(i) && m.do(&next, opExclude, i, 0) {
			m.emit(next, "the Exclude of %[1]s that the demotion asked for is committed", i)
		}
	}
	m.release(w)
}

// promote yields the first promotion under a grant, a restart in place, or the adoption of a running primary.
func (m *model) promote(w world) {
	o := w.log.owner
	adopts := w.stray.has(o)
	switch {
	case w.lost.has(o) && m.keeps(RefuseLostDisk),
		w.removals != 0 && w.log.includes(),
		!w.log.mayPromote && m.keeps(CheckOnRestart),
		w.log.otherPrimary && !adopts && m.keeps(AwaitDemotion):
		return
	case w.orphan || !adopts && w.reported != 0:
		w.violation = TwoPrimaries
	case !m.Async && !w.disks[o].contains(w.acked):
		w.violation = LostWrite
	case !w.disks[o].contains(w.required):
		w.violation = LossySwitchover
	}
	w.stray, w.reported = w.stray.without(o), w.reported.without(o)
	w.role, w.stream = primary, w.disks[o]
	w.acked, w.required = w.acked&w.stream, 0 // An asynchronous failover may lose writes.
	if !m.Async && m.keeps(WaitFromPromotion) {
		w.waits = w.log.set.without(o)
	}
	m.emit(w, "%[1]s is promoted", o)
}

// write yields a new write and the acknowledgement of each write that all awaited nodes have.
func (m *model) write(w world) {
	o := w.log.owner
	if int(w.writes) < m.Writes {
		next := w
		next.stream |= 1 << w.writes
		next.writes++
		if !w.lost.has(o) {
			next.disks[o] = next.stream
		}
		m.emit(next, "a client writes on %[1]s", o)
	}
	confirmed := w.stream
	for i := range m.Nodes {
		if w.waits.has(i) {
			confirmed &= w.disks[i]
		}
	}
	onSomeDisk := !w.lost.has(o) || w.waits != 0
	if onSomeDisk && !w.acked.contains(confirmed) {
		w.acked |= confirmed
		m.emit(w, "%[1]s acknowledges what the awaited nodes have", o)
	}
}

// replicate yields the world in which the disk of node i has exactly the primary's writes. That may take a rewind or a full copy.
func (m *model) replicate(w world, i int) {
	if w.stray.has(i) || w.disks[i] == w.stream && !w.lost.has(i) {
		return
	}
	format := "%[1]s receives the primary's writes"
	if w.lost.has(i) {
		format = "the disk of %[1]s is replaced and resynchronized"
	}
	w.disks[i], w.lost = w.stream, w.lost.without(i)
	m.emit(w, format, i)
}

// include yields the owner's requests to add node i to the set, which may be the owner itself.
func (m *model) include(w world, i int) {
	if w.log.set.has(i) {
		return
	}
	if i == w.log.owner {
		if w.lost.has(i) && m.keeps(ResyncBeforeReturn) {
			return
		}
		w.lost = w.lost.without(i) // A mutant takes the old disk for a good one.
	} else if !m.Async {
		if (w.lost.has(i) || !w.disks[i].contains(w.acked)) && m.keeps(CatchUpFirst) {
			return
		}
		if m.keeps(WaitBeforeInclude) {
			w.waits = w.waits.with(i)
		}
	}
	if next := w; m.do(&next, opInclude, i, 0) {
		m.emit(next, "the owner commits an Include of %[1]s", i)
	}
	m.send(w, opSendInclude, i, "the owner sends an Include of %[1]s, which is delayed")
}

// exclude yields the owner's requests to remove node i from the set.
func (m *model) exclude(w world, i int) {
	next := w
	next.waits = w.waits.without(i)
	if w.waits.has(i) && (!m.keeps(ExcludeFirst) || !m.keeps(ExcludeAlways) && !w.log.set.has(i)) {
		m.emit(next, "the owner stops waiting for %[1]s without an entry", i)
	}
	if m.do(&next, opExclude, i, 0) {
		m.emit(next, "the owner commits an Exclude of %[1]s and stops waiting for it", i)
	}
	m.send(w, opSendExclude, i, "the owner sends an Exclude of %[1]s, which is delayed")
}

// send yields the worlds in which a request is on its way. It takes the place of an earlier request, which is lost.
func (m *model) send(w world, o op, i int, format string) {
	for slot := range m.Delayed {
		if next := w; m.do(&next, o, i, slot) {
			m.emit(next, format, i)
		}
	}
}

// stop ends the primary without ending the ownership.
func (m *model) stop(w *world, r role) {
	w.role, w.stream, w.waits = r, 0, 0
	for _, r := range w.log.requests {
		if r.include && r.sameEpoch && r.node != w.log.owner && m.keeps(CancelIncludes) {
			w.removals = w.removals.with(r.node)
		}
	}
}

// demote yields the orderly demotion of the primary.
func (m *model) demote(w world) {
	o := w.log.owner
	if !m.Async {
		m.stop(&w, standby)
		m.emit(w, "%[1]s is demoted", o)
		return
	}
	for i := range m.Nodes {
		if i != o && w.log.set.has(i) && (w.lost.has(i) || !w.disks[i].contains(w.stream)) && m.keeps(Handover) {
			w.removals = w.removals.with(i)
		}
	}
	m.stop(&w, handedOver)
	m.emit(w, "%[1]s is demoted, and asks to exclude the nodes of the set that lack writes", o)
}

// release yields the world in which the owner has given the group up.
func (m *model) release(w world) {
	o := w.log.owner
	switch {
	case w.role == primary && m.keeps(DemoteBeforeRelease),
		w.removals != 0 && m.keeps(ReleaseAfterExclude):
		return
	}
	if w.role == handedOver {
		w.required = w.acked
	}
	w.orphan = w.orphan || w.role == primary
	w.resetOwner()
	if m.do(&w, opRelease, o, 0) {
		m.emit(w, "%[1]s releases the group", o)
	}
}
