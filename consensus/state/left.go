package state

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// LeftMemory is how long a node has to be well before it is forgotten that a group had to leave it.
const LeftMemory = time.Hour

// Left is a node that a group had to leave, whatever the cause: its machine died, its cable came out, its disk was full.
// A group that is drawn back there and driven away again and again does more harm than one that stays where it is well.
type Left struct {
	Node  ids.Node `json:"node"`
	Count int      `json:"count"` // since it was last forgotten
	Entry uint64   `json:"entry"` // log index of the newest
}

// leaves notes that a group had to leave its owner. Of a node that stops in order the first time does not count: that
// is how planned work begins.
func (c ctx) leaves(g *Group, why reason.Reason) {
	if !c.knows(8) {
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
func (c ctx) delayFailback(g *Group, node ids.Node, first int) {
	g.Left = slices.Clone(g.Left)
	i, known := slices.BinarySearchFunc(g.Left, node, func(l Left, n ids.Node) int { return cmpString(string(l.Node), string(n)) })
	if !known {
		g.Left = slices.Insert(g.Left, i, Left{Node: node, Entry: c.index, Count: first})
		return
	}
	g.Left[i].Count, g.Left[i].Entry = g.Left[i].Count+1, c.index
}

// returns forgets that a group had to leave a node; "": all nodes.
func (g *Group) returns(n ids.Node) {
	g.Left = orNil(slices.DeleteFunc(slices.Clone(g.Left), func(l Left) bool { return n == "" || l.Node == n }))
}

// forgives forgets that groups had to leave a node at an entry.
func (c ctx) forgives(entry uint64) (did bool) {
	for i := range c.s.Groups {
		for _, l := range c.s.Groups[i].Left {
			if l.Entry == entry {
				c.group(c.s.Groups[i].Name).returns(l.Node)
				did = true
			}
		}
	}
	return did
}

// LeftOf is what is remembered of a group that had to leave a node; nil: nothing.
func (g *Group) LeftOf(n ids.Node) *Left {
	for i := range g.Left {
		if g.Left[i].Node == n {
			return &g.Left[i]
		}
	}
	return nil
}
