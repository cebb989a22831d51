package lease

import (
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// mark is one applied tick.
type mark struct {
	inc ids.Incarnation
	k   uint64
	at  time.Duration
	eff time.Duration // at, moved by the own lateness since
	// raw is at on the other clock, index the log index of the tick; both are for evidence only.
	raw   time.Duration
	index uint64
}

const marks = 64

// Clock is one reading of both clocks by which evidence waits (consensus/DESIGN.md, "The watchdog bound"): a time has passed
// when it has passed on each of them. CLOCK_BOOTTIME is slewed by whoever sets the time; CLOCK_MONOTONIC_RAW is
// not, and stands still while the machine is suspended.
type Clock struct {
	Boot time.Duration // CLOCK_BOOTTIME, the clock of everything else here
	Raw  time.Duration // CLOCK_MONOTONIC_RAW
}

// Stamps is every voter's side: when, on its own clock, it applied which tick. Stamps live outside the
// state and its snapshots and are never reused after a restart (rule 12).
type Stamps struct {
	node map[ids.Node][]mark
	// asked says since when the age counts of an entry that is no tick which this process applied: an intent, or a tick
	// from before its time.
	asked map[uint64]*mark
	// led is since when nobody but this process grants, taken each node's newest sign since which its watchdog may have
	// been fed: a renewal that was taken, or a declaration. Both count for a leader only.
	led   mark
	taken map[ids.Node]mark
}

// Applied stamps an accepted tick whose index is not known: it is evidence of nothing.
func (s *Stamps) Applied(now time.Duration, inc ids.Incarnation, k uint64) {
	s.AppliedAt(Clock{now, now}, inc, k, 0)
}

// AppliedAt stamps an accepted tick of that log index.
func (s *Stamps) AppliedAt(now Clock, inc ids.Incarnation, k, index uint64) {
	if s.node == nil {
		s.node = map[ids.Node][]mark{}
	}
	m := append(s.node[inc.Node], mark{inc: inc, k: k, at: now.Boot, eff: now.Boot, raw: now.Raw, index: index})
	if len(m) > marks {
		m = m[len(m)-marks:]
	}
	s.node[inc.Node] = m
}

// Late tells that this process did not run for a while up to now: whatever it did not apply then is
// nobody's fault, and that time does not count as the age of a tick.
func (s *Stamps) Late(now, lost time.Duration) {
	for _, m := range s.node {
		for i := range m {
			m[i].late(now, lost)
		}
	}
	for _, m := range s.asked {
		m.late(now, lost)
	}
	s.led.late(now, lost)
	for n, m := range s.taken {
		m.late(now, lost)
		s.taken[n] = m
	}
}

func (m *mark) late(now, lost time.Duration) { m.eff = max(m.eff, min(m.eff+lost, now)) }

func markAt(now Clock) mark { return mark{at: now.Boot, eff: now.Boot, raw: now.Raw} }

// later is the later of two marks, on each clock.
func (m mark) later(o mark) mark {
	return mark{at: max(m.at, o.at), eff: max(m.eff, o.eff), raw: max(m.raw, o.raw)}
}

// Lead says that this process leads, and has applied all that was committed before its term: no renewal that is sent from
// now on is granted by a leader before it.
func (s *Stamps) Lead(now Clock) { s.led = markAt(now) }

// Taken says that a renewal of a node came that may be granted, or a declaration of its watchdog.
func (s *Stamps) Taken(now Clock, n ids.Node) {
	if s.taken == nil {
		s.taken = map[ids.Node]mark{}
	}
	s.taken[n] = markAt(now)
}

// Intent stamps the condemnation of a boot of a node: nothing that it sends from now on is granted. A leader knows more:
// nothing was granted that was sent after the newest renewal that it took, or after it began to lead.
func (s *Stamps) Intent(now Clock, n ids.Node, index uint64, leads bool) {
	m := markAt(now)
	if leads {
		m = s.led.later(s.taken[n])
	}
	s.ask(index, m)
}

// Since returns how long ago this process applied exactly the tick, or the intent, of that log index of that boot: the
// shorter of the times on both clocks, without the time during which it did not run. It is what watchdog evidence is
// made of. A tick that this process never applied (it restarted, or took over a snapshot) is as old as the first
// call that asked for it: whoever applied it did so before. -1 for no tick.
func (s *Stamps) Since(now Clock, n ids.Node, b ids.Boot, index uint64) time.Duration {
	if index == 0 {
		return -1
	}
	m := s.node[n]
	for i := len(m) - 1; i >= 0; i-- {
		if m[i].inc.Boot == b && m[i].index == index {
			return m[i].since(now)
		}
	}
	if s.asked[index] == nil {
		s.ask(index, markAt(now))
	}
	return s.asked[index].since(now)
}

func (s *Stamps) ask(index uint64, m mark) {
	if s.asked == nil {
		s.asked = map[uint64]*mark{}
	}
	if len(s.asked) >= marks { // the oldest is asked for anew, if at all: it waits longer, never less
		oldest := index
		for x := range s.asked {
			oldest = min(oldest, x)
		}
		delete(s.asked, oldest)
	}
	s.asked[index] = &m
}

func (m mark) since(now Clock) time.Duration { return max(0, min(now.Boot-m.eff, now.Raw-m.raw)) }

// Age returns the age of the newest tick of any generation of that boot, without the time during which
// this process did not run, and false where none was applied by this process.
func (s *Stamps) Age(now time.Duration, n ids.Node, b ids.Boot) (time.Duration, bool) {
	m := s.node[n]
	for i := len(m) - 1; i >= 0; i-- {
		if m[i].inc.Boot == b {
			return now - m[i].eff, true
		}
	}
	return 0, false
}

// Hears reports whether the owner shows that it receives grants: the last one it names was applied
// here within the lease, or, while it names none, the first tick of its streak was (rule 20). A tick
// that this process never applied counts as fresh: it may be older than this process.
func (s *Stamps) Hears(now time.Duration, inc ids.Incarnation, r Renewal, lease time.Duration) bool {
	k := r.LastGrant
	if k == 0 {
		k = r.StreakStart
	}
	for _, m := range s.node[inc.Node] {
		if m.inc == inc && m.k >= k {
			return now-m.at <= lease
		}
	}
	return true
}
