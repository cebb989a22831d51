package lease

import (
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// stamp is one applied tick.
type stamp struct {
	inc      ids.Incarnation
	k        uint64
	at       time.Duration
	adjusted time.Duration // at, moved by the own lateness since
	// raw is at on the other clock, index the log index of the tick; both are for evidence only.
	raw   time.Duration
	index uint64
}

const maxStamps = 64

// ClockReading is one reading of both clocks by which evidence waits (consensus/DESIGN.md, "The watchdog bound"): a time has passed
// when it has passed on each of them. CLOCK_BOOTTIME is slewed by whoever sets the time; CLOCK_MONOTONIC_RAW is
// not, and stands still while the machine is suspended.
type ClockReading struct {
	Boot time.Duration // CLOCK_BOOTTIME, the clock of everything else here
	Raw  time.Duration // CLOCK_MONOTONIC_RAW
}

// Stamps is every voter's side: when, on its own clock, it applied which tick. Stamps live outside the
// state and its snapshots and are never reused after a restart (rule 12).
type Stamps struct {
	grants map[ids.Node][]stamp
	// entries says since when the age counts of an entry that is no tick which this process applied: an intent, or a tick
	// from before its time.
	entries map[uint64]*stamp
	// leaderSince is since when nobody but this process grants, taken each node's newest sign since which its watchdog may have
	// been fed: a renewal that was taken, or a declaration. Both count for a leader only.
	leaderSince   stamp
	possibleFeeds map[ids.Node]stamp
}

// RecordGrant stamps an accepted tick whose index is not known: it is evidence of nothing.
func (s *Stamps) RecordGrant(now time.Duration, inc ids.Incarnation, k uint64) {
	s.RecordTick(ClockReading{now, now}, inc, k, 0)
}

// RecordTick stamps an accepted tick of that log index.
func (s *Stamps) RecordTick(now ClockReading, inc ids.Incarnation, k, index uint64) {
	if s.grants == nil {
		s.grants = map[ids.Node][]stamp{}
	}
	m := append(s.grants[inc.Node], stamp{inc: inc, k: k, at: now.Boot, adjusted: now.Boot, raw: now.Raw, index: index})
	if len(m) > maxStamps {
		m = m[len(m)-maxStamps:]
	}
	s.grants[inc.Node] = m
}

// DiscountStall tells that this process did not run for a while up to now: whatever it did not apply then is
// nobody's fault, and that time does not count as the age of a tick.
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

// latest is the later of two marks, on each clock.
func (m stamp) latest(o stamp) stamp {
	return stamp{at: max(m.at, o.at), adjusted: max(m.adjusted, o.adjusted), raw: max(m.raw, o.raw)}
}

// RecordLeadership says that this process leads, and has applied all that was committed before its term: no renewal that is sent from
// now on is granted by a leader before it.
func (s *Stamps) RecordLeadership(now ClockReading) { s.leaderSince = newStamp(now) }

// RecordPossibleFeed says that a renewal of a node came that may be granted, or a declaration of its watchdog.
func (s *Stamps) RecordPossibleFeed(now ClockReading, n ids.Node) {
	if s.possibleFeeds == nil {
		s.possibleFeeds = map[ids.Node]stamp{}
	}
	s.possibleFeeds[n] = newStamp(now)
}

// RecordIntent stamps the condemnation of a boot of a node: nothing that it sends from now on is granted. A leader knows more:
// nothing was granted that was sent after the newest renewal that it took, or after it began to lead.
func (s *Stamps) RecordIntent(now ClockReading, n ids.Node, index uint64, leads bool) {
	m := newStamp(now)
	if leads {
		m = s.leaderSince.latest(s.possibleFeeds[n])
	}
	s.storeEntry(index, m)
}

// SinceEntry returns how long ago this process applied exactly the tick, or the intent, of that log index of that boot: the
// shorter of the times on both clocks, without the time during which it did not run. It is what watchdog evidence is
// made of. A tick that this process never applied (it restarted, or took over a snapshot) is as old as the first
// call that asked for it: whoever applied it did so before. -1 for no tick.
func (s *Stamps) SinceEntry(now ClockReading, n ids.Node, b ids.Boot, index uint64) time.Duration {
	if index == 0 {
		return -1
	}
	m := s.grants[n]
	for i := len(m) - 1; i >= 0; i-- {
		if m[i].inc.Boot == b && m[i].index == index {
			return m[i].elapsed(now)
		}
	}
	if s.entries[index] == nil {
		s.storeEntry(index, newStamp(now))
	}
	return s.entries[index].elapsed(now)
}

func (s *Stamps) storeEntry(index uint64, m stamp) {
	if s.entries == nil {
		s.entries = map[uint64]*stamp{}
	}
	if len(s.entries) >= maxStamps { // the oldest is asked for anew, if at all: it waits longer, never less
		oldest := index
		for x := range s.entries {
			oldest = min(oldest, x)
		}
		delete(s.entries, oldest)
	}
	s.entries[index] = &m
}

func (m stamp) elapsed(now ClockReading) time.Duration {
	return max(0, min(now.Boot-m.adjusted, now.Raw-m.raw))
}

// LeaseAge returns the age of the newest tick of any generation of that boot, without the time during which
// this process did not run, and false where none was applied by this process.
func (s *Stamps) LeaseAge(now time.Duration, n ids.Node, b ids.Boot) (time.Duration, bool) {
	m := s.grants[n]
	for i := len(m) - 1; i >= 0; i-- {
		if m[i].inc.Boot == b {
			return now - m[i].adjusted, true
		}
	}
	return 0, false
}

// IsReceivingGrants reports whether the owner shows that it receives grants: the last one it names was applied
// here within the lease, or, while it names none, the first tick of its streak was (rule 20). A tick
// that this process never applied counts as fresh: it may be older than this process.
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
