package raftnode

import (
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"github.com/picket-ha/picket/consensus/ids"
)

// Raft's replication goroutine sleeps after every failure to reach a follower. The delay doubles each time, up
// to 10.24 s (replicateTo in replication.go of hashicorp/raft), and nothing interrupts it. After a long
// absence, a follower would receive nothing for that long, although a cluster that has since lost another node
// needs it in order to commit. The transport therefore blocks requests to an unreachable follower instead of
// failing them. Raft's heartbeats, which are never more than half a heartbeat timeout apart, detect the
// follower's return and release the blocked requests immediately. The wait has no time limit, because each
// timeout would count as a failure.

// followerPollInterval is how often a blocked request checks whether it should give up.
const followerPollInterval = 100 * time.Millisecond

var errFollowerUnreachable = errors.New("the follower is not responding to Raft heartbeats")

// recordCallResult marks a follower as reachable or unreachable according to the result of an RPC. It reports
// whether the follower has just become reachable again.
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

// waitUntilReachable blocks while a follower is marked as unreachable, and returns nil as soon as it is not. It
// returns an error if this node is no longer the leader in the given term, if the mesh no longer knows the
// follower, or if the transport stops.
func (t *transport) waitUntilReachable(id raft.ServerID, term uint64) error {
	t.mu.Lock()
	reachable := t.followerLocked(ids.Node(id)).reachable
	t.mu.Unlock()
	if reachable == nil {
		return nil
	}
	ticker := time.NewTicker(followerPollInterval)
	defer ticker.Stop()
	for {
		select {
		case <-reachable:
			return nil
		case <-t.done:
			return errFollowerUnreachable
		case <-ticker.C:
		}
		links, _ := t.mesh.LinksTo(ids.Node(id))
		r := t.raft.Load()
		if r == nil || r.State() != raft.Leader || r.CurrentTerm() != term || len(links) == 0 {
			return errFollowerUnreachable
		}
	}
}
