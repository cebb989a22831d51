package plan

import (
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// Cannot is the former name of [StartBlocker].
//
// Deprecated: Use [StartBlocker] instead.
type Cannot = StartBlocker

// Stands is the former name of [StartBlocker.StillApplies].
//
// Deprecated: Use [StartBlocker.StillApplies] instead.
func (c StartBlocker) Stands(s *state.State) bool { return c.StillApplies(s) }

// Doing is the former name of [GroupActivity].
//
// Deprecated: Use [GroupActivity] instead.
type Doing = GroupActivity

// Unserved is the former name of [Outage].
//
// Deprecated: Use [Outage] instead.
type Unserved = Outage

// Usable is the former name of [HasUsableReplicas].
//
// Deprecated: Use [HasUsableReplicas] instead.
func Usable(s *state.State, g *state.GroupConfig, n ids.Node) bool { return HasUsableReplicas(s, g, n) }

// Relist is the former name of [KeepNodeListedAdvice].
//
// Deprecated: Use [KeepNodeListedAdvice] instead.
func Relist(g ids.Group, n ids.Node) string { return KeepNodeListedAdvice(g, n) }

// LastCopy is the former name of [SoleInSyncReplica].
//
// Deprecated: Use [SoleInSyncReplica] instead.
func LastCopy(s *state.State, n ids.Node) (ids.Group, ids.Resource) { return SoleInSyncReplica(s, n) }

// CopyReason is the former name of [ReplicaReason].
//
// Deprecated: Use [ReplicaReason] instead.
func CopyReason(r *state.ResourceConfig, c state.Copy) reason.Reason { return ReplicaReason(r, c) }

// RunsOn is the former name of [NodesRunningClones].
//
// Deprecated: Use [NodesRunningClones] instead.
func RunsOn(s *state.State, g ids.Group, nodes []NodeView) []ids.Node {
	return NodesRunningClones(s, g, nodes)
}

// Lasting is the former name of [SlowOperationThreshold].
//
// Deprecated: Use [SlowOperationThreshold] instead.
const Lasting = SlowOperationThreshold

// Failing is the former name of [IsDisplacedByFailure].
//
// Deprecated: Use [IsDisplacedByFailure] instead.
func Failing(g *state.Group) bool { return IsDisplacedByFailure(g) }

// EndingAge is the former name of [ExpiryAge].
//
// Deprecated: Use [ExpiryAge] instead.
type EndingAge = ExpiryAge

// Pause is the former name of [StartRetryDelay].
//
// Deprecated: Use [StartRetryDelay] instead.
func Pause(n int) time.Duration { return StartRetryDelay(n) }

// Assume is the former name of [Assumptions].
//
// Deprecated: Use [Assumptions] instead.
type Assume = Assumptions

// Proof is the former name of [ProofAssumption].
//
// Deprecated: Use [ProofAssumption] instead.
type Proof = ProofAssumption

// Foresee is the former name of [SimulateEntry].
//
// Deprecated: Use [SimulateEntry] instead.
func Foresee(s state.State, f Facts, e state.Entry, a Assumptions) (Forecast, state.Result) {
	return SimulateEntry(s, f, e, a)
}

// Promise is the former name of [PredictSurvival].
//
// Deprecated: Use [PredictSurvival] instead.
func Promise(s state.State, f Facts, a Assumptions) []Survival { return PredictSurvival(s, f, a) }

// Rested is the former name of [Facts.AtSteadyState].
//
// Deprecated: Use [Facts.AtSteadyState] instead.
func (f Facts) Rested(s state.State) Facts { return f.AtSteadyState(s) }

// Replicates is the former name of [NodeFact.IsReplicating].
//
// Deprecated: Use [NodeFact.IsReplicating] instead.
func (f NodeFact) Replicates(t state.Timing) bool { return f.IsReplicating(t) }

// DeafFact is the former name of [BlockedPeerFact].
//
// Deprecated: Use [BlockedPeerFact] instead.
type DeafFact = BlockedPeerFact

// Heir is the former name of [GroupView.FailoverTarget].
//
// Deprecated: Use [GroupView.FailoverTarget] instead.
func (g GroupView) Heir() ids.Node { return g.FailoverTarget() }

// Same is the former name of [Plan.Equivalent].
//
// Deprecated: Use [Plan.Equivalent] instead.
func (p Plan) Same(q Plan) bool { return p.Equivalent(q) }

// PowerOwed is the former name of [PendingPowerOn].
//
// Deprecated: Use [PendingPowerOn] instead.
func PowerOwed(s *state.State, fe *state.Fence) (string, int) { return PendingPowerOn(s, fe) }

// Taken is the former name of [PowerToRestore].
//
// Deprecated: Use [PowerToRestore] instead.
func Taken(s *state.State, n ids.Node) (*state.Fence, *state.FenceDevice) {
	return PowerToRestore(s, n)
}

// Ahead is the former name of [ReachesMorePingNodes].
//
// Deprecated: Use [ReachesMorePingNodes] instead.
func Ahead(c *state.Connectivity, a ReachFact, b ReachFact) bool {
	return ReachesMorePingNodes(c, a, b)
}

// AheadFact is the former name of [PingLeadFact].
//
// Deprecated: Use [PingLeadFact] instead.
type AheadFact = PingLeadFact

// FindAgain is the former name of [PingRecoverySkew].
//
// Deprecated: Use [PingRecoverySkew] instead.
const FindAgain = PingRecoverySkew

// NoNIC is the former name of [MissingNICReason].
//
// Deprecated: Use [MissingNICReason] instead.
func NoNIC(n ids.Node, nic string, has []string) reason.Reason { return MissingNICReason(n, nic, has) }

// NICDown is the former name of [NICDownReason].
//
// Deprecated: Use [NICDownReason] instead.
func NICDown(node ids.Node, nic string, off []string) reason.Reason {
	return NICDownReason(node, nic, off)
}

// Excused is the former name of [IsExcusedCheckFailure].
//
// Deprecated: Use [IsExcusedCheckFailure] instead.
func Excused(s state.State, all []DeviceFact, df DeviceFact, here func(ids.Node) bool) bool {
	return IsExcusedCheckFailure(s, all, df, here)
}

// Carries is the former name of [QuorumDependsOn].
//
// Deprecated: Use [QuorumDependsOn] instead.
func Carries(s state.State, f Facts, n ids.Node) bool { return QuorumDependsOn(s, f, n) }

// Named is the former name of [FormatGroups].
//
// Deprecated: Use [FormatGroups] instead.
func Named(list []ids.Group) string { return FormatGroups(list) }

// Root is the former name of [RootCauseGroup].
//
// Deprecated: Use [RootCauseGroup] instead.
func Root(p Plan, g ids.Group) *GroupView { return RootCauseGroup(p, g) }

// SessionLife is the former name of [BMCSessionLifetime].
//
// Deprecated: Use [BMCSessionLifetime] instead.
const SessionLife = BMCSessionLifetime

// Replay is the former name of [Input.ReplayAndCompare].
//
// Deprecated: Use [Input.ReplayAndCompare] instead.
func (in Input) Replay() (Plan, bool) { return in.ReplayAndCompare() }
