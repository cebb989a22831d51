package config

import (
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// MaxInAll is the former name of [MaxTotalResources].
//
// Deprecated: Use [MaxTotalResources] instead.
const MaxInAll = MaxTotalResources

// MaxNamed is the former name of [MaxConstraintRefs].
//
// Deprecated: Use [MaxConstraintRefs] instead.
const MaxNamed = MaxConstraintRefs

// Lost is the former name of [MissedAddition].
//
// Deprecated: Use [MissedAddition] instead.
type Lost = MissedAddition

// Older is the former name of [FindMissedAdditions].
//
// Deprecated: Use [FindMissedAdditions] instead.
func Older(versions []Version, c Cluster) []MissedAddition { return FindMissedAdditions(versions, c) }

// Missing is the former name of [MissingItems].
//
// Deprecated: Use [MissingItems] instead.
func Missing(from *state.Config, to *state.Config) []Thing { return MissingItems(from, to) }

// Page is the former name of [Node.WebURL].
//
// Deprecated: Use [Node.WebURL] instead.
func (n Node) Page() string { return n.WebURL() }

// Anew is the former name of [Paths.RejoinInstructions].
//
// Deprecated: Use [Paths.RejoinInstructions] instead.
func (p Paths) Anew(node string) string { return p.RejoinInstructions(node) }

// EventsOld is the former name of [OldEventsFile].
//
// Deprecated: Use [OldEventsFile] instead.
const EventsOld = OldEventsFile

// Least is the former name of [RequiredTimes].
//
// Deprecated: Use [RequiredTimes] instead.
type Least = RequiredTimes

// Allow is the former name of [Cluster.ApplyRequiredTimes].
//
// Deprecated: Use [Cluster.ApplyRequiredTimes] instead.
func (c *Cluster) Allow(required map[ids.Resource]RequiredTimes) []string {
	return c.ApplyRequiredTimes(required)
}

// Unroomy is the former name of [RemoveKillMargin].
//
// Deprecated: Use [RemoveKillMargin] instead.
func Unroomy(d time.Duration) time.Duration { return RemoveKillMargin(d) }
