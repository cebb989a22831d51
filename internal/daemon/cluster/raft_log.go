package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/driver"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode"
	"github.com/picket-ha/picket/consensus/state"
)

// Log implements driver.Log with a raftnode.Node.
type Log struct {
	*raftnode.Node
	Replica   *StateMachine
	Dead      func() time.Duration // returns the current Timing.Dead
	Heirs     *EarlyElection
	Migration *Migration
}

var (
	_ driver.BatchLog   = Log{}
	_ raftnode.BatchFSM = (*StateMachine)(nil)
)

// Barrier returns once a new leader may decide.
func (l Log) Barrier(ctx context.Context) error { return l.Migration.Barrier(ctx) }

// Submit prechecks an entry and passes it to Raft. The caller must call the returned function, which waits for
// the outcome.
func (l Log) Submit(ctx context.Context, data []byte) (func() error, error) {
	done, err := l.Replica.Precheck(data)
	if err != nil {
		return nil, err
	}
	return l.submitChecked(ctx, data, done)
}

// SubmitAll implements driver.BatchLog.
func (l Log) SubmitAll(ctx context.Context, data [][]byte) (waits []func() error) {
	if !l.Replica.precheckAll(data) {
		return nil
	}
	for _, entry := range data {
		wait, err := l.submitChecked(ctx, entry, l.Replica.pending.finishEntry)
		if err != nil {
			wait = func() error { return err }
		}
		waits = append(waits, wait)
	}
	return waits
}

// submitChecked passes a prechecked entry to Raft, and calls done once its outcome is known.
func (l Log) submitChecked(ctx context.Context, data []byte, done func()) (func() error, error) {
	p, err := l.Node.Submit(ctx, data)
	if err != nil {
		done()
		return nil, err
	}
	return func() error {
		_, _, err := p.Wait(ctx)
		if ctx.Err() == nil {
			done()
			return err
		}
		go func() { // The entry may still be committed. Raft settles that at the latest when the term or the process ends.
			defer done()
			_, _, _ = p.Wait(context.Background())
		}()
		return err
	}, nil
}

// Unknown reports whether a proposal that failed with err may still be applied.
func (l Log) Unknown(err error) bool { return errors.Is(err, raftnode.ErrUnknown) }

// Servers returns the nodes of the latest Raft configuration, or nil if it cannot be read.
func (l Log) Servers() []core.Server {
	list, _, err := l.Node.Servers()
	if err != nil {
		return nil
	}
	var out []core.Server
	for _, s := range list {
		out = append(out, core.Server{Name: s.Name, Voter: s.Voter})
	}
	return out
}

var (
	_ driver.RoundHistory  = Log{}
	_ driver.AnswerHistory = Log{}
)

// Answering returns the peers that have responded to this leader within half of Dead. That window is short
// enough that a node that crashes has left the list by the time its heartbeats are missed. On the follower of a
// two-node cluster with a witness vote, it returns the leader if Raft has heard from it within the same window.
func (l Log) Answering() []ids.Node {
	if leader, _ := l.Leader(); leader != "" && !l.IsLeader() && l.Vote().Epoch != 0 && l.Unheard() < l.Dead()/2 {
		return []ids.Node{leader}
	}
	return l.Heirs.AddPresumedResponsive(l.Node.ResponsivePeers(l.Dead() / 2))
}

// Mute returns the peers that have not responded to this leader for Dead, the time after which a node without
// heartbeats is considered unreachable.
func (l Log) Mute() []ids.Node { return l.Node.UnresponsivePeers(l.Dead()) }

// StepDown transfers leadership to the given voter. If to is "", it considers the voters that have responded
// recently and whose logs are nearly as long as the longest of theirs. It tries them in the order
// of core.RankSuccessors until a transfer succeeds.
func (l Log) StepDown(ctx context.Context, to ids.Node) error {
	if to != "" {
		return l.TransferLeadership(ctx, to)
	}
	voter := map[ids.Node]bool{}
	for _, s := range l.Servers() {
		voter[s.Name] = s.Voter
	}
	recently := max(time.Second, l.Dead())
	err := fmt.Errorf("%w: no other voter has responded within %v", raftnode.ErrTransferNotStarted, recently)
	for i, to := range transferCandidates(l.Replica.State(), slices.DeleteFunc(l.Followers(), func(f raftnode.Follower) bool {
		return !voter[f.Name] || f.LastContact < 0 || f.LastContact >= recently
	})) {
		if i > 0 && (!l.IsLeader() || ctx.Err() != nil) {
			break
		}
		if err = l.TransferLeadership(ctx, to); err == nil {
			break
		}
	}
	return err
}

// transferCandidates returns, best first, the followers that are at most core.TransferLag entries behind the
// most advanced one. It reorders followers.
func transferCandidates(s state.State, followers []raftnode.Follower) []ids.Node {
	slices.SortStableFunc(followers, func(a, b raftnode.Follower) int { return cmp.Compare(b.LastIndex, a.LastIndex) })
	var list []ids.Node
	for _, f := range followers {
		if f.LastIndex+core.TransferLag >= followers[0].LastIndex {
			list = append(list, f.Name)
		}
	}
	return core.RankSuccessors(s, list)
}
