package model

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
)

// world is one instant: what the log says, and what is true. Nothing in it is changed once it is made.
type world struct {
	log         *state.State
	previousLog *state.State // the log without its newest entry, where that may be forgotten
	machines    [nodes]machine
	attempts    []powerAttempt
	era         uint32 // rises when somebody has switched an outlet by hand: what was read before is long ago
	orphan      orphanMachine
}

// processID is one process of a node: which run of the kernel, and which daemon.
type processID struct{ boot, process uint32 }

// machine is a node's hardware and what runs on it.
type machine struct {
	processID
	on                  bool      // a kernel runs
	power               [2]bool   // of the outlets that the node's fence devices switch
	diskMoved           bool      // it is another machine than the one on these outlets
	delayedAnnouncement processID // an announcement of an earlier process that may still arrive
	// running has the epoch under which it runs each group.
	running [groups]ids.Epoch
	daemon
	// releases are what daemons of this node have said and the log does not have yet.
	releases [groups]releaseReport
}

// orphanMachine is a machine whose disk was taken out and put into another one, while what it runs runs on.
type orphanMachine struct {
	node    int
	boot    uint32 // 0: there is none
	running [groups]ids.Epoch
}

// daemon is what a process knows. It ends with the process.
type daemon struct {
	views []view // what it has applied, and behind it what it will apply next
	// leasedEpochs has the epoch of each group that it may start by its lease, ended the one that it has said to be over.
	leasedEpochs, releasedEpochs [groups]ids.Epoch
	// hasLateLease says that it was given a lease which it should not have, leased that it has any.
	hasLateLease, hasAnyLease bool
}

// view is what one state of the log says to a process. States that say the same to it are one.
type view struct {
	gen     uint64 // its own generation; 0 before its announcement is applied
	epochs  [groups]ids.Epoch
	revoked [groups]bool // that epoch is to end
}

// releaseReport is an owner's word that nothing of a group runs any more.
type releaseReport struct {
	boot  uint32
	gen   uint64
	epoch ids.Epoch
}

// powerAttempt is one use of a fence device: an attempt of the log, and what has become of it.
type powerAttempt struct {
	fence        uint64
	n            int
	node         int
	outlet       int
	on           bool
	pending      bool   // its command may still take effect
	readEra      uint32 // the era in which the outlet was read back as wanted; 0: it was not
	falseReading bool   // it was not, and the fence device says so
	ended        bool   // the log has its end
}

func (x *powerAttempt) op() fencing.Op {
	if x.on {
		return fencing.OpOn
	}
	return fencing.OpOff
}

// viewFor is what the log says to a node's process.
func (w *world) viewFor(s *state.State, node int) view {
	m, n := &w.machines[node], &s.Nodes[node]
	var v view
	if n.Session != sessionID(node, m.process) {
		return v
	}
	v.gen = n.Up.Gen
	for g := range groups {
		if o := &s.Groups[g]; o.Epoch != 0 && o.Owner == n.Up {
			v.epochs[g], v.revoked[g] = o.Epoch, o.Phase == state.PhaseRevoked
		}
	}
	return v
}

// advanceLog puts the next state of the log into a world: each process has it before it.
func (w *world) advanceLog(s *state.State) {
	w.log = s
	for i := range w.machines {
		m := &w.machines[i]
		if v := w.viewFor(s, i); m.on && v != m.views[len(m.views)-1] {
			m.views = append(slices.Clone(m.views), v)
		}
		for g := range m.releases {
			if m.releases[g].epoch != s.Groups[g].Epoch {
				m.releases[g] = releaseReport{} // refused for ever
			}
		}
	}
	w.attempts = slices.DeleteFunc(slices.Clone(w.attempts), func(x powerAttempt) bool {
		f := s.Fence(x.fence)
		return x.ended && !x.pending && (f == nil || !f.Open())
	})
}

// catchUp has a process apply the next things that the log says to it.
func (m *machine) catchUp(n int) {
	m.views = m.views[n:]
	for g, e := range m.views[0].epochs {
		if m.leasedEpochs[g] != e || m.views[0].revoked[g] {
			m.leasedEpochs[g] = 0
		}
		if m.releasedEpochs[g] != e {
			m.releasedEpochs[g] = 0
		}
	}
}

// canStartWithoutRenewal reports whether a process could start a group without asking for another lease.
func (m *machine) canStartWithoutRenewal(g int) bool {
	v := &m.views[0]
	return v.epochs[g] != 0 && !v.revoked[g] && m.releasedEpochs[g] != v.epochs[g] && m.leasedEpochs[g] == v.epochs[g]
}

// isWatchdogLeaseFed reports whether a machine's watchdog is fed by leases only: something runs, or may be started.
func (m *machine) isWatchdogLeaseFed() bool {
	for g := range groups {
		if m.running[g] != 0 || m.canStartWithoutRenewal(g) {
			return true
		}
	}
	return false
}

// halt ends the run of a machine's kernel.
func (m *machine) halt() { m.on, m.running, m.daemon = false, [groups]ids.Epoch{}, daemon{} }

// startProcess has a node's next process begin, on the same run of its kernel or on the next one. What the one before it
// has said of itself may still be on its way.
func (w *world) startProcess(node int, boot uint32) {
	m := &w.machines[node]
	if w.log.Nodes[node].Session != sessionID(node, m.process) {
		m.delayedAnnouncement = m.processID
	}
	m.processID, m.on, m.daemon = processID{boot, m.process + 1}, true, daemon{views: []view{{}}}
}

// hasPower reports whether any of a node's outlets has power.
func (m *machine) hasPower() bool { return m.power[0] || m.power[1] }

// switchOutlet has an outlet switched. A machine without power is dead; one that gets it back boots when it likes.
func (w *world) switchOutlet(node, outlet int, on bool) {
	m := &w.machines[node]
	m.power[outlet] = on
	if m.hasPower() {
		return
	}
	if w.orphan.node == node {
		w.orphan.running = [groups]ids.Epoch{}
	}
	if m.on && !m.diskMoved {
		m.halt()
	}
}

// killBoot ends a boot, wherever it runs.
func (w *world) killBoot(node int, b ids.Boot) {
	if w.orphan.node == node && bootIDs[node][w.orphan.boot] == b {
		w.orphan.running = [groups]ids.Epoch{}
	}
	if m := &w.machines[node]; m.on && bootIDs[node][m.boot] == b {
		m.halt()
	}
}

// hardwareIndex is which machine a boot of a node runs on: its own, or the one that got its disk.
func (w *world) hardwareIndex(node int, boot uint32) int {
	if w.orphan.boot != 0 && w.orphan.node == node && boot > w.orphan.boot {
		return nodes
	}
	return node
}

// isBootRunning reports whether a boot runs anywhere.
func (w *world) isBootRunning(node int, b ids.Boot) bool {
	m := &w.machines[node]
	return m.on && bootIDs[node][m.boot] == b || w.orphan.node == node && w.orphan.running != [groups]ids.Epoch{} &&
		bootIDs[node][w.orphan.boot] == b
}

// hasUnauthorizedGroup reports whether a machine runs a group although the log gives it to another one, or to nobody. As the log
// has one owner at most, two machines that run a group are one astray at least.
func (w *world) hasUnauthorizedGroup() bool {
	unauthorized := func(node int, boot uint32, runs [groups]ids.Epoch) bool {
		for g, e := range runs {
			if o := &w.log.Groups[g]; e != 0 &&
				(o.Epoch != e || o.Owner.Node != nodeNames[node] || o.Owner.Boot != bootIDs[node][boot]) {
				return true
			}
		}
		return false
	}
	for i := range w.machines {
		if unauthorized(i, w.machines[i].boot, w.machines[i].running) {
			return true
		}
	}
	return unauthorized(w.orphan.node, w.orphan.boot, w.orphan.running)
}

// hasSplitBrain reports whether two machines run one group.
func (w *world) hasSplitBrain() bool {
	for g := range groups {
		n := min(1, w.orphan.running[g])
		for i := range w.machines {
			n += min(1, w.machines[i].running[g])
		}
		if n > 1 {
			return true
		}
	}
	return false
}
