// Package lease is both sides of the lease that the log grants: the owner's renewals, and every
// voter's stamps of when it applied a node's newest tick. It is pure: all times are readings of the
// caller's own monotonic clock, and no clocks of two nodes are ever compared.
package lease

import (
	"time"
)

// Config is the timing both sides need (state.Timing).
type Config struct {
	Renew  time.Duration // h: between two renewals
	Retry  time.Duration // r: before an unanswered renewal is repeated
	Lease  time.Duration // L: from the sending of a granted renewal
	Budget time.Duration // S: the last part of L, kept for stopping
}

// Renewal is one request for a tick.
type Renewal struct {
	K uint64 `json:"k"` // rises by one with every renewal of a process
	// StreakStart is the K that began this streak of renewals; LastGrant the newest K of the streak that was
	// granted, zero while none was. The leader gives no tick to an owner that receives no grants (rule 20).
	StreakStart uint64 `json:"first"`
	LastGrant   uint64 `json:"last_grant"`
}

// maxRemembered bounds the renewals whose grant may still arrive.
const maxRemembered = 32

type sentRenewal struct {
	k  uint64
	at time.Duration
}

// Owner is the owner's side. The zero value with a Config set by SetConfig is ready.
type Owner struct {
	cfg             Config
	k, streakStart  uint64
	streakStartedAt time.Duration // when the first renewal of the streak was sent
	lastSentAt      time.Duration
	recent          []sentRenewal
	granted         sentRenewal // the newest granted renewal; k 0 = none in this streak
	grantIndex      uint64      // log index of its tick
}

// SetConfig changes the timing; it applies from the next call on.
func (o *Owner) SetConfig(c Config) { o.cfg = c }

// IsDue reports whether a renewal should be sent now: none is under way in this streak, the interval is
// over, or the newest one was not answered within the retry time.
func (o *Owner) IsDue(now time.Duration) bool {
	if o.streakStart == 0 {
		return true
	}
	if now-o.lastSentAt >= o.cfg.Renew {
		return true
	}
	return o.granted.k < o.k && now-o.lastSentAt >= o.cfg.Retry
}

// IsDueWithin reports whether the interval is over within a time, and nothing else is waited for.
func (o *Owner) IsDueWithin(now, within time.Duration) bool {
	return o.streakStart != 0 && o.granted.k == o.k && now-o.lastSentAt+within >= o.cfg.Renew
}

// NextRenewal takes the next renewal; now is read before it is sent, which is what the lease counts from.
func (o *Owner) NextRenewal(now time.Duration) Renewal {
	o.k++
	if o.streakStart == 0 {
		o.streakStart, o.streakStartedAt, o.granted = o.k, now, sentRenewal{}
	}
	o.lastSentAt = now
	o.recent = append(o.recent, sentRenewal{o.k, now})
	if len(o.recent) > maxRemembered {
		o.recent = o.recent[1:]
	}
	return Renewal{K: o.k, StreakStart: o.streakStart, LastGrant: o.granted.k}
}

// RecordGrant takes the answer to renewal k, whose tick has that log index. An answer that is older than
// one already taken, or to a renewal of an earlier streak, changes nothing.
func (o *Owner) RecordGrant(k, index uint64) {
	if k <= o.granted.k || k < o.streakStart || o.streakStart == 0 {
		return
	}
	for _, s := range o.recent {
		if s.k == k {
			o.granted, o.grantIndex = s, index
			return
		}
	}
}

// AppliedLeaseStart returns when the newest granted renewal was sent, and false where none was, or where the state that this node
// has applied is older than what was committed when it was granted.
func (o *Owner) AppliedLeaseStart(applied uint64) (time.Duration, bool) {
	return o.granted.at, o.granted.k != 0 && applied >= o.grantIndex
}

// EndStreak ends the streak: the node owns nothing and renews nothing.
func (o *Owner) EndStreak() {
	o.streakStart = 0
	o.granted = sentRenewal{}
	o.grantIndex = 0
	o.recent = o.recent[:0]
}

// IsStale reports whether the streak has not been granted anything for a whole lease. The leader takes such an
// owner for one that does not hear its grants, and gives it none; if it has stopped everything since,
// it must begin anew to be given one.
func (o *Owner) IsStale(now time.Duration) bool {
	from := o.streakStartedAt
	if o.granted.k != 0 {
		from = o.granted.at
	}
	return o.streakStart != 0 && now-from >= o.cfg.Lease
}

// NumUnanswered is how many renewals were sent since the newest granted one; their answers may still come.
func (o *Owner) NumUnanswered() int {
	if o.streakStart == 0 {
		return 0
	}
	return int(o.k - max(o.granted.k, o.streakStart-1))
}

// OldestUnansweredAge is how long the oldest renewal has been waited for that may still be answered.
func (o *Owner) OldestUnansweredAge(now time.Duration) time.Duration {
	for _, s := range o.recent {
		if s.k > o.granted.k {
			return now - s.at
		}
	}
	return 0
}

// IsIdle reports whether no streak is under way.
func (o *Owner) IsIdle() bool { return o.streakStart == 0 }

// LeaseEnd returns the end of the lease on the own clock, and false while none was granted.
func (o *Owner) LeaseEnd() (time.Duration, bool) {
	return o.granted.at + o.cfg.Lease, o.granted.k != 0
}

// StopDeadline returns when the self-stop must begin unless another grant comes: s_k + L - S. Where nothing
// was granted yet it counts from `from`, the moment from which the caller answers for what runs.
func (o *Owner) StopDeadline(from time.Duration) time.Duration {
	if o.granted.k != 0 && o.granted.at > from {
		from = o.granted.at
	}
	return from + o.cfg.Lease - o.cfg.Budget
}

// MayStart reports whether a group granted and applied here at `since` may be started now: the lease
// comes of a renewal that was sent after that, it does not end within the stop budget, and the local
// state is at least as new as the tick (rules 6 and 7).
func (o *Owner) MayStart(now, since time.Duration, applied uint64) bool {
	return o.granted.k != 0 && o.granted.at >= since && applied >= o.grantIndex && now < o.granted.at+o.cfg.Lease-o.cfg.Budget
}

// NeedsRenewalSince reports whether no renewal has been sent since `since`: a start waits for one.
func (o *Owner) NeedsRenewalSince(since time.Duration) bool {
	return o.streakStart == 0 || o.lastSentAt < since
}
