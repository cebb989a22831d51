package machine

import (
	"context"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/consensus/vote/stores"
)

// slowCheck is a store whose check lasts as long as it may, and that has no offer.
type slowCheck struct {
	vote.Store
	checks chan struct{}
	closed bool
}

func (s *slowCheck) Check(ctx context.Context) error {
	close(s.checks)
	<-ctx.Done()
	return ctx.Err()
}

func (*slowCheck) Claimed(context.Context, vote.Epoch) (vote.Claim, error) { return vote.Claim{}, nil }
func (*slowCheck) Offered(context.Context, vote.Epoch) (bool, error)       { return false, nil }
func (s *slowCheck) Close()                                                { s.closed = true }

func TestTakingAVoteEndsALook(t *testing.T) {
	at, fit := vote.Vote{Epoch: 1, Place: "nfs:filer:/votes"}, false
	s := &slowCheck{checks: make(chan struct{})}
	v := &VoteStores{Use: func() stores.Options { return stores.Options{} }, Fit: func() bool { return fit }}
	v.open = map[vote.Place]*openStore{at.Place: {Store: s, turn: make(chan struct{}, 1), used: time.Now()}}
	look := make(chan core.Consulted)
	go func() { look <- v.Consult(t.Context(), core.Consult{Job: vote.JobLook, Vote: at}) }()
	<-s.checks
	take := core.Consult{Job: vote.JobTake, Vote: at}
	if got := v.Consult(t.Context(), take); !got.Yielded {
		t.Errorf("a node that cannot lead has asked for the vote: %+v", got)
	}
	fit = true
	if got := v.Consult(t.Context(), take); !got.Read || got.Yielded {
		t.Errorf("the taking: %+v", got)
	}
	if got := <-look; !got.Yielded {
		t.Errorf("the look counts against the store: %+v", got)
	}
	if _ = v.Close(); !s.closed {
		t.Error("the store stays open")
	}
}

func TestSlowness(t *testing.T) {
	for name, c := range map[string]struct {
		was  int
		took time.Duration
		ok   bool
		want int
	}{
		"the time was up":                  {0, consultTimeout, false, 1},
		"a look that a take would outlast": {0, 4 * time.Second, true, 1},
		"the longer time is enough":        {1, 4 * time.Second, true, 1},
		"there is an end":                  {maxSlowness, time.Minute, false, maxSlowness},
		"a quick refusal says nothing":     {1, time.Millisecond, false, 1},
		"it is quick again":                {maxSlowness, 100 * time.Millisecond, true, 0},
	} {
		if got := slowness(c.was, c.took, c.ok); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}
