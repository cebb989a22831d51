package fencers

import (
	"context"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/consensus/vote/stores"
)

// hangingStore is a store without offers whose Check blocks until its context is done.
type hangingStore struct {
	vote.Store
	checkStarted chan struct{}
	closed       bool
}

func (s *hangingStore) Check(ctx context.Context) error {
	close(s.checkStarted)
	<-ctx.Done()
	return ctx.Err()
}

func (*hangingStore) Claimed(context.Context, vote.Epoch) (vote.Claim, error) {
	return vote.Claim{}, nil
}
func (*hangingStore) Offered(context.Context, vote.Epoch) (bool, error) { return false, nil }
func (s *hangingStore) Close()                                          { s.closed = true }

// TestTakingVotePreemptsCheck checks that taking a vote interrupts a running check of the store, and that a
// node that cannot lead does not try to take the vote.
func TestTakingVotePreemptsCheck(t *testing.T) {
	at, fit := vote.Vote{Epoch: 1, Place: "nfs:filer:/votes"}, false
	s := &hangingStore{checkStarted: make(chan struct{})}
	v := &VoteStores{Use: func() stores.Options { return stores.Options{} }, Fit: func() bool { return fit }}
	v.open = map[vote.Place]*openStore{at.Place: {Store: s, sem: make(chan struct{}, 1), lastUsed: time.Now()}}
	look := make(chan core.Consulted)
	go func() { look <- v.Consult(t.Context(), core.Consult{Job: vote.JobLook, Vote: at}) }()
	<-s.checkStarted
	take := core.Consult{Job: vote.JobTake, Vote: at}
	if got := v.Consult(t.Context(), take); !got.Yielded {
		t.Errorf("a node that cannot become leader tried to take the witness vote: %+v", got)
	}
	fit = true
	if got := v.Consult(t.Context(), take); !got.Read || got.Yielded {
		t.Errorf("taking the witness vote: got %+v, want Read and not Yielded", got)
	}
	if got := <-look; !got.Yielded {
		t.Errorf("the interrupted health check was counted as a store failure: %+v", got)
	}
	if _ = v.Close(); !s.closed {
		t.Error("Close did not close the witness store")
	}
}

// TestNextDoublings checks that the job timeout grows, up to a limit, after slow jobs, and is reset by a fast
// successful job.
func TestNextDoublings(t *testing.T) {
	for name, c := range map[string]struct {
		was  int
		took time.Duration
		ok   bool
		want int
	}{
		"the time was up":                  {0, storeJobTimeout, false, 1},
		"a look that a take would outlast": {0, 4 * time.Second, true, 1},
		"the longer time is enough":        {1, 4 * time.Second, true, 1},
		"there is an end":                  {maxJobDoublings, time.Minute, false, maxJobDoublings},
		"a quick refusal says nothing":     {1, time.Millisecond, false, 1},
		"it is quick again":                {maxJobDoublings, 100 * time.Millisecond, true, 0},
	} {
		if got := nextTimeoutDoublings(c.was, c.took, c.ok); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}
