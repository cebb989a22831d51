package cluster

import (
	"context"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
)

// Ask is the former name of [CallFunc].
//
// Deprecated: Use [CallFunc] instead.
type Ask = CallFunc

// AskLeader is the former name of [CallLeader].
//
// Deprecated: Use [CallLeader] instead.
func AskLeader(ctx context.Context, c Cluster, call CallFunc, method string, body []byte) ([]byte, ids.Node, error) {
	return CallLeader(ctx, c, call, method, body)
}

// AskAll is the former name of [CallAll].
//
// Deprecated: Use [CallAll] instead.
func AskAll(ctx context.Context, nodes []ids.Node, call CallFunc, method string, body []byte) []Reply {
	return CallAll(ctx, nodes, call, method, body)
}

// Others is the former name of [AnnouncedNodesExcept].
//
// Deprecated: Use [AnnouncedNodesExcept] instead.
func Others(s state.State, except ...ids.Node) []ids.Node { return AnnouncedNodesExcept(s, except...) }

// Answer is the former name of [CallHandler].
//
// Deprecated: Use [CallHandler] instead.
type Answer = CallHandler

// Calls is the former name of [CallMux].
//
// Deprecated: Use [CallMux] instead.
type Calls = CallMux

// On is the former name of [CallMux.Handle].
//
// Deprecated: Use [CallMux.Handle] instead.
func (t CallMux) On(method string, f CallHandler) { t.Handle(method, f) }

// Answer is the former name of [CallMux.Dispatch].
//
// Deprecated: Use [CallMux.Dispatch] instead.
func (t CallMux) Answer(ctx context.Context, from ids.Node, method string, body []byte) ([]byte, error) {
	return t.Dispatch(ctx, from, method, body)
}

// Entry is the former name of [NewEntry].
//
// Deprecated: Use [NewEntry] instead.
func Entry(s state.State, at int64, id string, cmd state.Command) state.Entry {
	return NewEntry(s, at, id, cmd)
}

// When is the former name of [RunLoop].
//
// Deprecated: Use [RunLoop] instead.
func When(ctx context.Context, wake <-chan struct{}, do func(first bool) time.Duration) error {
	return RunLoop(ctx, wake, do)
}

// Poke is the former name of [Wake].
//
// Deprecated: Use [Wake] instead.
func Poke(wake chan<- struct{}) { Wake(wake) }

// Unanswered is the former name of [ProposalError].
//
// Deprecated: Use [ProposalError] instead.
func Unanswered(err error) *control.Error { return ProposalError(err) }

// IsAnswer is the former name of [IsRemoteError].
//
// Deprecated: Use [IsRemoteError] instead.
func IsAnswer(err error) bool { return IsRemoteError(err) }

// Kernels is the former name of [KernelProber].
//
// Deprecated: Use [KernelProber] instead.
type Kernels = KernelProber

// KernelOptions is the former name of [KernelProberOptions].
//
// Deprecated: Use [KernelProberOptions] instead.
type KernelOptions = KernelProberOptions

// NewKernels is the former name of [NewKernelProber].
//
// Deprecated: Use [NewKernelProber] instead.
func NewKernels(o KernelProberOptions) *KernelProber { return NewKernelProber(o) }

// Refuse is the former name of [KernelProber.IsRefusingConnections].
//
// Deprecated: Use [KernelProber.IsRefusingConnections] instead.
func (k *KernelProber) Refuse(n ids.Node) bool { return k.IsRefusingConnections(n) }

// Follow is the former name of [KernelProber.Run].
//
// Deprecated: Use [KernelProber.Run] instead.
func (k *KernelProber) Follow(ctx context.Context) error { return k.Run(ctx) }

// Life is the former name of [Lifecycle].
//
// Deprecated: Use [Lifecycle] instead.
type Life = Lifecycle

// NewLife is the former name of [NewLifecycle].
//
// Deprecated: Use [NewLifecycle] instead.
func NewLife(fatal func(error)) *Lifecycle { return NewLifecycle(fatal) }

// Run is the former name of [Lifecycle.Go].
//
// Deprecated: Use [Lifecycle.Go] instead.
func (l *Lifecycle) Run(name string, f func(ctx context.Context) error) { l.Go(name, f) }

// OnEnd is the former name of [Lifecycle.OnStop].
//
// Deprecated: Use [Lifecycle.OnStop] instead.
func (l *Lifecycle) OnEnd(name string, f func() error) { l.OnStop(name, f) }

// End is the former name of [Lifecycle.Stop].
//
// Deprecated: Use [Lifecycle.Stop] instead.
func (l *Lifecycle) End() error { return l.Stop() }

// At is the former name of [Past.LastEntryTime].
//
// Deprecated: Use [Past.LastEntryTime] instead.
func (p *Past) At() time.Time { return p.LastEntryTime() }

// Quieter is the former name of [WarnFilter].
//
// Deprecated: Use [WarnFilter] instead.
type Quieter = WarnFilter

// Replica is the former name of [StateMachine].
//
// Deprecated: Use [StateMachine] instead.
type Replica = StateMachine

// Try is the former name of [StateMachine.Precheck].
//
// Deprecated: Use [StateMachine.Precheck] instead.
func (r *StateMachine) Try(data []byte) (func(), error) { return r.Precheck(data) }

// Succession is the former name of [EarlyElection].
//
// Deprecated: Use [EarlyElection] instead.
type Succession = EarlyElection

// Answering is the former name of [EarlyElection.AddPresumedResponsive].
//
// Deprecated: Use [EarlyElection.AddPresumedResponsive] instead.
func (s *EarlyElection) Answering(list []ids.Node) []ids.Node { return s.AddPresumedResponsive(list) }

// Heard is the former name of [EarlyElection.ObserveHeartbeat].
//
// Deprecated: Use [EarlyElection.ObserveHeartbeat] instead.
func (s *EarlyElection) Heard(b heartbeat.Beat) { s.ObserveHeartbeat(b) }

// Look is the former name of [EarlyElection.MaybeCampaign].
//
// Deprecated: Use [EarlyElection.MaybeCampaign] instead.
func (s *EarlyElection) Look() { s.MaybeCampaign() }

// Refusal is the former name of [RefusalError].
//
// Deprecated: Use [RefusalError] instead.
func Refusal(r reason.Reason) *control.Error { return RefusalError(r) }

// NoLeader is the former name of [NoLeaderError].
//
// Deprecated: Use [NoLeaderError] instead.
func NoLeader() *control.Error { return NoLeaderError() }

// FromRemote is the former name of [DecodeRemoteError].
//
// Deprecated: Use [DecodeRemoteError] instead.
func FromRemote(re *mesh.RemoteError) error { return DecodeRemoteError(re) }

// ToRemote is the former name of [EncodeRemoteError].
//
// Deprecated: Use [EncodeRemoteError] instead.
func ToRemote(err error) error { return EncodeRemoteError(err) }

// Register is the former name of [Network.RegisterHandlers].
//
// Deprecated: Use [Network.RegisterHandlers] instead.
func (n *Network) Register(calls CallMux, deliver func(from ids.Node, msg []byte) error) {
	n.RegisterHandlers(calls, deliver)
}
