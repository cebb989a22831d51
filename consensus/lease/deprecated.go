package lease

import (
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// Bound is the former name of [WatchdogBound].
//
// Deprecated: Use [WatchdogBound] instead.
func Bound(longest time.Duration, drain time.Duration, held bool) time.Duration {
	return WatchdogBound(longest, drain, held)
}

// Sum is the former name of [WatchdogBoundFormula].
//
// Deprecated: Use [WatchdogBoundFormula] instead.
func Sum(longest time.Duration, drain time.Duration, held bool) string {
	return WatchdogBoundFormula(longest, drain, held)
}

// Off is the former name of [ModeOff].
//
// Deprecated: Use [ModeOff] instead.
const Off = ModeOff

// Free is the former name of [ModeFree].
//
// Deprecated: Use [ModeFree] instead.
const Free = ModeFree

// Granted is the former name of [ModeGranted].
//
// Deprecated: Use [ModeGranted] instead.
const Granted = ModeGranted

// Since is the former name of [Feeder.GrantedModeSince].
//
// Deprecated: Use [Feeder.GrantedModeSince] instead.
func (f *Feeder) Since() (time.Duration, bool) { return f.GrantedModeSince() }

// Free is the former name of [Feeder.EnterFreeMode].
//
// Deprecated: Use [Feeder.EnterFreeMode] instead.
func (f *Feeder) Free(now time.Duration) { f.EnterFreeMode(now) }

// Hold is the former name of [Feeder.EnterGrantedMode].
//
// Deprecated: Use [Feeder.EnterGrantedMode] instead.
func (f *Feeder) Hold(now time.Duration) { f.EnterGrantedMode(now) }

// Fed is the former name of [Feeder.RecordFeed].
//
// Deprecated: Use [Feeder.RecordFeed] instead.
func (f *Feeder) Fed(now time.Duration) { f.RecordFeed(now) }

// Reach is the former name of [ExtensionWindow].
//
// Deprecated: Use [ExtensionWindow] instead.
func Reach(lifetime time.Duration) time.Duration { return ExtensionWindow(lifetime) }

// Lapse is the former name of [ExpiryWait].
//
// Deprecated: Use [ExpiryWait] instead.
func Lapse(lifetime time.Duration) time.Duration { return ExpiryWait(lifetime) }

// LapseSum is the former name of [ExpiryWaitFormula].
//
// Deprecated: Use [ExpiryWaitFormula] instead.
func LapseSum(lifetime time.Duration) string { return ExpiryWaitFormula(lifetime) }

// Sent is the former name of [Owner.LeaseStart].
//
// Deprecated: Use [Owner.LeaseStart] instead.
func (o *Owner) Sent() (time.Duration, bool) { return o.LeaseStart() }

// Due is the former name of [Owner.IsRenewalDue].
//
// Deprecated: Use [Owner.IsRenewalDue] instead.
func (o *Owner) Due(now time.Duration) bool { return o.IsRenewalDue(now) }

// Soon is the former name of [Owner.IsRenewalDueWithin].
//
// Deprecated: Use [Owner.IsRenewalDueWithin] instead.
func (o *Owner) Soon(now time.Duration, within time.Duration) bool {
	return o.IsRenewalDueWithin(now, within)
}

// Send is the former name of [Owner.BeginRenewal].
//
// Deprecated: Use [Owner.BeginRenewal] instead.
func (o *Owner) Send(now time.Duration) Renewal { return o.BeginRenewal(now) }

// Granted is the former name of [Owner.RecordGrant].
//
// Deprecated: Use [Owner.RecordGrant] instead.
func (o *Owner) Granted(k uint64, index uint64) { o.RecordGrant(k, index) }

// Covers is the former name of [Owner.AppliedLeaseStart].
//
// Deprecated: Use [Owner.AppliedLeaseStart] instead.
func (o *Owner) Covers(applied uint64) (time.Duration, bool) { return o.AppliedLeaseStart(applied) }

// Rest is the former name of [Owner.EndStreak].
//
// Deprecated: Use [Owner.EndStreak] instead.
func (o *Owner) Rest() { o.EndStreak() }

// Stale is the former name of [Owner.IsStreakStale].
//
// Deprecated: Use [Owner.IsStreakStale] instead.
func (o *Owner) Stale(now time.Duration) bool { return o.IsStreakStale(now) }

// Open is the former name of [Owner.NumUnanswered].
//
// Deprecated: Use [Owner.NumUnanswered] instead.
func (o *Owner) Open() int { return o.NumUnanswered() }

// Waiting is the former name of [Owner.OldestUnansweredAge].
//
// Deprecated: Use [Owner.OldestUnansweredAge] instead.
func (o *Owner) Waiting(now time.Duration) time.Duration { return o.OldestUnansweredAge(now) }

// Resting is the former name of [Owner.IsIdle].
//
// Deprecated: Use [Owner.IsIdle] instead.
func (o *Owner) Resting() bool { return o.IsIdle() }

// Until is the former name of [Owner.LeaseEnd].
//
// Deprecated: Use [Owner.LeaseEnd] instead.
func (o *Owner) Until() (time.Duration, bool) { return o.LeaseEnd() }

// StopBy is the former name of [Owner.LatestStopStart].
//
// Deprecated: Use [Owner.LatestStopStart] instead.
func (o *Owner) StopBy(from time.Duration) time.Duration { return o.LatestStopStart(from) }

// NeedsFresh is the former name of [Owner.NeedsRenewalSince].
//
// Deprecated: Use [Owner.NeedsRenewalSince] instead.
func (o *Owner) NeedsFresh(since time.Duration) bool { return o.NeedsRenewalSince(since) }

// Moments is the former name of [Owner.Deadlines].
//
// Deprecated: Use [Owner.Deadlines] instead.
func (o *Owner) Moments() []time.Duration { return o.Deadlines() }

// At is the former name of [Drill.ScaledTo].
//
// Deprecated: Use [Drill.ScaledTo] instead.
func (d Drill) At(timeout time.Duration) time.Duration { return d.ScaledTo(timeout) }

// Longest is the former name of [MaxResetDelay].
//
// Deprecated: Use [MaxResetDelay] instead.
func Longest(timeout time.Duration, margin time.Duration, times int, d Drill) time.Duration {
	return MaxResetDelay(timeout, margin, times, d)
}

// Clock is the former name of [ClockReading].
//
// Deprecated: Use [ClockReading] instead.
type Clock = ClockReading

// Applied is the former name of [Stamps.RecordGrant].
//
// Deprecated: Use [Stamps.RecordGrant] instead.
func (s *Stamps) Applied(now time.Duration, inc ids.Incarnation, k uint64) {
	s.RecordGrant(now, inc, k)
}

// AppliedAt is the former name of [Stamps.RecordTick].
//
// Deprecated: Use [Stamps.RecordTick] instead.
func (s *Stamps) AppliedAt(now ClockReading, inc ids.Incarnation, k uint64, index uint64) {
	s.RecordTick(now, inc, k, index)
}

// Late is the former name of [Stamps.DiscountStall].
//
// Deprecated: Use [Stamps.DiscountStall] instead.
func (s *Stamps) Late(now time.Duration, stall time.Duration) { s.DiscountStall(now, stall) }

// Lead is the former name of [Stamps.RecordLeadership].
//
// Deprecated: Use [Stamps.RecordLeadership] instead.
func (s *Stamps) Lead(now ClockReading) { s.RecordLeadership(now) }

// Taken is the former name of [Stamps.RecordPossibleFeed].
//
// Deprecated: Use [Stamps.RecordPossibleFeed] instead.
func (s *Stamps) Taken(now ClockReading, n ids.Node) { s.RecordPossibleFeed(now, n) }

// Intent is the former name of [Stamps.StartEntryWait].
//
// Deprecated: Use [Stamps.StartEntryWait] instead.
func (s *Stamps) Intent(now ClockReading, n ids.Node, index uint64, leads bool) {
	s.StartEntryWait(now, n, index, leads)
}

// Since is the former name of [Stamps.SinceEntry].
//
// Deprecated: Use [Stamps.SinceEntry] instead.
func (s *Stamps) Since(now ClockReading, n ids.Node, b ids.Boot, index uint64) time.Duration {
	return s.SinceEntry(now, n, b, index)
}

// Age is the former name of [Stamps.LeaseAge].
//
// Deprecated: Use [Stamps.LeaseAge] instead.
func (s *Stamps) Age(now time.Duration, n ids.Node, b ids.Boot) (time.Duration, bool) {
	return s.LeaseAge(now, n, b)
}

// Hears is the former name of [Stamps.IsReceivingGrants].
//
// Deprecated: Use [Stamps.IsReceivingGrants] instead.
func (s *Stamps) Hears(now time.Duration, inc ids.Incarnation, r Renewal, lease time.Duration) bool {
	return s.IsReceivingGrants(now, inc, r, lease)
}

// Inherit is the former name of [Feeder.InheritOpenDevice].
//
// Deprecated: Use [Feeder.InheritOpenDevice] instead.
func (f *Feeder) Inherit(now time.Duration) { f.InheritOpenDevice(now) }
