package raftnode

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
)

// A snapshot that the leader sent stands for the log up to its end, and raft believes that only as long as nothing
// follows it: it looks for the entry before the next ones in the log, which never held it, or still holds another
// one there that was not committed. It says no, is sent the same snapshot, and says no again (appendEntries and
// installSnapshot in raft.go of hashicorp/raft). So such entries go, and requests that begin at the end of a snapshot
// come to raft without that question.

// logPosition is a place in the log.
type logPosition struct{ index, term uint64 }

// setBoundary takes in a snapshot that is complete: raft goes on from its end, and all in it is committed.
func (sn *snapshotStore) setBoundary(p logPosition) error {
	var l raft.Log
	err := sn.log.GetLog(p.index, &l)
	if errors.Is(err, raft.ErrLogNotFound) || err == nil && l.Term != p.term {
		// What the log holds up to there may be another leader's: no follower that is further behind may be sent it.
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
