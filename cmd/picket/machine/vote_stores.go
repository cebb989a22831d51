package machine

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/consensus/vote/stores"
)

const (
	// consultTimeout bounds a job at a store.
	consultTimeout = 5 * time.Second
	// maxSlowness is how often that time is doubled for a BMC that needs half of it: a take is a login and 18 commands.
	maxSlowness = 2
	// unusedFor is how long a store stays open that nobody asks.
	unusedFor = 10 * time.Minute
)

// errYields ends a job for the taking of a vote.
var errYields = errors.New("interrupted by a more urgent witness request")

// VoteStores does the jobs of the core at the stores of the third vote, one at a time at each.
type VoteStores struct {
	// Use says for whom stores are made, as it is now.
	Use func() stores.Options
	// Fit reports whether this node could lead.
	Fit func() bool

	mu   sync.Mutex
	open map[vote.Place]*openStore
}

type openStore struct {
	vote.Store
	made string
	turn chan struct{}
	// slowness belongs to who has the turn.
	slowness int
	// These are guarded by VoteStores.mu.
	used  time.Time
	jobs  int
	yield context.CancelCauseFunc // ends the job that has the turn, unless it takes a vote
}

// Consult does one job.
func (v *VoteStores) Consult(ctx context.Context, c core.Consult) core.Consulted {
	out := core.Consulted{ID: c.ID}
	if c.Job == vote.JobTake && !v.Fit() {
		out.Yielded = true
		return out
	}
	s, err := v.begin(c)
	if err != nil {
		out.Err = err.Error()
		return out
	}
	defer v.end(c.Vote.Place, s)
	ctx, yield := context.WithCancelCause(ctx)
	defer yield(nil)
	s.turn <- struct{}{} // each job ends by its context
	defer func() { <-s.turn }()
	if c.Job != vote.JobTake {
		v.mu.Lock()
		s.yield = yield
		v.mu.Unlock()
	}
	limit := consultTimeout << s.slowness
	switch c.Job {
	case vote.JobTake:
		limit += v.Use().Patience
	case vote.JobOffer:
		limit *= 3 // the first one tries the store out
	}
	bounded, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	began := time.Now()
	out.Outcome = vote.RunJob(bounded, s, c.Job, c.Vote.Epoch, c.Claim)
	if c.Vote.Place.BMCNode() != "" {
		s.slowness = slowness(s.slowness, time.Since(began), out.Err == "")
	}
	out.Yielded = out.Err != "" && errors.Is(context.Cause(ctx), errYields)
	return out
}

// slowness is how often the time of the next job is doubled, after one that took so long.
func slowness(was int, took time.Duration, ok bool) int {
	switch {
	case took > (consultTimeout<<was)/2:
		return min(was+1, maxSlowness)
	case ok && took < consultTimeout/4:
		return 0
	}
	return was
}

// begin returns the store of a job, and closes those that are not needed any more.
func (v *VoteStores) begin(c core.Consult) (*openStore, error) {
	use, at := v.Use(), c.Vote.Place
	made := stores.ConfigKey(at, use)
	v.mu.Lock()
	defer v.mu.Unlock()
	for p, s := range v.open {
		if p == at && s.made != made || time.Since(s.used) > unusedFor {
			if delete(v.open, p); s.jobs == 0 {
				s.Close()
			}
		}
	}
	s := v.open[at]
	if s == nil {
		store, err := stores.New(at, use)
		if err != nil {
			return nil, err
		}
		if v.open == nil {
			v.open = map[vote.Place]*openStore{}
		}
		s = &openStore{Store: store, made: made, turn: make(chan struct{}, 1)}
		v.open[at] = s
	}
	if s.used, s.jobs = time.Now(), s.jobs+1; c.Job == vote.JobTake && s.yield != nil {
		s.yield(errYields)
	}
	return s, nil
}

func (v *VoteStores) end(at vote.Place, s *openStore) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if s.jobs--; s.jobs == 0 && v.open[at] != s {
		s.Close()
	}
}

// Close closes all stores, each when its job has ended.
func (v *VoteStores) Close() error {
	v.mu.Lock()
	defer v.mu.Unlock()
	for p, s := range v.open {
		if delete(v.open, p); s.jobs == 0 {
			s.Close()
		}
	}
	return nil
}
