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
	retain      = 2
	snapDir     = "snapshots" // FileSnapshotStore's own name for it
	tmpSuffix   = ".tmp"      // of one that is not complete
	snapMagic   = "pksnap1\n"
	snapHead    = len(snapMagic) + crcLen
	stateMagic  = "pkstate1"
	stateHead   = len(stateMagic) + 8
	maxSnapshot = 256 << 20 // bytes
)

// snapshots wraps raft's FileSnapshotStore. That store has a checksum over the state but none over
// the index, term and server list beside it, and skips what it cannot read; here both are covered,
// and damage ends the process like any other.
type snapshots struct {
	in  *raft.FileSnapshotStore
	s   *store
	log raft.LogStore            // raft's
	end atomic.Pointer[position] // of the one that raft goes on from; nil for none
}

var _ raft.SnapshotStore = (*snapshots)(nil)

func openSnapshots(dir string, s *store, entries raft.LogStore, log hclog.Logger) (*snapshots, error) {
	in, err := raft.NewFileSnapshotStoreWithLogger(dir, retain, log)
	if err != nil {
		return nil, fmt.Errorf("open the snapshots in %s: %w", dir, err)
	}
	sn := &snapshots{in: in, s: s, log: entries}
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
		if e.IsDir() && !strings.HasSuffix(e.Name(), tmpSuffix) {
			n++
		}
	}
	if len(metas) < min(n, retain) {
		return nil, damaged(filepath.Join(dir, snapDir), s.anew, "a snapshot cannot be read")
	}
	if len(metas) > 0 {
		sn.end.Store(&position{metas[0].Index, metas[0].Term})
	}
	return sn, nil
}

// newest returns the index of the newest snapshot, 0 where there is none.
func (sn *snapshots) newest() uint64 {
	if end := sn.end.Load(); end != nil {
		return end.index
	}
	return 0
}

// there reports whether the newest snapshot is on the disk, and a place for the next.
func (sn *snapshots) there() bool {
	dir := filepath.Join(filepath.Dir(sn.s.path), snapDir)
	end := sn.end.Load()
	if end == nil {
		_, err := os.Lstat(dir)
		return err == nil
	}
	files, _ := filepath.Glob(filepath.Join(dir, snapName(*end)))
	return slices.ContainsFunc(files, func(f string) bool { return !strings.HasSuffix(f, tmpSuffix) })
}

// snapName matches the directories of a snapshot that ends there (snapshotName in file_snapshot.go of hashicorp/raft).
func snapName(end position) string { return fmt.Sprintf("%d-%d-*", end.term, end.index) }

func (sn *snapshots) sum(index, term, confIndex uint64, conf raft.Configuration) uint32 {
	var b [24]byte
	binary.BigEndian.PutUint64(b[0:], index)
	binary.BigEndian.PutUint64(b[8:], term)
	binary.BigEndian.PutUint64(b[16:], confIndex)
	return crc32.Update(crc32.Update(0, sn.s.table, b[:]), sn.s.table, raft.EncodeConfiguration(conf))
}

// Create begins a snapshot, of our own state or one that the leader sends.
func (sn *snapshots) Create(v raft.SnapshotVersion, index, term uint64, conf raft.Configuration, confIndex uint64,
	t raft.Transport) (raft.SnapshotSink, error) {
	in, err := sn.in.Create(v, index, term, conf, confIndex, t)
	if err == nil {
		head := binary.BigEndian.AppendUint32([]byte(snapMagic), sn.sum(index, term, confIndex, conf))
		_, err = in.Write(head)
	}
	if err != nil {
		return nil, sn.untaken("create", position{index, term}, err)
	}
	return &sink{SnapshotSink: in, of: sn, end: position{index, term}}, nil
}

// List returns the snapshots, newest first.
func (sn *snapshots) List() ([]*raft.SnapshotMeta, error) {
	ms, err := sn.in.List()
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // deleted: they are made again (again.go)
		sn.s.fail(fmt.Errorf("list the snapshots next to %s: %w", sn.s.path, err))
	}
	return ms, err
}

// Open opens a snapshot; all of it has been checked when it returns.
func (sn *snapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	m, r, err := sn.in.Open(id)
	if err != nil {
		err = damaged(sn.s.path, sn.s.anew, fmt.Sprintf("snapshot %s: %v", id, err))
		sn.s.fail(err)
		return nil, nil, err
	}
	head := make([]byte, snapHead)
	_, err = io.ReadFull(r, head)
	if err != nil || string(head[:len(snapMagic)]) != snapMagic ||
		binary.BigEndian.Uint32(head[len(snapMagic):]) != sn.sum(m.Index, m.Term, m.ConfigurationIndex, m.Configuration) {
		r.Close()
		err = damaged(sn.s.path, sn.s.anew, fmt.Sprintf("the metadata of snapshot %s has a checksum mismatch", id))
		sn.s.fail(err)
		return nil, nil, err
	}
	c := *m
	c.Size -= int64(snapHead)
	return &c, r, nil
}

// untaken is the error of a snapshot that the disk did not take. One without room for it loses nothing: the log that
// the snapshot was to replace is whole, and raft tries again. Any other error ends the process. What there is of the
// snapshot goes: FileSnapshotStore leaves it where it cannot write (Create and Cancel in its file_snapshot.go).
func (sn *snapshots) untaken(op string, end position, err error) error {
	err = fmt.Errorf("%s a snapshot next to %s: %w", op, sn.s.path, err)
	if !noRoom(err) {
		sn.s.fail(err)
		return err
	}
	left, _ := filepath.Glob(filepath.Join(filepath.Dir(sn.s.path), snapDir, snapName(end)+tmpSuffix))
	for _, dir := range left {
		err = errors.Join(err, os.RemoveAll(dir))
	}
	return err
}

// sink says what becomes of a snapshot that cannot be written. Cancel is normal: the sender went away.
type sink struct {
	raft.SnapshotSink
	of  *snapshots
	end position
}

func (k *sink) Write(p []byte) (int, error) {
	n, err := k.SnapshotSink.Write(p)
	if err != nil {
		err = k.of.untaken("write", k.end, err)
	}
	return n, err
}

func (k *sink) Close() error {
	err := k.SnapshotSink.Close()
	if err != nil {
		return k.of.untaken("finish", k.end, err)
	}
	return k.of.stands(k.end)
}
