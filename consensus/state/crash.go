package state

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// commonCauseWindow is how long after the fall of one node that of another may have the same cause. Machines that lost their
// power together are back one after the other: a big one takes minutes to boot, and the log stands still until there is a
// majority.
const commonCauseWindow = 10 * time.Minute

// Crash is an end of a boot that nobody asked for.
type Crash struct {
	Entry uint64 `json:"entry"` // log index at which it was known: that of its fence, where it has one
	// Fresh says that another node which falls now falls with it.
	Fresh bool `json:"fresh,omitempty"`
	// Alone says that it counts against the node: it was fenced, and no other node fell at about that time.
	Alone bool `json:"alone,omitempty"`
}

// recordCrash notes that a boot of a node has ended, or must. What happens to several nodes at once speaks against none of them:
// somebody cut the power of the site. That is once for each: a node that falls again has done so alone.
func (c applyContext) recordCrash(name ids.Node, fenced bool) {
	if !c.formatEnabled(8) || c.s.Config.quarantineLimit().Count <= 0 {
		return
	}
	n, before, alone := c.mutableNode(name), uint64(0), true
	if last := len(n.Falls) - 1; last >= 0 {
		before = n.Falls[last].Entry
	}
	for i := range c.s.Nodes {
		o := &c.s.Nodes[i]
		last := len(o.Falls) - 1
		if o.Name == name || last < 0 || !o.Falls[last].Fresh || o.Falls[last].Entry < before {
			continue
		}
		alone = false
		o.Falls = slices.Clone(o.Falls)
		o.Falls[last].Alone = false
		if _, _, exceeded := c.s.ExceedsFenceLimit(o.Name); !exceeded {
			o.Quarantined = 0
		}
	}
	// Of those that do not count the newest is enough: who fell with an earlier one has been told so.
	crashes := slices.DeleteFunc(slices.Clone(n.Falls), func(f Crash) bool { return !f.Alone })
	n.Falls = keepLast(append(crashes, Crash{Entry: c.index, Fresh: true, Alone: fenced && alone}), MaxQuarantineCount+1)
}

// nextExpiry is how long after its entry a fall loses a meaning, and what is left of it then. It counts within a window.
func (f Crash) nextExpiry(window time.Duration) (time.Duration, Crash) {
	d := commonCauseWindow
	if f.Alone && (!f.Fresh || window < d) {
		d = window
	}
	f.Fresh, f.Alone = f.Fresh && d < commonCauseWindow, f.Alone && d < window
	return d, f
}

// expireCrash ends what the fall of an entry means.
func (c applyContext) expireCrash(entry uint64) bool {
	for i := range c.s.Nodes {
		for j, f := range c.s.Nodes[i].Falls {
			if f.Entry != entry {
				continue
			}
			n := c.mutableNode(c.s.Nodes[i].Name)
			n.Falls = slices.Clone(n.Falls)
			if _, n.Falls[j] = f.nextExpiry(c.s.Config.quarantineLimit().Window); !n.Falls[j].Fresh && !n.Falls[j].Alone {
				n.Falls = nilIfEmpty(slices.Delete(n.Falls, j, j+1))
			}
			return true
		}
	}
	return false
}
