package state

import (
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// EvictionRetention is how long a node has to be well before it is forgotten that a group had to leave it.
const EvictionRetention = time.Hour

// Eviction is a node that a group had to leave, whatever the cause: its machine died, its cable came out, its disk was full.
// A group that is drawn back there and driven away again and again does more harm than one that stays where it is well.
type Eviction struct {
	Node  ids.Node `json:"node"`
	Count int      `json:"count"` // since it was last forgotten
	Entry uint64   `json:"entry"` // log index of the newest
}

// recordEviction notes that a group had to leave its owner. Of a node that stops in order the first time does not count: that
// is how planned work begins.
func (c applyContext) recordEviction(g *Group, why reason.Reason) {
	if !c.formatEnabled(8) {
		return
	}
	counts := 1
	switch why.Code {
	case reason.CleanStop:
		counts = 0
	case reason.NoCarrier, reason.NicGone, reason.NicUnheard, reason.ReachesLess, reason.NoRoom, reason.MonitorFailed,
		reason.LeaseLost, reason.ProvenOff, reason.ProvenRebooted, reason.ProvenWatchdog, reason.ProvenHuman, reason.ProvenLapsed:
	default:
		return // somebody wants it so, or it follows another group
	}
	c.delayFailback(g, g.Owner.Node, counts)
}

// delayFailback doubles the time for which a node must be healthy before a group fails back to it. first is the count if
// this is the first time.
func (c applyContext) delayFailback(g *Group, node ids.Node, first int) {
	g.Left = slices.Clone(g.Left)
	i, known := slices.BinarySearchFunc(g.Left, node, func(l Eviction, n ids.Node) int { return strings.Compare(string(l.Node), string(n)) })
	if !known {
		g.Left = slices.Insert(g.Left, i, Eviction{Node: node, Entry: c.index, Count: first})
		return
	}
	g.Left[i].Count, g.Left[i].Entry = g.Left[i].Count+1, c.index
}

// clearEvictionsFrom forgets that a group had to leave a node; "": all nodes.
func (g *Group) clearEvictionsFrom(n ids.Node) {
	g.Left = nilIfEmpty(slices.DeleteFunc(slices.Clone(g.Left), func(l Eviction) bool { return n == "" || l.Node == n }))
}

// clearEvictions forgets that groups had to leave a node at an entry.
func (c applyContext) clearEvictions(entry uint64) (found bool) {
	for i := range c.s.Groups {
		for _, l := range c.s.Groups[i].Left {
			if l.Entry == entry {
				c.mutableGroup(c.s.Groups[i].Name).clearEvictionsFrom(l.Node)
				found = true
			}
		}
	}
	return found
}

// EvictionFrom is what is remembered of a group that had to leave a node; nil: nothing.
func (g *Group) EvictionFrom(n ids.Node) *Eviction {
	for i := range g.Left {
		if g.Left[i].Node == n {
			return &g.Left[i]
		}
	}
	return nil
}
