package pgbouncer

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/kind"
)

// pollInterval is how often a node looks for paused databases.
const pollInterval = time.Second

// A pause uses at most one of this many parts of the stop timeout.
const stopTimeoutParts = 3

// Pool is the resource on the group's owner. None of its operations fails, because a problem with PgBouncer must never stop,
// move or fence a database. The Guard reports such problems.
type Pool struct {
	options
	node kind.Node

	mu           sync.Mutex // serializes the operations
	stopResuming func()     // nil unless the resource is started
}

// Describe implements resources.Resource.
func (p *Pool) Describe() string { return "the PgBouncer pool of " + strings.Join(p.Databases, ", ") }

// Start resumes the databases, and keeps them resumed until the resource stops. It does not wait, because a failover may
// have taken a PgBouncer down too.
func (p *Pool) Start(context.Context, ids.Epoch, bool) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.node.Shadow || p.stopResuming != nil {
		return nil
	}
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	for _, address := range p.Addresses {
		wg.Go(func() { p.keepResumed(ctx, &console{options: p.options, address: address}) })
	}
	p.stopResuming = func() { cancel(); wg.Wait() }
	return nil
}

// keepResumed polls, because a request to pause can arrive after the switchover for which it was sent.
func (p *Pool) keepResumed(ctx context.Context, c *console) {
	defer c.close()
	_, _ = c.resumeAll(ctx) // This is the expected end of a pause. The loop retries it.
	for bounded.Sleep(ctx, pollInterval) {
		resumed, _ := c.resumeAll(ctx)
		for _, database := range resumed {
			p.node.Tell(resumedReason(p.node.Name, p.node.Group(), c.address, database, "it was paused while its group was running"))
		}
	}
}

func resumedReason(self ids.Node, group ids.Group, address, database, why string) reason.Reason {
	return reason.New(reason.PoolResumed, "node", string(self), "group", string(group), "address", address, "database", database, "why", why)
}

// Monitor implements resources.Resource.
func (p *Pool) Monitor(context.Context) error { return nil }

// Stop leaves PgBouncer as it is.
func (p *Pool) Stop(context.Context) error { return p.Close() }

// Close ends the work that Start has begun.
func (p *Pool) Close() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.stopResuming != nil {
		p.stopResuming()
		p.stopResuming = nil
	}
	return nil
}

// Least implements resources.TimeoutAdvisor. It extends the group's default stop timeout, so that a pause takes no time from
// the database.
func (p *Pool) Least(context.Context) (start, stop time.Duration, err error) {
	return 0, stopTimeoutParts * p.PauseTimeout, nil
}

// Pause implements resources.Pauser. It leaves most of the group's stop timeout to the database, whose late stop would get
// the node fenced.
func (p *Pool) Pause(ctx context.Context) {
	_ = p.Close()
	if p.node.Shadow {
		return
	}
	limit := p.PauseTimeout
	if end, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(end)/stopTimeoutParts)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	// Each database gets a connection of its own, because a long transaction in one would keep the next from being paused.
	var wg sync.WaitGroup
	for _, address := range p.Addresses {
		for _, database := range p.Databases {
			wg.Go(func() {
				why := p.pauseDatabase(ctx, address, database, limit)
				if why != "" {
					p.node.Tell(reason.New(reason.PoolNotPaused, "group", string(p.node.Group()), "address", address, "database", database, "why", why))
				}
			})
		}
	}
	wg.Wait()
}

// pauseDatabase returns why the database may still have transactions, or "".
func (p *Pool) pauseDatabase(ctx context.Context, address, database string, limit time.Duration) string {
	c := console{options: p.options, address: address}
	defer c.close()
	if err := c.connect(ctx); err != nil {
		return describeError(err)
	}
	err := c.pause(ctx, database)
	switch {
	case err == nil:
		return ""
	case isTimeout(err) && c.isIdle(ctx, database): // PgBouncer responds only when all paused databases are idle.
		return ""
	case isTimeout(err):
		return fmt.Sprintf("its transactions or sessions did not end within %v", limit.Round(100*time.Millisecond))
	}
	return describeError(err)
}

// Examine implements resources.Examiner. It examines only this node's files, so that a PgBouncer that is down delays nothing.
func (p *Pool) Examine(context.Context) *resources.Obstacle {
	c := console{options: p.options, address: p.Addresses[0]}
	if _, err := c.loginConfig(); err != nil {
		return &resources.Obstacle{Text: "picket cannot log in to PgBouncer: " + err.Error(), Works: true}
	}
	return nil
}

var _ resources.Pauser = (*Pool)(nil)
