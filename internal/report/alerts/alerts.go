// Package alerts notifies operators of problems by mail, webhook or alert program.
//
// The leader records each alert in the Raft log before sending it, and records the outcome afterward. An alert
// is therefore not lost when the leader fails, and the next leader knows which alerts may already have been
// sent. Package compose decides what goes into a message, and package send delivers it.
package alerts

import (
	"context"
	"encoding/json"
	"log/slog"
	"sync"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/report/alerts/compose"
	"github.com/picket-ha/picket/internal/report/alerts/send"
	"github.com/picket-ha/picket/internal/report/status"
)

const (
	// leaderPollInterval is how often the leader checks for something to report. idlePollInterval applies on
	// other nodes, and when no targets are configured.
	leaderPollInterval, idlePollInterval = time.Second, 2 * time.Second
	// handoverDelay is how long a new leader holds back messages that the previous leader may still be sending.
	handoverDelay = 5 * time.Second
	// minRetryDelay is the delay before the second delivery attempt. The delay doubles with each attempt, up to
	// maxRetryDelay. A delivery that has not succeeded after giveUpAfter is abandoned.
	minRetryDelay, maxRetryDelay, giveUpAfter = 10 * time.Second, 10 * time.Minute, 6 * time.Hour
	// maxPageRetryDelay takes the place of maxRetryDelay while an outage has not been paged.
	maxPageRetryDelay = time.Minute
	// lateAfter is the age from which a message states its age and which of its problems have been resolved in
	// the meantime. A retried message does so at any age.
	lateAfter = 15 * time.Second
	// proposeTimeout bounds the proposal of one Raft log entry.
	proposeTimeout = 10 * time.Second
	// taskCompose and taskSend name the work of the Notifier for status.Defects.
	taskCompose, taskSend = "preparation of alerts", "delivery of an alert"
)

// Options holds the dependencies of a Notifier.
type Options struct {
	cluster.Cluster
	Log *slog.Logger
	// ID is the cluster's ID, which is part of every message ID.
	ID       string
	Observer cluster.Observer
	Render   func(core.View) control.Status
	// Returns returns the recoveries recorded after the given log index, and the highest index that was
	// examined. See status.Status.Recoveries.
	Returns func(after uint64) ([]status.Recovery, uint64)
	// Known returns the last known state, which has the targets even if there has been no leader since this node booted.
	// LeaderStatus returns the status as an operator would get it, and RaftTerm returns the current term. Each may be nil.
	Known        func() state.State
	LeaderStatus func(context.Context) (control.Status, error)
	RaftTerm     func() uint64
	// Events returns the stored events, oldest first. It may be nil.
	Events func() []*control.Event
	// Repairs returns the virtual IPs that have just been restored. It may be nil.
	Repairs func() []reason.Reason
	// Event records an event for an alert that is not in the Raft log. It may be nil.
	Event func(control.Event)
	// Clock returns the time on a monotonic clock.
	Clock  func() time.Duration
	Sender send.Sender
	// Defects contains panics. It may be nil.
	Defects *status.Defects
}

// Notifier sends alerts to the configured targets.
type Notifier struct {
	Options
	wake chan struct{}

	// The following fields are owned by the goroutine that calls Run.
	composer    compose.Composer
	term        uint64 // the term in which this node is the leader, or 0
	leaderSince time.Duration
	lastIndex   uint64 // the state's index when the events were last polled
	pollsLeft   int    // remaining polls of the events until the next log entry; an event appears shortly after its entry

	mu             sync.Mutex
	proposedInTerm map[uint64]uint64 // the term in which this process proposed each message, by message ID
	deliveries     map[deliveryKey]*deliveryState
	busy           map[string]bool // the targets with a send in progress
	// retryAfter holds the time until which each target has asked not to be contacted, and remindAt the time of
	// its next reminder of the open incidents.
	retryAfter, remindAt map[string]time.Duration

	// sentResolved holds the problems that a late message has presented as resolved.
	sentResolved map[targetProblem]bool

	keepalives map[string]keepalive // by target
	// testedAfter holds, by target, the ID of the newest message that was abandoned before a successful test.
	testedAfter map[string]uint64

	leadership     leadership
	leaderless     leaderlessAlert
	leaderlessSent []state.AlertMessage // the messages that this node has sent without a leader
}

// deliveryKey identifies the delivery of one message to one target.
type deliveryKey struct {
	message uint64
	target  string
}

// targetProblem identifies a problem at one target, by the key of its items.
type targetProblem struct{ target, key string }

// deliveryState is the leader's in-memory state of a pending delivery.
type deliveryState struct {
	startedAt, nextAttempt time.Duration
	attempts               int
	maybeArrived           bool // an earlier attempt, perhaps by another leader, may have succeeded
	// the final result, which remains to be recorded in the log; nil until known
	outcome    *state.Alerted
	lastError  string // the error of the latest failed attempt
	delaysPage bool   // the message pages a current outage, or such a message is queued behind it
	refused    bool   // that error concerned this message rather than the target
	takesTurns bool   // every node has tried, and one may have succeeded
}

// callAlerted is the RPC method with which a former leader passes the outcome of its delivery to the current
// leader.
const callAlerted = "alerted"

// New returns a Notifier and registers its RPC handlers with calls.
func New(opts Options, calls cluster.CallMux) *Notifier {
	r := &Notifier{Options: opts, wake: make(chan struct{}, 1)}
	r.resetLeaderState()
	calls.Handle(callAlerted, func(ctx context.Context, c cluster.Call) ([]byte, error) {
		var cmd state.Alerted
		if err := json.Unmarshal(c.Body, &cmd); err != nil {
			return nil, err
		}
		cmd.By = c.From
		_, err := r.Propose(ctx, cmd)
		return nil, err
	})
	calls.Handle(callFailures, func(context.Context, cluster.Call) ([]byte, error) { return json.Marshal(r.pendingFailures()) })
	calls.Handle(callKeepalives, func(context.Context, cluster.Call) ([]byte, error) { return json.Marshal(r.ownKeepalives()) })
	calls.Handle(callPaged, func(context.Context, cluster.Call) ([]byte, error) { return json.Marshal(r.ownPages()) })
	calls.Handle(callSteady, func(context.Context, cluster.Call) ([]byte, error) { return r.answerIfSteady(), nil })
	calls.Handle(callStuck, func(context.Context, cluster.Call) ([]byte, error) {
		r.markLeaderStuck()
		return nil, nil
	})
	calls.Handle(callRelay, func(ctx context.Context, c cluster.Call) ([]byte, error) {
		return []byte(r.handleRelay(ctx, c.Body)), nil
	})
	calls.Handle(callTest, func(ctx context.Context, _ cluster.Call) ([]byte, error) {
		return json.Marshal(r.sendLocalTestAlerts(ctx))
	})
	return r
}

// resetLeaderState discards the state that belongs to one term of leadership.
func (r *Notifier) resetLeaderState() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.proposedInTerm, r.deliveries = map[uint64]uint64{}, map[deliveryKey]*deliveryState{}
	r.keepalives, r.sentResolved = map[string]keepalive{}, map[targetProblem]bool{}
	if r.busy == nil { // Keep the per-target state across terms, because sends may still be in progress.
		r.testedAfter = map[string]uint64{}
		r.busy, r.retryAfter, r.remindAt = map[string]bool{}, map[string]time.Duration{}, map[string]time.Duration{}
	}
	r.composer, r.term, r.lastIndex, r.pollsLeft = compose.Composer{}, 0, 0, 0
}

// Run composes and delivers alerts while this node is the leader, and reports the absence of a leader on any
// node. It returns when ctx is done.
func (r *Notifier) Run(ctx context.Context) error {
	upToDateAt := r.Clock() // when this node last did what its role requires
	return cluster.RunLoop(ctx, r.wake, func(bool) time.Duration {
		s := r.knownState()
		if len(s.Config.Alerts) > 0 {
			_ = r.Defects.Contain(taskCompose, func() { r.updateLeaderlessAlert(ctx, &s) }) // The next round reports the defect.
		}
		if !r.Leads() || len(s.Config.Alerts) == 0 {
			if r.term != 0 {
				r.resetLeaderState()
			}
			upToDateAt = r.Clock()
			return idlePollInterval
		}
		hasPolled := false
		if r.Defects.Contain(taskCompose, func() { hasPolled = r.pollAsLeader(ctx) }) != nil {
			r.markLeaderStuck()
		}
		if hasPolled {
			upToDateAt = r.Clock()
			return leaderPollInterval
		}
		if r.Clock()-upToDateAt > steadyAfter {
			r.markLeaderStuck() // A deposed leader whose disk hangs remains the leader in its own Raft state.
		}
		return idlePollInterval
	})
}

// knownState returns the state from which the targets are taken. An outdated list of targets is better than none.
func (r *Notifier) knownState() state.State {
	if r.Known == nil {
		return r.State()
	}
	return r.Known()
}

// pollAsLeader takes a snapshot of the cluster, proposes an alert if one is due, and starts the pending
// deliveries. It returns false if this node is not the leader or its view is unavailable.
func (r *Notifier) pollAsLeader(ctx context.Context) bool {
	recoveries, upTo := r.unreportedRecoveries()
	v, err := r.Observer.View(ctx)
	if err != nil || !v.Leading {
		return false
	}
	if now := r.Clock(); r.term != v.Term {
		r.resetLeaderState()
		r.term, r.leaderSince = v.Term, now
	}
	r.makeRoomInHistory(ctx, &v.State)
	st := r.Render(v)
	snap := NewSnapshot(v, st, recoveries, upTo)
	snap.Now = r.Clock()
	if told := v.State.Alerts.Told; r.Events != nil && upTo > told {
		snap.Happened = append(snap.Happened, removalItems(r.Events(), told, upTo)...)
	}
	if r.Repairs != nil {
		snap.Wrong = append(snap.Wrong, repairItems(r.Repairs())...)
	}
	if cmd, ok := r.composer.NextAlert(&v.State, snap); ok {
		r.proposeAlert(ctx, cmd)
	}
	var others []ids.Node
	for _, n := range v.Plan.Nodes {
		if n.Name != r.Self() && n.Is(state.NodeOnline) {
			others = append(others, n.Name)
		}
	}
	r.startDeliveries(ctx, others)
	r.startKeepalives(ctx, &v.State, &st)
	return true
}

// unreportedRecoveries returns the recoveries that no message has covered yet, and the highest log index that it
// examined. It stops reading the events once the log has not changed for 30 polls.
func (r *Notifier) unreportedRecoveries() ([]status.Recovery, uint64) {
	s := r.State()
	if s.Index != r.lastIndex {
		r.lastIndex, r.pollsLeft = s.Index, 30
	}
	if r.pollsLeft == 0 {
		return nil, s.Alerts.Told
	}
	r.pollsLeft--
	return r.Returns(s.Alerts.Told)
}

// proposeAlert appends an alert to the Raft log. If that fails, the next poll composes the alert again.
func (r *Notifier) proposeAlert(ctx context.Context, cmd state.Alert) {
	index, err := r.proposeOrReportStuck(ctx, cmd)
	if err != nil {
		r.Log.Info("failed to record an alert in the Raft log; will retry", "err", err)
		return
	}
	r.composer.MarkCommitted(cmd)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.proposedInTerm[index] = r.term
}

// removalItems returns an item for each revision after log index told, and up to upTo, that has removed running groups.
func removalItems(events []*control.Event, told, upTo uint64) (items []state.AlertItem) {
	var revision uint64
	for _, e := range events {
		if e.Code != string(reason.RunningGroupRemoved) || e.Index <= told || e.Index > upTo {
			continue
		}
		if e.Index != revision {
			why := reason.New(reason.RunningGroupRemoved)
			for _, a := range e.Args {
				why = why.With(a.Key, a.Value)
			}
			revision, items = e.Index, append(items, eventItem(state.AlertConfig, reason.Warning, why))
		}
		last := &items[len(items)-1]
		last.Groups = append(last.Groups, ids.Group(e.Group))
	}
	return items
}
