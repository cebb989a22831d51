// Package alerts tells operators what is wrong, by mail, webhook and programs. The leader writes each alert into the
// log before it sends it, and the result after that. So no alert is lost with a leader, and the next one knows what may
// have been sent already. Package compose decides what goes into one message, package send delivers it.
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
	// leaderPollInterval is the pause between two looks of a leader, idlePollInterval that of others, and where there are no
	// targets.
	leaderPollInterval, idlePollInterval = time.Second, 2 * time.Second
	// handoverDelay is how long a new leader waits with messages that the old one may still be sending.
	handoverDelay = 5 * time.Second
	// minRetryDelay is the pause before the second try. It doubles each time up to maxRetryDelay. After giveUpAfter the delivery
	// has failed.
	minRetryDelay, maxRetryDelay, giveUpAfter = 10 * time.Second, 10 * time.Minute, 6 * time.Hour
	// lateAfter is the age from which on a message says how old it is and what of it is over. A second try says so at
	// any age.
	lateAfter = 15 * time.Second
	// proposeTimeout bounds one entry of the log.
	proposeTimeout = 10 * time.Second
)

// Options is what New needs.
type Options struct {
	cluster.Cluster
	Log *slog.Logger
	// ID is the cluster's own, part of the name of each message.
	ID string
	// Look is what the core sees now, Render what status makes of it.
	Look   func(context.Context) (core.View, error)
	Render func(core.View) control.Status
	// Returns are the groups that failed and run again, by the log's entries after one.
	Returns func(after uint64) ([]status.Recovery, uint64)
	// Event tells of an alert that the log does not have. It may be nil.
	Event func(control.Event)
	// Clock only runs forwards.
	Clock  func() time.Duration
	Sender send.Sender
}

// Notifier tells operators what is wrong.
type Notifier struct {
	Options
	wake chan struct{}

	// Of the loop alone.
	composer    compose.Composer
	term        uint64 // in which this node leads; 0: it does not
	leaderSince time.Duration
	lastIndex   uint64 // the state's index at the last look at events
	pollsLeft   int    // that are left until the next entry: an event comes a moment after its entry

	mu             sync.Mutex
	proposedInTerm map[uint64]uint64 // the terms in which this process made messages
	deliveries     map[deliveryKey]*deliveryState
	busy           map[string]bool // targets that something is sent to now
	// retryAfter is how long targets have asked to be left alone, remindAt when they are told again what is open.
	retryAfter, remindAt map[string]time.Duration

	leaderless     leaderlessAlert
	leaderlessSent []state.AlertMessage // what it has sent without a leader
}

// deliveryKey is one message for one target.
type deliveryKey struct {
	message uint64
	target  string
}

// deliveryState is what this leader knows of one delivery.
type deliveryState struct {
	startedAt, nextAttempt time.Duration
	attempts               int
	maybeArrived           bool // it may have arrived
	outcome                *state.Alerted
	lastError              string // the last failure
	refused                bool   // that failure was about this message, not about the target
}

// callAlerted tells the leader the result of a delivery that the caller made while it led.
const callAlerted = "alerted"

// New makes it, and answers the calls of other nodes that belong to it.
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

func (r *Notifier) reset() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.proposedInTerm, r.deliveries = map[uint64]uint64{}, map[deliveryKey]*deliveryState{}
	if r.busy == nil { // what is under way ends by itself
		r.busy, r.retryAfter, r.remindAt = map[string]bool{}, map[string]time.Duration{}, map[string]time.Duration{}
	}
	r.composer, r.term, r.lastIndex, r.pollsLeft = compose.Composer{}, 0, 0, 0
}

// Run tells what there is to tell while this node leads.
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

// pollAsLeader does what a leader has to do at one look, and reports whether this node leads.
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

// pollRecoveries are the groups that have failed and run again since the newest message. It stops looking when the log does
// not change.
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

// proposeAlert puts a message into the log.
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

// unredactedTargetID is the id of the target that status shows so. By it the log keeps a target from being told of itself.
func unredactedTargetID(c *state.Config, redacted string) string {
	for _, t := range c.Alerts {
		if state.RedactTargets(t.ID) == redacted {
			return t.ID
		}
	}
	return redacted
}

// newSnapshot makes alert items of a status, in the words of the status.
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
		if t.Ordered { // whoever ordered it knows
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
		if !down[c.Subject] || i.Code == reason.SecondCopy { // that is no effect of the outage, and endangers its data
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

// catchUpGracePeriod is how long a copy may be behind before somebody is told, and initialSyncGracePeriod how long a first one may take.
const catchUpGracePeriod, initialSyncGracePeriod = 30 * time.Second, 12 * time.Hour

// isInGracePeriod reports whether a condition is one that work leaves behind for a while: a move, a reboot, a new copy. A copy
// that is behind for the loss of its node is told with that.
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

// fenceItem tells of a completed fence.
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
