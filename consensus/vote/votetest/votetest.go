// Package votetest checks that an implementation satisfies the contract of vote.Store.
package votetest

import (
	"context"
	"sync"
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/vote"
)

// Nodes are the two nodes that use the store under test.
var Nodes = [2]ids.Node{"node1", "node2"}

// Contract tests an initially empty store against the contract of vote.Store. open must return a new client for
// the given node on each call, as after a reboot. races is the number of votes for which the two nodes compete.
func Contract(t *testing.T, races int, open func(ids.Node) vote.Store) {
	t.Helper()
	ctx := t.Context()
	a, b := open(Nodes[0]), open(Nodes[1])
	defer a.Close()
	defer b.Close()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	want := func(what string, want, got vote.StoredState, err error) {
		t.Helper()
		if must(err); got != want {
			t.Fatalf("%s: %+v, want %+v", what, got, want)
		}
	}
	e, first, second := vote.NewEpoch(2, 1), vote.Claim{By: Nodes[1], Entry: 41}, vote.Claim{By: Nodes[0], Entry: 42}
	must(a.Check(ctx))
	n, err := vote.ClaimIfFree(ctx, b, e, first)
	want("a vote that was not offered", vote.StoredState{}, n, err)
	must(a.Offer(ctx, e))
	must(b.Check(ctx))
	n, err = vote.Read(ctx, a, e)
	want("an offer", vote.StoredState{Offered: true}, n, err)
	taken := vote.StoredState{Offered: true, Claim: first}
	n, err = vote.ClaimIfFree(ctx, b, e, first)
	want("the first claim", taken, n, err)
	must(a.Claim(ctx, e, second))
	must(a.Offer(ctx, e))
	n, err = vote.Read(ctx, a, e)
	want("after a second claim and a second offer", taken, n, err)

	must(a.Offer(ctx, e+1))
	rebooted := open(Nodes[1])
	defer rebooted.Close()
	n, err = vote.Read(ctx, rebooted, e)
	want("after a reboot, beside the next offer", taken, n, err)
	must(a.Withdraw(ctx, e+1))
	must(a.Withdraw(ctx, e+1))
	must(b.Claim(ctx, e+1, first))
	if n, err = vote.Read(ctx, b, e+1); err != nil || n.Offered {
		t.Fatalf("a claim after the offer was withdrawn: %+v, %v", n, err)
	}
	must(a.Withdraw(ctx, e))
	for i := range races {
		e := vote.NewEpoch(3, uint64(i+1))
		must(a.Offer(ctx, e))
		raceForVote(ctx, t, e, a, b)
		must(b.Withdraw(ctx, e))
	}
}

// raceForVote has both nodes take a vote concurrently, and checks that exactly one of them gets it.
func raceForVote(ctx context.Context, t *testing.T, e vote.Epoch, stores ...vote.Store) {
	t.Helper()
	var won [2]bool
	var wg sync.WaitGroup
	for i, s := range stores {
		wg.Go(func() {
			n, err := vote.ClaimIfFree(ctx, s, e, vote.Claim{By: Nodes[i], Entry: 7})
			if err != nil {
				t.Logf("%s, vote %s: %v", Nodes[i], e, err) // The loser may see a claim that is still being written.
			}
			won[i] = n.IsHeldBy(Nodes[i], 7)
		})
	}
	wg.Wait()
	if won[0] == won[1] {
		t.Fatalf("vote %s: %s has it: %t; %s has it: %t", e, Nodes[0], won[0], Nodes[1], won[1])
	}
}
