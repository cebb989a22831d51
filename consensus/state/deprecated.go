package state

import (
	"iter"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/fencing"
)

// Speaks is the former name of [AlertTarget.UsesHookFormat].
//
// Deprecated: Use [AlertTarget.UsesHookFormat] instead.
func (t *AlertTarget) Speaks(format string) bool { return t.UsesHookFormat(format) }

// AlertWrong is the former name of [AlertProblem].
//
// Deprecated: Use [AlertProblem] instead.
const AlertWrong = AlertProblem

// AlertOver is the former name of [AlertResolved].
//
// Deprecated: Use [AlertResolved] instead.
const AlertOver = AlertResolved

// AlertBegun is the former name of [OpenAlertTopic].
//
// Deprecated: Use [OpenAlertTopic] instead.
type AlertBegun = OpenAlertTopic

// AlertMemory is the former name of [AlertTopicRetention].
//
// Deprecated: Use [AlertTopicRetention] instead.
const AlertMemory = AlertTopicRetention

// Last is the former name of [Alerts.LastMessageID].
//
// Deprecated: Use [Alerts.LastMessageID] instead.
func (a *Alerts) Last() uint64 { return a.LastMessageID() }

// Incidents is the former name of [Alerts.OpenIncidents].
//
// Deprecated: Use [Alerts.OpenIncidents] instead.
func (a *Alerts) Incidents(t *AlertTarget) []AlertIncident { return a.OpenIncidents(t) }

// MailTLSMay is the former name of [MailTLSOpportunistic].
//
// Deprecated: Use [MailTLSOpportunistic] instead.
const MailTLSMay = MailTLSOpportunistic

// MailTLSMust is the former name of [MailTLSRequired].
//
// Deprecated: Use [MailTLSRequired] instead.
const MailTLSMust = MailTLSRequired

// MailTLSOnly is the former name of [MailTLSImplicit].
//
// Deprecated: Use [MailTLSImplicit] instead.
const MailTLSOnly = MailTLSImplicit

// HookFormatAt is the former name of [DetectHookFormat].
//
// Deprecated: Use [DetectHookFormat] instead.
func HookFormatAt(host string, path string) string { return DetectHookFormat(host, path) }

// SecretAddress is the former name of [IsSecretURL].
//
// Deprecated: Use [IsSecretURL] instead.
func SecretAddress(address string) bool { return IsSecretURL(address) }

// SecretURL is the former name of [AlertWebhook.HasSecretURL].
//
// Deprecated: Use [AlertWebhook.HasSecretURL] instead.
func (w *AlertWebhook) SecretURL() bool { return w.HasSecretURL() }

// HideAddress is the former name of [RedactURL].
//
// Deprecated: Use [RedactURL] instead.
func HideAddress(address string) string { return RedactURL(address) }

// HideTargets is the former name of [RedactTargets].
//
// Deprecated: Use [RedactTargets] instead.
func HideTargets(text string) string { return RedactTargets(text) }

// HeaderInClear is the former name of [PlaintextHeaderWarning].
//
// Deprecated: Use [PlaintextHeaderWarning] instead.
const HeaderInClear = PlaintextHeaderWarning

// EncryptedAddress is the former name of [PlaintextHeaderRemedy].
//
// Deprecated: Use [PlaintextHeaderRemedy] instead.
const EncryptedAddress = PlaintextHeaderRemedy

// Asks is the former name of [ResourceConfig.ProbeDuration].
//
// Deprecated: Use [ResourceConfig.ProbeDuration] instead.
func (r *ResourceConfig) Asks() time.Duration { return r.ProbeDuration() }

// MaxUnderWay is the former name of [MaxAttemptsInFlight].
//
// Deprecated: Use [MaxAttemptsInFlight] instead.
const MaxUnderWay = MaxAttemptsInFlight

// MaxCondemned is the former name of [MaxRememberedBoots].
//
// Deprecated: Use [MaxRememberedBoots] instead.
const MaxCondemned = MaxRememberedBoots

// IsCondemned is the former name of [State.IsMarkedForFencing].
//
// Deprecated: Use [State.IsMarkedForFencing] instead.
func (s *State) IsCondemned(n ids.Node, b ids.Boot) bool { return s.IsMarkedForFencing(n, b) }

// Within is the former name of [Failure.RecentCount].
//
// Deprecated: Use [Failure.RecentCount] instead.
func (f Failure) Within() int { return f.RecentCount() }

// Excludes is the former name of [Failure.ExcludesNode].
//
// Deprecated: Use [Failure.ExcludesNode] instead.
func (f Failure) Excludes() bool { return f.ExcludesNode() }

// Owned is the former name of [State.OwnedGroups].
//
// Deprecated: Use [State.OwnedGroups] instead.
func (s *State) Owned(n ids.Node, b ids.Boot) []ids.Group { return s.OwnedGroups(n, b) }

// OwnedBoots is the former name of [State.OwningBoots].
//
// Deprecated: Use [State.OwningBoots] instead.
func (s *State) OwnedBoots(n ids.Node) []ids.Incarnation { return s.OwningBoots(n) }

// Term is the former name of [OverrideExpiry].
//
// Deprecated: Use [OverrideExpiry] instead.
type Term = OverrideExpiry

// MaxTerm is the former name of [MaxOverrideDuration].
//
// Deprecated: Use [MaxOverrideDuration] instead.
const MaxTerm = MaxOverrideDuration

// Terms is the former name of [State.OverrideExpiries].
//
// Deprecated: Use [State.OverrideExpiries] instead.
func (s *State) Terms() []OverrideExpiry { return s.OverrideExpiries() }

// HandsOff is the former name of [State.IsUnmanaged].
//
// Deprecated: Use [State.IsUnmanaged] instead.
func (s *State) HandsOff(g *Group) bool { return s.IsUnmanaged(g) }

// Lost is the former name of [Timing.OwnerLostTimeout].
//
// Deprecated: Use [Timing.OwnerLostTimeout] instead.
func (t Timing) Lost() time.Duration { return t.OwnerLostTimeout() }

// PairGrace is the former name of [Timing.TwoNodeLeaderGrace].
//
// Deprecated: Use [Timing.TwoNodeLeaderGrace] instead.
func (t Timing) PairGrace() time.Duration { return t.TwoNodeLeaderGrace() }

// AddressLife is the former name of [Timing.AddressLifetime].
//
// Deprecated: Use [Timing.AddressLifetime] instead.
func (t Timing) AddressLife() time.Duration { return t.AddressLifetime() }

// Drains is the former name of [ResourceConfig.NeedsDrain].
//
// Deprecated: Use [ResourceConfig.NeedsDrain] instead.
func (r ResourceConfig) Drains() bool { return r.NeedsDrain() }

// Everywhere is the former name of [ResourceConfig.RunsEverywhere].
//
// Deprecated: Use [ResourceConfig.RunsEverywhere] instead.
func (r ResourceConfig) Everywhere() bool { return r.RunsEverywhere() }

// StoppedFor is the former name of [Config.StartDisabledBy].
//
// Deprecated: Use [Config.StartDisabledBy] instead.
func (c *Config) StoppedFor(g ids.Group) ids.Group { return c.StartDisabledBy(g) }

// Needed is the former name of [Config.GroupAndDependencies].
//
// Deprecated: Use [Config.GroupAndDependencies] instead.
func (c *Config) Needed(g ids.Group) iter.Seq[*GroupConfig] { return c.GroupAndDependencies(g) }

// Needs is the former name of [Config.RequiredReplicas].
//
// Deprecated: Use [Config.RequiredReplicas] instead.
func (c *Config) Needs(g *GroupConfig) iter.Seq[*ResourceConfig] { return c.RequiredReplicas(g) }

// Needs is the former name of [RequiredFormat].
//
// Deprecated: Use [RequiredFormat] instead.
func Needs(c *Config) (int, string) { return RequiredFormat(c) }

// MinPingEvery is the former name of [MinPingInterval].
//
// Deprecated: Use [MinPingInterval] instead.
const MinPingEvery = MinPingInterval

// MaxPingEvery is the former name of [MaxPingInterval].
//
// Deprecated: Use [MaxPingInterval] instead.
const MaxPingEvery = MaxPingInterval

// MaxDeep is the former name of [MaxDeepMonitors].
//
// Deprecated: Use [MaxDeepMonitors] instead.
const MaxDeep = MaxDeepMonitors

// MaxDepth is the former name of [MaxMonitorDepth].
//
// Deprecated: Use [MaxMonitorDepth] instead.
const MaxDepth = MaxMonitorDepth

// Against is the former name of [Claim.ConflictsWith].
//
// Deprecated: Use [Claim.ConflictsWith] instead.
func (c Claim) Against(o Claim) bool { return c.ConflictsWith(o) }

// Clash is the former name of [ConflictingClaim].
//
// Deprecated: Use [ConflictingClaim] instead.
func Clash(a *ResourceConfig, b *ResourceConfig) string { return ConflictingClaim(a, b) }

// Added is the former name of [AddedResource].
//
// Deprecated: Use [AddedResource] instead.
type Added = AddedResource

// AddedAs is the former name of [Group.FindAdded].
//
// Deprecated: Use [Group.FindAdded] instead.
func (g *Group) AddedAs(id ids.Resource) *AddedResource { return g.FindAdded(id) }

// Holds is the former name of [State.IsAttributeValid].
//
// Deprecated: Use [State.IsAttributeValid] instead.
func (s *State) Holds(a Attribute) bool { return s.IsAttributeValid(a) }

// NewBootOwns is the former name of [State.NewBootOwnsGroups].
//
// Deprecated: Use [State.NewBootOwnsGroups] instead.
func (s *State) NewBootOwns(f *Fence) bool { return s.NewBootOwnsGroups(f) }

// Suspended is the former name of [State.IsFenceSuspended].
//
// Deprecated: Use [State.IsFenceSuspended] instead.
func (s *State) Suspended(f *Fence) bool { return s.IsFenceSuspended(f) }

// NeedsWait is the former name of [State.NeedsFenceWait].
//
// Deprecated: Use [State.NeedsFenceWait] instead.
func (s *State) NeedsWait(f *Fence, a Attempt, boot ids.Boot) bool {
	return s.NeedsFenceWait(f, a, boot)
}

// MayRun is the former name of [State.CheckStartAllowed].
//
// Deprecated: Use [State.CheckStartAllowed] instead.
func (s *State) MayRun(g ids.Group) Result { return s.CheckStartAllowed(g) }

// Quarantine is the former name of [State.QuarantineReason].
//
// Deprecated: Use [State.QuarantineReason] instead.
func (s *State) Quarantine(n *Node) reason.Reason { return s.QuarantineReason(n) }

// MaxQuarantine is the former name of [MaxQuarantineCount].
//
// Deprecated: Use [MaxQuarantineCount] instead.
const MaxQuarantine = MaxQuarantineCount

// Unruly is the former name of [State.ExceedsFenceLimit].
//
// Deprecated: Use [State.ExceedsFenceLimit] instead.
func (s *State) Unruly(n ids.Node) (int, time.Duration, bool) { return s.ExceedsFenceLimit(n) }

// Declares is the former name of [Node.HasDeclaredWatchdog].
//
// Deprecated: Use [Node.HasDeclaredWatchdog] instead.
func (n *Node) Declares(w *Watchdog) bool { return n.HasDeclaredWatchdog(w) }

// Same is the former name of [Watchdog.SameSettings].
//
// Deprecated: Use [Watchdog.SameSettings] instead.
func (w *Watchdog) Same(o *Watchdog) bool { return w.SameSettings(o) }

// Admissible is the former name of [WhyInadmissible].
//
// Deprecated: Use [WhyInadmissible] instead.
func Admissible(s *State, f *Fence, ev Evidence) string { return WhyInadmissible(s, f, ev) }

// Copies is the former name of [ReplicationMode].
//
// Deprecated: Use [ReplicationMode] instead.
type Copies = ReplicationMode

// Behind is the former name of [OutOfSyncNode].
//
// Deprecated: Use [OutOfSyncNode] instead.
type Behind = OutOfSyncNode

// Lacks is the former name of [State.OutOfSyncResource].
//
// Deprecated: Use [State.OutOfSyncResource] instead.
func (s *State) Lacks(g *GroupConfig, n ids.Node) (ids.Resource, *OutOfSyncNode) {
	return s.OutOfSyncResource(g, n)
}

// Lacks is the former name of [Replica.OutOfSyncRecord].
//
// Deprecated: Use [Replica.OutOfSyncRecord] instead.
func (r *Replica) Lacks(n ids.Node) OutOfSyncNode { return r.OutOfSyncRecord(n) }

// Cost is the former name of [OutOfSyncNode.DescribeLoss].
//
// Deprecated: Use [OutOfSyncNode.DescribeLoss] instead.
func (b OutOfSyncNode) Cost() string { return b.DescribeLoss() }

// Loss is the former name of [State.DataLoss].
//
// Deprecated: Use [State.DataLoss] instead.
func (s *State) Loss(r ids.Resource, n ids.Node) (uint64, string) { return s.DataLoss(r, n) }

// Candidates is the former name of [State.PromotionCandidates].
//
// Deprecated: Use [State.PromotionCandidates] instead.
func (s *State) Candidates(g *GroupConfig, r ids.Resource) ([]ids.Node, []ids.Node) {
	return s.PromotionCandidates(g, r)
}

// Size is the former name of [FormatBytes].
//
// Deprecated: Use [FormatBytes] instead.
func Size(bytes int64) string { return FormatBytes(bytes) }

// Names is the former name of [JoinNodes].
//
// Deprecated: Use [JoinNodes] instead.
func Names(nodes []ids.Node) string { return JoinNodes(nodes) }

// Listed is the former name of [JoinResources].
//
// Deprecated: Use [JoinResources] instead.
func Listed(list []ResourceConfig) string { return JoinResources(list) }

// EndToken is the former name of [State.RevokeTokenCommand].
//
// Deprecated: Use [State.RevokeTokenCommand] instead.
func (s *State) EndToken(hash string, by string) Command { return s.RevokeTokenCommand(hash, by) }

// TokenEndedBy is the former name of [State.TokenRevokedBy].
//
// Deprecated: Use [State.TokenRevokedBy] instead.
func (s *State) TokenEndedBy(t Token) (string, bool) { return s.TokenRevokedBy(t) }

// EndedToken is the former name of [RevokedTokenReason].
//
// Deprecated: Use [RevokedTokenReason] instead.
func EndedToken(by string) reason.Reason { return RevokedTokenReason(by) }

// OpenTokens is the former name of [State.UsableTokens].
//
// Deprecated: Use [State.UsableTokens] instead.
func (s *State) OpenTokens(at int64) []Token { return s.UsableTokens(at) }

// Only is the former name of [AffectedGroup].
//
// Deprecated: Use [AffectedGroup] instead.
func Only(cmd Command) ids.Group { return AffectedGroup(cmd) }

// By is the former name of [WithIncarnation].
//
// Deprecated: Use [WithIncarnation] instead.
func By(inc ids.Incarnation, cmd Command) Command { return WithIncarnation(inc, cmd) }

// Shows is the former name of [State.ReflectsReport].
//
// Deprecated: Use [State.ReflectsReport] instead.
func (s *State) Shows(cmd Command, inc ids.Incarnation) bool { return s.ReflectsReport(cmd, inc) }

// Heard is the former name of [State.IsRedundantReport].
//
// Deprecated: Use [State.IsRedundantReport] instead.
func (s *State) Heard(cmd Command) bool { return s.IsRedundantReport(cmd) }

// PerGroup is the former name of [IsPerGroup].
//
// Deprecated: Use [IsPerGroup] instead.
func PerGroup(cmd Command) bool { return IsPerGroup(cmd) }

// Speaker is the former name of [State.Reporter].
//
// Deprecated: Use [State.Reporter] instead.
func (s *State) Speaker(cmd Command) ids.Node { return s.Reporter(cmd) }

// Cut is the former name of [PowerCut].
//
// Deprecated: Use [PowerCut] instead.
type Cut = PowerCut

// Cuts is the former name of [State.ProvesPowerCut].
//
// Deprecated: Use [State.ProvesPowerCut] instead.
func (s *State) Cuts(f *Fence, a Attempt) bool { return s.ProvesPowerCut(f, a) }

// Cut is the former name of [Node.LastPowerCut].
//
// Deprecated: Use [Node.LastPowerCut] instead.
func (n *Node) Cut(device string) *PowerCut { return n.LastPowerCut(device) }

// DrillFails is the former name of [Fence.DrillFailed].
//
// Deprecated: Use [Fence.DrillFailed] instead.
func (f *Fence) DrillFails() bool { return f.DrillFailed() }

// Dark is the former name of [Fence.PoweredOffDevices].
//
// Deprecated: Use [Fence.PoweredOffDevices] instead.
func (f *Fence) Dark() []string { return f.PoweredOffDevices() }

// Back is the former name of [State.HasBootedSincePowerOff].
//
// Deprecated: Use [State.HasBootedSincePowerOff] instead.
func (s *State) Back(f *Fence) bool { return s.HasBootedSincePowerOff(f) }

// Off is the former name of [State.IsPoweredOff].
//
// Deprecated: Use [State.IsPoweredOff] instead.
func (s *State) Off(n *Node) bool { return s.IsPoweredOff(n) }

// Mounts is the former name of [Group.MayHaveMounted].
//
// Deprecated: Use [Group.MayHaveMounted] instead.
func (g *Group) Mounts(d Disk) bool { return g.MayHaveMounted(d) }

// Claimed is the former name of [Group.ClaimedDisk].
//
// Deprecated: Use [Group.ClaimedDisk] instead.
func (g *Group) Claimed(d Disk) *Disk { return g.ClaimedDisk(d) }

// DiskKept is the former name of [State.DiskWaitReason].
//
// Deprecated: Use [State.DiskWaitReason] instead.
func (s *State) DiskKept(g *Group) reason.Reason { return s.DiskWaitReason(g) }

// Done is the former name of [AppliedCommand].
//
// Deprecated: Use [AppliedCommand] instead.
type Done = AppliedCommand

// MaxDone is the former name of [MaxAppliedCommands].
//
// Deprecated: Use [MaxAppliedCommands] instead.
const MaxDone = MaxAppliedCommands

// DoneAt is the former name of [State.IndexOfCommand].
//
// Deprecated: Use [State.IndexOfCommand] instead.
func (s *State) DoneAt(id string) uint64 { return s.IndexOfCommand(id) }

// Ending is the former name of [PendingExpiry].
//
// Deprecated: Use [PendingExpiry] instead.
type Ending = PendingExpiry

// Endings is the former name of [State.PendingExpiries].
//
// Deprecated: Use [State.PendingExpiries] instead.
func (s *State) Endings() []PendingExpiry { return s.PendingExpiries() }

// Proof is the former name of [ConfirmationReason].
//
// Deprecated: Use [ConfirmationReason] instead.
func Proof(f *Fence) reason.Reason { return ConfirmationReason(f) }

// Fate is the former name of [Evidence.DescribeOutcome].
//
// Deprecated: Use [Evidence.DescribeOutcome] instead.
func (ev *Evidence) Fate() string { return ev.DescribeOutcome() }

// LitSince is the former name of [State.MayBePoweredOnSince].
//
// Deprecated: Use [State.MayBePoweredOnSince] instead.
func (s *State) LitSince(n ids.Node, off Attempt) bool { return s.MayBePoweredOnSince(n, off) }

// Within is the former name of [MaxReadingGap].
//
// Deprecated: Use [MaxReadingGap] instead.
func Within(parts []Attempt) time.Duration { return MaxReadingGap(parts) }

// Parts is the former name of [Fence.OffProofsForLevel].
//
// Deprecated: Use [Fence.OffProofsForLevel] instead.
func (f *Fence) Parts(attempt int) []Attempt { return f.OffProofsForLevel(attempt) }

// Stale is the former name of [State.DeviceWithStaleOffReading].
//
// Deprecated: Use [State.DeviceWithStaleOffReading] instead.
func (s *State) Stale(f *Fence, attempt int) string { return s.DeviceWithStaleOffReading(f, attempt) }

// Proves is the former name of [Fence.ProvesOff].
//
// Deprecated: Use [Fence.ProvesOff] instead.
func (f *Fence) Proves(a Attempt) bool { return f.ProvesOff(a) }

// HasParts is the former name of [Fence.HasOtherDevicesInLevel].
//
// Deprecated: Use [Fence.HasOtherDevicesInLevel] instead.
func (f *Fence) HasParts(device string) bool { return f.HasOtherDevicesInLevel(device) }

// Fall is the former name of [Crash].
//
// Deprecated: Use [Crash] instead.
type Fall = Crash

// Oldest is the former name of [State.OldestCompatibleVersion].
//
// Deprecated: Use [State.OldestCompatibleVersion] instead.
func (s *State) Oldest() string { return s.OldestCompatibleVersion() }

// Declare is the former name of [VersionWithFormat].
//
// Deprecated: Use [VersionWithFormat] instead.
func Declare(version string) string { return VersionWithFormat(version) }

// Declared is the former name of [SplitVersion].
//
// Deprecated: Use [SplitVersion] instead.
func Declared(version string) (string, int) { return SplitVersion(version) }

// Knows is the former name of [State.FormatEnabled].
//
// Deprecated: Use [State.FormatEnabled] instead.
func (s *State) Knows(format int) bool { return s.FormatEnabled(format) }

// Knows is the former name of [Node.SupportsFormat].
//
// Deprecated: Use [Node.SupportsFormat] instead.
func (n *Node) Knows(format int) bool { return n.SupportsFormat(format) }

// Older is the former name of [State.DescribeOlderNodes].
//
// Deprecated: Use [State.DescribeOlderNodes] instead.
func (s *State) Older(format int) string { return s.DescribeOlderNodes(format) }

// TooNew is the former name of [State.FormatNotEnabledReason].
//
// Deprecated: Use [State.FormatNotEnabledReason] instead.
func (s *State) TooNew(what string, format int) reason.Reason {
	return s.FormatNotEnabledReason(what, format)
}

// Product is the former name of [Node.ProductVersion].
//
// Deprecated: Use [Node.ProductVersion] instead.
func (n *Node) Product() string { return n.ProductVersion() }

// Incomplete is the former name of [State.AwaitsResourceRelease].
//
// Deprecated: Use [State.AwaitsResourceRelease] instead.
func (s *State) Incomplete(g *Group, reserved Reserved) bool {
	return s.AwaitsResourceRelease(g, reserved)
}

// Goes is the former name of [ResourcesToStop].
//
// Deprecated: Use [ResourcesToStop] instead.
func Goes(old []ResourceConfig, now []ResourceConfig) []ResourceConfig {
	return ResourcesToStop(old, now)
}

// Restarts is the former name of [ResourcesToRestart].
//
// Deprecated: Use [ResourcesToRestart] instead.
func Restarts(old []ResourceConfig, now []ResourceConfig, parallel bool) []ResourceConfig {
	return ResourcesToRestart(old, now, parallel)
}

// Text is the former name of [State.FindRevision].
//
// Deprecated: Use [State.FindRevision] instead.
func (s *State) Text(revision uint64) (Revision, bool) { return s.FindRevision(revision) }

// BackTo is the former name of [RollbackOperatorLabel].
//
// Deprecated: Use [RollbackOperatorLabel] instead.
func BackTo(operator string, revision uint64) string {
	return RollbackOperatorLabel(operator, revision)
}

// WentBack is the former name of [Revision.IsRollback].
//
// Deprecated: Use [Revision.IsRollback] instead.
func (r *Revision) WentBack() bool { return r.IsRollback() }

// Lapses is the former name of [ResourceConfig.ExpiresAfter].
//
// Deprecated: Use [ResourceConfig.Proof] instead.
func (r ResourceConfig) Lapses() (time.Duration, bool) { return r.ExpiresAfter() }

// Lapses is the former name of [Group.ExpiresAfter].
//
// Deprecated: Use [Group.Proof] instead.
func (g *Group) Lapses() (time.Duration, bool) { return g.ExpiresAfter() }

// Lapses is the former name of [GroupConfig.ExpiresAfter].
//
// Deprecated: Use [GroupConfig.Proof] instead.
func (g *GroupConfig) Lapses() (time.Duration, bool) { return g.ExpiresAfter() }

// Life is the former name of [ResourceConfig.RenewalLifetime].
//
// Deprecated: Use [ResourceConfig.RenewalLifetime] instead.
func (r ResourceConfig) Life() time.Duration { return r.RenewalLifetime() }

// Expiring is the former name of [Group.DescribeExpiring].
//
// Deprecated: Use [Group.DescribeExpiring] instead.
func (g *Group) Expiring() string { return g.DescribeExpiring() }

// LapseSum is the former name of [Group.LapseFormula].
//
// Deprecated: Use [Group.LapseFormula] instead.
func (g *Group) LapseSum() string { return g.LapseFormula() }

// BoundSum is the former name of [Fence.BoundFormula].
//
// Deprecated: Use [Fence.BoundFormula] instead.
func (f *Fence) BoundSum() string { return f.BoundFormula() }

// OnlyLapses is the former name of [State.OwnsOnlyExpiringGroups].
//
// Deprecated: Use [State.OwnsOnlyExpiringGroups] instead.
func (s *State) OnlyLapses(n ids.Node, b ids.Boot) bool { return s.OwnsOnlyExpiringGroups(n, b) }

// Left is the former name of [Eviction].
//
// Deprecated: Use [Eviction] instead.
type Left = Eviction

// LeftMemory is the former name of [EvictionRetention].
//
// Deprecated: Use [EvictionRetention] instead.
const LeftMemory = EvictionRetention

// LeftOf is the former name of [Group.EvictionFrom].
//
// Deprecated: Use [Group.EvictionFrom] instead.
func (g *Group) LeftOf(n ids.Node) *Eviction { return g.EvictionFrom(n) }

// News is the former name of [Event].
//
// Deprecated: Use [Event] instead.
type News = Event

// Tell is the former name of [EventFor].
//
// Deprecated: Use [EventFor] instead.
func Tell(s *State, index uint64, cmd Command, r Result) Event { return EventFor(s, index, cmd, r) }

// What is the former name of [DescribeCommand].
//
// Deprecated: Use [DescribeCommand] instead.
func What(cmd Command) string { return DescribeCommand(cmd) }

// Planned is the former name of [DescribePlanned].
//
// Deprecated: Use [DescribePlanned] instead.
func Planned(cmd Command) string { return DescribePlanned(cmd) }

// Into is the former name of [Other.DecodeOptions].
//
// Deprecated: Use [Other.DecodeOptions] instead.
func (o *Other) Into(options any) error { return o.DecodeOptions(options) }

// Runs is the former name of [State.IsRunning].
//
// Deprecated: Use [State.IsRunning] instead.
func (s *State) Runs(g *Group) bool { return s.IsRunning(g) }

// Crosses is the former name of [State.DescribePowerConflict].
//
// Deprecated: Use [State.DescribePowerConflict] instead.
func (s *State) Crosses(n ids.Node, op fencing.Op) string { return s.DescribePowerConflict(n, op) }

// MayStrike is the former name of [Attempt.MayStillPowerOff].
//
// Deprecated: Use [Attempt.MayStillPowerOff] instead.
func (a Attempt) MayStrike() bool { return a.MayStillPowerOff() }

// PendingPower is the former name of [State.HasPendingPowerOff].
//
// Deprecated: Use [State.HasPendingPowerOff] instead.
func (s *State) PendingPower(n ids.Node) bool { return s.HasPendingPowerOff(n) }

// StruckLate is the former name of [State.LatePowerOff].
//
// Deprecated: Use [State.LatePowerOff] instead.
func (s *State) StruckLate(f *Fence) *Attempt { return s.LatePowerOff(f) }

// Keeps is the former name of [Reserved.ConflictReason].
//
// Deprecated: Use [Reserved.ConflictReason] instead.
func (r Reserved) Keeps(s *State, g ids.Group, res *ResourceConfig) reason.Reason {
	return r.ConflictReason(s, g, res)
}

// LogKinds is the former name of [RequiredLogKinds].
//
// Deprecated: Use [RequiredLogKinds] instead.
func LogKinds(format int) int { return RequiredLogKinds(format) }

// Changes is the former name of [DescribeChanges].
//
// Deprecated: Use [DescribeChanges] instead.
func Changes(old *Config, c *Config) []string { return DescribeChanges(old, c) }

// Changes is the former name of [State.DescribeChanges].
//
// Deprecated: Use [State.DescribeChanges] instead.
func (s *State) Changes(c *Config) []string { return s.DescribeChanges(c) }

// ClaimUUID is the former name of [FilesystemUUIDClaim].
//
// Deprecated: Use [FilesystemUUIDClaim] instead.
func ClaimUUID(uuid string) Claim { return FilesystemUUIDClaim(uuid) }

// ClaimExport is the former name of [ExportClaim].
//
// Deprecated: Use [ExportClaim] instead.
func ClaimExport(server string, dir string, ro bool) Claim { return ExportClaim(server, dir, ro) }

// ClaimDRBD is the former name of [DRBDClaim].
//
// Deprecated: Use [DRBDClaim] instead.
func ClaimDRBD(name string) Claim { return DRBDClaim(name) }

// Copy is the former name of [State.LatestReplicaReport].
//
// Deprecated: Use [State.LatestReplicaReport] instead.
func (s *State) Copy(r ids.Resource, n ids.Node) *Copy { return s.LatestReplicaReport(r, n) }

// Unsettled is the former name of [State.IsAttemptUnsettled].
//
// Deprecated: Use [State.IsAttemptUnsettled] instead.
func (s *State) Unsettled(a Attempt) bool { return s.IsAttemptUnsettled(a) }

// NextFormat is the former name of [State.AvailableFormatUpgrade].
//
// Deprecated: Use [State.AvailableFormatUpgrade] instead.
func (s *State) NextFormat() int { return s.AvailableFormatUpgrade() }

// LeasesByRounds is the former name of [State.GrantsLeasesByRounds].
//
// Deprecated: Use [State.GrantsLeasesByRounds] instead.
func (s *State) LeasesByRounds() bool { return s.GrantsLeasesByRounds() }

// Open is the former name of [Fence.IsOpen].
//
// Deprecated: Use [Fence.IsOpen] instead.
func (f *Fence) Open() bool { return f.IsOpen() }

// Ban is the former name of [Group.BanFrom].
//
// Deprecated: Use [Group.BanFrom] instead.
func (g *Group) Ban(n ids.Node) *Ban { return g.BanFrom(n) }

// Alert is the former name of [Config.AlertTarget].
//
// Deprecated: Use [Config.AlertTarget] instead.
func (c *Config) Alert(id string) *AlertTarget { return c.AlertTarget(id) }

// Full is the former name of [Alerts.IsFullOfPending].
//
// Deprecated: Use [Alerts.IsFullOfPending] instead.
func (a *Alerts) Full() bool { return a.IsFullOfPending() }

// Newest is the former name of [KeyRing.NewestKeyID].
//
// Deprecated: Use [KeyRing.NewestKeyID] instead.
func (r *KeyRing) Newest() uint32 { return r.NewestKeyID() }

// Options is the former name of [FenceDevice.OptionsKey].
//
// Deprecated: Use [FenceDevice.OptionsKey] instead.
func (d FenceDevice) Options() string { return d.OptionsKey() }

// Parameters is the former name of [ResourceConfig.DefiningFields].
//
// Deprecated: Use [ResourceConfig.DefiningFields] instead.
func (r ResourceConfig) Parameters() ResourceConfig { return r.DefiningFields() }

// Lifetime is the former name of [ResourceConfig.RenewalLifetime].
//
// Deprecated: Use [ResourceConfig.RenewalLifetime] instead.
func (r ResourceConfig) Lifetime() time.Duration { return r.RenewalLifetime() }

// KeepsIncidents is the former name of [AlertTarget.TracksOpenIncidents].
//
// Deprecated: Use [AlertTarget.TracksOpenIncidents] instead.
func (t *AlertTarget) KeepsIncidents() bool { return t.TracksOpenIncidents() }

// Admissible is the former name of [Watchdog.IsAdmissibleEvidence].
//
// Deprecated: Use [Watchdog.IsAdmissibleEvidence] instead.
func (w *Watchdog) Admissible(acceptAny bool) (bool, []reason.Code) {
	return w.IsAdmissibleEvidence(acceptAny)
}

// ExpiresAfter returns the lifetime of the resource's proof, and whether that proof is anything but fencing.
//
// Deprecated: Use [ResourceConfig.Proof] instead.
func (r ResourceConfig) ExpiresAfter() (lifetime time.Duration, ok bool) {
	proof := r.Proof()
	return proof.Lifetime, !proof.NeedsFencing()
}

// ExpiresAfter returns the lifetime of the group's proof, and whether that proof is anything but fencing.
//
// Deprecated: Use [Group.Proof] instead.
func (g *Group) ExpiresAfter() (lifetime time.Duration, ok bool) {
	proof := g.Proof()
	return proof.Lifetime, !proof.NeedsFencing()
}

// ExpiresAfter returns the lifetime of the group's proof, and whether that proof is anything but fencing.
//
// Deprecated: Use [GroupConfig.Proof] instead.
func (g *GroupConfig) ExpiresAfter() (lifetime time.Duration, ok bool) {
	proof := g.Proof()
	return proof.Lifetime, !proof.NeedsFencing()
}
