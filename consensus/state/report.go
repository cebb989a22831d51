package state

import "github.com/picket-ha/picket/consensus/ids"

// said is a command that a node has to say, and repeats until its own state shows it.
type said interface {
	// by is the same, said by a newer incarnation: it is as true as before.
	by(inc ids.Incarnation) Command
}

// ofSpeaker is what a node says of itself.
type ofSpeaker interface {
	said
	speaker(s *State) ids.Node
	// shown reports whether the state shows it, or that it can have no effect any more.
	shown(s *State, inc ids.Incarnation) bool
}

// ofOwner is what the owner of a group says of that.
type ofOwner interface {
	said
	word() word
	// shown is asked while the group has that owner and that epoch.
	shown(s *State, g *Group) bool
}

// word says whose word it is, on which group.
type word struct {
	group ids.Group
	inc   ids.Incarnation
	epoch ids.Epoch
	at    uint64 // the log index of the configuration, or the order, that it speaks of, where that counts
}

// Speaker returns the node that may say a command, or "" for a command that no node reports.
func (s *State) Speaker(cmd Command) ids.Node {
	switch cmd := cmd.(type) {
	case ofOwner:
		return cmd.word().inc.Node
	case ofSpeaker:
		return cmd.speaker(s)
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

// By puts the newest incarnation of its speaker into a command.
func By(inc ids.Incarnation, cmd Command) Command {
	if c, ok := cmd.(said); ok {
		return c.by(inc)
	}
	return cmd
}

// Shows reports whether the state shows what a node has said, or has gone on since. inc is its newest incarnation.
func (s *State) Shows(cmd Command, inc ids.Incarnation) bool {
	switch cmd := cmd.(type) {
	case ofOwner:
		w := cmd.word()
		g := s.Group(w.group)
		return g == nil || g.Epoch != w.epoch || !g.Owner.SameBoot(inc) || cmd.shown(s, g)
	case ofSpeaker:
		return cmd.shown(s, inc)
	}
	return Author(cmd) == "" // A replica waits for the entry itself, not for its effect.
}

// Heard reports whether a leader need not propose what it is told: the state shows it already. A busy node would fill
// the log with what it repeats. What this node has not read yet it cannot judge.
func (s *State) Heard(cmd Command) bool {
	if c, ok := cmd.(interface{ heard(s *State) bool }); ok {
		return c.heard(s)
	}
	c, ok := cmd.(ofOwner)
	if !ok {
		return false
	}
	w := c.word()
	return max(uint64(w.epoch), w.at, w.inc.Gen) <= s.Index && s.Shows(cmd, w.inc)
}

// PerGroup reports whether there may be hundreds of such entries at once, one for each group.
func PerGroup(cmd Command) bool {
	_, word := cmd.(ofOwner)
	return word || Only(cmd) != ""
}
