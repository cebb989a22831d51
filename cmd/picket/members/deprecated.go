package members

import (
	"context"
	"net/netip"
	"time"

	"github.com/picket-ha/picket/cmd/picket/config"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat/wire"
)

// Authority is the former name of [CAManager].
//
// Deprecated: Use [CAManager] instead.
type Authority = CAManager

// Certificate is the former name of [CertManager].
//
// Deprecated: Use [CertManager] instead.
type Certificate = CertManager

// Keys is the former name of [KeyManager].
//
// Deprecated: Use [KeyManager] instead.
type Keys = KeyManager

// Standing is the former name of [RemovalDetector].
//
// Deprecated: Use [RemovalDetector] instead.
type Standing = RemovalDetector

// Votes is the former name of [VoteGuard].
//
// Deprecated: Use [VoteGuard] instead.
type Votes = VoteGuard

// Strangers is the former name of [ForeignHostTracker].
//
// Deprecated: Use [ForeignHostTracker] instead.
type Strangers = ForeignHostTracker

// NewStrangers is the former name of [NewForeignHostTracker].
//
// Deprecated: Use [NewForeignHostTracker] instead.
func NewStrangers(self ids.Node, emitEvent func(reason.Reason)) *ForeignHostTracker {
	return NewForeignHostTracker(self, emitEvent)
}

// Heard is the former name of [ForeignHostTracker.RecordTraffic].
//
// Deprecated: Use [ForeignHostTracker.RecordTraffic] instead.
func (t *ForeignHostTracker) Heard(addr netip.Addr, via string) { t.RecordTraffic(addr, via) }

// Join is the former name of [Admission.HandleJoin].
//
// Deprecated: Use [Admission.HandleJoin] instead.
func (adm *Admission) Join(ctx context.Context, remote netip.AddrPort, body []byte) ([]byte, error) {
	return adm.HandleJoin(ctx, remote, body)
}

// Found is the former name of [Admission.BootstrapCluster].
//
// Deprecated: Use [Admission.BootstrapCluster] instead.
func (adm *Admission) Found(ctx context.Context) error { return adm.BootstrapCluster(ctx) }

// Founded is the former name of [Admission.WaitBootstrapped].
//
// Deprecated: Use [Admission.WaitBootstrapped] instead.
func (adm *Admission) Founded(ctx context.Context) bool { return adm.WaitBootstrapped(ctx) }

// Changed is the former name of [CAManager.NotifyStateChanged].
//
// Deprecated: Use [CAManager.NotifyStateChanged] instead.
func (a *CAManager) Changed() { a.NotifyStateChanged() }

// Follow is the former name of [CAManager.Run].
//
// Deprecated: Use [CAManager.Run] instead.
func (a *CAManager) Follow(ctx context.Context) error { return a.Run(ctx) }

// CertificateEvery is the former name of [CertCheckInterval].
//
// Deprecated: Use [CertCheckInterval] instead.
const CertificateEvery = CertCheckInterval

// ClockLimit is the former name of [MaxClockSkew].
//
// Deprecated: Use [MaxClockSkew] instead.
const ClockLimit = MaxClockSkew

// Follow is the former name of [CertManager.Run].
//
// Deprecated: Use [CertManager.Run] instead.
func (cm *CertManager) Follow(ctx context.Context, interval time.Duration) error {
	return cm.Run(ctx, interval)
}

// Skewed is the former name of [ClockSkewConditions].
//
// Deprecated: Use [ClockSkewConditions] instead.
func Skewed(node ids.Node, skew time.Duration) []plan.Condition {
	return ClockSkewConditions(node, skew)
}

// JoinBySteps is the former name of [JoinWithHook].
//
// Deprecated: Use [JoinWithHook] instead.
func JoinBySteps(ctx context.Context, o config.JoinOptions, afterStep func(string)) (config.JoinResult, error) {
	return JoinWithHook(ctx, o, afterStep)
}

// Changed is the former name of [KeyManager.NotifyStateChanged].
//
// Deprecated: Use [KeyManager.NotifyStateChanged] instead.
func (ks *KeyManager) Changed() { ks.NotifyStateChanged() }

// Follow is the former name of [KeyManager.Run].
//
// Deprecated: Use [KeyManager.Run] instead.
func (ks *KeyManager) Follow(ctx context.Context, queryHeldKeys func(context.Context) map[ids.Node]HeldKeys) error {
	return ks.Run(ctx, queryHeldKeys)
}

// Follow is the former name of [Locator.Run].
//
// Deprecated: Use [Locator.Run] instead.
func (l *Locator) Follow(ctx context.Context) error { return l.Run(ctx) }

// ForgetJoin is the former name of [RemovePendingJoin].
//
// Deprecated: Use [RemovePendingJoin] instead.
func ForgetJoin(stateDir string) error { return RemovePendingJoin(stateDir) }

// Open is the former name of [Peers.AttachLog].
//
// Deprecated: Use [Peers.AttachLog] instead.
func (ps *Peers) Open(l PeersLog) { ps.AttachLog(l) }

// Known is the former name of [Peers.Saved].
//
// Deprecated: Use [Peers.Saved] instead.
func (ps *Peers) Known() []Peer { return ps.Saved() }

// Knows is the former name of [Peers.MayConnectWithKnownKey].
//
// Deprecated: Use [Peers.MayConnectWithKnownKey] instead.
func (ps *Peers) Knows(name ids.Node, keyHash string) bool {
	return ps.MayConnectWithKnownKey(name, keyHash)
}

// Member is the former name of [MembershipCurrent].
//
// Deprecated: Use [MembershipCurrent] instead.
const Member = MembershipCurrent

// Removed is the former name of [MembershipRemoved].
//
// Deprecated: Use [MembershipRemoved] instead.
const Removed = MembershipRemoved

// Replaced is the former name of [MembershipReplaced].
//
// Deprecated: Use [MembershipReplaced] instead.
const Replaced = MembershipReplaced

// Unknown is the former name of [MembershipUnknown].
//
// Deprecated: Use [MembershipUnknown] instead.
const Unknown = MembershipUnknown

// AskStanding is the former name of [QueryMembership].
//
// Deprecated: Use [QueryMembership] instead.
func AskStanding(ctx context.Context, id *pki.Identity, dir string, conf config.Node, others []Peer) string {
	return QueryMembership(ctx, id, dir, conf, others)
}

// Follow is the former name of [RemovalDetector.Run].
//
// Deprecated: Use [RemovalDetector.Run] instead.
func (rd *RemovalDetector) Follow(ctx context.Context) error { return rd.Run(ctx) }

// MayRelink is the former name of [CheckLinkChange].
//
// Deprecated: Use [CheckLinkChange] instead.
func MayRelink(s state.State, self ids.Node, links []state.LinkAddr) error {
	return CheckLinkChange(s, self, links)
}

// RenewUnits is the former name of [UpdateSystemdUnits].
//
// Deprecated: Use [UpdateSystemdUnits] instead.
func RenewUnits(ctx context.Context, installed bool) ([]string, error) {
	return UpdateSystemdUnits(ctx, installed)
}

// Await is the former name of [VoteGuard.VerifyStoreAndAllowVoting].
//
// Deprecated: Use [VoteGuard.VerifyStoreAndAllowVoting] instead.
func (vg *VoteGuard) Await(ctx context.Context) error { return vg.VerifyStoreAndAllowVoting(ctx) }

// EndShadow is the former name of [RemoveShadowNode].
//
// Deprecated: Use [RemoveShadowNode] instead.
func EndShadow(ctx context.Context, p config.Paths) ([]string, error) {
	return RemoveShadowNode(ctx, p)
}

// WireKeys is the former name of [ToWireKeys].
//
// Deprecated: Use [ToWireKeys] instead.
func WireKeys(r pki.Ring) []wire.Key { return ToWireKeys(r) }

// MissingLinks is the former name of [ExplainUnusableLinks].
//
// Deprecated: Use [ExplainUnusableLinks] instead.
func MissingLinks(links []config.Link) []string { return ExplainUnusableLinks(links) }

// ForNextStart is the former name of [Peers.PeersToSave].
//
// Deprecated: Use [Peers.PeersToSave] instead.
func (ps *Peers) ForNextStart() ([]Peer, bool) { return ps.PeersToSave() }

// Admits is the former name of [Peers.MayConnect].
//
// Deprecated: Use [Peers.MayConnect] instead.
func (ps *Peers) Admits(name ids.Node, keyHash string) bool { return ps.MayConnect(name, keyHash) }

// StartWitness is the former name of [StartWitnessUnit].
//
// Deprecated: Use [StartWitnessUnit] instead.
func StartWitness(ctx context.Context) ([]string, error) { return StartWitnessUnit(ctx) }

// Voters is the former name of [VoteGuard.OtherVoters].
//
// Deprecated: Use [VoteGuard.OtherVoters] instead.
func (vg *VoteGuard) Voters() []ids.Node { return vg.OtherVoters() }
