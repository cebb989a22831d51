package status

import (
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
)

// firstSeenTracker remembers when this process first saw each condition that still holds. One that was absent at a look
// starts again.
type firstSeenTracker struct {
	mu    sync.Mutex
	since map[string]time.Time
	// remoteSince is when other nodes first saw theirs, by the reports that came since the last look.
	remoteSince map[string]time.Time
}

// volatileArgs are the arguments of reasons that change while a condition lasts.
var volatileArgs = []string{
	"age",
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

// conditionKey identifies a condition without the arguments that change. All conditions without a leader are
// one: the cause becomes known in steps.
func conditionKey(c plan.Condition) string {
	switch c.Reason.Code {
	case reason.NoQuorum, reason.NoLeader, reason.Leaderless:
		return string(reason.NoLeader)
	}
	var b strings.Builder
	b.WriteString(string(c.Reason.Code) + "\x00" + c.Subject)
	for _, a := range c.Reason.Args {
		if !slices.Contains(volatileArgs, a.Key) {
			b.WriteString("\x00" + a.Key + "=" + a.Value)
		}
	}
	return b.String()
}

// update stores the conditions that hold now, and returns when each was first seen.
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

// ages says how long each condition has held, in milliseconds.
func (s *firstSeenTracker) ages(now time.Time) map[string]int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := make(map[string]int64, len(s.since))
	for k, at := range s.since {
		out[k] = now.Sub(at).Milliseconds()
	}
	return out
}

// mergeRemoteAges takes in the ages that another node had at a time. This node's own report has no time, and is left out.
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
