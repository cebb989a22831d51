package fencers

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
	// storeJobTimeout is the base time limit for a job at a witness store.
	storeJobTimeout = 5 * time.Second
	// maxJobDoublings limits how many times that limit is doubled for a BMC that needs more than half of it.
	// Taking a vote at a BMC requires a login and 18 commands.
	maxJobDoublings = 2
	// storeIdleTimeout is how long an unused store is kept open.
	storeIdleTimeout = 10 * time.Minute
)

// errPreempted is the cause with which a job is cancelled to make way for a job that takes a vote.
var errPreempted = errors.New("interrupted by a more urgent witness request")

// VoteStores performs the core's jobs at witness stores. Each store runs one job at a time.
type VoteStores struct {
	// Use returns the current options for opening stores.
	Use func() stores.Options
	// Fit reports whether this node is able to lead. A node that is not does not try to take a vote.
	Fit func() bool

	mu   sync.Mutex
	open map[vote.Place]*openStore
}

// openStore is a cached connection to a witness store. A job holds sem while it uses the store.
type openStore struct {
	vote.Store
	configKey string
	sem       chan struct{}
	// doublings is the number of times that the job timeout is doubled. It is guarded by sem.
	doublings int
	// The remaining fields are guarded by VoteStores.mu.
	lastUsed time.Time
	jobs     int
	preempt  context.CancelCauseFunc // cancels the running job, unless that job takes a vote
}

// Consult performs one job at a witness store. A job that takes a vote preempts a running job of any other
// kind, whose result then has Yielded set.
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
	s.sem <- struct{}{} // This wait is bounded, because every job has a timeout.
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
		limit *= 3 // The first offer also tests the store.
	}
	bounded, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	began := time.Now()
	out.Outcome = vote.RunJob(bounded, s, c.Job, c.Vote.Epoch, c.Claim)
	if c.Vote.Place.BMCNode() != "" {
		s.doublings = nextTimeoutDoublings(s.doublings, time.Since(began), out.Err == "")
	}
	out.Yielded = out.Err != "" && errors.Is(context.Cause(ctx), errPreempted)
	return out
}

// nextTimeoutDoublings returns how many times to double the timeout of the next job, given the previous number and the
// duration and success of the last job.
func nextTimeoutDoublings(previous int, took time.Duration, ok bool) int {
	switch {
	case took > (storeJobTimeout<<previous)/2:
		return min(previous+1, maxJobDoublings)
	case ok && took < storeJobTimeout/4:
		return 0
	}
	return previous
}

// acquireStore returns the store for a job, and opens it if necessary. It closes stores that are idle or whose
// configuration has changed. If the job takes a vote, it preempts the running job. The caller must call
// releaseStore afterward.
func (v *VoteStores) acquireStore(c core.Consult) (*openStore, error) {
	opts, place := v.Use(), c.Vote.Place
	configKey := stores.SettingsFingerprint(place, opts)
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

// releaseStore ends a job's use of a store. It closes the store if that was the last job and the store is no
// longer cached.
func (v *VoteStores) releaseStore(place vote.Place, s *openStore) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if s.jobs--; s.jobs == 0 && v.open[place] != s {
		s.Close()
	}
}

// Close closes all stores. A store that is in use is closed when its last job ends.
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
