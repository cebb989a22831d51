package sim

import (
	"time"

	"github.com/picket-ha/picket/consensus/core"
)

// diskFaults holds the current faults of the disk that contains a machine's state directory.
type diskFaults struct {
	unwritable    bool           // every write fails
	failNextWrite bool           // only the next write fails
	space         core.DiskSpace // what the daemon finds out about the disk
	writeTime     time.Duration  // how long each write stalls the disk
	stallStart    time.Duration  // start of the period in which no write completes
	stallEnd      time.Duration  // end of that period
}

// hungWriteTime is the writeTime of a disk that completes no write until it is repaired.
const hungWriteTime = 24 * time.Hour

// startRetryDelay is how long the service manager waits before it retries a failed start of the daemon.
const startRetryDelay = 5 * time.Second

func (m *machine) isDiskStalled() bool { return m.w.now < m.diskFaults.stallEnd }

// isDiskTooSlowToVote reports whether an election would end before the machine has stored its vote.
func (m *machine) isDiskTooSlowToVote() bool {
	return m.isDiskStalled() || m.diskFaults.writeTime > m.w.timing().RaftElection
}

// exceedsDiskStall reports whether the machine's writes have been blocked for so long that a leader must stop
// sending Raft messages (rule 21).
func (m *machine) exceedsDiskStall() bool {
	return m.isDiskStalled() && m.w.now-m.diskFaults.stallStart > m.w.timing().DiskStall
}

// stallDisk blocks every write to the machine's disk for d.
func (w *World) stallDisk(m *machine, d time.Duration) {
	w.tracef("fault: the disk of %s hangs for %v", m.name, d)
	m.blockWrites(d)
}

func (m *machine) blockWrites(d time.Duration) {
	if !m.isDiskStalled() {
		m.diskFaults.stallStart = m.w.now
	}
	m.diskFaults.stallEnd = max(m.diskFaults.stallEnd, m.w.now+d)
	m.w.after(d+time.Millisecond, m.completeWrites)
}

// beginWrite lets a slow disk take its time. Writes that begin in the meantime complete together with the first one.
func (m *machine) beginWrite() {
	if d := m.diskFaults.writeTime; d > 0 && !m.isDiskStalled() {
		m.blockWrites(d)
	}
}

// completeWrites continues whatever has been waiting for the disk, unless it is still stalled.
func (m *machine) completeWrites() {
	if m.isDiskStalled() {
		return
	}
	waiting := m.diskWaiters
	m.diskWaiters = nil
	for _, do := range waiting {
		do()
	}
}

// setDiskFaults replaces the faults of the disk, which ends a stall.
func (m *machine) setDiskFaults(f diskFaults) {
	changed := f.space != m.diskFaults.space
	m.diskFaults = f
	m.w.after(0, m.completeWrites)
	if p := m.proc; p != nil && changed {
		p.after(time.Second, func() { p.step(m.diskFaults.space) })
	}
}

// whenDiskReady calls do immediately, or at the end of the stall if the disk is stalled.
func (p *process) whenDiskReady(do func()) {
	if !p.m.isDiskStalled() {
		do()
		return
	}
	p.m.diskWaiters = append(p.m.diskWaiters, func() { p.runOrQueue(do) })
}

// writeRaftStoreOrExit reports whether a write to the Raft store succeeds. A failed write ends the process before Raft sees
// the error (rule 17), and the service manager restarts it later.
func (p *process) writeRaftStoreOrExit() bool {
	m := p.m
	if !m.diskFaults.unwritable && !m.diskFaults.failNextWrite {
		return true
	}
	m.diskFaults.failNextWrite = false
	m.w.after(0, func() {
		if m.proc == p {
			m.w.tracef("%s: picket exits because a disk write failed", m.name)
			m.killDaemon()
			m.afterInBoot(startRetryDelay, m.startDaemon)
		}
	})
	return false
}

// injectDiskFault makes the disk of a machine, often the leader's, fill up, fail one write or stall.
func (w *World) injectDiskFault() {
	m, d := w.randomMachine(), w.randomFaultDuration()
	if p := w.leader(); p != nil && w.chance(40) {
		m = p.m
	}
	switch w.rng.IntN(3) {
	case 0:
		w.tracef("fault: the disk of %s is full for %v", m.name, d)
		m.diskFaults.unwritable = true
		w.after(d, func() { m.diskFaults.unwritable = false })
	case 1:
		w.tracef("fault: a write fails on the disk of %s", m.name)
		m.diskFaults.failNextWrite = true
	case 2:
		w.stallDisk(m, d)
	}
}
