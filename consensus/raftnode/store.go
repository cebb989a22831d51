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

// storeBackend is what the checked store wraps: raft-boltdb's BoltStore outside tests.
type storeBackend interface {
	raft.LogStore
	raft.StableStore
	Close() error
}

// store adds to a bbolt store what hashicorp/raft leaves out. Every entry and every stable value
// carries a CRC-32C over its place and its content, checked on each read; and any error other than
// "not found" ends the process before raft, which only logs such errors, can go on without its disk
// (rule 17).
type store struct {
	swapMu       sync.RWMutex // held for writing while the file is written anew (recreate_files.go)
	backend      storeBackend
	file         *os.File // what in has open, to be read when it has no name any more
	id           storeIdentity
	path         string
	rejoinAdvice string // see Options
	fatal        func(error)
	crcTable     *crc32.Table
	fatalOnce    sync.Once
	closed       atomic.Bool
	calls        callTimer
	highestTerm  maxTerm
	wrapBackend  func(storeBackend) storeBackend
}

var (
	_ raft.LogStore    = (*store)(nil)
	_ raft.StableStore = (*store)(nil)
)

func newStore(in storeBackend, path, rejoinAdvice string, fatal func(error)) *store {
	return &store{backend: in, path: path, rejoinAdvice: rejoinAdvice, fatal: fatal, crcTable: crc32.MakeTable(crc32.Castagnoli)}
}

// fail reports the first error that makes this node's word worthless.
func (s *store) fail(err error) {
	if s.closed.Load() {
		return
	}
	s.fatalOnce.Do(func() { s.fatal(withDiskAdvice(err, filepath.Dir(s.path), s.rejoinAdvice)) })
}

// storeDamagedError says what is wrong with the store and how to get out of it.
func storeDamagedError(path, rejoinAdvice, detail string) error {
	return fmt.Errorf("%w: %s: %s; the other nodes still have the data, so %s", ErrDamaged, path, detail, rejoinAdvice)
}

// guardCall runs one store call. A panic in bbolt is how it reports most damage to its pages.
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

// write runs one store call that writes.
func (s *store) write(op string, f func() error) error {
	return s.guardCall(op, f)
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

// FirstIndex returns the first index held; 0 where there is none.
func (s *store) FirstIndex() (i uint64, err error) {
	err = s.guardCall("read the first index", func() (err error) { i, err = s.backend.FirstIndex(); return err })
	return i, err
}

// LastIndex returns the last index held; 0 where there is none.
func (s *store) LastIndex() (i uint64, err error) {
	err = s.guardCall("read the last index", func() (err error) { i, err = s.backend.LastIndex(); return err })
	return i, err
}

// lastCommandIndex returns the index of the newest command at or before an index; 0 where the log holds none.
func (s *store) lastCommandIndex(index uint64) (uint64, error) {
	first, err := s.FirstIndex()
	for ; err == nil && first != 0 && index >= first; index-- {
		var l raft.Log
		if err = s.GetLog(index, &l); err == nil && l.Type == raft.LogCommand {
			return index, nil
		}
	}
	return 0, err
}

// GetLog reads one entry and checks it.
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

// StoreLog appends one entry.
func (s *store) StoreLog(l *raft.Log) error { return s.StoreLogs([]*raft.Log{l}) }

// StoreLogs appends entries; they are on disk when it returns. The entries given stay as they are:
// raft replicates the same structures.
func (s *store) StoreLogs(ls []*raft.Log) error {
	out := make([]*raft.Log, len(ls))
	for i, l := range ls {
		c := *l
		c.Data = binary.BigEndian.AppendUint32(append(make([]byte, 0, len(l.Data)+crcLen), l.Data...), s.logCRC(l, l.Data))
		out[i] = &c
	}
	return s.write("append entries", func() error { return s.backend.StoreLogs(out) })
}

// DeleteRange deletes the entries from lo to hi.
func (s *store) DeleteRange(lo, hi uint64) error {
	return s.write("delete entries", func() error { return s.backend.DeleteRange(lo, hi) })
}

func (s *store) valueCRC(k, v []byte) uint32 {
	var n [8]byte
	binary.BigEndian.PutUint64(n[:], uint64(len(k)))
	return crc32.Update(crc32.Update(crc32.Update(0, s.crcTable, n[:]), s.crcTable, k), s.crcTable, v)
}

// Set stores a stable value; it is on disk when Set returns.
func (s *store) Set(k, v []byte) error {
	b := binary.BigEndian.AppendUint32(append(make([]byte, 0, len(v)+crcLen), v...), s.valueCRC(k, v))
	return s.write(fmt.Sprintf("write %s", k), func() error { return s.backend.Set(k, b) })
}

// Get reads a stable value and checks it.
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

// SetUint64 stores a number.
func (s *store) SetUint64(k []byte, v uint64) error {
	if string(k) == keyTerm {
		s.highestTerm.raise(v)
	}
	return s.Set(k, binary.BigEndian.AppendUint64(nil, v))
}

// GetUint64 reads a number.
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

// Close closes the store; errors of calls that come later are not fatal.
func (s *store) Close() error {
	s.closed.Store(true)
	s.swapMu.Lock()
	defer s.swapMu.Unlock()
	if s.file != nil {
		_ = s.file.Close() // it was only read
	}
	return s.backend.Close()
}

// callTimer knows how long the oldest running store call has been running.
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
	// With overlapping calls this restarts the clock at each end: a disk that finishes calls is not stalled.
	s.running--
	s.since = time.Now()
}

// age is 0 where no call runs.
func (s *callTimer) age() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running == 0 {
		return 0
	}
	return time.Since(s.since)
}
