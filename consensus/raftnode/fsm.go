package raftnode

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// fsmAdapter adapts an FSM to raft.FSM and tracks the index of the latest applied command. Raft's own applied
// index runs ahead of that, because it includes entries that have been handed to the FSM but not yet applied.
type fsmAdapter struct {
	fsm         FSM
	applied     atomic.Uint64
	appliedTerm atomic.Uint64 // term of the latest command that was applied from the log
	fatal       func(error)

	beforeSnapshot func() error
	replayBytes    int           // size of the entries that were applied since the latest snapshot
	snapshotDue    chan struct{} // signaled while that exceeds maxReplayBytes
}

var _ raft.BatchingFSM = (*fsmAdapter)(nil)

// Apply applies one command to the FSM and records its index.
func (m *fsmAdapter) Apply(l *raft.Log) any {
	r := m.fsm.Apply(l.Index, l.Term, l.Data)
	m.applied.Store(l.Index)
	m.appliedTerm.Store(l.Term)
	return r
}

// BatchFSM is an FSM that applies several entries at a lower cost than one at a time.
type BatchFSM interface {
	FSM
	// ApplyAll applies committed entries of one term, whose indexes begin at index and are consecutive, and returns
	// their results.
	ApplyAll(index, term uint64, data [][]byte) []any
}

// ApplyBatch applies the commands among entries that were committed together.
func (m *fsmAdapter) ApplyBatch(logs []*raft.Log) []any {
	fsm, batches := m.fsm.(BatchFSM)
	results := make([]any, 0, len(logs))
	for len(results) < len(logs) {
		switch first := logs[len(results)]; {
		case first.Type != raft.LogCommand:
			results = append(results, nil)
		case !batches:
			results = append(results, m.Apply(first))
		default:
			var data [][]byte
			for i, l := range logs[len(results):] {
				if l.Type != raft.LogCommand || l.Term != first.Term || l.Index != first.Index+uint64(i) {
					break
				}
				data = append(data, l.Data)
			}
			results = append(results, fsm.ApplyAll(first.Index, first.Term, data)...)
			m.applied.Store(logs[len(results)-1].Index)
			m.appliedTerm.Store(first.Term)
		}
	}
	m.countReplayBytes(logs)
	return results
}

func (m *fsmAdapter) countReplayBytes(logs []*raft.Log) {
	for _, l := range logs {
		m.replayBytes += len(l.Data)
	}
	if m.replayBytes > maxReplayBytes {
		select {
		case m.snapshotDue <- struct{}{}:
		default:
		}
	}
}

// Snapshot captures the current state. Raft writes it to disk while later entries are being applied.
func (m *fsmAdapter) Snapshot() (raft.FSMSnapshot, error) {
	m.replayBytes = 0
	b, err := m.fsm.Snapshot()
	if err = errors.Join(err, m.beforeSnapshot()); err != nil {
		err = fmt.Errorf("take a snapshot of the state: %w", err)
		m.fatal(err)
		return nil, err
	}
	return &fsmSnapshot{index: m.applied.Load(), data: b}, nil
}

// Restore replaces the state with a snapshot of at most maxSnapshotSize bytes. Any failure is fatal.
func (m *fsmAdapter) Restore(r io.ReadCloser) error {
	defer r.Close()
	b, err := io.ReadAll(io.LimitReader(r, maxSnapshotSize+1))
	if err == nil && (len(b) > maxSnapshotSize || len(b) < stateHeaderLen || string(b[:len(stateMagic)]) != stateMagic) {
		err = fmt.Errorf("not a snapshot of picket's state (%d bytes)", len(b))
	}
	if err == nil {
		err = m.fsm.Restore(b[stateHeaderLen:])
	}
	if err != nil {
		err = fmt.Errorf("restore the state from a snapshot: %w", err)
		m.fatal(err)
		return err
	}
	m.applied.Store(binary.BigEndian.Uint64(b[len(stateMagic):]))
	return nil
}

// fsmSnapshot is a captured state that has not been written yet.
type fsmSnapshot struct {
	index uint64
	data  []byte
}

// Persist writes the magic string, the applied index and the state to the sink.
func (f *fsmSnapshot) Persist(s raft.SnapshotSink) error {
	_, err := s.Write(binary.BigEndian.AppendUint64([]byte(stateMagic), f.index))
	if err == nil {
		_, err = s.Write(f.data)
	}
	if err == nil {
		return s.Close()
	}
	_ = s.Cancel()
	return err
}

// Release does nothing, because the snapshot holds no resources.
func (f *fsmSnapshot) Release() {}
