package status

import (
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
)

// firstSeenTracker records when this process first saw each current condition. A condition that is absent from
// one update gets a new time when it reappears.
type firstSeenTracker struct {
	mu sync.Mutex
	// by conditionKey
	since map[string]time.Time
	// remoteSince holds the times at which other nodes first saw their conditions, according to the reports
	// received since the last update.
	remoteSince map[string]time.Time
}

// volatileArgs lists the reason arguments whose values change while a condition lasts.
var volatileArgs = []string{
	"age",
	"renewed",
	"grace",
	"leader_lost",
	"check_unanswered",
	"left",
	"why",
	"reachable",
	"voters",
	"groups",
	"epoch",
	"have",
	"late",
	"executor",
	"waited",
	"power",
	"until",
	"count",
	"remedy",
	"lacks",
	"cost",
}

// conditionKey returns the identity of a condition, which excludes its volatile arguments. All conditions about
// a missing leader share one key, because the cause becomes known in stages.
func conditionKey(c plan.Condition) string {
	if c.Reason.Code.Has(reason.AboutLeadership) {
		return string(reason.NoLeader)
	}
	var b strings.Builder
	b.WriteString(string(c.Reason.Code) + "\x00" + c.Subject)
	for _, a := range c.Reason.Args {
		if !slices.Contains(volatileArgs, a.Key) && !a.IsRemedy() {
			b.WriteString("\x00" + a.Key + "=" + a.Value)
		}
	}
	return b.String()
}

// update replaces the set of current conditions with list and returns when each was first seen.
func (s *firstSeenTracker) update(now time.Time, list []plan.Condition) []time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := make(map[string]time.Time, len(list))
	out := make([]time.Time, len(list))
	for i, c := range list {
		k := conditionKey(c)
		at, ok := s.since[k]
		if !ok {
			at = now
		}
		if other, ok := s.remoteSince[k]; ok && other.Before(at) {
			at = other
		}
		next[k], out[i] = at, at
	}
	s.since = next
	s.remoteSince = nil
	return out
}

// ages returns how long each condition has lasted, in milliseconds, by conditionKey.
func (s *firstSeenTracker) ages(now time.Time) map[string]int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := make(map[string]int64, len(s.since))
	for k, at := range s.since {
		out[k] = now.Sub(at).Milliseconds()
	}
	return out
}

// mergeRemoteAges records the condition ages that another node reported at the given time. It ignores this
// node's own report, whose time is zero.
func (s *firstSeenTracker) mergeRemoteAges(at time.Time, ages map[string]int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.remoteSince == nil {
		s.remoteSince = map[string]time.Time{}
	}
	for k, ms := range ages {
		since := at.Add(-time.Duration(ms) * time.Millisecond)
		if old, ok := s.remoteSince[k]; !at.IsZero() && (!ok || since.Before(old)) {
			s.remoteSince[k] = since
		}
	}
}
