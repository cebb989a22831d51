package replica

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
