package postgresql

// Clients may still have the address of a former primary, and would read outdated data from it. Such a server therefore runs without
// TCP until it has caught up. A rule in pg_hba.conf would need no restart, but libpq tries no other host after such a rejection.
// Like standby_machine.go, this file is pure.

// mustHide reports whether the server was last a primary, and another primary may have acknowledged commits without it.
func (f standbyFacts) mustHide() bool {
	v := f.view
	wasPrimary := f.record.PrimaryEpoch != 0 && f.record.PrimaryEpoch == f.record.Epoch
	return wasPrimary && (!f.isInSync() || v.Owner == v.Self && (v.Deposed || isCutOff(v)))
}

// startsHidden is like mustHide, but also covers a restart between the attachment to the new primary and the end of the catch-up.
func (f standbyFacts) startsHidden() bool { return f.mustHide() || f.record.Hidden && !f.isInSync() }

// mayReveal reports whether a hidden server should be restarted with TCP. The position that it must reach stays fixed, so that it
// also gets there under load.
func (m *standbyMachine) mayReveal(f standbyFacts) bool {
	switch {
	case !f.server.hidden || f.mustHide():
		m.revealAt = 0
		return false
	case f.isInSync() || f.view.Node(f.view.Self).Delay > 0:
		return true
	case f.primary == nil || !f.isAttached():
		m.revealAt = 0
		return false
	case m.revealAt == 0:
		m.revealAt = f.primary.End.Position
	}
	return f.server.replayed >= m.revealAt || f.server.drained && f.server.received >= m.revealAt // The position may lie within a record.
}
