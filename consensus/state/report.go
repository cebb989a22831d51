package state

import "github.com/picket-ha/picket/consensus/ids"

// nodeReport is a command that a node sends to the leader, and resends until its own state reflects it.
type nodeReport interface {
	// withIncarnation returns the same report as made by a newer incarnation of the node, for which it is
	// equally true.
	withIncarnation(inc ids.Incarnation) Command
}

// selfReport is a node's report about itself or its own actions.
type selfReport interface {
	nodeReport
	reporter(s *State) ids.Node
	// isReflected reports whether s reflects the report, or the report can no longer have an effect.
	isReflected(s *State, inc ids.Incarnation) bool
}

// ownerReport is an owner's report about its group.
type ownerReport interface {
	nodeReport
	ownership() ownershipRef
	// isReflected is like selfReport.isReflected. It is called only while g still has the owner and epoch of
	// the report.
	isReflected(s *State, g *Group) bool
}

// ownershipRef identifies the group, owner and epoch to which an ownerReport refers.
type ownershipRef struct {
	group ids.Group
	inc   ids.Incarnation
	epoch ids.Epoch
	at    uint64 // log index of the configuration change or restart request that the report refers to, if any
}

// Reporter returns the node that is allowed to submit cmd, or "" if cmd is not a command that nodes report.
func (s *State) Reporter(cmd Command) ids.Node {
	switch cmd := cmd.(type) {
	case ownerReport:
		return cmd.ownership().inc.Node
	case selfReport:
		return cmd.reporter(s)
	}
	return ReplicaCommandAuthor(cmd)
}

// ReplicaCommandAuthor returns the node on whose behalf a replica issues a command, or "" if replicas do not issue that command.
func ReplicaCommandAuthor(cmd Command) ids.Node {
	if c, ok := cmd.(interface{ Author() ids.Node }); ok {
		return c.Author()
	}
	return ""
}

// WithIncarnation returns cmd as reported by inc, the latest incarnation of its reporter. Other commands are
// returned unchanged.
func WithIncarnation(inc ids.Incarnation, cmd Command) Command {
	if c, ok := cmd.(nodeReport); ok {
		return c.withIncarnation(inc)
	}
	return cmd
}

// ReflectsReport reports whether s reflects a node's report or has made it obsolete. inc is the latest
// incarnation of that node.
func (s *State) ReflectsReport(cmd Command, inc ids.Incarnation) bool {
	switch cmd := cmd.(type) {
	case ownerReport:
		w := cmd.ownership()
		g := s.Group(w.group)
		return g == nil || g.Epoch != w.epoch || !g.Owner.SameBoot(inc) || cmd.isReflected(s, g)
	case selfReport:
		return cmd.isReflected(s, inc)
	}
	return ReplicaCommandAuthor(cmd) == "" // A replica waits for the entry itself, not for its effect.
}

// IsRedundantReport reports whether the leader need not propose a report, because s already reflects it.
// Otherwise a busy node would fill the log with retransmissions. An owner's report that refers to entries
// beyond s.Index is never redundant, because s cannot judge it.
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

// IsPerGroup reports whether cmd is of a kind of which hundreds may be pending at once, one for each group.
func IsPerGroup(cmd Command) bool {
	_, report := cmd.(ownerReport)
	return report || AffectedGroup(cmd) != ""
}
