package pgbouncer

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/resources"
)

const (
	// reportAfter is the number of consecutive failed polls that make a condition. It allows for a restart of PgBouncer.
	reportAfter = 3
	// abandonAfter is how long a node tries to reach a PgBouncer that has been removed from the configuration.
	abandonAfter = time.Hour
)

// Guard runs on every node. It watches the pools of the groups that the node can run, and ends every pause that lasts for
// max_pause.
type Guard struct {
	Self ids.Node
	// State returns the applied state. It must return the zero State while the log is being replayed, because old
	// configurations may name pools that are no longer picket's.
	State func() state.State
	// Tell emits an event for a group.
	Tell func(ids.Group, reason.Reason)

	adjust func(*options) // for tests

	mu sync.Mutex
	// watched holds the problem of each pool that is being watched, or the zero Reason.
	watched map[target]reason.Reason
}

// target identifies one PgBouncer of one definition of a resource.
type target struct {
	group            ids.Group
	address, options string
}

// targets returns the pools that this node must watch in state s.
func (g *Guard) targets(s state.State) map[target]options {
	all := map[target]options{}
	for _, gc := range s.Config.Groups {
		for i := range gc.Resources {
			r := &gc.Resources[i]
			if !r.PausesClients() || !slices.Contains(gc.Nodes, g.Self) {
				continue
			}
			var o options
			_ = r.Other.DecodeOptions(&o) // The log format keeps unknown options from this version.
			if g.adjust != nil {
				g.adjust(&o)
			}
			for _, address := range o.Addresses {
				all[target{gc.Name, address, string(r.Other.Options)}] = o
			}
		}
	}
	return all
}

// Run watches the pools until ctx is done.
func (g *Guard) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	for bounded.Sleep(ctx, pollInterval) {
		for t, o := range g.targets(g.State()) {
			if g.claim(t) {
				wg.Go(func() { g.watch(ctx, t, o) })
			}
		}
	}
	return nil
}

// claim marks t as watched, and returns false if it already was.
func (g *Guard) claim(t target) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if _, known := g.watched[t]; known {
		return false
	}
	if g.watched == nil {
		g.watched = map[target]reason.Reason{}
	}
	g.watched[t] = reason.Reason{}
	return true
}

// watch polls one PgBouncer. It continues for a while after the pool has left the configuration, because that can happen
// during a switchover, and no start would then resume the pool.
func (g *Guard) watch(ctx context.Context, t target, o options) {
	c := console{options: o, address: t.address}
	defer c.close()
	defer func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		delete(g.watched, t)
	}()
	began, configuredAt, failures := time.Now(), time.Now(), 0
	timers, observedAt := map[string]resources.PauseTimer{}, began
	obstacle, checkedAt := "", time.Time{}
	for {
		anyPaused := false
		resumed, err := c.resume(ctx, func(database string, paused bool) bool {
			if time.Since(observedAt) > max(o.MaxPause, pollInterval+2*requestTimeout) {
				clear(timers) // The pause that this node last saw may have ended, and this one may belong to another switchover.
			}
			observedAt = time.Now()
			timer := timers[database]
			overdue := timer.Observe(time.Since(began), paused, o.MaxPause)
			timers[database], anyPaused = timer, anyPaused || paused
			return overdue
		})
		for _, database := range resumed {
			delete(timers, database)
			g.Tell(t.group, resumedReason(g.Self, t.group, t.address, database, "it had been paused for "+o.MaxPause.String()+" (max_pause)"))
		}
		_, configured := g.targets(g.State())[t]
		if configured {
			configuredAt = time.Now()
		}
		failures++
		if err == nil || !configured {
			failures = 0
		}
		if err == nil && c.connectedAt.After(checkedAt) { // A connection is not kept for long.
			if why, err := c.whyCannotPause(ctx); err == nil {
				obstacle, checkedAt = why, time.Now()
			}
		}
		if !configured {
			obstacle = ""
		}
		g.recordProblem(t, failures, err, c.withMinimum, obstacle)
		removedFor := time.Since(configuredAt)
		retired := removedFor > o.MaxPause && err == nil && !anyPaused || removedFor > abandonAfter
		if retired || !bounded.Sleep(ctx, pollInterval) {
			return
		}
	}
}

func (g *Guard) recordProblem(t target, failures int, err error, withMinimum, obstacle string) {
	s := g.State()
	group := s.Group(t.group)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.watched[t] = reason.Reason{}
	isOwner := group != nil && group.Owner.Node == g.Self // For a setting of PgBouncer, one report is enough.
	if withMinimum != "" && isOwner {
		g.watched[t] = reason.New(reason.PoolHasMinimum, "group", string(t.group), "address", t.address, "database", withMinimum)
	}
	if failures >= reportAfter {
		obstacle = describeError(err)
	}
	if obstacle != "" && (isOwner || failures >= reportAfter) {
		g.watched[t] = reason.New(reason.PoolUnreachable, "node", string(g.Self), "group", string(t.group), "address", t.address, "why", obstacle)
	}
}

// Conditions returns a reason for each PgBouncer that this node cannot control, or cannot pause without errors.
func (g *Guard) Conditions() (out []reason.Reason) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, why := range g.watched {
		if !why.IsZero() {
			out = append(out, why)
		}
	}
	slices.SortFunc(out, func(a, b reason.Reason) int { return cmp.Compare(a.String(), b.String()) })
	return out
}

// ResumeUnwatched resumes the pools that no node will watch after this one has shut down. silent lists the nodes that are
// not sending heartbeats.
func (g *Guard) ResumeUnwatched(ctx context.Context, silent []ids.Node) {
	s := g.State()
	stays := func(name ids.Node) bool {
		n := s.Node(name)
		return name != g.Self && n != nil && !n.Up.IsZero() && !n.Leaving && !n.Left && !slices.Contains(silent, name)
	}
	var wg sync.WaitGroup
	for t, o := range g.targets(s) {
		if slices.ContainsFunc(s.Config.Group(t.group).Nodes, stays) {
			continue
		}
		wg.Go(func() {
			c := console{options: o, address: t.address}
			defer c.close()
			_, _ = c.resumeAll(ctx) // The first node that returns tries again.
		})
	}
	wg.Wait()
}
