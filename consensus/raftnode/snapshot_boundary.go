package raftnode

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
)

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
