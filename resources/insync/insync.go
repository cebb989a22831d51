// Package insync decides which standbys a commit waits for. It is pure, and independent of the kind of database.
//
// A primary calls [Judge], proposes the removals from the in-sync set that the verdicts require, and then configures the
// result of [Awaited]. Commits wait for a node before it joins the set. They keep waiting until its removal has been
// committed, even if it seems never to have joined, because an addition with an unknown outcome may still be committed.
package insync

import (
	"cmp"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// Standby is what the primary knows about another node.
type Standby struct {
	resources.Peer
	// Failure says why the standby cannot be in the in-sync set, or is "".
	Failure string
	// IsAwaited is set if commits wait for it now.
	IsAwaited bool
	// WasBypassed is set if the primary has recorded that commits did not wait for it while it was in the set.
	WasBypassed bool
	// HasCaughtUp is set if it is close enough to the primary to begin joining the set.
	HasCaughtUp bool
}

// Action is what the primary does about a standby.
type Action int

// The actions.
const (
	Ignore       Action = iota // commits do not wait for it, and it is not in the set
	Await                      // commits wait for it, and it may join the set
	AwaitStalled               // it confirms nothing, but its removal would release no commit
	Exclude                    // it must leave the set before commits stop waiting for it
)

// Verdict is the decision about one standby.
type Verdict struct {
	Standby
	Action Action
	// Why is the reason for Exclude.
	Why string
	// LacksCommits is set if the standby may be in the set although commits have not waited for it.
	LacksCommits bool
}

// Judge returns a verdict for each standby. isSynchronous is false if commits wait for no standby at all, and the set
// only bounds the loss.
func Judge(v resources.View, standbys []Standby, isSynchronous bool) []Verdict {
	working := 0
	for _, s := range standbys {
		if s.Failure == "" && s.Complete && s.IsAwaited {
			working++
		}
	}
	verdicts := make([]Verdict, len(standbys))
	for i, s := range standbys {
		x := Verdict{Standby: s, Why: s.Failure, LacksCommits: s.WasBypassed || isSynchronous && s.Complete && !s.IsAwaited}
		if x.LacksCommits {
			x.Why = cmp.Or(x.Why, "commits were not configured to wait for this standby")
		}
		mayBeInSet := s.Complete || s.IsAwaited || x.LacksCommits
		switch {
		case x.Why != "" && s.IsAwaited && !x.LacksCommits && v.KeepsStalled(s.Peer, working):
			x.Action = AwaitStalled
		case x.Why != "" && mayBeInSet:
			x.Action = Exclude
		case mayBeInSet || s.HasCaughtUp:
			x.Action = Await
		}
		verdicts[i] = x
	}
	return verdicts
}

// Removal is the outcome of an attempt to remove a standby from the in-sync set.
type Removal int

// The outcomes.
const (
	// Pending means that the removal is not known to be committed.
	Pending Removal = iota
	// PendingAndRecorded is like Pending, but the primary has durably recorded that the standby lacks commits.
	PendingAndRecorded
	// Committed means that the standby has left the set.
	Committed
)

// Awaited returns the standbys that commits must wait for, and the stalled ones among them. removals holds the outcome
// for each standby whose action is Exclude.
func Awaited(verdicts []Verdict, removals map[ids.Node]Removal) (awaited, stalled []ids.Node) {
	for _, x := range verdicts {
		// Omitting a standby whose removal is pending would release the waiting commits. Without the record, though,
		// waiting for it would hide that other commits have not.
		outcome := removals[x.Name]
		isStillInSet := x.Action == Exclude && (outcome == Pending && x.IsAwaited || outcome == PendingAndRecorded)
		if x.Action == Await || x.Action == AwaitStalled || isStillInSet {
			awaited = append(awaited, x.Name)
		}
		if x.Action == AwaitStalled {
			stalled = append(stalled, x.Name)
		}
	}
	return awaited, stalled
}

// BlocksCommits reports whether too few of the awaited standbys are in the in-sync set and have not stalled, so that no
// commit may be acknowledged.
func BlocksCommits(v resources.View, awaited, stalled []ids.Node) bool {
	inSync := 0
	for _, n := range awaited {
		if v.Node(n).Complete && !slices.Contains(stalled, n) {
			inSync++
		}
	}
	return state.BlocksWrites(inSync, v.Config.MinStandbys)
}
