package raftnode

import (
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"github.com/picket-ha/picket/consensus/ids"
)

// Raft's goroutine that sends entries to a follower sleeps after every failure, twice as long each time,
// up to 10.24 s (replicateTo in replication.go of hashicorp/raft), and nothing wakes it. A
// node that was away for long would get nothing for that long after its return, while a cluster that has
// lost another node meanwhile needs it to commit. So entries for a follower that does not answer wait here
// instead of failing: raft's heartbeats, which are never more than half a heartbeat timeout apart, find
// out that it is back, and let them go at once.

const (
	// maxFollowerWait bounds one wait.
	maxFollowerWait = 10 * time.Minute
	// followerPollInterval is how often a wait looks whether it still makes sense.
	followerPollInterval = 100 * time.Millisecond
)

var errFollowerUnreachable = errors.New("the follower is not responding to Raft heartbeats")

// recordCallResult takes in how a call to a follower ended, and reports whether the follower was away until then.
func (t *transport) recordCallResult(id ids.Node, err error) (recovered bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f := t.followerLocked(id)
	switch {
	case err != nil && f.reachable == nil:
		f.reachable = make(chan struct{})
	case err == nil && f.reachable != nil:
		close(f.reachable)
		f.reachable = nil
		return true
	}
	return false
}

// waitUntilReachable returns nil when the follower answers, or was not known not to. It ends with an error when this
// node no longer leads in that term, when the mesh knows no such node any more, with the transport, and after maxFollowerWait.
func (t *transport) waitUntilReachable(id raft.ServerID, term uint64) error {
	t.mu.Lock()
	reachable := t.followerLocked(ids.Node(id)).reachable
	t.mu.Unlock()
	if reachable == nil {
		return nil
	}
	ticker := time.NewTicker(followerPollInterval)
	defer ticker.Stop()
	for deadline := time.Now().Add(maxFollowerWait); ; {
		select {
		case <-reachable:
			return nil
		case <-t.done:
			return errFollowerUnreachable
		case <-ticker.C:
		}
		links, _ := t.mesh.LinksTo(ids.Node(id))
		r := t.raft.Load()
		if r == nil || r.State() != raft.Leader || r.CurrentTerm() != term || len(links) == 0 || time.Now().After(deadline) {
			return errFollowerUnreachable
		}
	}
}
