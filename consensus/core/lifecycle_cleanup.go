package core

import (
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/internal/display"
)

// A node that starts without a record stops the resources that an init script or an operator may have started
// on it (rule 5). Such groups are called strays. The leader does not grant a group while a node is stopping it
// as a stray, because two instances would run until that stop ends. No proof depends on these reports.

// reportCleanup sends the leader the list of strays that are still being stopped. A stray that has exceeded its
// stop timeout is omitted, so that it no longer delays a grant.
func (n *lifecycle) reportCleanup() {
	if n.leader == "" || n.cleanupSentAt != 0 && !n.elapsedOrWake(n.cleanupSentAt, n.timing.Retry) {
		return
	}
	var names []ids.Group
	for _, l := range n.owner.sortedGroups() {
		if l.state == localStray && !l.isStopped() && (l.leftover || n.now-l.grantedAt < l.stopTimeout) {
			names = append(names, l.name)
		}
	}
	if len(names) > 0 {
		n.cleanupSentAt = n.now
		n.wakeAt(n.now + n.timing.Retry)
		n.emit(Send{n.leader, Message{Cleans: names}})
	}
}

// reportBlockedCleanup reports the first stop of a stray that has taken too long, so that the status can show
// it.
func (n *lifecycle) reportBlockedCleanup() {
	for _, l := range n.owner.sortedGroups() {
		problem, ok := l.runner.Problem(n.now)
		if l.state != localStray || !ok || !n.elapsedOrWake(l.grantedAt, plan.SlowOperationThreshold) {
			continue
		}
		if n.leader != "" && (n.blockedSentAt == 0 || n.elapsedOrWake(n.blockedSentAt, n.timing.Retry)) {
			n.blockedSentAt = n.now
			n.wakeAt(n.now + n.timing.Retry)
			n.emit(Send{n.leader, Message{Cleanup: &plan.BlockedCleanup{Group: l.name, Resource: problem.ID, Why: display.Truncate(problem.Err, maxErrorLen)}}})
		}
		return
	}
}

// onLeaderChange makes the cleanup reports due immediately, for a new leader.
func (n *lifecycle) onLeaderChange() { n.cleanupSentAt, n.blockedSentAt = 0, 0 }
