package core

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// A node that starts without a record stops what an init script or a person may have started there (rule 13). Meanwhile
// nobody is granted such a group, or two copies would run until that stop has ended. No proof rests on this word.

// sayCleans tells the leader which groups are still being stopped. One whose stop has had its time holds nobody up any
// longer.
func (n *life) sayCleans() {
	if n.leader == "" || n.cleansAt != 0 && !n.passed(n.cleansAt, n.timing.Retry) {
		return
	}
	var names []ids.Group
	for _, l := range n.owner.locals() {
		if l.stray && !l.atRest() && n.now-l.since < l.stopTimeout {
			names = append(names, l.name)
		}
	}
	if len(names) > 0 {
		n.cleansAt = n.now
		n.awaits(n.now + n.timing.Retry)
		n.do(Send{n.leader, Message{Cleans: names}})
	}
}

// newLeader has a new leader told at once.
func (n *life) newLeader() { n.cleansAt = 0 }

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
