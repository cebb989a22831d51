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

// sayCleans tells the leader which groups are still being stopped. One whose stop has had its time holds nobody up any
// longer.
func (n *life) sayCleans() {
	if n.leader == "" || n.cleansAt != 0 && !n.passed(n.cleansAt, n.timing.Retry) {
		return
	}
	var names []ids.Group
	for _, l := range n.owner.locals() {
		if l.state == localStray && !l.atRest() && n.now-l.since < l.stopTimeout {
			names = append(names, l.name)
		}
	}
	if len(names) > 0 {
		n.cleansAt = n.now
		n.awaits(n.now + n.timing.Retry)
		n.do(Send{n.leader, Message{Cleans: names}})
	}
}

// reportBlockedCleanup tells the leader of the first stop that has lasted too long, so that status can name it.
func (n *life) reportBlockedCleanup() {
	for _, l := range n.owner.locals() {
		problem, ok := l.runner.Problem(n.now)
		if l.state != localStray || !ok || !n.passed(l.since, plan.SlowOperationThreshold) {
			continue
		}
		if n.leader != "" && (n.blockedAt == 0 || n.passed(n.blockedAt, n.timing.Retry)) {
			n.blockedAt = n.now
			n.awaits(n.now + n.timing.Retry)
			n.do(Send{n.leader, Message{Cleanup: &plan.BlockedCleanup{Group: l.name, Resource: problem.ID, Why: clipWhy(problem.Err)}}})
		}
		return
	}
}

// newLeader has a new leader told at once.
func (n *life) newLeader() { n.cleansAt, n.blockedAt = 0, 0 }

// cleans is what a starting node said last.
type cleans struct {
	groups []ids.Group
	at     time.Duration
}

func (d *leader) takeCleans(from ids.Node, groups []ids.Group) {
	groups = slices.Sorted(slices.Values(groups))
	if !slices.Equal(groups, d.cleansNow(from)) {
		d.changed()
	}
	d.cleans[from] = cleans{groups, d.now}
}

// cleansNow is what a node is stopping: nothing once two repetitions have failed to come.
func (d *leader) cleansNow(n ids.Node) []ids.Group {
	if c, ok := d.cleans[n]; ok && !d.passed(c.at, 3*d.timing.Retry) {
		return c.groups
	}
	return nil
}

// expectsCleans reports whether a node's daemon has just started and is about to clean up, but has not said so yet. It must
// first read the log, and a grant in that interval would start a group beside an instance that the node is about to stop.
func (d *leader) expectsCleans(n *state.Node) bool {
	_, reported := d.cleans[n.Name]
	starts := d.inc.Gen == 0 && !d.opt.HasRecord
	if p := d.peers.of(n.Name); n.Name != d.opt.Self {
		starts = p.Ever && !p.Silent && p.Beat.Gen == 0 && (n.Left || p.Beat.Boot != n.Up.Boot)
	}
	if reported || !starts || n.Up.IsZero() { // A group waits for the first start of its nodes by other rules.
		delete(d.starting, n.Name)
		return false
	}
	if _, ok := d.starting[n.Name]; !ok {
		d.starting[n.Name] = d.now
	}
	return d.now-d.starting[n.Name] < d.timing.Dead
}

// justReleased lists the groups of a node that have had no owner for less than Dead, sorted by name. Other groups do not wait
// for a report that has not come, so a daemon in a crash loop cannot keep them down.
func (d *leader) justReleased(unserved []plan.Outage, n ids.Node) (out []ids.Group) {
	for _, u := range unserved {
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

func (d *leader) takeBlockedCleanup(from ids.Node, report *plan.BlockedCleanup) {
	d.blocked[from] = blockedCleanup{report, d.now}
}

// blockedCleanupOf returns the report of a node, or nil if the node has stopped repeating it.
func (d *leader) blockedCleanupOf(n ids.Node) *plan.BlockedCleanup {
	if c := d.blocked[n]; d.now-c.at < 3*d.timing.Retry+d.timing.Dead {
		return c.report
	}
	return nil
}
