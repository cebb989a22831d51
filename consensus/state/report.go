package state

import "github.com/picket-ha/picket/consensus/ids"

// nodeReport is a command that a node has to say, and repeats until its own state shows it.
type nodeReport interface {
	// withIncarnation is the same, said by a newer incarnation: it is as true as before.
	withIncarnation(inc ids.Incarnation) Command
}

// selfReport is what a node says of itself.
type selfReport interface {
	nodeReport
	reporter(s *State) ids.Node
	// isReflected reports whether the state shows it, or that it can have no effect any more.
	isReflected(s *State, inc ids.Incarnation) bool
}

// ownerReport is what the owner of a group says of that.
type ownerReport interface {
	nodeReport
	ownership() ownershipRef
	// isReflected is asked while the group has that owner and that epoch.
	isReflected(s *State, g *Group) bool
}

// ownershipRef says whose word it is, on which group.
type ownershipRef struct {
	group ids.Group
	inc   ids.Incarnation
	epoch ids.Epoch
	at    uint64 // the log index of the configuration, or the order, that it speaks of, where that counts
}

// Reporter returns the node that may say a command, or "" for a command that no node reports.
func (s *State) Reporter(cmd Command) ids.Node {
	switch cmd := cmd.(type) {
	case ownerReport:
		return cmd.ownership().inc.Node
	case selfReport:
		return cmd.reporter(s)
	}
	return Author(cmd)
}

// Author returns the node on whose behalf a replica issues a command, or "" if replicas do not issue that command.
func Author(cmd Command) ids.Node {
	if c, ok := cmd.(interface{ Author() ids.Node }); ok {
		return c.Author()
	}
	return ""
}

// WithIncarnation puts the newest incarnation of its speaker into a command.
func WithIncarnation(inc ids.Incarnation, cmd Command) Command {
	if c, ok := cmd.(nodeReport); ok {
		return c.withIncarnation(inc)
	}
	return cmd
}

// ReflectsReport reports whether the state shows what a node has said, or has gone on since. inc is its newest incarnation.
func (s *State) ReflectsReport(cmd Command, inc ids.Incarnation) bool {
	switch cmd := cmd.(type) {
	case ownerReport:
		w := cmd.ownership()
		g := s.Group(w.group)
		return g == nil || g.Epoch != w.epoch || !g.Owner.SameBoot(inc) || cmd.isReflected(s, g)
	case selfReport:
		return cmd.isReflected(s, inc)
	}
	return Author(cmd) == "" // A replica waits for the entry itself, not for its effect.
}

// IsRedundantReport reports whether a leader need not propose what it is told: the state shows it already. A busy node would fill
// the log with what it repeats. What this node has not read yet it cannot judge.
func (s *State) IsRedundantReport(cmd Command) bool {
	if c, ok := cmd.(interface{ isRedundant(s *State) bool }); ok {
		return c.isRedundant(s)
	}
	c, ok := cmd.(ownerReport)
	if !ok {
		return false
	}
	w := c.ownership()
	return max(uint64(w.epoch), w.at, w.inc.Gen) <= s.Index && s.ReflectsReport(cmd, w.inc)
}

// IsPerGroup reports whether there may be hundreds of such entries at once, one for each group.
func IsPerGroup(cmd Command) bool {
	_, report := cmd.(ownerReport)
	return report || AffectedGroup(cmd) != ""
}
