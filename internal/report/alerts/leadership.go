package alerts

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

const (
	// noLeaderAlertDelay is how long no leader must have been able to report before a node sends an alert on its own.
	noLeaderAlertDelay = time.Minute
	// steadyAfter is how long a leader must have been in office, without a failed proposal, to count as steady. It is
	// long enough for that leader to have sent any alert that is due.
	steadyAfter = 30 * time.Second
	// flappingElections is the number of elections without a steady leader at which leadership counts as flapping.
	flappingElections = 3
	// callStuck is the RPC method with which a leader tells the other nodes that it cannot record an alert.
	callStuck = "alerts-stuck"
	// callSteady is the RPC method to which only a steady leader gives a response that is not empty.
	callSteady = "alerts-steady"
)

// leadership is what a node has observed of the leaders' ability to report. Its counters run until a leader is steady, so a
// leader that appears briefly does not restart them.
type leadership struct {
	leader     ids.Node
	term       uint64
	observedAt time.Duration
	isObserved bool
	steadyAt   time.Duration // when the current leader becomes steady
	stuckUntil time.Duration // until when the last failed proposal counts

	elections                  int
	unsteadyFor, leaderlessFor time.Duration
}

// observe records the current leader, which is "" if there is none.
func (l *leadership) observe(leader ids.Node, term uint64, now time.Duration) {
	if l.isObserved && !l.isSteady() {
		l.unsteadyFor += now - l.observedAt
		if l.leader == "" {
			l.leaderlessFor += now - l.observedAt
		}
	}
	if leader != "" && (leader != l.leader || term != l.term) {
		l.elections++
		l.steadyAt, l.stuckUntil = now+steadyAfter, 0
	}
	l.leader, l.term, l.observedAt, l.isObserved = leader, term, now, true
	if l.isSteady() {
		l.elections, l.unsteadyFor, l.leaderlessFor = 0, 0, 0
	}
}

func (l *leadership) isSteady() bool {
	return l.leader != "" && l.observedAt >= max(l.steadyAt, l.stuckUntil)
}

func (l *leadership) isStuck() bool { return l.observedAt < l.stuckUntil }

// mutedFor returns for how long no leader has been able to report, or 0 if the current one can be expected to.
func (l *leadership) mutedFor() time.Duration {
	switch {
	case l.leader == "":
		return l.leaderlessFor
	case l.elections >= flappingElections || l.isStuck():
		return l.unsteadyFor
	}
	return 0
}

func (r *Notifier) markLeaderStuck() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.leadership.stuckUntil = r.Clock() + steadyAfter
}

// answerIfSteady returns the response to callSteady.
func (r *Notifier) answerIfSteady() []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.leadership.leader == r.Self() && r.leadership.isSteady() {
		return []byte("true")
	}
	return nil
}

// proposeOrReportStuck appends a command to the Raft log. If that fails although this node remains the leader, it tells
// every node, because the others would go on relying on it.
func (r *Notifier) proposeOrReportStuck(ctx context.Context, cmd state.Command) (uint64, error) {
	proposeCtx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	index, err := r.Propose(proposeCtx, cmd)
	if err != nil && r.Leads() {
		s := r.State()
		r.markLeaderStuck()
		r.callOthers(ctx, &s, callStuck)
	}
	return index, err
}

// callOthers calls a method on all other nodes at once, and returns the responses that arrive promptly.
func (r *Notifier) callOthers(ctx context.Context, s *state.State, method string) [][]byte {
	ctx, cancel := context.WithTimeout(ctx, failuresTimeout)
	defer cancel()
	responses := make([][]byte, len(s.Nodes))
	var wg sync.WaitGroup
	for i := range s.Nodes {
		if name := s.Nodes[i].Name; name != r.Self() {
			wg.Go(func() { responses[i], _ = r.CallIdempotent(ctx, name, method, nil) }) // The node may be down or older.
		}
	}
	wg.Wait()
	return slices.DeleteFunc(responses, func(b []byte) bool { return len(b) == 0 })
}
