package udp

import (
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// pacer says when the next regular beat is due: one interval after the last. A node that hears a leader beats right
// after it. So a leader knows within one interval who has heard it, and every machine wakes up once for all beats. To
// get in step one pause is longer, by half an interval at most.
type pacer struct {
	due          time.Duration
	lastSentAt   time.Duration // the last regular beat
	leader       ids.Node      // whose beat came last
	leaderBeatAt time.Duration // and when
}

// advance reports whether a regular beat is to be sent now, and how late. leader is who has just been heard to lead, ""
// for nobody.
func (p *pacer) advance(now, interval time.Duration, leader ids.Node) (late time.Duration, send bool) {
	if leader != "" {
		p.leader, p.leaderBeatAt = leader, now
	}
	// A leader that falls silent lengthens one pause by this much: less than a link may be late.
	maxGap := interval + interval/8
	switch {
	case leader != "" && now-p.lastSentAt >= interval/2:
	case leader != "" && now >= p.lastSentAt: // too soon after the last: the next one comes with the leader's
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

// overdueLeader names the leader whose beat should have come and did not: it is asked for one, for a while.
func (p *pacer) overdueLeader(now, interval time.Duration) ids.Node {
	if since := now - p.leaderBeatAt; p.leader == "" || since <= interval || since > 4*interval {
		return ""
	}
	return p.leader
}
