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
	// MayShareCause is set while a crash of another node would be attributed to the same cause.
	MayShareCause bool `json:"fresh,omitempty"`
	// CountsForQuarantine is set if the crash counts toward quarantine, because the node was fenced and no other node crashed
	// at about the same time.
	CountsForQuarantine bool `json:"alone,omitempty"`
}

// recordCrash records that a boot of the named node has crashed or is being fenced. Crashes of several nodes at
// about the same time count against none of them, because they suggest a site-wide power failure. Each node is
// excused only once per incident: if it crashes again, that crash counts.
func (c applyContext) recordCrash(name ids.Node, fenced bool) {
	if !c.has(ruleTimedByEntries) || c.s.Config.quarantineLimit().Count <= 0 || c.s.IsReplicaOnly(name) {
		return
	}
	n, before, alone := c.mutableNode(name), uint64(0), true
	if last := len(n.Crashes) - 1; last >= 0 {
		before = n.Crashes[last].Entry
	}
	for i := range c.s.Nodes {
		o := &c.s.Nodes[i]
		last := len(o.Crashes) - 1
		if o.Name == name || last < 0 || !o.Crashes[last].MayShareCause || o.Crashes[last].Entry < before {
			continue
		}
		alone = false
		o.Crashes = slices.Clone(o.Crashes)
		o.Crashes[last].CountsForQuarantine = false
		if _, _, exceeded := c.s.ExceedsFenceLimit(o.Name); !exceeded {
			o.Quarantined = 0
		}
	}
	// Of the crashes that do not count, only the latest is needed. Nodes that crashed together with an earlier
	// one have already been excused.
	crashes := slices.DeleteFunc(slices.Clone(n.Crashes), func(f Crash) bool { return !f.CountsForQuarantine })
	n.Crashes = keepLast(append(crashes, Crash{Entry: c.index, MayShareCause: true, CountsForQuarantine: fenced && alone}), MaxQuarantineCount+1)
}

// nextExpiry returns how long after its entry the crash next loses one of its flags, and the crash that remains
// then. MayShareCause lasts for commonCauseWindow, and CountsForQuarantine lasts for the given quarantine window.
func (f Crash) nextExpiry(window time.Duration) (time.Duration, Crash) {
	d := commonCauseWindow
	if f.CountsForQuarantine && (!f.MayShareCause || window < d) {
		d = window
	}
	f.MayShareCause, f.CountsForQuarantine = f.MayShareCause && d < commonCauseWindow, f.CountsForQuarantine && d < window
	return d, f
}

// expireCrash clears the next flag of the crash with the given log index, and removes the crash if no flag
// remains. It reports whether it found the crash.
func (c applyContext) expireCrash(entry uint64) bool {
	for i := range c.s.Nodes {
		for j, f := range c.s.Nodes[i].Crashes {
			if f.Entry != entry {
				continue
			}
			n := c.mutableNode(c.s.Nodes[i].Name)
			n.Crashes = slices.Clone(n.Crashes)
			if _, n.Crashes[j] = f.nextExpiry(c.s.Config.quarantineLimit().Window); !n.Crashes[j].MayShareCause && !n.Crashes[j].CountsForQuarantine {
				n.Crashes = nilIfEmpty(slices.Delete(n.Crashes, j, j+1))
			}
			return true
		}
	}
	return false
}
