package model

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
)

// A world is one state of the model: the replicated state together with the real state of the machines. A world
// is immutable once it has been yielded.
type world struct {
	log *state.State
	// previousLog is the state before the newest entry. It is set only if that entry may be forgotten, which
	// requires that NoVoteAfterRestore is removed.
	previousLog *state.State
	machines    [nodes]machine
	attempts    []powerAttempt
	// era increases whenever somebody switches an outlet by hand. Readings from an earlier era count as taken
	// long ago.
	era    uint32
	orphan orphanMachine
}

// A processID identifies one daemon process of a node by its boot number and its process number.
type processID struct{ boot, process uint32 }

// A machine is a node's hardware and the software that runs on it.
type machine struct {
	processID
	on                  bool      // the kernel is running
	power               [2]bool   // the state of the outlets that the node's fence devices switch
	diskMoved           bool      // the node now runs on a machine that these outlets do not power
	delayedAnnouncement processID // an earlier process whose announcement may still arrive
	// running holds the epoch under which the machine runs each group, or 0 if it does not run the group.
	running [groups]ids.Epoch
	daemon
	// releases holds the release reports that this node's daemons have sent and the log has not applied yet.
	releases [groups]releaseReport
}

// An orphanMachine is a machine that keeps running its resources after its disk was moved to another machine.
type orphanMachine struct {
	node    int
	boot    uint32 // 0 if there is no such machine
	running [groups]ids.Epoch
}

// A daemon is the in-memory state of a daemon process. It is lost when the process ends.
type daemon struct {
	views []view // the applied view, followed by the views still to be applied
	// For each group, leasedEpochs holds the epoch under which the lease allows a start, and releasedEpochs
	// holds the epoch that the daemon has reported as released.
	leasedEpochs, releasedEpochs [groups]ids.Epoch
	// declinedEpochs holds the latest epoch that the daemon has returned on a notice. It starts nothing under that or an earlier one.
	declinedEpochs [groups]ids.Epoch
	// answering holds the epoch under which the health endpoint answers 200 for each group, or 0 if it answers 503.
	answering [groups]ids.Epoch
	// hasLateLease is set if the daemon's latest lease was issued after its boot was marked for fencing, or
	// after the Lapse of its virtual IP. hasAnyLease is set if it has any lease, and is tracked only when
	// LeaseAfterGrant is removed.
	hasLateLease, hasAnyLease bool
}

// A view is the part of a replicated state that concerns one process. Successive states with the same view are
// merged.
type view struct {
	gen     uint64 // the process's generation; 0 until its announcement is applied
	epochs  [groups]ids.Epoch
	revoked [groups]bool // the epoch has been revoked
}

// A releaseReport is an owner's report that all resources of a group have stopped.
type releaseReport struct {
	boot  uint32
	gen   uint64
	epoch ids.Epoch
}

// A powerAttempt is one use of a fence device. It pairs an attempt in the log with what really happened.
type powerAttempt struct {
	fence        uint64
	n            int
	node         int
	outlet       int
	on           bool
	pending      bool   // the command may still take effect
	readEra      uint32 // 1 + the era in which the requested state was read back; 0 if it was not
	falseReading bool   // the device reported the requested state falsely
	ended        bool   // the log has the FenceEnd entry
}

func (x *powerAttempt) op() fencing.Op {
	if x.on {
		return fencing.OpOn
	}
	return fencing.OpOff
}

// viewFor returns the view of s for the current process of a node.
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

// advanceLog makes s the current replicated state, and queues the resulting view for each running process. It
// discards the reports and attempts that can no longer have an effect.
func (w *world) advanceLog(s *state.State) {
	w.log = s
	for i := range w.machines {
		m := &w.machines[i]
		if v := w.viewFor(s, i); m.on && v != m.views[len(m.views)-1] {
			m.views = append(slices.Clone(m.views), v)
		}
		for g := range m.releases {
			if m.releases[g].epoch != s.Groups[g].Epoch {
				m.releases[g] = releaseReport{} // The log would always refuse it.
			}
		}
	}
	w.attempts = slices.DeleteFunc(slices.Clone(w.attempts), func(x powerAttempt) bool {
		f := s.Fence(x.fence)
		return x.ended && !x.pending && (f == nil || !f.IsOpen())
	})
}

// applyPendingViews makes the daemon apply its next n pending views.
func (m *machine) applyPendingViews(n int) {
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

// canStartWithoutRenewal reports whether the daemon could start group g without requesting another lease.
func (m *machine) canStartWithoutRenewal(g int) bool {
	v := &m.views[0]
	return v.epochs[g] != 0 && !v.revoked[g] && m.releasedEpochs[g] != v.epochs[g] && m.declinedEpochs[g] < v.epochs[g] && m.leasedEpochs[g] == v.epochs[g]
}

// isWatchdogLeaseFed reports whether the machine's watchdog is fed only by lease grants. That is the case while
// a group is running or may be started.
func (m *machine) isWatchdogLeaseFed() bool {
	for g := range groups {
		if m.running[g] != 0 || m.canStartWithoutRenewal(g) {
			return true
		}
	}
	return false
}

// halt ends the machine's current boot, which stops its daemon and all its groups.
func (m *machine) halt() { m.on, m.running, m.daemon = false, [groups]ids.Epoch{}, daemon{} }

// startProcess starts the next daemon process of a node in the given boot, which is the current or the next
// one. If the log has not applied the announcement of the previous process, that announcement may still arrive.
func (w *world) startProcess(node int, boot uint32) {
	m := &w.machines[node]
	if w.log.Nodes[node].Session != sessionID(node, m.process) {
		m.delayedAnnouncement = m.processID
	}
	m.processID, m.on, m.daemon = processID{boot, m.process + 1}, true, daemon{views: []view{{}}}
}

// hasPower reports whether any of the node's outlets is on.
func (m *machine) hasPower() bool { return m.power[0] || m.power[1] }

// switchOutlet switches one of a node's outlets. A machine halts when it loses all power. When power returns,
// booting is a separate step that can happen at any time.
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

// killBoot ends boot b of a node, whichever machine it runs on.
func (w *world) killBoot(node int, b ids.Boot) {
	if w.orphan.node == node && bootIDs[node][w.orphan.boot] == b {
		w.orphan.running = [groups]ids.Epoch{}
	}
	if m := &w.machines[node]; m.on && bootIDs[node][m.boot] == b {
		m.halt()
	}
}

// hardwareIndex returns the index in uuids of the machine on which a boot of a node runs: the node's own
// machine, or the spare that received its disk.
func (w *world) hardwareIndex(node int, boot uint32) int {
	if w.orphan.boot != 0 && w.orphan.node == node && boot > w.orphan.boot {
		return nodes
	}
	return node
}

// isBootRunning reports whether boot b of a node is running on any machine.
func (w *world) isBootRunning(node int, b ids.Boot) bool {
	m := &w.machines[node]
	return m.on && bootIDs[node][m.boot] == b || w.orphan.node == node && w.orphan.running != [groups]ids.Epoch{} &&
		bootIDs[node][w.orphan.boot] == b
}

// hasUnauthorizedGroup reports whether a machine runs, or answers 200 for, a group that the log assigns to another
// owner or to nobody. The log has at most one owner for each group, so every split brain implies this condition.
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
		if m := &w.machines[i]; unauthorized(i, m.boot, m.running) || unauthorized(i, m.boot, m.answering) {
			return true
		}
	}
	return unauthorized(w.orphan.node, w.orphan.boot, w.orphan.running)
}

// hasSplitBrain reports whether two machines run the same group, or answer 200 for it.
func (w *world) hasSplitBrain() bool {
	for g := range groups {
		running, answering := min(1, w.orphan.running[g]), ids.Epoch(0)
		for i := range w.machines {
			running += min(1, w.machines[i].running[g])
			answering += min(1, w.machines[i].answering[g])
		}
		if running > 1 || answering > 1 {
			return true
		}
	}
	return false
}
