package lease

import (
	"maps"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// stamp records when this process observed an event, such as a lease grant.
type stamp struct {
	inc      ids.Incarnation
	k        uint64
	at       time.Duration
	adjusted time.Duration // at, moved forward by the stalls of this process
	raw      time.Duration // the same moment on CLOCK_MONOTONIC_RAW, which only the waits for proof use
}

// maxStamps limits the number of stamps per node in Stamps.grants. IsReceivingGrants needs those of a whole lease.
const maxStamps = 256

// ClockReading is a simultaneous reading of the two clocks that measure a wait for proof (consensus/DESIGN.md,
// "The watchdog bound"). A wait has elapsed only when it has elapsed on both. CLOCK_BOOTTIME can be slewed by
// time synchronization. CLOCK_MONOTONIC_RAW cannot, but it stops while the machine is suspended.
type ClockReading struct {
	Boot time.Duration // CLOCK_BOOTTIME, which all other times in this package use
	Raw  time.Duration // CLOCK_MONOTONIC_RAW
}

// Stamps is the voter's side of the lease protocol. It records when, on this process's own clocks, leases were
// granted and the log entries that start a wait for proof were applied. Stamps are kept outside the replicated
// state and its snapshots, and are never reused after a restart (rule 12). The zero value is ready to use.
type Stamps struct {
	// grants holds the latest lease grants of each node, oldest first.
	grants map[ids.Node][]stamp
	// entries holds the start of the wait for each log entry that needs one, by index.
	entries map[uint64]*stamp
	// leaderSince is the time since which only this process grants leases. possibleFeeds holds each node's
	// latest event that may have led to a feed of its watchdog: an accepted renewal or a watchdog declaration.
	// Both are used only while this process is the leader.
	leaderSince   stamp
	possibleFeeds map[ids.Node]stamp
}

// RecordGrant records a lease grant for renewal k. The stamp counts for LeaseAge and IsReceivingGrants, but is never evidence.
func (s *Stamps) RecordGrant(now time.Duration, inc ids.Incarnation, k uint64) {
	if s.grants == nil {
		s.grants = map[ids.Node][]stamp{}
	}
	m := append(s.grants[inc.Node], stamp{inc: inc, k: k, at: now, adjusted: now})
	if len(m) > maxStamps {
		m = m[len(m)-maxStamps:]
	}
	s.grants[inc.Node] = m
}

// DiscountStall records that this process did not run for the given duration, ending at now. It could not grant
// or apply anything during that time, so the time does not count toward LeaseAge or SinceEntry.
func (s *Stamps) DiscountStall(now, stall time.Duration) {
	for _, m := range s.grants {
		for i := range m {
			m[i].discountStall(now, stall)
		}
	}
	for _, m := range s.entries {
		m.discountStall(now, stall)
	}
	s.leaderSince.discountStall(now, stall)
	for n, m := range s.possibleFeeds {
		m.discountStall(now, stall)
		s.possibleFeeds[n] = m
	}
}

func (m *stamp) discountStall(now, stall time.Duration) {
	m.adjusted = max(m.adjusted, min(m.adjusted+stall, now))
}

func newStamp(now ClockReading) stamp { return stamp{at: now.Boot, adjusted: now.Boot, raw: now.Raw} }

// latest returns a stamp that has the later of the two readings on each clock.
func (m stamp) latest(o stamp) stamp {
	return stamp{at: max(m.at, o.at), adjusted: max(m.adjusted, o.adjusted), raw: max(m.raw, o.raw)}
}

// RecordLeadership records that this process is the leader and has applied all entries of earlier terms. No
// earlier leader can grant a renewal that is sent after now.
func (s *Stamps) RecordLeadership(now ClockReading) { s.leaderSince = newStamp(now) }

// RecordPossibleFeed records an event that may lead to a feed of node n's watchdog: the arrival of a renewal
// that may be granted, or a declaration of the watchdog.
func (s *Stamps) RecordPossibleFeed(now ClockReading, n ids.Node) {
	if s.possibleFeeds == nil {
		s.possibleFeeds = map[ids.Node]stamp{}
	}
	s.possibleFeeds[n] = newStamp(now)
}

// StartEntryWait starts the wait for the log entry at index, which marks a boot of node n for fencing or starts
// the expiry of its addresses. Normally the wait starts now, because no renewal that is sent from now on can
// feed that boot's watchdog or extend those addresses.
//
// leads must be true only if this process created the entry in its current term as leader. The wait then starts
// earlier, at the later of RecordLeadership and the node's last RecordPossibleFeed, because no renewal that was
// sent after both has been granted.
func (s *Stamps) StartEntryWait(now ClockReading, n ids.Node, index uint64, leads bool) {
	m := newStamp(now)
	if leads {
		m = s.leaderSince.latest(s.possibleFeeds[n])
	}
	s.storeWaitStart(index, m)
}

// SinceEntry returns how long this process has waited for the entry at exactly
// the given log index. The wait starts as StartEntryWait describes, which may be before the entry
// was applied. This duration is the evidence for a watchdog or expiry proof. It is the shorter of the times on
// the two clocks, and excludes stalls of this process. SinceEntry returns -1 if index is 0.
//
// If this process did not apply the entry itself, because it has restarted or installed a snapshot, the wait
// starts with the first call for that index. That is safe because the entry was applied before the call.
func (s *Stamps) SinceEntry(now ClockReading, index uint64) time.Duration {
	if index == 0 {
		return -1
	}
	if s.entries[index] == nil {
		s.storeWaitStart(index, newStamp(now))
	}
	return s.entries[index].elapsed(now)
}

// SinceRenewal returns a lower bound on the time since node n sent any renewal that was or may yet be granted. This process must be
// the leader, and no earlier leader may have granted a renewal that was sent after earlierLeaders.
func (s *Stamps) SinceRenewal(now ClockReading, n ids.Node, earlierLeaders ClockReading) time.Duration {
	return newStamp(earlierLeaders).latest(s.possibleFeeds[n]).elapsed(now)
}

// storeWaitStart stores the start of the wait for the entry at index.
func (s *Stamps) storeWaitStart(index uint64, m stamp) {
	if s.entries == nil {
		s.entries = map[uint64]*stamp{}
	}
	s.entries[index] = &m
}

// RetainWaits forgets the waits for all log entries except those whose indexes are in open. The caller must call it from time to
// time. If a forgotten wait is needed again, it starts over, which can only lengthen it.
func (s *Stamps) RetainWaits(open map[uint64]bool) {
	maps.DeleteFunc(s.entries, func(index uint64, _ *stamp) bool { return !open[index] })
}

func (m stamp) elapsed(now ClockReading) time.Duration {
	return max(0, min(now.Boot-m.adjusted, now.Raw-m.raw))
}

// LeaseAge returns the time since the newest lease grant to any generation of boot b, excluding stalls of this
// process. It returns false if this process has recorded no such grant.
func (s *Stamps) LeaseAge(now time.Duration, n ids.Node, b ids.Boot) (time.Duration, bool) {
	m := s.grants[n]
	for i := len(m) - 1; i >= 0; i-- {
		if m[i].inc.Boot == b {
			return now - m[i].adjusted, true
		}
	}
	return 0, false
}

// IsReceivingGrants reports whether renewal r shows that its owner receives its lease grants (rule 20). That is
// the case if the last grant that r acknowledges was recorded within the given lease duration. If r
// acknowledges none, the first grant of its streak is used instead. A grant that this process has not recorded
// counts as recent, because it may predate the process.
func (s *Stamps) IsReceivingGrants(now time.Duration, inc ids.Incarnation, r Renewal, lease time.Duration) bool {
	k := r.LastGrant
	if k == 0 {
		k = r.StreakStart
	}
	for _, m := range s.grants[inc.Node] {
		if m.inc == inc && m.k >= k {
			return now-m.at <= lease
		}
	}
	return true
}
