package state

import (
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// Expire ends the time-limited override or record that the entry with index Entry created; see [PendingExpiry].
// The leader proposes it when the time has elapsed on its own clock.
type Expire struct {
	Entry uint64 `json:"entry"`
	// Group and Node identify the subject of a record other than an override. They are for display only.
	Group ids.Group `json:"group,omitempty"`
	Node  ids.Node  `json:"node,omitempty"`
}

// apply is refused if nothing from cmd.Entry is still active. An override that an operator has renewed has a
// different index and is not affected.
func (cmd Expire) apply(c applyContext) Result {
	matches := func(t OverrideExpiry) bool { return !t.IsZero() && t.Entry == cmd.Entry }
	if matches(c.s.Drain.Pending) {
		c.s.Drain = Drain{}
		return Result{}
	}
	for i := range c.s.Nodes {
		name := c.s.Nodes[i].Name
		switch {
		case matches(c.s.Nodes[i].StandbyTerm):
			n := c.mutableNode(name)
			n.Standby, n.StandbyTerm = false, OverrideExpiry{}
			return Result{}
		case matches(c.s.Nodes[i].MaintenanceTerm):
			n := c.mutableNode(name)
			n.Maintenance, n.MaintenanceTerm = false, OverrideExpiry{}
			return Result{}
		}
	}
	for i := range c.s.Groups {
		g := &c.s.Groups[i]
		switch {
		case matches(g.MoveTerm):
			g = c.mutableGroup(g.Name)
			g.MoveTo, g.MoveTerm = "", OverrideExpiry{}
			return Result{}
		case matches(g.UnmanagedTerm):
			g = c.mutableGroup(g.Name)
			g.Unmanaged, g.UnmanagedTerm = false, OverrideExpiry{}
			return Result{}
		case slices.ContainsFunc(g.Bans, func(b Ban) bool { return matches(b.Term) }):
			g = c.mutableGroup(g.Name)
			g.Bans = nilIfEmpty(slices.DeleteFunc(slices.Clone(g.Bans), func(b Ban) bool { return matches(b.Term) }))
			return Result{}
		}
	}
	if c.expireFailure(cmd.Entry) || c.expireCrash(cmd.Entry) || c.clearEvictions(cmd.Entry) || c.expireClientFailures(cmd.Entry) {
		return Result{}
	}
	return refuse(reason.RefusedUnknown, "what", "operator request", "name", itoa(cmd.Entry))
}

func (Expire) describe() string { return "expiry of a time limit" }

func (cmd Expire) event(*State, uint64) Event {
	switch {
	case cmd.Group != "" && cmd.Node == "":
		return groupEvent(cmd.Group, reason.Reason{}, "group %s has been reachable long enough for its client check to move it again if necessary", cmd.Group)
	case cmd.Group != "":
		return groupEvent(cmd.Group, reason.Reason{}, "the restart period of group %s has ended since it failed on %s", cmd.Group, cmd.Node)
	case cmd.Node != "":
		return Event{}
	}
	return nodeEvent("", "the time limit of the operator request in entry %d has expired", cmd.Entry)
}

func (cmd Expire) describePlanned() string {
	if cmd.Node != "" {
		return fmt.Sprintf("expire the failure record of %s from entry %d", cmd.Node, cmd.Entry)
	}
	if cmd.Group != "" {
		return fmt.Sprintf("expire the client check failures of group %s from entry %d", cmd.Group, cmd.Entry)
	}
	return fmt.Sprintf("expire the operator request of entry %d", cmd.Entry)
}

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
