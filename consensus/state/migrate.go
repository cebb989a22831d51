package state

import (
	"slices"
	"strconv"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// OldestWorkingFormat is the format of the previous release. Only this package knows the rules of older formats, because
// logs are replayed. No decision is made on a state that has one; see DESIGN.md, "Migration".
const OldestWorkingFormat = 10

// OldestWorkingVersion returns the version of picket that introduced OldestWorkingFormat.
func OldestWorkingVersion() string { return firstVersionByFormat[OldestWorkingFormat] }

// NeedsMigration reports whether the state has a cluster in a format that only this package understands.
func (s *State) NeedsMigration() bool {
	return len(s.Nodes) > 0 && !s.FormatEnabled(OldestWorkingFormat)
}

// Migrated returns the state as a Migrate would leave it. A state that needs no migration is returned unchanged.
func (s State) Migrated() State {
	if !s.NeedsMigration() {
		return s
	}
	next, _ := Apply(s, s.Index, Entry{Cmd: Migrate{To: Format}})
	return next
}

// MigrationReason explains why a node takes no part in a cluster whose state needs a migration.
func (s *State) MigrationReason() reason.Reason {
	return reason.New(reason.MigrationWaits, "version", s.OldestCompatibleVersion(), "previous", OldestWorkingVersion())
}

// Migrate enables a log format in a cluster that has skipped a release. Unlike [Raise], it does not wait for every node
// to declare support, so a dead node cannot block it. An older daemon exits on the entry, and is handled like any lost node.
type Migrate struct {
	To int `json:"to"`
}

func (cmd Migrate) apply(c applyContext) Result {
	switch {
	case !c.s.NeedsMigration():
		return refuse(reason.RefusedOpen, "what", "the current Raft log format", "why", "it needs no migration")
	case cmd.To < OldestWorkingFormat || cmd.To > Format:
		return refuse(reason.RefusedUnknown, "what", "Raft log format", "name", strconv.Itoa(cmd.To))
	}
	c.enableFormat(cmd.To)
	return Result{}
}

func (Migrate) describe() string { return "migration of the Raft log" }

func (Migrate) event(s *State, index uint64) Event { return Raise{}.event(s, index) }

func (cmd Migrate) checkSupported() error { return Raise(cmd).checkSupported() }

// A MigrationPoll holds the answers that a leader has received when it asked the Raft servers for their versions.
type MigrationPoll struct {
	Voters []ids.Node
	// Current lists the servers that run this version, including the leader, and Older those that run an older one.
	Current, Older   []ids.Node
	HoldsWitnessVote bool
}

// AllowsMigration reports whether the leader should propose a Migrate. The entry ends every older daemon, so it must neither
// interrupt one that is known to work nor leave the cluster without quorum. Safety does not depend on the poll.
func (p MigrationPoll) AllowsMigration() bool {
	hasQuorum := 2*len(p.votersAmong(p.Current)) > len(p.Voters) || p.HoldsWitnessVote
	return hasQuorum && len(p.Older) == 0
}

// OlderVoters returns the nodes that can keep the services running in the old format, if the leader hands over to one of them.
func (p MigrationPoll) OlderVoters() []ids.Node { return p.votersAmong(p.Older) }

func (p MigrationPoll) votersAmong(nodes []ids.Node) []ids.Node {
	return slices.DeleteFunc(slices.Clone(nodes), func(n ids.Node) bool { return !slices.Contains(p.Voters, n) })
}
