package state

import (
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// EvictionRetention is how long a node must be healthy before the evictions from it are cleared.
const EvictionRetention = time.Hour

// Eviction records that a group had to leave a node, for example because the machine failed, a cable was
// unplugged or a disk was full. Evictions delay failback, because a group that repeatedly returns to a node and
// is driven off again does more harm than one that stays on a healthy node.
type Eviction struct {
	Node  ids.Node `json:"node"`
	Count int      `json:"count"` // evictions since the record was created
	Entry uint64   `json:"entry"` // log index of the latest eviction
}

// recordEviction records that g had to leave its owner, if the reason is a fault or a shutdown. The first clean
// shutdown is recorded with a count of 0, because that is how planned maintenance begins.
func (c applyContext) recordEviction(g *Group, why reason.Reason) {
	if !c.has(ruleEvictions) {
		return
	}
	counts := 1
	switch why.Code {
	case reason.CleanStop:
		counts = 0
	case reason.NoCarrier, reason.NicGone, reason.NicUnheard, reason.ReachesLess, reason.NoRoom, reason.MonitorFailed,
		reason.LeaseLost, reason.ProvenOff, reason.ProvenRebooted, reason.ProvenWatchdog, reason.ProvenHuman, reason.ProvenLapsed,
		reason.ProvenDetached:
	case reason.OrderOverdue, reason.GroupSilenced:
		if !c.has(RuleMissedDeadlinesEvict) {
			return
		}
		if g.MoveTo == g.Owner.Node { // The move would bring the group straight back.
			g.MoveTo, g.MoveTerm = "", OverrideExpiry{}
		}
	default:
		return // The move was requested, or the group follows another group.
	}
	c.delayFailback(g, g.Owner.Node, counts)
}

// delayFailback counts an eviction, which doubles the time for which the node must be healthy before the group
// fails back to it. first is the initial count if there is no record for the node yet.
func (c applyContext) delayFailback(g *Group, node ids.Node, first int) {
	g.Evictions = slices.Clone(g.Evictions)
	i, known := slices.BinarySearchFunc(g.Evictions, node, func(l Eviction, n ids.Node) int { return strings.Compare(string(l.Node), string(n)) })
	if !known {
		g.Evictions = slices.Insert(g.Evictions, i, Eviction{Node: node, Entry: c.index, Count: first})
		return
	}
	g.Evictions[i].Count, g.Evictions[i].Entry = g.Evictions[i].Count+1, c.index
}

// clearEvictionsFrom removes the group's eviction record for node n, or for all nodes if n is "".
func (g *Group) clearEvictionsFrom(n ids.Node) {
	g.Evictions = nilIfEmpty(slices.DeleteFunc(slices.Clone(g.Evictions), func(l Eviction) bool { return n == "" || l.Node == n }))
}

// clearEvictions removes the eviction records of all groups whose latest eviction has the given log index. It
// reports whether there were any.
func (c applyContext) clearEvictions(entry uint64) (found bool) {
	for i := range c.s.Groups {
		for _, l := range c.s.Groups[i].Evictions {
			if l.Entry == entry {
				c.mutableGroup(c.s.Groups[i].Name).clearEvictionsFrom(l.Node)
				found = true
			}
		}
	}
	return found
}

// EvictionFrom returns the group's eviction record for node n, or nil.
func (g *Group) EvictionFrom(n ids.Node) *Eviction {
	for i := range g.Evictions {
		if g.Evictions[i].Node == n {
			return &g.Evictions[i]
		}
	}
	return nil
}
