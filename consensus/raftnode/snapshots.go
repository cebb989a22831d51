package raftnode

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

const (
	retainedSnapshots = 2
	snapDir           = "snapshots" // directory name that FileSnapshotStore uses
	tmpSuffix         = ".tmp"      // suffix of an incomplete snapshot
	snapMagic         = "pksnap1\n"
	snapHeaderLen     = len(snapMagic) + crcLen
	stateMagic        = "pkstate1"
	stateHeaderLen    = len(stateMagic) + 8
	maxSnapshotSize   = 256 << 20 // in bytes
)

// snapshotStore wraps raft.FileSnapshotStore, which checksums the state but not the index, term and server
// list, and which skips snapshots that it cannot read. The wrapper checksums that metadata too, and treats a
// damaged snapshot as fatal, like any other damage to the store.
type snapshotStore struct {
	files    *raft.FileSnapshotStore
	store    *store
	log      raft.LogStore               // log store that Raft uses
	boundary atomic.Pointer[logPosition] // end of the latest snapshot; nil if there is none
}

var _ raft.SnapshotStore = (*snapshotStore)(nil)

// openSnapshots opens the snapshot store in dir, and removes incomplete snapshots. It fails if a retained snapshot cannot be read.
func openSnapshots(dir string, s *store, entries raft.LogStore, log hclog.Logger) (*snapshotStore, error) {
	in, err := raft.NewFileSnapshotStoreWithLogger(dir, retainedSnapshots, log)
	if err != nil {
		return nil, fmt.Errorf("open the snapshots in %s: %w", dir, err)
	}
	sn := &snapshotStore{files: in, store: s, log: entries}
	metas, err := in.List()
	if err != nil {
		return nil, fmt.Errorf("list the snapshots in %s: %w", dir, err)
	}
	files, err := os.ReadDir(filepath.Join(dir, snapDir))
	if err != nil {
		return nil, fmt.Errorf("list the snapshots in %s: %w", dir, err)
	}
	n := 0
	for _, e := range files {
		if strings.HasSuffix(e.Name(), tmpSuffix) {
			_ = os.RemoveAll(filepath.Join(dir, snapDir, e.Name())) // It only wastes space.
		} else if e.IsDir() {
			n++
		}
	}
	if len(metas) < min(n, retainedSnapshots) {
		return nil, storeDamagedError(filepath.Join(dir, snapDir), s.rejoinAdvice, "a snapshot cannot be read")
	}
	if len(metas) > 0 {
		sn.boundary.Store(&logPosition{metas[0].Index, metas[0].Term})
	}
	return sn, nil
}

// latestIndex returns the index of the latest snapshot, or 0 if there is none.
func (sn *snapshotStore) latestIndex() uint64 {
	if end := sn.boundary.Load(); end != nil {
		return end.index
	}
	return 0
}

// isOnDisk reports whether the snapshot directory exists and contains the latest snapshot, if there is one.
func (sn *snapshotStore) isOnDisk() bool {
	dir := filepath.Join(filepath.Dir(sn.store.path), snapDir)
	end := sn.boundary.Load()
	if end == nil {
		_, err := os.Lstat(dir)
		return err == nil
	}
	files, _ := filepath.Glob(filepath.Join(dir, snapshotGlob(*end)))
	return slices.ContainsFunc(files, func(f string) bool { return !strings.HasSuffix(f, tmpSuffix) })
}

// snapshotGlob returns a pattern that matches the directories of snapshots that end at the given position
// (snapshotName in file_snapshot.go of hashicorp/raft).
func snapshotGlob(end logPosition) string { return fmt.Sprintf("%d-%d-*", end.term, end.index) }

// metaChecksum returns the CRC-32C of a snapshot's metadata.
func (sn *snapshotStore) metaChecksum(index, term, confIndex uint64, conf raft.Configuration) uint32 {
	var b [24]byte
	binary.BigEndian.PutUint64(b[0:], index)
	binary.BigEndian.PutUint64(b[8:], term)
	binary.BigEndian.PutUint64(b[16:], confIndex)
	return crc32.Update(crc32.Update(0, sn.store.crcTable, b[:]), sn.store.crcTable, raft.EncodeConfiguration(conf))
}

// matchesHeader reports whether data, the contents of a snapshot, begins with the header for the metadata m.
func (sn *snapshotStore) matchesHeader(m *raft.SnapshotMeta, data []byte) bool {
	return len(data) >= snapHeaderLen && string(data[:len(snapMagic)]) == snapMagic &&
		binary.BigEndian.Uint32(data[len(snapMagic):]) == sn.metaChecksum(m.Index, m.Term, m.ConfigurationIndex, m.Configuration)
}

// Create starts writing a snapshot, either of the local state or one that the leader is sending.
func (sn *snapshotStore) Create(v raft.SnapshotVersion, index, term uint64, conf raft.Configuration, confIndex uint64,
	t raft.Transport) (raft.SnapshotSink, error) {
	in, err := sn.files.Create(v, index, term, conf, confIndex, t)
	if err == nil {
		head := binary.BigEndian.AppendUint32([]byte(snapMagic), sn.metaChecksum(index, term, confIndex, conf))
		_, err = in.Write(head)
	}
	if err != nil {
		return nil, sn.handleWriteError("create", logPosition{index, term}, err)
	}
	return &snapshotSink{SnapshotSink: in, snapshots: sn, end: logPosition{index, term}}, nil
}

// List returns the snapshots, latest first.
func (sn *snapshotStore) List() ([]*raft.SnapshotMeta, error) {
	ms, err := sn.files.List()
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // Deleted snapshots are recreated (see recreate_files.go).
		sn.store.fail(fmt.Errorf("list the snapshots next to %s: %w", sn.store.path, err))
	}
	return ms, err
}

// Open opens a snapshot. When it returns, both the state and the metadata have been verified.
func (sn *snapshotStore) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	m, r, err := sn.files.Open(id)
	if err != nil {
		err = storeDamagedError(sn.store.path, sn.store.rejoinAdvice, fmt.Sprintf("snapshot %s: %v", id, err))
		sn.store.fail(err)
		return nil, nil, err
	}
	head := make([]byte, snapHeaderLen)
	_, err = io.ReadFull(r, head)
	if err != nil || !sn.matchesHeader(m, head) {
		r.Close()
		err = storeDamagedError(sn.store.path, sn.store.rejoinAdvice, fmt.Sprintf("the metadata of snapshot %s has a checksum mismatch", id))
		sn.store.fail(err)
		return nil, nil, err
	}
	c := *m
	c.Size -= int64(snapHeaderLen)
	return &c, r, nil
}

// handleWriteError handles a failure to write a snapshot and returns the error for Raft. Running out of space
// loses nothing, because the log that the snapshot would have replaced is intact and Raft retries. In that case
// the partial snapshot is removed, which FileSnapshotStore fails to do when it cannot write (Create and Cancel
// in its file_snapshot.go). Any other error is fatal.
func (sn *snapshotStore) handleWriteError(op string, end logPosition, err error) error {
	err = fmt.Errorf("%s a snapshot next to %s: %w", op, sn.store.path, err)
	if !IsNoSpace(err) {
		sn.store.fail(err)
		return err
	}
	leftovers, _ := filepath.Glob(filepath.Join(filepath.Dir(sn.store.path), snapDir, snapshotGlob(end)+tmpSuffix))
	for _, dir := range leftovers {
		err = errors.Join(err, os.RemoveAll(dir))
	}
	return err
}

// snapshotSink wraps a raft.SnapshotSink to handle write errors and to record the boundary of a completed
// snapshot. Cancel is not an error: Raft calls it when the sender goes away.
type snapshotSink struct {
	raft.SnapshotSink
	snapshots *snapshotStore
	end       logPosition
}

func (k *snapshotSink) Write(p []byte) (int, error) {
	n, err := k.SnapshotSink.Write(p)
	if err != nil {
		err = k.snapshots.handleWriteError("write", k.end, err)
	}
	return n, err
}

func (k *snapshotSink) Close() error {
	err := k.SnapshotSink.Close()
	if err != nil {
		return k.snapshots.handleWriteError("finish", k.end, err)
	}
	return k.snapshots.recordSnapshotEnd(k.end)
}

// A snapshot from the leader replaces the log up to its last index, but Raft takes that into account only while
// no entries follow the snapshot. After that, it looks up the entry before a request's entries in the log,
// which either never held that entry or still holds a different, uncommitted one. The follower rejects the
// request, is sent the same snapshot, and rejects the request again (appendEntries and installSnapshot in
// raft.go of hashicorp/raft).
//
// To prevent this loop, recordSnapshotEnd deletes such stale entries, and adjustAppendRequest disables the check for
// requests that begin at the end of the snapshot.

// logPosition identifies an entry in the Raft log.
type logPosition struct{ index, term uint64 }

// recordSnapshotEnd records the end of a completed snapshot. Everything up to p is committed, and Raft continues from
// there. If the log does not contain the entry at p, recordSnapshotEnd deletes the entries up to that index.
func (sn *snapshotStore) recordSnapshotEnd(p logPosition) error {
	var l raft.Log
	err := sn.log.GetLog(p.index, &l)
	if errors.Is(err, raft.ErrLogNotFound) || err == nil && l.Term != p.term {
		// These entries may come from another leader, and must never be sent to a follower that is further
		// behind.
		var first uint64
		if first, err = sn.log.FirstIndex(); err == nil && first > 0 && first <= p.index {
			err = sn.log.DeleteRange(first, p.index)
		}
	}
	if err != nil {
		return fmt.Errorf("delete the entries that a snapshot replaces: %w", err)
	}
	sn.boundary.Store(&p)
	return nil
}

// isCompacted reports whether an entry precedes the end of the latest snapshot and is no longer stored.
func (n *Node) isCompacted(index uint64) bool {
	end := n.trans.snapshotBoundary.Load()
	return end != nil && 0 < index && index < end.index && errors.Is(n.cache.GetLog(index, new(raft.Log)), raft.ErrLogNotFound)
}
