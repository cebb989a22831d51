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
	// awayMost bounds one wait.
	awayMost = 10 * time.Minute
	// awayLook is how often a wait looks whether it still makes sense.
	awayLook = 100 * time.Millisecond
)

var errAway = errors.New("the follower is not responding to Raft heartbeats")

// note takes in how a call to a follower ended, and reports whether the follower was away until then.
func (t *transport) note(id ids.Node, err error) (back bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f := t.followerLocked(id)
	switch {
	case err != nil && f.back == nil:
		f.back = make(chan struct{})
	case err == nil && f.back != nil:
		close(f.back)
		f.back = nil
		return true
	}
	return false
}

// awaitReturn returns nil when the follower answers, or was not known not to. It ends with an error when this
// node no longer leads in that term, when the mesh knows no such node any more, with the transport, and after awayMost.
func (t *transport) awaitReturn(id raft.ServerID, term uint64) error {
	t.mu.Lock()
	back := t.followerLocked(ids.Node(id)).back
	t.mu.Unlock()
	if back == nil {
		return nil
	}
	look := time.NewTicker(awayLook)
	defer look.Stop()
	for end := time.Now().Add(awayMost); ; {
		select {
		case <-back:
			return nil
		case <-t.done:
			return errAway
		case <-look.C:
		}
		links, _ := t.m.LinksTo(ids.Node(id))
		r := t.raft.Load()
		if r == nil || r.State() != raft.Leader || r.CurrentTerm() != term || len(links) == 0 || time.Now().After(end) {
			return errAway
		}
	}
}
