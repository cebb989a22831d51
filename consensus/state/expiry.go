package state

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// PendingExpiry describes something that lasts for a limited time after the entry that created it: an operator
// override, a failure of a group on a node, a crash or an eviction.
//
// The leader ends it with an Expire entry. The leader waits on a monotonic clock, from when it applied the
// original entry or first found it in the state. A change of leader can therefore lengthen the wait but never
// shorten it.
type PendingExpiry struct {
	Entry uint64
	For   time.Duration
	Group ids.Group // set for a failure
	Node  ids.Node  // set for a failure, a crash or an eviction
	// Well is set if the node must also have been healthy for the duration For, provided that the node still
	// exists.
	Well bool
}

// PendingExpiries returns everything in the state that is waiting for an Expire entry.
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
				recent = recent[n-1:] // The node stays excluded until the last failure expires.
			}
			for _, entry := range slices.Compact(slices.Clone(recent)) {
				out = append(out, PendingExpiry{Entry: entry, For: s.Config.Group(g.Name).RestartLimit().Window, Group: g.Name, Node: f.Node})
			}
		}
		for _, l := range g.Evictions {
			if e := (PendingExpiry{Entry: l.Entry, For: EvictionRetention, Node: l.Node, Well: true}); !slices.Contains(out, e) {
				out = append(out, e) // One entry evicts all groups of a failed node.
			}
		}
	}
	for i := range s.Nodes {
		n := &s.Nodes[i]
		_, _, overLimit := s.ExceedsFenceLimit(n.Name)
		for _, f := range n.Crashes {
			d, left := f.nextExpiry(s.Config.quarantineLimit().Window)
			if f.CountsForQuarantine && !left.CountsForQuarantine && (overLimit || n.Quarantined != 0) {
				continue // Keep the crash, because it justifies the quarantine.
			}
			out = append(out, PendingExpiry{Entry: f.Entry, For: d, Node: n.Name})
		}
	}
	return out
}

// expireFailure removes the failure with the given log index, and all earlier ones in the same record, from
// Failure.Recent. It reports whether it found the failure.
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
