// Package finalize finalizes an upgrade once every node has run the new version for [Delay].
//
// Until then, the previous version must be able to read the Raft log, so the time cannot be recorded there. Each node keeps
// its own in a file, and the leader waits for the latest. A node that was downgraded keeps an outdated time, but the other
// nodes have seen the downgrade and discarded theirs.
package finalize

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/atomicfile"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

// Delay is how long a downgrade remains possible after the last node has been upgraded.
const Delay = 7 * 24 * time.Hour

const pollInterval = 5 * time.Second

// schedule is the content of a node's file.
type schedule struct {
	// Format is the log format that the upgrade enables.
	Format int `json:"format"`
	// Upgraded is since when every node has supported that format. It is zero while one does not.
	Upgraded time.Time `json:"upgraded,omitzero"`
	// Postponed is the time until which an operator has postponed the finalization.
	Postponed time.Time `json:"postponed,omitzero"`
}

// updated returns the schedule for the given state.
func (x schedule) updated(s *state.State, now time.Time) schedule {
	switch {
	case s.FormatEnabled(state.Format):
		return schedule{}
	case x.Format != state.Format:
		x = schedule{Format: state.Format}
	}
	if s.AvailableFormatUpgrade() != state.Format {
		x.Upgraded = time.Time{}
	} else if x.Upgraded.IsZero() {
		x.Upgraded = now
	}
	return x
}

// Timer keeps this node's schedule, and finalizes the upgrade on the leader.
type Timer struct {
	cluster.Cluster
	File string
	Now  func() time.Time
	Log  *slog.Logger
	// DueOn returns the result of Due on another node, or the zero Time if that node has not answered recently.
	DueOn func(ids.Node) time.Time

	writing  sync.Mutex // It is separate from mu, so that a hung disk does not block Due.
	mu       sync.Mutex
	loaded   bool
	schedule schedule
}

// Due returns the time from which this node agrees to the finalization, or the zero Time if it does not.
func (t *Timer) Due() time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	due := t.schedule.Upgraded.Add(Delay)
	switch {
	case t.schedule.Upgraded.IsZero():
		return time.Time{}
	case t.schedule.Postponed.After(due):
		return t.schedule.Postponed
	}
	return due
}

// DueInCluster returns the time from which every node agrees to the finalization, or the zero Time if one does not, or has not
// answered. Such a node may have been downgraded while it was down.
func (t *Timer) DueInCluster(s *state.State) (latest time.Time) {
	for _, n := range s.Nodes {
		due := t.Due()
		if n.Name != t.Self() {
			due = t.DueOn(n.Name)
		}
		if due.IsZero() {
			return time.Time{}
		} else if due.After(latest) {
			latest = due
		}
	}
	return latest
}

// Postpone keeps the upgrade from being finalized automatically for the given time, and returns when that time ends.
func (t *Timer) Postpone(d time.Duration) (time.Time, error) {
	until := t.Now().Add(d).UTC().Truncate(time.Second)
	return until, t.update(until)
}

// update brings the schedule up to date, and postpones it unless until is zero.
func (t *Timer) update(until time.Time) error {
	t.writing.Lock()
	defer t.writing.Unlock()
	old := t.schedule
	if !t.loaded {
		b, err := os.ReadFile(t.File)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if json.Unmarshal(b, &old) != nil {
			old = schedule{} // The wait begins again.
		}
	}
	next := old
	// The state of a node that is replaying its log, or has not announced itself yet, shows versions of the past.
	if s := t.State(); t.isCurrent(&s) {
		next = old.updated(&s, t.Now().UTC().Truncate(time.Second))
	}
	if !until.IsZero() {
		next.Format, next.Postponed = state.Format, until
	}
	if next != old {
		if err := t.save(next); err != nil {
			return fmt.Errorf("cannot record when the upgrade is finalized: %w", err)
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.schedule, t.loaded = next, true
	return nil
}

func (t *Timer) isCurrent(s *state.State) bool {
	self := s.Node(t.Self())
	return t.Leader() != "" && self != nil && self.SupportsFormat(state.Format)
}

func (t *Timer) save(x schedule) error {
	if x == (schedule{}) {
		return os.RemoveAll(t.File)
	}
	b, err := json.Marshal(x)
	if err != nil {
		return err
	}
	return atomicfile.Write(t.File, b, 0o600)
}

// Run keeps the schedule up to date and finalizes the upgrade when it is due, until ctx is done.
func (t *Timer) Run(ctx context.Context) error {
	return cluster.Every(ctx, pollInterval, func() {
		if err := t.step(ctx); err != nil {
			t.Log.Debug("the automatic finalization of the upgrade will be tried again", "error", err)
		}
	})
}

func (t *Timer) step(ctx context.Context) error {
	if err := t.update(time.Time{}); err != nil {
		return err
	}
	s := t.State()
	if due := t.DueInCluster(&s); !t.Leads() || due.IsZero() || t.Now().Before(due) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, pollInterval)
	defer cancel()
	_, err := t.Propose(ctx, state.Raise{To: state.Format})
	if err == nil {
		t.Log.Info("upgrade finalized automatically; downgrade is no longer possible", "format", state.Format)
	}
	return err
}
