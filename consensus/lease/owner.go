package lease

import "time"

// Config holds the lease settings from state.Timing.
type Config struct {
	Renew  time.Duration // time between two renewals
	Retry  time.Duration // time after which an unanswered renewal is repeated
	Lease  time.Duration // L, measured from the send time of a granted renewal
	Budget time.Duration // final part of L that is reserved for stopping the groups
}

// Renewal is an owner's request to extend its lease.
type Renewal struct {
	K uint64 `json:"k"` // increases by one with each renewal of a process
	// StreakStart is the K of the first renewal of the current streak (see Owner). LastGrant is the newest K of
	// the streak for which the owner has received a lease grant, or 0 if there is none. The leader grants no
	// further leases to an owner that does not receive its grants (rule 20).
	StreakStart uint64 `json:"first"`
	LastGrant   uint64 `json:"last_grant"`
}

// maxRemembered is the number of recent renewals that an Owner remembers. It ignores grants for older ones.
const maxRemembered = 32

// sentRenewal is the number and the send time of a renewal.
type sentRenewal struct {
	k  uint64
	at time.Duration
}

// Owner is the owner's side of the lease protocol. The zero value is ready to use after a call of SetConfig.
//
// Renewals are grouped into streaks. A streak is an uninterrupted series of renewals that begins with the first
// call of BeginRenewal and lasts until EndStreak. A lease grant counts only within the streak of its renewal.
type Owner struct {
	cfg             Config
	k, streakStart  uint64
	streakStartedAt time.Duration // send time of the streak's first renewal
	lastSentAt      time.Duration
	recent          []sentRenewal
	granted         sentRenewal // newest granted renewal of the streak; k is 0 if none
	grantIndex      uint64      // log index that came with that grant
}

// SetConfig replaces the settings. The new values also apply to a lease that has already been granted.
func (o *Owner) SetConfig(c Config) { o.cfg = c }

// IsRenewalDue reports whether a renewal should be sent now. That is the case if no streak is in progress, if
// Config.Renew has elapsed since the last renewal, or if the last renewal is still unanswered after
// Config.Retry.
func (o *Owner) IsRenewalDue(now time.Duration) bool {
	if o.streakStart == 0 {
		return true
	}
	if now-o.lastSentAt >= o.cfg.Renew {
		return true
	}
	return o.granted.k < o.k && now-o.lastSentAt >= o.cfg.Retry
}

// IsRenewalDueWithin reports whether the last renewal has been granted and the next one is due within the given time.
func (o *Owner) IsRenewalDueWithin(now, within time.Duration) bool {
	return o.streakStart != 0 && o.granted.k == o.k && now-o.lastSentAt+within >= o.cfg.Renew
}

// BeginRenewal returns the next renewal to send, and begins a streak if none is in progress. The caller must
// read now before it sends the renewal, because the lease is measured from that time.
func (o *Owner) BeginRenewal(now time.Duration) Renewal {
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

// RecordGrant records the lease grant for renewal k. index is the log index that the owner must have applied
// before it acts on the lease. RecordGrant ignores a grant that is not newer than the last recorded one, that
// belongs to an earlier streak, or whose renewal is no longer remembered.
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

// LeaseStart returns the send time of the newest granted renewal, from which the lease is measured. It returns
// false if no renewal of the current streak has been granted.
func (o *Owner) LeaseStart() (time.Duration, bool) { return o.granted.at, o.granted.k != 0 }

// AppliedLeaseStart is like LeaseStart, but also returns false unless this node has applied every entry that
// was committed when the lease was granted. applied is the index of the last applied entry.
func (o *Owner) AppliedLeaseStart(applied uint64) (time.Duration, bool) {
	return o.granted.at, o.granted.k != 0 && applied >= o.grantIndex
}

// EndStreak ends the current streak and gives up its lease, for example because the node no longer owns a
// group.
func (o *Owner) EndStreak() {
	o.streakStart = 0
	o.granted = sentRenewal{}
	o.grantIndex = 0
	o.recent = o.recent[:0]
}

// IsStreakStale reports whether the current streak has gone without a lease grant for a whole lease. The leader
// assumes that such an owner does not receive its grants, and gives it no more. Once the owner has stopped all
// of its groups, it must begin a new streak to get a lease again.
func (o *Owner) IsStreakStale(now time.Duration) bool {
	from := o.streakStartedAt
	if o.granted.k != 0 {
		from = o.granted.at
	}
	return o.streakStart != 0 && now-from >= o.cfg.Lease
}

// NumUnanswered returns the number of renewals that were sent in this streak after the newest granted one.
// Their grants may still arrive.
func (o *Owner) NumUnanswered() int {
	if o.streakStart == 0 {
		return 0
	}
	return int(o.k - max(o.granted.k, o.streakStart-1))
}

// OldestUnansweredAge returns the time since the oldest renewal that may still be granted was sent, or 0 if
// there is none.
func (o *Owner) OldestUnansweredAge(now time.Duration) time.Duration {
	for _, s := range o.recent {
		if s.k > o.granted.k {
			return now - s.at
		}
	}
	return 0
}

// LeaseEnd returns the time at which the lease ends, or false if no renewal of the current streak has been
// granted.
func (o *Owner) LeaseEnd() (time.Duration, bool) {
	return o.granted.at + o.cfg.Lease, o.granted.k != 0
}

// LatestStopStart returns the time at which the owner must begin to stop a group unless another lease grant
// arrives. That is Config.Lease minus Config.Budget after the start of the lease. from is the time at which the
// caller became responsible for the group. It replaces the start of the lease if it is later, or if there is no
// lease.
func (o *Owner) LatestStopStart(from time.Duration) time.Duration {
	if o.granted.k != 0 && o.granted.at > from {
		from = o.granted.at
	}
	return from + o.cfg.Lease - o.cfg.Budget
}

// MayStart reports whether the node may now start a group whose Grant entry it applied at the time since (rules
// 6 and 7). That requires a lease whose renewal was sent no earlier than since and that has more than the stop
// budget left. In addition, applied, the index of the last applied entry, must have reached the index that came
// with the lease grant.
func (o *Owner) MayStart(now, since time.Duration, applied uint64) bool {
	return o.granted.k != 0 && o.granted.at >= since && applied >= o.grantIndex && now < o.granted.at+o.cfg.Lease-o.cfg.Budget
}

// NeedsRenewalSince reports whether no renewal of the current streak was sent at or after since. A start must
// wait for such a renewal.
func (o *Owner) NeedsRenewalSince(since time.Duration) bool {
	return o.streakStart == 0 || o.lastSentAt < since
}

// Deadlines returns the times at which the result of IsRenewalDue or IsStreakStale changes if nothing else happens. Some of
// them may be in the past.
func (o *Owner) Deadlines() []time.Duration {
	if o.streakStart == 0 {
		return nil
	}
	due, from := o.lastSentAt+o.cfg.Renew, o.streakStartedAt
	if o.granted.k < o.k {
		due = min(due, o.lastSentAt+o.cfg.Retry)
	}
	if o.granted.k != 0 {
		from = o.granted.at
	}
	return []time.Duration{due, from + o.cfg.Lease}
}
