package node

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/raftnode"
	"github.com/picket-ha/picket/consensus/reason"
)

// Disk space thresholds.
//
// A disk is low on space if it has less than minFreeBytes free, which is also the limit that picket doctor
// uses, or fewer than minFreeInodes free inodes. Each limit is capped at the disk's total divided by
// lowSpaceDivisor, so that a small disk is not low merely because it is small.
//
// A disk becomes full when a write fails for lack of space, or the space that root may use falls below the byte limit divided by
// fullSpaceDivisor. It stays full until it is no longer low. Between the two thresholds, groups move neither to the node nor
// away from it.
const (
	minFreeBytes     = 64 << 20
	minFreeInodes    = 1000
	lowSpaceDivisor  = 10
	fullSpaceDivisor = 16
)

// diskTrial is the state of the periodic write to the state directory. Only a write shows whether the disk works: statfs(2) counts
// blocks as free that ext4 gives to nobody, and calls a file system writable that refuses writes after an error.
type diskTrial struct {
	mu      sync.Mutex
	began   time.Time // zero unless a write is in progress
	err     error     // of the latest write that has ended
	wasFull bool      // result of the last CheckDiskSpace
}

// run writes a page to dir. It does not wait for a disk that hangs, and begins no further write while one is pending.
func (t *diskTrial) run(dir string) {
	t.mu.Lock()
	if !t.began.IsZero() {
		t.mu.Unlock()
		return
	}
	t.began = time.Now()
	t.mu.Unlock()
	done := make(chan struct{})
	go func() {
		defer close(done)
		err := writeTrialFile(dir, os.Getpagesize())
		t.mu.Lock()
		defer t.mu.Unlock()
		t.began, t.err = time.Time{}, err
	}()
	select {
	case <-done:
	case <-time.After(time.Second):
	}
}

// pendingFor returns for how long a write has been in progress, or 0.
func (t *diskTrial) pendingFor() time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.began.IsZero() {
		return 0
	}
	return time.Since(t.began)
}

// diskUsage is the free space of a file system, as reported by statfs(2), and the result of the latest write to it. It reflects a
// project quota on the directory.
type diskUsage struct {
	free, freeForRoot, size uint64 // in bytes; free is what unprivileged users may use
	freeInodes, totalInodes uint64 // both 0 if the file system allocates inodes on demand
	writeErr                error
}

// statDisk returns the usage of the file system that holds the state directory. The numbers are 0 if statfs(2) fails.
func (sf *stateFiles) statDisk() diskUsage {
	var st unix.Statfs_t
	_ = unix.Statfs(sf.dir, &st) // The write fails too if the disk is the cause.
	b := uint64(st.Bsize)
	sf.trial.mu.Lock()
	defer sf.trial.mu.Unlock()
	return diskUsage{free: st.Bavail * b, freeForRoot: st.Bfree * b, size: st.Blocks * b, freeInodes: st.Ffree, totalInodes: st.Files,
		writeErr: sf.trial.err}
}

func (s diskUsage) isReadOnly() bool {
	return errors.Is(s.writeErr, unix.EROFS) || errors.Is(s.writeErr, unix.EIO)
}

func (s diskUsage) lacksSpace() bool { return raftnode.IsNoSpace(s.writeErr) && !s.isLowOnInodes() }

// lowThreshold returns the number of free bytes below which the disk is low on space.
func (s diskUsage) lowThreshold() uint64 { return min(minFreeBytes, s.size/lowSpaceDivisor) }

func (s diskUsage) isLowOnInodes() bool {
	return s.freeInodes < min(minFreeInodes, s.totalInodes/lowSpaceDivisor)
}

// isLow reports whether the disk is low on bytes or inodes, or is read-only.
func (s diskUsage) isLow() bool {
	return s.free < s.lowThreshold() || s.isLowOnInodes() || s.lacksSpace() || s.isReadOnly()
}

// isFull reports whether the Raft log has no space left except its own reserve. wasFull is the previous result:
// a full disk stays full until it is no longer low.
//
// A lack of inodes does not make a disk full, because the log needs no new files for its entries. A read-only
// disk is never reported as full, because the node cannot hand over its groups: the first log entry of the
// handover would end the daemon, and the node would be powered off.
func (s diskUsage) isFull(wasFull bool) bool {
	return !s.isReadOnly() && (s.lacksSpace() || s.freeForRoot < s.lowThreshold()/fullSpaceDivisor || wasFull && s.isLow())
}

// CheckDiskSpace reports whether the disk that holds the Raft log is low on space and whether it is full.
func (sf *stateFiles) CheckDiskSpace() (low, full bool) {
	sf.trial.run(sf.dir)
	s := sf.statDisk()
	sf.trial.mu.Lock()
	defer sf.trial.mu.Unlock()
	sf.trial.wasFull = s.isFull(sf.trial.wasFull)
	return sf.trial.wasFull || s.isLow(), sf.trial.wasFull
}

// DiskConditions returns a condition if the disk of the state directory is almost full or read-only. An idle
// node writes no log entries, so the problem would otherwise go unnoticed until the next log entry, which is
// when the node is needed.
func (sf *stateFiles) DiskConditions(self ids.Node) []plan.Condition {
	s := sf.statDisk()
	if !s.isLow() {
		return nil
	}
	return []plan.Condition{{Subject: string(self), Reason: s.lowSpaceReason(self, sf.dir)}}
}

// lowSpaceReason describes the problem of a disk for which isLow is true.
func (s diskUsage) lowSpaceReason(self ids.Node, dir string) reason.Reason {
	left := fmt.Sprintf("%d MiB", s.free>>20)
	switch {
	case s.isReadOnly():
		return reason.New(reason.DiskReadOnly, "node", string(self), "dir", dir)
	case s.lacksSpace():
		left = "nothing"
	case s.free >= s.lowThreshold():
		left = fmt.Sprintf("%d inodes", s.freeInodes)
	}
	return reason.New(reason.DiskFull, "node", string(self), "dir", dir, "left", left)
}
