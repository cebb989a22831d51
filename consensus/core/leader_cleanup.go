package core

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
)

// cleanupReport is the newest list of strays that a starting node has sent.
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

// groupsInCleanup returns the strays that node n is stopping. It returns nil once two repetitions of the node's
// report have failed to arrive.
func (d *leader) groupsInCleanup(n ids.Node) []ids.Group {
	if c, ok := d.cleanups[n]; ok && !d.elapsedOrWake(c.at, 3*d.timing.Retry) {
		return c.groups
	}
	return nil
}

// expectsCleanupReport reports whether a node's daemon has just started and is about to stop strays, but has
// not reported them yet. The daemon must first replay the log, and a grant in that interval would start a group
// alongside an instance that the node is about to stop.
func (d *leader) expectsCleanupReport(n *state.Node) bool {
	_, reported := d.cleanups[n.Name]
	starts := d.inc.Gen == 0 && !d.opt.HasRecord
	if p := d.peers.view(n.Name); n.Name != d.opt.Self {
		starts = p.Ever && !p.Silent && p.Beat.Gen == 0 && (n.Left || p.Beat.Boot != n.Up.Boot)
	}
	if reported || !starts || n.Up.IsZero() { // Other rules make a group wait for the first start of its nodes.
		delete(d.startingSince, n.Name)
		return false
	}
	if _, ok := d.startingSince[n.Name]; !ok {
		d.startingSince[n.Name] = d.now
	}
	return d.now-d.startingSince[n.Name] < d.timing.Dead
}

// recentlyReleasedGroupsFor lists the groups that may run on node n and have had no owner for less than Timing.Dead,
// sorted by name. Only these groups wait for a missing cleanup report, so a daemon in a crash loop cannot keep
// a group down.
func (d *leader) recentlyReleasedGroupsFor(outages []plan.Outage, n ids.Node) (out []ids.Group) {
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

// blockedCleanupOf returns the report of node n, or nil if the node has stopped repeating it.
func (d *leader) blockedCleanupOf(n ids.Node) *plan.BlockedCleanup {
	if c := d.blockedCleanups[n]; d.now-c.at < 3*d.timing.Retry+d.timing.Dead {
		return c.report
	}
	return nil
}
