package core

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/heartbeat"
)

// This file bounds the time since a peer was last running. A heartbeat is timed when it is read, so one that was queued during a pause
// of this process is older than it seems.

// maxBacklogDrainTime is how long after a pause this process may still be reading the heartbeats that were queued during it.
const maxBacklogDrainTime = 250 * time.Millisecond

// backlog is a period in which heartbeats were not read promptly.
type backlog struct{ from, until time.Duration }

// recordBacklog records a pause of this process that has just ended.
func (p *peers) recordBacklog(pause time.Duration) {
	p.backlogs = slices.DeleteFunc(p.backlogs, func(b backlog) bool { return p.now-b.until > minHibernateTime })
	p.backlogs = append(p.backlogs, backlog{from: p.now - pause, until: p.now + min(pause, maxBacklogDrainTime)})
}

// maxHeartbeatAge returns how long ago the peer may have sent its newest heartbeat. A result above minHibernateTime can be too low.
func (p *peers) maxHeartbeatAge(peer heartbeat.PeerView) time.Duration {
	sentAt := p.now - peer.Age
	for _, b := range slices.Backward(p.backlogs) {
		if sentAt <= b.until {
			sentAt = min(sentAt, b.from)
		}
	}
	if age := p.now - sentAt; age > peer.Age {
		return age + p.stepInterval() // A pause is measured from when the next step was due.
	}
	return peer.Age
}
