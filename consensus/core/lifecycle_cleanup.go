package core

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
)

// A node that starts without a record stops what an init script or a person may have started there (rule 5). Meanwhile
// nobody is granted such a group, or two copies would run until that stop has ended. No proof rests on this word.

// reportCleanup tells the leader which groups are still being stopped. One whose stop has had its time holds nobody up any
// longer.
func (n *lifecycle) reportCleanup() {
	if n.leader == "" || n.cleanupSentAt != 0 && !n.hasElapsed(n.cleanupSentAt, n.timing.Retry) {
		return
	}
	var names []ids.Group
	for _, l := range n.owner.sortedGroups() {
		if l.state == localStray && !l.isStopped() && n.now-l.grantedAt < l.stopTimeout {
			names = append(names, l.name)
		}
	}
	if len(names) > 0 {
		n.cleanupSentAt = n.now
		n.wakeAt(n.now + n.timing.Retry)
		n.emit(Send{n.leader, Message{Cleans: names}})
	}
}

// reportBlockedCleanup tells the leader of the first stop that has lasted too long, so that status can name it.
func (n *lifecycle) reportBlockedCleanup() {
	for _, l := range n.owner.sortedGroups() {
		problem, ok := l.runner.Problem(n.now)
		if l.state != localStray || !ok || !n.hasElapsed(l.grantedAt, plan.SlowOperationThreshold) {
			continue
		}
		if n.leader != "" && (n.blockedSentAt == 0 || n.hasElapsed(n.blockedSentAt, n.timing.Retry)) {
			n.blockedSentAt = n.now
			n.wakeAt(n.now + n.timing.Retry)
			n.emit(Send{n.leader, Message{Cleanup: &plan.BlockedCleanup{Group: l.name, Resource: problem.ID, Why: truncateError(problem.Err)}}})
		}
		return
	}
}

// onLeaderChange has a new leader told at once.
func (n *lifecycle) onLeaderChange() { n.cleanupSentAt, n.blockedSentAt = 0, 0 }

// cleanupReport is what a starting node said last.
type cleanupReport struct {
	groups []ids.Group
	at     time.Duration
}

func (d *leader) handleCleanupReport(from ids.Node, groups []ids.Group) {
	groups = slices.Sorted(slices.Values(groups))
	if !slices.Equal(groups, d.groupsInCleanup(from)) {
		d.requestReplan()
	}
	d.cleanups[from] = cleanupReport{groups, d.now}
}

// groupsInCleanup is what a node is stopping: nothing once two repetitions have failed to come.
func (d *leader) groupsInCleanup(n ids.Node) []ids.Group {
	if c, ok := d.cleanups[n]; ok && !d.hasElapsed(c.at, 3*d.timing.Retry) {
		return c.groups
	}
	return nil
}

// expectsCleanupReport reports whether a node's daemon has just started and is about to clean up, but has not said so yet. It must
// first read the log, and a grant in that interval would start a group beside an instance that the node is about to stop.
func (d *leader) expectsCleanupReport(n *state.Node) bool {
	_, reported := d.cleanups[n.Name]
	starts := d.inc.Gen == 0 && !d.opt.HasRecord
	if p := d.peers.view(n.Name); n.Name != d.opt.Self {
		starts = p.Ever && !p.Silent && p.Beat.Gen == 0 && (n.Left || p.Beat.Boot != n.Up.Boot)
	}
	if reported || !starts || n.Up.IsZero() { // A group waits for the first start of its nodes by other rules.
		delete(d.startingSince, n.Name)
		return false
	}
	if _, ok := d.startingSince[n.Name]; !ok {
		d.startingSince[n.Name] = d.now
	}
	return d.now-d.startingSince[n.Name] < d.timing.Dead
}

// recentlyReleased lists the groups of a node that have had no owner for less than Dead, sorted by name. Other groups do not wait
// for a report that has not come, so a daemon in a crash loop cannot keep them down.
func (d *leader) recentlyReleased(outages []plan.Outage, n ids.Node) (out []ids.Group) {
	for _, u := range outages {
		conf := d.st.Config.Group(u.Group)
		if conf != nil && slices.Contains(conf.Nodes, n) && d.st.Group(u.Group).Epoch == 0 && u.Unowned < d.timing.Dead {
			out = append(out, u.Group)
		}
	}
	return out
}

// blockedCleanup is the newest report of a starting node that cannot stop a resource.
type blockedCleanup struct {
	report *plan.BlockedCleanup
	at     time.Duration
}

func (d *leader) handleBlockedCleanup(from ids.Node, report *plan.BlockedCleanup) {
	d.blockedCleanups[from] = blockedCleanup{report, d.now}
}

// blockedCleanupOf returns the report of a node, or nil if the node has stopped repeating it.
func (d *leader) blockedCleanupOf(n ids.Node) *plan.BlockedCleanup {
	if c := d.blockedCleanups[n]; d.now-c.at < 3*d.timing.Retry+d.timing.Dead {
		return c.report
	}
	return nil
}
