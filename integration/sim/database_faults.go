package sim

import (
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

// randomMember returns a random machine that can hold a replica.
func (w *World) randomMember() *machine {
	for {
		if m := w.randomMachine(); m.role == state.Member {
			return m
		}
	}
}

// injectDatabaseFault injects a random fault into a random replica.
func (w *World) injectDatabaseFault() {
	m, d := w.randomMember(), w.randomFaultDuration()
	w.stats.DataFaults++
	switch w.rng.IntN(8) {
	case 0, 1, 2:
		m.stallReplication(d)
	case 3:
		m.hangDataDisk(d)
	case 4:
		m.loseDataDisk(d)
	case 5:
		if m.db.damage == "" {
			w.tracef("fault: the data of %s is restored from a backup", m.name)
			m.stopDatabase()
			m.damageData("it is older than it was", m.db.data.upTo(w.rng.IntN(len(m.db.data)+1)))
		}
	case 6:
		w.tracef("fault: %s reboots, and mounts its data disk %v late", m.name, d)
		m.recordCrash()
		m.reset("it reboots")
		m.stopDatabase()
		m.db.unmounted = true
		w.after(d, func() { m.db.unmounted = false })
	case 7:
		w.tracef("fault: the database server of %s crashes", m.name)
		m.stopDatabase()
	}
}

func (m *machine) stallReplication(d time.Duration) {
	m.w.tracef("fault: replication to %s stalls for %v", m.name, d)
	m.db.stalled = true
	m.w.after(d, func() { m.db.stalled = false })
}

func (m *machine) hangDataDisk(d time.Duration) {
	m.w.tracef("fault: the data disk of %s hangs for %v", m.name, d)
	m.db.hung = true
	m.w.after(d, func() { m.db.hung = false })
}

// loseDataDisk destroys the machine's data disk. A synchronous primary continues with the disks of its
// standbys, and gets a new disk after replacedAfter. Any other server restarts immediately with an empty disk.
func (m *machine) loseDataDisk(replacedAfter time.Duration) {
	m.w.tracef("fault: %s loses its data disk", m.name)
	p := m.db.primary
	if p == nil || m.w.opt.Async {
		m.stopDatabase()
	}
	m.damageData("it has no data", nil)
	m.w.after(replacedAfter, func() {
		if p != nil && m.db.primary == p && m.db.damage != "" {
			m.w.tracef("%s gets a new data disk", m.name)
			m.db.copying = true
		}
	})
}

func (m *machine) damageData(why string, left history) {
	m.db.data, m.db.damage, m.db.damagedAt, m.db.copying = left, why, m.w.ledger.head.Index, false
}
