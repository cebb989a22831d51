package replica

import (
	"math/bits"

	"github.com/picket-ha/picket/consensus/state"
)

// The position of a disk is the number of its writes.

func (h writeSet) count() int { return bits.OnesCount8(uint8(h)) }

func (w *world) isBehindStop(i int) bool {
	return state.Position{Offset: int64(w.disks[i].count())}.Precedes(state.Position{Offset: int64(w.log.stop)})
}

// stopPosition returns the position that a demotion submits.
func (m *model) stopPosition(w world) uint8 {
	reached := w.primaryWrites
	for i := range m.Nodes {
		if w.awaited.has(i) && m.enforces(StopReachedByAll) {
			reached &= w.disks[i]
		}
	}
	return uint8(reached.count())
}

func (m *model) recordStopStep(w world) {
	if w.pendingStop != 0 && m.applyOp(&w, opRecordStop, w.log.owner, int(w.pendingStop)) {
		w.pendingStop = 0
		m.emit(w, "the position at which %[1]s has stopped is committed", w.log.owner)
	}
}

// confirmSteps yields the recording of the position that a running primary and the nodes of the set have reached.
func (m *model) confirmSteps(w world) {
	reached := w.primaryWrites
	for i := range m.Nodes {
		if w.log.inSync.has(i) {
			reached &= w.disks[i]
		}
	}
	if next := w; m.applyOp(&next, opConfirm, w.log.owner, reached.count()) {
		next.confirmed = max(w.confirmed, uint8(reached.count()))
		m.emit(next, "%[1]s records the position of the set", w.log.owner)
	}
	if m.Delayed > 0 && m.applyOp(&w, opSendConfirm, w.log.owner, reached.count()) {
		m.emit(w, "%[1]s sends the position of the set, which is delayed", w.log.owner)
	}
}

// restoreSteps yields the loss of the newest write on the disk of node i, and the node's report of that.
func (m *model) restoreSteps(w world, i int) {
	predatesConfirmation := w.log.owner == noOwner && w.disks[i].count() <= int(w.confirmed)
	if next := w; (w.stopped || predatesConfirmation) && w.disks[i] != 0 {
		next.disks[i] &^= 1 << (bits.Len8(uint8(w.disks[i])) - 1)
		next.restored = w.restored.with(i)
		m.emit(next, "the disk of %[1]s is restored from a snapshot", i)
	}
	if !w.log.inSync.has(i) || !w.isBehindStop(i) {
		return
	}
	if !w.restored.has(i) {
		w.violation = NeedlessRefusal
	}
	if m.applyOp(&w, opReportBehindStop, i, 0) {
		m.emit(w, "%[1]s reports that it is behind the stop position", i)
	}
}
