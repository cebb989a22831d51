package raftnode

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
)

const crcLen = 4

// logCacheSize is the number of recent entries that are read from memory instead of the store.
const logCacheSize = 512

// storeBackend is the storage that a store wraps. Outside tests, it is raft-boltdb's BoltStore.
type storeBackend interface {
	raft.LogStore
	raft.StableStore
	Close() error
}

// store adds the safeguards that hashicorp/raft lacks to a bbolt store. Every log entry and stable value
// carries a CRC-32C of its index or key and its contents, which is verified on every read. Any error other than
// "not found" ends the process, because Raft only logs such errors and would continue without its disk (rule
// 17).
type store struct {
	swapMu       sync.RWMutex // write-locked while the file is recreated or closed
	backend      storeBackend
	file         *os.File // backend's file, for copying it after deletion
	id           storeIdentity
	path         string
	rejoinAdvice string // see Options.Anew
	fatal        func(error)
	crcTable     *crc32.Table
	fatalOnce    sync.Once
	closed       atomic.Bool
	calls        callTimer
	highestTerm  maxTerm
	internal     internalRuns
	large        largeEntries
	wrapBackend  func(storeBackend) storeBackend
}

var (
	_ raft.LogStore    = (*store)(nil)
	_ raft.StableStore = (*store)(nil)
)

func newStore(in storeBackend, path, rejoinAdvice string, fatal func(error)) *store {
	return &store{backend: in, path: path, rejoinAdvice: rejoinAdvice, fatal: fatal, crcTable: crc32.MakeTable(crc32.Castagnoli)}
}

// fail reports a fatal error, after which this node can no longer be trusted. Only the first error is reported,
// and none after Close.
func (s *store) fail(err error) {
	if s.closed.Load() {
		return
	}
	s.fatalOnce.Do(func() { s.fatal(withDiskAdvice(err, filepath.Dir(s.path), s.rejoinAdvice)) })
}

// storeDamagedError returns an error that wraps ErrDamaged, describes the damage, and tells the administrator
// how to recover.
func storeDamagedError(path, rejoinAdvice, detail string) error {
	return fmt.Errorf("%w: %s: %s; the other nodes still have the data, so %s", ErrDamaged, path, detail, rejoinAdvice)
}

// guardCall runs and times one call to the backend, and treats any error other than "not found" as fatal. It
// treats a panic as damage, because that is how bbolt reports most damaged pages.
func (s *store) guardCall(op string, f func() error) (err error) {
	s.calls.begin()
	defer s.calls.end()
	s.swapMu.RLock()
	defer s.swapMu.RUnlock()
	defer func() {
		if p := recover(); p != nil {
			err = storeDamagedError(s.path, s.rejoinAdvice, fmt.Sprintf("%s: %v", op, p))
			s.fail(err)
		}
	}()
	err = f()
	switch {
	case err == nil, errors.Is(err, raft.ErrLogNotFound), errors.Is(err, raftboltdb.ErrKeyNotFound):
		return err
	case errors.Is(err, ErrDamaged):
	default:
		err = fmt.Errorf("%s in the store %s: %w", op, s.path, err)
	}
	s.fail(err)
	return err
}

func (s *store) logCRC(l *raft.Log, data []byte) uint32 {
	var head [25]byte
	binary.BigEndian.PutUint64(head[0:], l.Index)
	binary.BigEndian.PutUint64(head[8:], l.Term)
	binary.BigEndian.PutUint64(head[16:], uint64(len(data)))
	head[24] = byte(l.Type)
	sum := crc32.Update(0, s.crcTable, head[:])
	sum = crc32.Update(sum, s.crcTable, data)
	return crc32.Update(sum, s.crcTable, l.Extensions)
}

// FirstIndex returns the index of the first stored entry, or 0 if the log is empty.
func (s *store) FirstIndex() (i uint64, err error) {
	err = s.guardCall("read the first index", func() (err error) { i, err = s.backend.FirstIndex(); return err })
	return i, err
}

// LastIndex returns the index of the last stored entry, or 0 if the log is empty.
func (s *store) LastIndex() (i uint64, err error) {
	err = s.guardCall("read the last index", func() (err error) { i, err = s.backend.LastIndex(); return err })
	return i, err
}

// lastCommand returns the index and term of the latest command at or before index, or 0 if the log has none. The
// search ends at a gap: checkLog accepts a gap only where a snapshot has replaced the entries.
func (s *store) lastCommand(index uint64) (uint64, uint64, error) {
	first, err := s.FirstIndex()
	for ; err == nil && first != 0 && index >= first; index-- {
		var l raft.Log
		if err = s.GetLog(index, &l); err == nil && l.Type == raft.LogCommand {
			return index, l.Term, nil
		}
	}
	if errors.Is(err, raft.ErrLogNotFound) {
		return 0, 0, nil
	}
	return 0, 0, err
}

// GetLog reads one entry and verifies its checksum.
func (s *store) GetLog(index uint64, l *raft.Log) error {
	return s.guardCall(fmt.Sprintf("read entry %d", index), func() error {
		if err := s.backend.GetLog(index, l); err != nil {
			if !errors.Is(err, raft.ErrLogNotFound) {
				return storeDamagedError(s.path, s.rejoinAdvice, fmt.Sprintf("entry %d cannot be decoded: %v", index, err))
			}
			return err
		}
		n := len(l.Data) - crcLen
		if n < 0 || l.Index != index {
			return storeDamagedError(s.path, s.rejoinAdvice, fmt.Sprintf("entry %d differs from the entry that was written", index))
		}
		data, sum := l.Data[:n], binary.BigEndian.Uint32(l.Data[n:])
		if s.logCRC(l, data) != sum {
			return storeDamagedError(s.path, s.rejoinAdvice, fmt.Sprintf("entry %d has a checksum mismatch", index))
		}
		l.Data = data[:n:n]
		return nil
	})
}

// StoreLog appends one entry, like StoreLogs.
func (s *store) StoreLog(l *raft.Log) error { return s.StoreLogs([]*raft.Log{l}) }

// StoreLogs appends entries and syncs them to disk. It adds the checksums to copies, because Raft replicates
// the same structures that it passes in.
func (s *store) StoreLogs(ls []*raft.Log) error {
	s.internal.record(ls)
	out := make([]*raft.Log, len(ls))
	for i, l := range ls {
		s.large.record(l)
		c := *l
		c.Data = binary.BigEndian.AppendUint32(append(make([]byte, 0, len(l.Data)+crcLen), l.Data...), s.logCRC(l, l.Data))
		out[i] = &c
	}
	return s.guardCall("append entries", func() error { return s.backend.StoreLogs(out) })
}

// DeleteRange deletes the entries from lo to hi, inclusive.
func (s *store) DeleteRange(lo, hi uint64) error {
	s.large.forget(lo, hi)
	return s.guardCall("delete entries", func() error { return s.backend.DeleteRange(lo, hi) })
}

func (s *store) valueCRC(k, v []byte) uint32 {
	var n [8]byte
	binary.BigEndian.PutUint64(n[:], uint64(len(k)))
	return crc32.Update(crc32.Update(crc32.Update(0, s.crcTable, n[:]), s.crcTable, k), s.crcTable, v)
}

// Set stores a stable value with its checksum and syncs it to disk.
func (s *store) Set(k, v []byte) error {
	b := binary.BigEndian.AppendUint32(append(make([]byte, 0, len(v)+crcLen), v...), s.valueCRC(k, v))
	return s.guardCall(fmt.Sprintf("write %s", k), func() error { return s.backend.Set(k, b) })
}

// Get reads a stable value and verifies its checksum.
func (s *store) Get(k []byte) (v []byte, err error) {
	err = s.guardCall(fmt.Sprintf("read %s", k), func() error {
		b, err := s.backend.Get(k)
		if err != nil {
			return err
		}
		n := len(b) - crcLen
		if n < 0 || s.valueCRC(k, b[:n]) != binary.BigEndian.Uint32(b[n:]) {
			return storeDamagedError(s.path, s.rejoinAdvice, fmt.Sprintf("%s has a checksum mismatch", k))
		}
		v = b[:n:n]
		return nil
	})
	return v, err
}

// SetUint64 stores a number as a stable value. If the key is keyTerm, it first updates highestTerm.
func (s *store) SetUint64(k []byte, v uint64) error {
	if string(k) == keyTerm {
		s.highestTerm.raise(v)
	}
	return s.Set(k, binary.BigEndian.AppendUint64(nil, v))
}

// GetUint64 reads a number that SetUint64 stored. If the key is keyTerm, it also updates highestTerm.
func (s *store) GetUint64(k []byte) (uint64, error) {
	b, err := s.Get(k)
	if err != nil {
		return 0, err
	}
	if len(b) != 8 {
		err := storeDamagedError(s.path, s.rejoinAdvice, fmt.Sprintf("%s is not a number", k))
		s.fail(err)
		return 0, err
	}
	v := binary.BigEndian.Uint64(b)
	if string(k) == keyTerm {
		s.highestTerm.raise(v)
	}
	return v, nil
}

// Close closes the store. Errors from later calls are not fatal.
func (s *store) Close() error {
	s.closed.Store(true)
	s.swapMu.Lock()
	defer s.swapMu.Unlock()
	if s.file != nil {
		_ = s.file.Close() // The descriptor is read-only.
	}
	return s.backend.Close()
}

// callTimer measures how long the store has been busy without completing a call.
type callTimer struct {
	mu      sync.Mutex
	since   time.Time
	running int
}

func (s *callTimer) begin() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running == 0 {
		s.since = time.Now()
	}
	s.running++
}

func (s *callTimer) end() {
	s.mu.Lock()
	defer s.mu.Unlock()
	// If calls overlap, each completion restarts the clock, because a disk that completes calls is not stalled.
	s.running--
	s.since = time.Now()
}

// sinceLastProgress returns the time since the store became busy or last completed a call, or 0 if no call is running.
func (s *callTimer) sinceLastProgress() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running == 0 {
		return 0
	}
	return time.Since(s.since)
}
