package node

import (
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
)

// minFreeBytes is the free space below which a disk is short of room, as doctor says it, minFreeInodes the same of files that
// can be made, and lowSpaceDivisor that part of the disk: a small one is not full for being small. It is full at fullSpaceDivisor of
// that, and until it is short no more: between the two nothing comes or goes.
const (
	minFreeBytes     = 64 << 20
	minFreeInodes    = 1000
	lowSpaceDivisor  = 10
	fullSpaceDivisor = 16
)

// diskUsage is what a file system has left, as statfs(2) says it. A quota of the directory (a project's) counts in it.
type diskUsage struct {
	free, freeForRoot, size uint64 // bytes: for everybody, for root, and all
	freeInodes, totalInodes uint64 // that can be made, and all; 0 and 0 where they need no place of their own
	readOnly                bool
}

func (sf *stateFiles) statDisk() (s diskUsage, ok bool) {
	var st unix.Statfs_t
	if unix.Statfs(sf.dir, &st) != nil {
		return s, false
	}
	b := uint64(st.Bsize)
	return diskUsage{free: st.Bavail * b, freeForRoot: st.Bfree * b, size: st.Blocks * b, freeInodes: st.Ffree, totalInodes: st.Files,
		readOnly: st.Flags&unix.ST_RDONLY != 0}, true
}

func (s diskUsage) lowThreshold() uint64 { return min(minFreeBytes, s.size/lowSpaceDivisor) }

func (s diskUsage) isLowOnInodes() bool {
	return s.freeInodes < min(minFreeInodes, s.totalInodes/lowSpaceDivisor)
}

func (s diskUsage) isLow() bool { return s.free < s.lowThreshold() || s.isLowOnInodes() || s.readOnly }

// isFull reports whether the log has nothing left but its own reserve. It needs no new files for its entries. And with a
// disk that is read-only nothing can be handed over: the first entry of that would end the daemon, and cost the power.
func (s diskUsage) isFull(wasFull bool) bool {
	return !s.readOnly && (s.freeForRoot < s.lowThreshold()/fullSpaceDivisor || wasFull && s.isLow())
}

// CheckDiskSpace reports whether the disk of the log is short of room, and whether it is full.
func (sf *stateFiles) CheckDiskSpace() (low, full bool) {
	s, ok := sf.statDisk()
	sf.mu.Lock()
	defer sf.mu.Unlock()
	sf.diskFull = ok && s.isFull(sf.diskFull)
	return ok && (sf.diskFull || s.isLow()), sf.diskFull
}

// DiskConditions says that the disk of the state directory is all but full. At rest nothing is written there: it would be
// noticed with the next entry, when the node is needed.
func (sf *stateFiles) DiskConditions(self ids.Node) []plan.Condition {
	s, ok := sf.statDisk()
	if !ok || !s.isLow() {
		return nil
	}
	return []plan.Condition{{Subject: string(self), Reason: s.lowSpaceReason(self, sf.dir)}}
}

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
