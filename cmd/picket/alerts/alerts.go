// Package alerts notifies operators of problems by mail, webhook or alert program.
//
// The leader records each alert in the Raft log before sending it, and records the outcome afterward. An alert
// is therefore not lost when the leader fails, and the next leader knows which alerts may already have been
// sent. Package compose decides what goes into a message, and package send delivers it.
package alerts

import (
	"cmp"
	"context"
	"encoding/json"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/cmd/picket/alerts/compose"
	"github.com/picket-ha/picket/cmd/picket/alerts/send"
	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/cmd/picket/status"
	"github.com/picket-ha/picket/cmd/picket/status/headline"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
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
	// lateAfter is the age from which a message states its age and which of its problems have been resolved in
	// the meantime. A retried message does so at any age.
	lateAfter = 15 * time.Second
	// proposeTimeout bounds the proposal of one Raft log entry.
	proposeTimeout = 10 * time.Second
)

// Options holds the dependencies of a Notifier.
type Options struct {
	cluster.Cluster
	Log *slog.Logger
	// ID is the cluster's ID, which is part of every message ID.
	ID string
	// Look returns the core's current view, and Render converts a view to a status.
	Look   func(context.Context) (core.View, error)
	Render func(core.View) control.Status
	// Returns returns the recoveries recorded after the given log index, and the highest index that was
	// examined. See status.Status.Recoveries.
	Returns func(after uint64) ([]status.Recovery, uint64)
	// Event records an event for an alert that is not in the Raft log. It may be nil.
	Event func(control.Event)
	// Clock returns the time on a monotonic clock.
	Clock  func() time.Duration
	Sender send.Sender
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

	leaderless     leaderlessAlert
	leaderlessSent []state.AlertMessage // the messages that this node has sent without a leader
}

// deliveryKey identifies the delivery of one message to one target.
type deliveryKey struct {
	message uint64
	target  string
}

// deliveryState is the leader's in-memory state of a pending delivery.
type deliveryState struct {
	startedAt, nextAttempt time.Duration
	attempts               int
	maybeArrived           bool // an earlier attempt, perhaps by another leader, may have succeeded
	// the final result, which remains to be recorded in the log; nil until known
	outcome   *state.Alerted
	lastError string // the error of the latest failed attempt
	refused   bool   // that error concerned this message rather than the target
}

// callAlerted is the RPC method with which a former leader passes the outcome of its delivery to the current
// leader.
const callAlerted = "alerted"

// New returns a Notifier and registers its RPC handlers with calls.
func New(opts Options, calls cluster.CallMux) *Notifier {
	r := &Notifier{Options: opts, wake: make(chan struct{}, 1)}
	r.reset()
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
	calls.Handle(callRelay, func(ctx context.Context, c cluster.Call) ([]byte, error) {
		return []byte(r.handleRelay(ctx, c.Body)), nil
	})
	calls.Handle(callTest, func(ctx context.Context, _ cluster.Call) ([]byte, error) { return json.Marshal(r.sendTests(ctx)) })
	return r
}

// reset discards the state that belongs to one term of leadership.
func (r *Notifier) reset() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.proposedInTerm, r.deliveries = map[uint64]uint64{}, map[deliveryKey]*deliveryState{}
	if r.busy == nil { // Keep the per-target state across terms, because sends may still be in progress.
		r.busy, r.retryAfter, r.remindAt = map[string]bool{}, map[string]time.Duration{}, map[string]time.Duration{}
	}
	r.composer, r.term, r.lastIndex, r.pollsLeft = compose.Composer{}, 0, 0, 0
}

// Run composes and delivers alerts while this node is the leader, and reports the absence of a leader on any
// node. It returns when ctx is done.
func (r *Notifier) Run(ctx context.Context) error {
	return cluster.RunLoop(ctx, r.wake, func(bool) time.Duration {
		s := r.State()
		if len(s.Config.Alerts) > 0 {
			r.updateLeaderlessAlert(ctx, &s)
		}
		if !r.Leads() || len(s.Config.Alerts) == 0 {
			if r.term != 0 {
				r.reset()
			}
			return idlePollInterval
		}
		if r.pollAsLeader(ctx) {
			return leaderPollInterval
		}
		return idlePollInterval
	})
}

// pollAsLeader takes a snapshot of the cluster, proposes an alert if one is due, and starts the pending
// deliveries. It returns false if this node is not the leader or its view is unavailable.
func (r *Notifier) pollAsLeader(ctx context.Context) bool {
	recoveries, upTo := r.pollRecoveries()
	v, err := r.Look(ctx)
	if err != nil || !v.Leading {
		return false
	}
	if now := r.Clock(); r.term != v.Term {
		r.reset()
		r.term, r.leaderSince = v.Term, now
	}
	snap := newSnapshot(v, r.Render(v), recoveries, upTo)
	snap.Now = r.Clock()
	if cmd, ok := r.composer.Next(&v.State, snap); ok {
		r.proposeAlert(ctx, cmd)
	}
	var others []ids.Node
	for _, n := range v.Plan.Nodes {
		if n.Name != r.Self() && n.State == "online" {
			others = append(others, n.Name)
		}
	}
	r.startDeliveries(ctx, others)
	return true
}

// pollRecoveries returns the recoveries that no message has covered yet, and the highest log index that it
// examined. It stops reading the events once the log has not changed for 30 polls.
func (r *Notifier) pollRecoveries() ([]status.Recovery, uint64) {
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
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	index, err := r.Propose(ctx, cmd)
	if err != nil {
		r.Log.Info("failed to record an alert in the Raft log; will retry", "err", err)
		return
	}
	r.composer.MarkCommitted(cmd)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.proposedInTerm[index] = r.term
}

// unredactedTargetID returns the ID of the target that the status shows as redacted. The state needs the real
// ID to avoid notifying a target of its own failure.
func unredactedTargetID(c *state.Config, redacted string) string {
	for _, t := range c.Alerts {
		if state.RedactTargets(t.ID) == redacted {
			return t.ID
		}
	}
	return redacted
}

// newSnapshot converts a status, and the fences and recoveries up to log index upTo, to the input of the
// composer. The alert items use the wording of the status.
func newSnapshot(v core.View, st control.Status, recoveries []status.Recovery, upTo uint64) compose.Snapshot {
	snap := compose.Snapshot{Upto: upTo, For: map[string]time.Duration{}}
	down := map[string]bool{}
	for _, t := range headline.MergeSimilar(st.Troubles) {
		if t.State != control.TroubleDown || headline.InProgress(t) {
			continue
		}
		for _, g := range t.Groups {
			down[g] = true
		}
		age, h := time.Duration(t.ForMS)*time.Millisecond, headline.ForTrouble(&st, t)
		i := state.AlertItem{
			Kind:     state.AlertDown,
			Code:     reason.Code(t.Code),
			Severity: reason.Critical,
			Text:     reason.WithoutDuration(h.Sentence(), age),
			Action:   cmp.Or(t.Action, h.Action),
			Node:     ids.Node(h.Node),
			Groups:   groupIDs(t.Groups...),
		}
		snap.For[i.Text] = age
		if t.Ordered { // The operator who ordered the operation already knows about it.
			i.Severity = reason.Warning
		}
		snap.Wrong = append(snap.Wrong, i)
	}
	for _, c := range st.Conditions {
		i := state.AlertItem{
			Kind:     state.AlertProblem,
			Code:     reason.Code(c.Code),
			Severity: reason.Explain(reason.Code(c.Code)).Severity,
			Text:     headline.ConditionText(&st, c),
			Action:   c.Action,
			Subject:  c.Subject,
		}
		if i.Code == reason.AlertsFail {
			i.Subject = unredactedTargetID(&v.State.Config, c.Subject)
		}
		if compose.IsAboutLostNode(&v.State, i) {
			i.Text = headline.LostNodeText(&st, c)
		}
		if v.State.Group(ids.Group(c.Subject)) != nil {
			i.Groups = groupIDs(c.Subject)
		}
		if isInGracePeriod(&st, c) && !compose.IsOpen(&v.State, i) {
			continue
		}
		// A stray instance is not a consequence of the outage, and it endangers the group's data.
		if !down[c.Subject] || i.Code == reason.SecondCopy {
			snap.Wrong = append(snap.Wrong, i)
		}
	}
	for i := range v.State.Fences {
		f := &v.State.Fences[i]
		if f.Open() {
			snap.Moving = true
		} else if f.Confirmed > v.State.Alerts.Told && f.Confirmed <= upTo && f.Drill == "" {
			snap.Happened = append(snap.Happened, fenceItem(f))
		}
	}
	for _, g := range st.Groups {
		snap.Moving = snap.Moving || g.State == "starting"
	}
	var list []compose.Recovery
	for _, b := range recoveries {
		if b.Failed {
			if b.Moved {
				snap.FailedOver = append(snap.FailedOver, ids.Group(b.Group))
			}
			list = append(list, compose.Recovery{
				Group: ids.Group(b.Group),
				Node:  ids.Node(b.Node),
				How:   strings.TrimPrefix(b.Text, b.Group+" "),
				Down:  time.Duration(b.DownMS) * time.Millisecond,
				Most:  time.Duration(b.MostMS) * time.Millisecond,
			})
		}
	}
	snap.Happened = append(snap.Happened, compose.RecoveryItems(list)...)
	return snap
}

// catchUpGracePeriod is how long a replica may be out of sync before an alert is sent, and
// initialSyncGracePeriod is how long its initial synchronization may take.
const catchUpGracePeriod, initialSyncGracePeriod = 30 * time.Second, 12 * time.Hour

// isInGracePeriod reports whether c is a replica condition that routine work causes for a while, such as a
// switchover, a reboot or a new replica. There is no grace period for an out-of-sync replica while a node is
// lost, so that both are reported together.
func isInGracePeriod(st *control.Status, c control.Condition) bool {
	switch age := st.AsOf.Sub(c.Since); reason.Code(c.Code) {
	case reason.CopyFirst:
		return age < initialSyncGracePeriod
	case reason.CopyBehind:
		if slices.ContainsFunc(st.Nodes, func(n control.NodeStatus) bool { return n.State == "lost" || n.State == "fenced" }) {
			return false
		}
		return age < catchUpGracePeriod ||
			slices.ContainsFunc(st.Conditions, func(o control.Condition) bool { return o.Code == string(reason.NodeAway) })
	}
	return false
}

// fenceItem returns the alert item for a completed fence.
func fenceItem(f *state.Fence) state.AlertItem {
	node := string(f.Target.Node)
	return state.AlertItem{
		Kind:     state.AlertFence,
		Code:     f.Reason.Code,
		Severity: reason.Warning,
		Text:     node + " went down: " + f.Reason.BriefPast(node) + "; " + state.ConfirmationReason(f).Text(),
		Action:   "check " + node + "; to see the fencing attempts, run: picket fence history",
		Subject:  node,
		Node:     f.Target.Node,
		Groups:   slices.Clone(f.Groups),
	}
}

func groupIDs(names ...string) (out []ids.Group) {
	for _, n := range names {
		out = append(out, ids.Group(n))
	}
	return out
}
