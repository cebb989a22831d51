package sim

import "time"

// diskFaults holds the current faults of the disk that contains a machine's state directory.
type diskFaults struct {
	// keepsLeader makes a follower remember its leader during a stall, and therefore renew its lease, as it does
	// while real Raft heartbeats arrive.
	keepsLeader   bool
	full          bool          // every write fails
	failNextWrite bool          // only the next write fails
	stallStart    time.Duration // start of the period in which no write completes
	stallEnd      time.Duration // end of that period
}

// startRetryDelay is how long the service manager waits before it retries a failed start of the daemon.
const startRetryDelay = 5 * time.Second

func (m *machine) isDiskStalled() bool { return m.w.now < m.diskFaults.stallEnd }

// exceedsDiskStall reports whether the machine's writes have been blocked for so long that a leader must stop
// sending Raft messages (rule 21).
func (m *machine) exceedsDiskStall() bool {
	return m.isDiskStalled() && m.w.now-m.diskFaults.stallStart > m.w.timing().DiskStall
}

// whenDiskReady calls do immediately, or at the end of the stall if the disk is stalled.
func (p *process) whenDiskReady(do func()) {
	if !p.m.isDiskStalled() {
		do()
		return
	}
	p.after(p.m.diskFaults.stallEnd-p.m.w.now+time.Millisecond, func() { p.whenDiskReady(do) })
}

// writeRaftStoreOrExit reports whether a write to the Raft store succeeds. A failed write ends the process before Raft sees
// the error (rule 17), and the service manager restarts it later.
func (p *process) writeRaftStoreOrExit() bool {
	m := p.m
	if !m.diskFaults.full && !m.diskFaults.failNextWrite {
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
		m.diskFaults.full = true
		w.after(d, func() { m.diskFaults.full = false })
	case 1:
		w.tracef("fault: a write fails on the disk of %s", m.name)
		m.diskFaults.failNextWrite = true
	case 2:
		w.stallDisk(m, d)
	}
}
