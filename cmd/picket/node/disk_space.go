package node

import (
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
)

// Disk space thresholds.
//
// A disk is low on space if it has less than minFreeBytes free, which is also the limit that picket doctor
// uses, or fewer than minFreeInodes free inodes. Each limit is capped at the disk's total divided by
// lowSpaceDivisor, so that a small disk is not low merely because it is small.
//
// A disk becomes full when the space that root may use falls below the byte limit divided by fullSpaceDivisor,
// and it stays full until it is no longer low. Between the two thresholds, groups move neither to the node nor
// away from it.
const (
	minFreeBytes     = 64 << 20
	minFreeInodes    = 1000
	lowSpaceDivisor  = 10
	fullSpaceDivisor = 16
)

// diskUsage is the free space of a file system, as reported by statfs(2). It reflects a project quota on the
// directory.
type diskUsage struct {
	free, freeForRoot, size uint64 // in bytes; free is what unprivileged users may use
	freeInodes, totalInodes uint64 // both 0 if the file system allocates inodes on demand
	readOnly                bool
}

// statDisk returns the usage of the file system that holds the state directory. ok is false if statfs(2) fails.
func (sf *stateFiles) statDisk() (s diskUsage, ok bool) {
	var st unix.Statfs_t
	if unix.Statfs(sf.dir, &st) != nil {
		return s, false
	}
	b := uint64(st.Bsize)
	return diskUsage{free: st.Bavail * b, freeForRoot: st.Bfree * b, size: st.Blocks * b, freeInodes: st.Ffree, totalInodes: st.Files,
		readOnly: st.Flags&unix.ST_RDONLY != 0}, true
}

// lowThreshold returns the number of free bytes below which the disk is low on space.
func (s diskUsage) lowThreshold() uint64 { return min(minFreeBytes, s.size/lowSpaceDivisor) }

func (s diskUsage) isLowOnInodes() bool {
	return s.freeInodes < min(minFreeInodes, s.totalInodes/lowSpaceDivisor)
}

// isLow reports whether the disk is low on bytes or inodes, or is read-only.
func (s diskUsage) isLow() bool { return s.free < s.lowThreshold() || s.isLowOnInodes() || s.readOnly }

// isFull reports whether the Raft log has no space left except its own reserve. wasFull is the previous result:
// a full disk stays full until it is no longer low.
//
// A lack of inodes does not make a disk full, because the log needs no new files for its entries. A read-only
// disk is never reported as full, because the node cannot hand over its groups: the first log entry of the
// handover would end the daemon, and the node would be powered off.
func (s diskUsage) isFull(wasFull bool) bool {
	return !s.readOnly && (s.freeForRoot < s.lowThreshold()/fullSpaceDivisor || wasFull && s.isLow())
}

// CheckDiskSpace reports whether the disk that holds the Raft log is low on space and whether it is full.
func (sf *stateFiles) CheckDiskSpace() (low, full bool) {
	s, ok := sf.statDisk()
	sf.mu.Lock()
	defer sf.mu.Unlock()
	sf.diskFull = ok && s.isFull(sf.diskFull)
	return ok && (sf.diskFull || s.isLow()), sf.diskFull
}

// DiskConditions returns a condition if the disk of the state directory is almost full or read-only. An idle
// node writes nothing there, so the problem would otherwise go unnoticed until the next log entry, which is
// when the node is needed.
func (sf *stateFiles) DiskConditions(self ids.Node) []plan.Condition {
	s, ok := sf.statDisk()
	if !ok || !s.isLow() {
		return nil
	}
	return []plan.Condition{{Subject: string(self), Reason: s.lowSpaceReason(self, sf.dir)}}
}

// lowSpaceReason describes the problem of a disk for which isLow is true.
func (s diskUsage) lowSpaceReason(self ids.Node, dir string) reason.Reason {
	left := fmt.Sprintf("%d MiB", s.free>>20)
	switch {
	case s.readOnly:
		return reason.New(reason.DiskReadOnly, "node", string(self), "dir", dir)
	case s.free >= s.lowThreshold():
		left = fmt.Sprintf("%d inodes", s.freeInodes)
	}
	return reason.New(reason.DiskFull, "node", string(self), "dir", dir, "left", left)
}
