package core

import (
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/resources"
)

// Word is the former name of [Overrule].
//
// Deprecated: Use [Overrule] instead.
type Word = Overrule

// Look is the former name of [IdentifyDisks].
//
// Deprecated: Use [IdentifyDisks] instead.
type Look = IdentifyDisks

// DisksSeen is the former name of [DisksIdentified].
//
// Deprecated: Use [DisksIdentified] instead.
type DisksSeen = DisksIdentified

// Ask is the former name of [PermissionRequest].
//
// Deprecated: Use [PermissionRequest] instead.
type Ask = PermissionRequest

// Stand is the former name of [PermissionReply].
//
// Deprecated: Use [PermissionReply] instead.
type Stand = PermissionReply

// Mute is the former name of [RaftUnresponsive].
//
// Deprecated: Use [RaftUnresponsive] instead.
type Mute = RaftUnresponsive

// Answering is the former name of [RaftResponsive].
//
// Deprecated: Use [RaftResponsive] instead.
type Answering = RaftResponsive

// Refused is the former name of [ConnectionRefused].
//
// Deprecated: Use [ConnectionRefused] instead.
type Refused = ConnectionRefused

// Late is the former name of [ProcessDelayed].
//
// Deprecated: Use [ProcessDelayed] instead.
type Late = ProcessDelayed

// Ran is the former name of [RunDone].
//
// Deprecated: Use [RunDone] instead.
type Ran = RunDone

// Kick is the former name of [SendHeartbeat].
//
// Deprecated: Use [SendHeartbeat] instead.
type Kick = SendHeartbeat

// Push is the former name of [NotifyCommit].
//
// Deprecated: Use [NotifyCommit] instead.
type Push = NotifyCommit

// Examined is the former name of [StartBlockers].
//
// Deprecated: Use [StartBlockers] instead.
type Examined = StartBlockers

// Reach is the former name of [Connectivity].
//
// Deprecated: Use [Connectivity] instead.
type Reach = Connectivity

// ReachReport is the former name of [ConnectivityMessage].
//
// Deprecated: Use [ConnectivityMessage] instead.
type ReachReport = ConnectivityMessage

// Extend is the former name of [ExtendAddresses].
//
// Deprecated: Use [ExtendAddresses] instead.
type Extend = ExtendAddresses

// Advance is the former name of [StopProgress].
//
// Deprecated: Use [StopProgress] instead.
type Advance = StopProgress

// Disk is the former name of [DiskSpace].
//
// Deprecated: Use [DiskSpace] instead.
type Disk = DiskSpace

// Pair is the former name of [VotingPair].
//
// Deprecated: Use [VotingPair] instead.
func Pair(servers []Server) []ids.Node { return VotingPair(servers) }

// LocalPatience is the former name of [IsolatedClaimDelay].
//
// Deprecated: Use [IsolatedClaimDelay] instead.
func LocalPatience(t state.Timing) time.Duration { return IsolatedClaimDelay(t) }

// Patience is the former name of [MaxStall].
//
// Deprecated: Use [MaxStall] instead.
func Patience(t state.Timing) time.Duration { return MaxStall(t) }

// Standstill is the former name of [StallDetector].
//
// Deprecated: Use [StallDetector] instead.
type Standstill = StallDetector

// Ended is the former name of [StallDetector.RecordIteration].
//
// Deprecated: Use [StallDetector.RecordIteration] instead.
func (s *StallDetector) Ended(now time.Duration, took time.Duration) { s.RecordIteration(now, took) }

// Is is the former name of [StallDetector.IsStalled].
//
// Deprecated: Use [StallDetector.IsStalled] instead.
func (s *StallDetector) Is(t state.Timing, now time.Duration, running time.Duration) bool {
	return s.IsStalled(t, now, running)
}

// Heirs is the former name of [RankSuccessors].
//
// Deprecated: Use [RankSuccessors] instead.
func Heirs(s state.State, nodes []ids.Node) []ids.Node { return RankSuccessors(s, nodes) }

// Today is the former name of [View.WithCurrentPlan].
//
// Deprecated: Use [View.WithCurrentPlan] instead.
func (v View) Today() View { return v.WithCurrentPlan() }

// Look is the former name of [Core.ViewWithCachedPlan].
//
// Deprecated: Use [Core.ViewWithCachedPlan] instead.
func (c *Core) Look() View { return c.ViewWithCachedPlan() }

// Report is the former name of [Core.Heartbeat].
//
// Deprecated: Use [Core.Heartbeat] instead.
func (c *Core) Report(now time.Duration) heartbeat.Beat { return c.Heartbeat(now) }

// SetRaw is the former name of [Core.SetRawClock].
//
// Deprecated: Use [Core.SetRawClock] instead.
func (c *Core) SetRaw(raw time.Duration) { c.SetRawClock(raw) }

// SetStart is the former name of [Core.SetStartCounterAndIndex].
//
// Deprecated: Use [Core.SetStartCounterAndIndex] instead.
func (c *Core) SetStart(n uint64, stored uint64) { c.SetStartCounterAndIndex(n, stored) }

// Wake is the former name of [Core.NextWakeTime].
//
// Deprecated: Use [Core.NextWakeTime] instead.
func (c *Core) Wake() time.Duration { return c.NextWakeTime() }

// Decision is the former name of [Core.LatestDecision].
//
// Deprecated: Use [Core.LatestDecision] instead.
func (c *Core) Decision() (uint64, Decision) { return c.LatestDecision() }

// Report is the former name of [ReplicaPlan.ReportEntry].
//
// Deprecated: Use [ReplicaPlan.ReportEntry] instead.
func (p ReplicaPlan) Report(c resources.ReplicaStatus, now *state.State) (state.ReplicaReport, bool) {
	return p.ReportEntry(c, now)
}
