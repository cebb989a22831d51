package cluster

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// callFormat is the RPC method that returns the newest log format that the callee supports.
const callFormat = "format"

// migrationPollTime is how long a leader waits for the answers to a poll, and between two polls.
const migrationPollTime = time.Second

// Migration brings a Raft log that is older than state.OldestWorkingFormat up to date. Until then, StateMachine hides the
// state from the rest of the daemon, and no leader becomes ready. See consensus/state/DESIGN.md, "Migration".
type Migration struct {
	member *Member
	report func(reason.Reason)
}

// NewMigration returns a Migration that logs with report, and registers its RPC handler.
func NewMigration(m *Member, report func(reason.Reason), calls CallMux) *Migration {
	calls.Handle(callFormat, func(context.Context, Call) ([]byte, error) { return []byte(strconv.Itoa(state.Format)), nil })
	return &Migration{m, report}
}

// Barrier waits until this leader has applied every committed entry, and then until it has migrated the log.
func (m *Migration) Barrier(ctx context.Context) error {
	if err := m.member.Raft.Barrier(ctx); err != nil {
		return err
	}
	for m.member.Replica.needsMigration() {
		if !m.member.Leads() || ctx.Err() != nil {
			return NoLeaderError()
		}
		m.attempt(ctx)
	}
	return nil
}

// attempt migrates the log, hands the leadership to an older daemon, or waits.
func (m *Migration) attempt(ctx context.Context) {
	pollCtx, cancel := context.WithTimeout(ctx, migrationPollTime)
	defer cancel()
	poll, old := m.poll(pollCtx), m.member.Replica.storedState()
	if poll.AllowsMigration() {
		if _, err := m.member.Propose(ctx, state.Migrate{To: state.Format}); err == nil {
			m.report(reason.New(reason.LogMigrated, "version", old.OldestCompatibleVersion()))
			return
		}
	}
	if !slices.ContainsFunc(poll.OlderVoters(), func(n ids.Node) bool { return m.member.Raft.TransferLeadership(ctx, n) == nil }) {
		<-pollCtx.Done()
	}
}

// poll asks the other servers which format they support. An older daemon may not know the question.
func (m *Migration) poll(ctx context.Context) state.MigrationPoll {
	servers, _, err := m.member.Raft.Servers()
	if err != nil {
		return state.MigrationPoll{}
	}
	poll := state.MigrationPoll{Current: []ids.Node{m.member.Name}, HoldsWitnessVote: m.member.Raft.Holds()}
	var others []ids.Node
	for _, s := range servers {
		if s.Voter {
			poll.Voters = append(poll.Voters, s.Name)
		}
		if s.Name != m.member.Name {
			others = append(others, s.Name)
		}
	}
	for _, reply := range CallAll(ctx, others, m.member.CallIdempotent, callFormat, nil) {
		format, _ := strconv.Atoi(string(reply.Body))
		switch {
		case reply.Err == nil && format >= state.Format:
			poll.Current = append(poll.Current, reply.From)
		case reply.Err == nil || IsRemoteError(reply.Err):
			poll.Older = append(poll.Older, reply.From)
		}
	}
	return poll
}

// Conditions says why this node takes no part in the cluster, if the reason is that the log has not been migrated.
func (m *Migration) Conditions() []plan.Condition {
	if s := m.member.Replica.storedState(); s.NeedsMigration() && m.member.Raft.Replayed() {
		return []plan.Condition{{Subject: string(m.member.Name), Reason: s.MigrationReason()}}
	}
	return nil
}

// Run logs the condition once, if it arises before the node has a current state.
func (m *Migration) Run(ctx context.Context) error {
	ctx, done := context.WithCancel(ctx)
	defer done()
	return Every(ctx, migrationPollTime, func() {
		conditions := m.Conditions()
		for _, c := range conditions {
			m.report(c.Reason)
		}
		if len(conditions) > 0 || len(m.member.State().Nodes) > 0 {
			done()
		}
	})
}
