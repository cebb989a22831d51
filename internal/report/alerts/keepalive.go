package alerts

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/report/alerts/compose"
)

const (
	// callKeepalives is the RPC method that asks the leader about its keepalives, which are not in the Raft log.
	callKeepalives = "alerts-keepalives"
	// reportKeepaliveAfter is the number of failed keepalives in a row at which the status reports their target.
	reportKeepaliveAfter = 3
)

// keepalive is the leader's record of the notifications to one dead man's switch.
type keepalive struct {
	SentAt time.Time `json:"sent_at,omitzero"`
	// Why explains why the latest notification failed or is being withheld.
	Why string `json:"why,omitempty"`

	attemptedAt time.Duration
	failures    int
}

func (k keepalive) isDue(interval, now time.Duration) bool {
	if k.failures > 0 {
		return now-k.attemptedAt >= min(interval, retryDelay(k.failures))
	}
	return k.SentAt.IsZero() || now-k.attemptedAt >= interval
}

// describe fills in the delivery state of the keepalive's target.
func (k keepalive) describe(t *control.AlertTarget, interval time.Duration) {
	t.KeepaliveMS, t.State, t.At = interval.Milliseconds(), state.DeliverySent, k.SentAt
	if k.Why != "" || k.SentAt.IsZero() {
		t.State, t.Text = "waits", cmp.Or(display.Line(k.Why), "no leader reports having sent a keepalive")
	}
}

// startKeepalives sends the keepalives that are due, and does not wait. The leader calls it at the end of a poll, so
// anything that stops the polls also stops the keepalives.
func (r *Notifier) startKeepalives(ctx context.Context, s *state.State, st *control.Status) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range s.Config.Alerts {
		t := &s.Config.Alerts[i]
		k, now := r.keepalives[t.ID], r.Clock()
		if t.Keepalive == 0 || r.busy[t.ID] || now < r.retryAfter[t.ID] || !k.isDue(t.Keepalive, now) {
			continue
		}
		if obstacle := r.obstacleToReporting(s, st); obstacle != "" {
			k.Why, k.failures = "withheld, because "+obstacle, 0
			r.keepalives[t.ID] = k
			continue
		}
		r.busy[t.ID], k.attemptedAt = true, now
		go r.sendKeepalive(ctx, s, t, k)
	}
}

// obstacleToReporting explains why an outage might not be reported now, or returns "". The caller must hold r.mu.
func (r *Notifier) obstacleToReporting(s *state.State, st *control.Status) string {
	if !r.leadership.isSteady() || st.LacksLeaderOrQuorum() {
		return "the leader is new or cannot write to the Raft log"
	}
	failing := map[string]bool{}
	for k, w := range r.deliveries {
		if w.lastError == "" || w.outcome != nil || w.attempts < 2 {
			continue
		}
		if w.delaysPage {
			return "an outage cannot be reported to " + state.RedactTargets(k.target)
		}
		failing[k.target] = true
	}
	works := func(t state.AlertTarget) bool { return t.Keepalive == 0 && t.RCD == "" && !failing[t.ID] }
	if len(failing) > 0 && !slices.ContainsFunc(s.Config.Alerts, works) {
		return "no alert target can be reached"
	}
	return ""
}

func (r *Notifier) sendKeepalive(ctx context.Context, s *state.State, t *state.AlertTarget, k keepalive) {
	now := time.Now()
	l := compose.NewNotification(s, &state.AlertMessage{At: now.UnixMilli()}, t, r.Self(), r.ID)
	l.ID, l.Alone, l.Keepalive = fmt.Sprintf("picket-%s-keepalive-%d", r.ID, now.UnixMilli()), "keepalive", t.Keepalive
	l.Items = []state.AlertItem{eventItem("keepalive", reason.Info, reason.New(reason.AlertKeepalive, "node", string(r.Self())))}
	if err := r.sendOnce(ctx, t, l); err != nil {
		k.Why, k.failures = err.Error(), k.failures+1
	} else {
		k.SentAt, k.Why, k.failures = now, "", 0
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.keepalives[t.ID] = k
	delete(r.busy, t.ID)
}

func (r *Notifier) ownKeepalives() map[string]keepalive {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.keepalives)
}

// leaderKeepalives returns the leader's records by target, or nil if no leader answers.
func (r *Notifier) leaderKeepalives(ctx context.Context, s *state.State) (records map[string]keepalive) {
	leader := r.Leader()
	if leader == "" || !slices.ContainsFunc(s.Config.Alerts, func(t state.AlertTarget) bool { return t.Keepalive != 0 }) {
		return nil
	}
	if leader == r.Self() {
		return r.ownKeepalives()
	}
	ctx, cancel := context.WithTimeout(ctx, failuresTimeout)
	defer cancel()
	b, err := r.CallIdempotent(ctx, leader, callKeepalives, nil)
	if err != nil || json.Unmarshal(b, &records) != nil {
		return nil
	}
	return records
}
