package udp

import (
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// pacer schedules the regular heartbeats, normally one interval apart. A node that receives heartbeats from a
// leader sends its own immediately after the leader's. The leader thus learns within one interval which nodes
// have received its heartbeat, and each machine wakes up only once for all heartbeats. Synchronizing with the
// leader lengthens one gap by at most half an interval.
type pacer struct {
	due          time.Duration
	lastSentAt   time.Duration // time of the last regular heartbeat
	leader       ids.Node      // sender of the latest leader heartbeat
	leaderBeatAt time.Duration // arrival time of that heartbeat
}

// advance updates the schedule, and reports whether a regular heartbeat should be sent now and how late it is.
// leader names the node whose leader heartbeat has just arrived, and is empty otherwise.
func (p *pacer) advance(now, interval time.Duration, leader ids.Node) (late time.Duration, send bool) {
	if leader != "" {
		p.leader, p.leaderBeatAt = leader, now
	}
	// If the leader stops sending, one gap grows to maxGap, which is too short to make a link late.
	maxGap := interval + interval/8
	switch {
	case leader != "" && now-p.lastSentAt >= interval/2:
	case leader != "" && now >= p.lastSentAt:
		// Too soon after our last heartbeat. Send the next one together with the leader's next.
		p.due = now + maxGap
		return 0, false
	case now < p.due && p.due-now <= maxGap:
		return 0, false
	}
	late = max(now-p.due, 0)
	p.lastSentAt = now
	switch {
	case leader != "":
		p.due = now + maxGap
	case p.due+interval > now && p.due <= now:
		p.due += interval
	default:
		p.due = now + interval
	}
	return late, true
}

// overdueLeader returns the leader if its heartbeat is overdue, so that the caller can request one. It returns
// "" otherwise, and also once the leader has been silent for more than four intervals.
func (p *pacer) overdueLeader(now, interval time.Duration) ids.Node {
	if since := now - p.leaderBeatAt; p.leader == "" || since <= interval || since > 4*interval {
		return ""
	}
	return p.leader
}
