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
	// storeJobTimeout bounds a job at a store.
	storeJobTimeout = 5 * time.Second
	// maxJobDoublings is how often that time is doubled for a BMC that needs half of it: a take is a login and 18 commands.
	maxJobDoublings = 2
	// storeIdleTimeout is how long a store stays open that nobody asks.
	storeIdleTimeout = 10 * time.Minute
)

// errPreempted ends a job for the taking of a vote.
var errPreempted = errors.New("interrupted by a more urgent witness request")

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
	configKey string
	sem       chan struct{}
	// doublings belongs to who has the turn.
	doublings int
	// These are guarded by VoteStores.mu.
	lastUsed time.Time
	jobs     int
	preempt  context.CancelCauseFunc // ends the job that has the turn, unless it takes a vote
}

// Consult does one job.
func (v *VoteStores) Consult(ctx context.Context, c core.Consult) core.Consulted {
	out := core.Consulted{ID: c.ID}
	if c.Job == vote.JobTake && !v.Fit() {
		out.Yielded = true
		return out
	}
	s, err := v.acquireStore(c)
	if err != nil {
		out.Err = err.Error()
		return out
	}
	defer v.releaseStore(c.Vote.Place, s)
	ctx, preempt := context.WithCancelCause(ctx)
	defer preempt(nil)
	s.sem <- struct{}{} // each job ends by its context
	defer func() { <-s.sem }()
	if c.Job != vote.JobTake {
		v.mu.Lock()
		s.preempt = preempt
		v.mu.Unlock()
	}
	limit := storeJobTimeout << s.doublings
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
		s.doublings = nextDoublings(s.doublings, time.Since(began), out.Err == "")
	}
	out.Yielded = out.Err != "" && errors.Is(context.Cause(ctx), errPreempted)
	return out
}

// nextDoublings is how often the time of the next job is doubled, after one that took so long.
func nextDoublings(previous int, took time.Duration, ok bool) int {
	switch {
	case took > (storeJobTimeout<<previous)/2:
		return min(previous+1, maxJobDoublings)
	case ok && took < storeJobTimeout/4:
		return 0
	}
	return previous
}

// acquireStore returns the store of a job, and closes those that are not needed any more.
func (v *VoteStores) acquireStore(c core.Consult) (*openStore, error) {
	opts, place := v.Use(), c.Vote.Place
	configKey := stores.ConfigKey(place, opts)
	v.mu.Lock()
	defer v.mu.Unlock()
	for p, s := range v.open {
		if p == place && s.configKey != configKey || time.Since(s.lastUsed) > storeIdleTimeout {
			if delete(v.open, p); s.jobs == 0 {
				s.Close()
			}
		}
	}
	s := v.open[place]
	if s == nil {
		store, err := stores.New(place, opts)
		if err != nil {
			return nil, err
		}
		if v.open == nil {
			v.open = map[vote.Place]*openStore{}
		}
		s = &openStore{Store: store, configKey: configKey, sem: make(chan struct{}, 1)}
		v.open[place] = s
	}
	if s.lastUsed, s.jobs = time.Now(), s.jobs+1; c.Job == vote.JobTake && s.preempt != nil {
		s.preempt(errPreempted)
	}
	return s, nil
}

func (v *VoteStores) releaseStore(place vote.Place, s *openStore) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if s.jobs--; s.jobs == 0 && v.open[place] != s {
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
