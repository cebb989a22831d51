package state

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// PendingExpiry is something that counts for a while after the entry with that index: what an operator wants, a failure of a
// group on a node, the fall of a node, that a group had to leave one. It ends by an entry of the leader (Expire), which waits on a clock that only runs
// forwards, from the moment at which it applied the first entry or found it. So a new leader makes it longer, never shorter.
type PendingExpiry struct {
	Entry uint64
	For   time.Duration
	Group ids.Group // of a failure
	Node  ids.Node  // of a failure, a fall, or one that a group had to leave
	// Well says that the node has to have been well for as long, too, while there is one.
	Well bool
}

// PendingExpiries returns all that ends by itself.
func (s *State) PendingExpiries() []PendingExpiry {
	var out []PendingExpiry
	for _, t := range s.OverrideExpiries() {
		out = append(out, PendingExpiry{Entry: t.Entry, For: t.For})
	}
	for i := range s.Groups {
		g := &s.Groups[i]
		for _, f := range g.Failures {
			recent := f.Recent
			if n := len(recent); f.ExcludesNode() && n > 0 {
				recent = recent[n-1:] // the node is out until the last of them is over
			}
			for _, entry := range slices.Compact(slices.Clone(recent)) {
				out = append(out, PendingExpiry{Entry: entry, For: s.Config.Group(g.Name).RestartLimit().Window, Group: g.Name, Node: f.Node})
			}
		}
		for _, l := range g.Left {
			if e := (PendingExpiry{Entry: l.Entry, For: EvictionRetention, Node: l.Node, Well: true}); !slices.Contains(out, e) {
				out = append(out, e) // the death of a node is one entry for all its groups
			}
		}
	}
	for i := range s.Nodes {
		n := &s.Nodes[i]
		_, _, overLimit := s.ExceedsFenceLimit(n.Name)
		for _, f := range n.Falls {
			d, left := f.nextExpiry(s.Config.quarantineLimit().Window)
			if f.Alone && !left.Alone && (overLimit || n.Quarantined != 0) {
				continue // it says why
			}
			out = append(out, PendingExpiry{Entry: f.Entry, For: d, Node: n.Name})
		}
	}
	return out
}

// expireFailure takes the failure of an entry, and those before it, out of what counts against a node.
func (c applyContext) expireFailure(entry uint64) bool {
	for i := range c.s.Groups {
		for j, f := range c.s.Groups[i].Failures {
			if at := slices.Index(f.Recent, entry); at >= 0 {
				g := c.mutableGroup(c.s.Groups[i].Name)
				g.Failures = slices.Clone(g.Failures)
				g.Failures[j].Recent = nilIfEmpty(slices.DeleteFunc(slices.Clone(f.Recent), func(o uint64) bool { return o <= entry }))
				return true
			}
		}
	}
	return false
}

// migrateTimeWindows keeps what counted by calendars when format 8 comes in force. The moments of single failures are not
// known: they end with the newest.
func (c applyContext) migrateTimeWindows() {
	for i := range c.s.Groups {
		if len(c.s.Groups[i].Failures) == 0 {
			continue
		}
		g := c.mutableGroup(c.s.Groups[i].Name)
		g.Failures = slices.Clone(g.Failures)
		for j := range g.Failures {
			f := &g.Failures[j]
			f.Recent, f.Times = slices.Repeat([]uint64{f.Index}, max(1, len(f.Times))), nil
		}
	}
	for i := range c.s.Nodes {
		n := &c.s.Nodes[i]
		if n.Quarantined == 0 {
			continue
		}
		var crashes []Crash
		for _, id := range slices.Backward(c.s.countedFences(n)) {
			crashes = append(crashes, Crash{Entry: id, Alone: true})
		}
		c.mutableNode(n.Name).Falls = crashes
	}
}
