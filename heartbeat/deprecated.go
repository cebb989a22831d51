package heartbeat

import (
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// Heard is the former name of [Detector.RecordBeat].
//
// Deprecated: Use [Detector.RecordBeat] instead.
func (d *Detector) Heard(now time.Duration, iface string, b Beat) bool {
	return d.RecordBeat(now, iface, b)
}

// Carrier is the former name of [Detector.SetCarrier].
//
// Deprecated: Use [Detector.SetCarrier] instead.
func (d *Detector) Carrier(now time.Duration, iface string, up bool) { d.SetCarrier(now, iface, up) }

// Late is the former name of [Detector.DiscountStall].
//
// Deprecated: Use [Detector.DiscountStall] instead.
func (d *Detector) Late(now time.Duration, stall time.Duration) { d.DiscountStall(now, stall) }

// Next is the former name of [Detector.NextDeadline].
//
// Deprecated: Use [Detector.NextDeadline] instead.
func (d *Detector) Next(now time.Duration) time.Duration { return d.NextDeadline(now) }

// Change is the former name of [Damper.RecordChange].
//
// Deprecated: Use [Damper.RecordChange] instead.
func (d *Damper) Change(now time.Duration, p Path) (bool, bool) { return d.RecordChange(now, p) }

// Settled is the former name of [Damper.PopSettled].
//
// Deprecated: Use [Damper.PopSettled] instead.
func (d *Damper) Settled(now time.Duration) []Path { return d.PopSettled(now) }

// Flapping is the former name of [Damper.IsFlapping].
//
// Deprecated: Use [Damper.IsFlapping] instead.
func (d *Damper) Flapping(p Path) bool { return d.IsFlapping(p) }

// SetBack is the former name of [RolledBack].
//
// Deprecated: Use [RolledBack] instead.
const SetBack = RolledBack

// Judge is the former name of [ReplayFilter].
//
// Deprecated: Use [ReplayFilter] instead.
type Judge = ReplayFilter

// NewJudge is the former name of [NewReplayFilter].
//
// Deprecated: Use [NewReplayFilter] instead.
func NewJudge(session uint64, interval time.Duration, window time.Duration) *ReplayFilter {
	return NewReplayFilter(session, interval, window)
}

// Keep is the former name of [ReplayFilter.SetPeers].
//
// Deprecated: Use [ReplayFilter.SetPeers] instead.
func (f *ReplayFilter) Keep(peers []ids.Node) { f.SetPeers(peers) }

// Echo is the former name of [ReplayFilter.NextEchoSession].
//
// Deprecated: Use [ReplayFilter.NextEchoSession] instead.
func (f *ReplayFilter) Echo(now time.Duration, peer ids.Node) uint64 {
	return f.NextEchoSession(now, peer)
}

// Heard is the former name of [ReplayFilter.HighestAcceptedSeq].
//
// Deprecated: Use [ReplayFilter.HighestAcceptedSeq] instead.
func (f *ReplayFilter) Heard(peer ids.Node, session uint64) uint64 {
	return f.HighestAcceptedSeq(peer, session)
}

// Diagnose is the former name of [DiagnoseLink].
//
// Deprecated: Use [DiagnoseLink] instead.
func Diagnose(f LinkFacts) (reason.Reason, bool) { return DiagnoseLink(f) }
