package state

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// commonCauseWindow is the time within which the crashes of different nodes are assumed to have the same cause.
// Machines that lose power together return at different times, because a large server takes minutes to boot,
// and nothing is committed until there is quorum.
const commonCauseWindow = 10 * time.Minute

// Crash records that a node went down without a clean shutdown or an operator's request, for example because it
// lost power or was fenced automatically.
type Crash struct {
	Entry uint64 `json:"entry"` // log index at which it was recorded; the fence's ID, if it has one
	// Fresh is set while a crash of another node would be attributed to the same cause.
	Fresh bool `json:"fresh,omitempty"`
	// Alone is set if the crash counts toward quarantine, because the node was fenced and no other node crashed
	// at about the same time.
	Alone bool `json:"alone,omitempty"`
}

// recordCrash records that a boot of the named node has crashed or is being fenced. Crashes of several nodes at
// about the same time count against none of them, because they suggest a site-wide power failure. Each node is
// excused only once per incident: if it crashes again, that crash counts.
func (c applyContext) recordCrash(name ids.Node, fenced bool) {
	if !c.has(ruleTimedByEntries) || c.s.Config.quarantineLimit().Count <= 0 || c.s.IsReplicaOnly(name) {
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
	// Of the crashes that do not count, only the latest is needed. Nodes that crashed together with an earlier
	// one have already been excused.
	crashes := slices.DeleteFunc(slices.Clone(n.Falls), func(f Crash) bool { return !f.Alone })
	n.Falls = keepLast(append(crashes, Crash{Entry: c.index, Fresh: true, Alone: fenced && alone}), MaxQuarantineCount+1)
}

// nextExpiry returns how long after its entry the crash next loses one of its flags, and the crash that remains
// then. Fresh lasts for commonCauseWindow, and Alone lasts for the given quarantine window.
func (f Crash) nextExpiry(window time.Duration) (time.Duration, Crash) {
	d := commonCauseWindow
	if f.Alone && (!f.Fresh || window < d) {
		d = window
	}
	f.Fresh, f.Alone = f.Fresh && d < commonCauseWindow, f.Alone && d < window
	return d, f
}

// expireCrash clears the next flag of the crash with the given log index, and removes the crash if no flag
// remains. It reports whether it found the crash.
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
