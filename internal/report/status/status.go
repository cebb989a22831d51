// Package status produces the information that picket shows to operators: the cluster status, explanations
// (picket why), forecasts and the history of the cluster configuration. It renders the core's
// view (core.View) and the nodes' reports, and never changes the cluster.
package status

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/raftnode"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/report/events"
	"github.com/picket-ha/picket/internal/report/headline"
	"github.com/picket-ha/picket/resources"
)

// Options holds the dependencies of a Status.
type Options struct {
	// FinalizeDue returns when the upgrade is finalized automatically, or the zero Time. It may be nil.
	FinalizeDue func(*state.State) time.Time
	// Past gives access to the cluster. If there has been no leader since this process started, its state is
	// the one that an earlier process applied.
	*cluster.Past
	// Name and ID identify the cluster. Version is the picket version of this process, and Began is its start
	// time.
	Name, ID, Version string
	// Shadow is set in shadow mode, in which picket changes nothing on the machines.
	Shadow bool
	Began  time.Time
	// Observer provides this node's current view.
	Observer *Observer
	// Source, if set, replaces Past and Observer. The simulator uses it to check the status of its nodes.
	Source Source
	// Mesh has the state of TCP on each path to a peer. Raft provides Raft's knowledge of the other nodes
	// and of the local store.
	Mesh Mesh
	Raft interface {
		Voters
		StoreStall() time.Duration
		Followers() []raftnode.Follower
	}
	// Timing returns the active timing parameters, and Silent returns the nodes whose heartbeats have stopped.
	Timing func(state.State) state.Timing
	Silent func() []ids.Node
	// Conditions provides this node's own conditions. Keys returns the leader's conditions about a heartbeat
	// key rotation.
	Conditions *Conditions
	Keys       func(state.State) []plan.Condition
	// Drilled returns the time of this node's last watchdog drill, in Unix milliseconds, or 0 if it is unknown.
	Drilled func() int64
	// Agents describes the mechanism that tracks the processes of resource agents.
	Agents     func() string
	Reports    *Reports
	Leaderless *Leaderless
	Log        *events.EventLog
	Replicas   Replicas // may be nil
	// FailedActions returns the failed actions of this node. It may be nil.
	FailedActions func() []control.FailedAction
	// Defects contains the panics of background computations. It may be nil.
	Defects *Defects
}

// Mesh is the part of *mesh.Mesh that the status reads.
type Mesh interface{ Ways() []mesh.PathStatus }

// Replicas is the part of *replicas.Replicas that the status reads.
type Replicas interface {
	CollectProgress(context.Context) map[ids.Node]map[ids.Resource]resources.ReplicaProgress
}

// Status answers an operator's read-only queries about the cluster.
type Status struct {
	Options
	*Files
	removals removalCache
	review   configReview
	survival survivalCache
	recorder *outageRecorder
}

// replicaProgress requests the progress of the replicas from the nodes, and waits only briefly.
func (r *Status) replicaProgress(ctx context.Context) ReplicaProgressByNode {
	if r.Replicas == nil {
		return nil
	}
	return r.Replicas.CollectProgress(ctx)
}

// AddReplicaProgress adds the progress of their replicas to groups.
func (r *Status) AddReplicaProgress(ctx context.Context, groups []control.GroupStatus) {
	r.replicaProgress(ctx).addToGroups(groups)
}

// RPC methods that other nodes call on the leader.
const (
	callStatus   = "status"
	callWhy      = "why"
	callSimulate = "simulate"
)

// New returns a Status and registers its RPC handlers with calls.
func New(o Options, calls cluster.CallMux) *Status {
	r := &Status{Options: o}
	r.survival.defects = o.Defects
	r.recorder = newOutageRecorder(o.Log, calls)
	r.Files = newFiles(r.node(), func(ctx context.Context) (core.View, bool) {
		v, isConfirmed, _ := viewWithLeaderConfirmation(ctx, r.Raft, r.viewWithoutPlan)
		return v, isConfirmed
	}, calls)
	handle := func(method string, f func(ctx context.Context, v core.View, isConfirmed bool, body []byte) (any, error)) {
		calls.Handle(method, func(ctx context.Context, c cluster.Call) ([]byte, error) {
			v, isConfirmed, err := r.confirmedView(ctx)
			if err != nil {
				return nil, err
			}
			if !v.Leading {
				return nil, cluster.EncodeRemoteError(cluster.NoLeaderError())
			}
			out, err := f(ctx, v, isConfirmed, c.Body)
			if err != nil {
				return nil, cluster.EncodeRemoteError(err)
			}
			return json.Marshal(out)
		})
	}
	calls.Handle(callFailedActions, r.handleFailedActions)
	handle(callStatus, func(_ context.Context, v core.View, isConfirmed bool, _ []byte) (any, error) {
		return markStatusIfStale(r.Render(v), isConfirmed), nil
	})
	handle(callWhy, func(_ context.Context, v core.View, isConfirmed bool, subject []byte) (any, error) {
		e, err := r.explainView(v, string(subject))
		return markExplanationIfStale(e, isConfirmed), err
	})
	handle(callSimulate, func(ctx context.Context, v core.View, _ bool, body []byte) (any, error) {
		var q control.SimulateQuery
		if err := json.Unmarshal(body, &q); err != nil {
			return nil, control.Usage("invalid request: %v", err)
		}
		return r.simulateOnLeader(ctx, v, q)
	})
	return r
}

// localView returns this node's current view for display. If there has been no leader since this process
// started, the view has the state that the previous process applied.
func (r *Status) localView(ctx context.Context) (core.View, error) {
	return r.withKnownState(r.node().View(ctx))
}

// viewWithoutPlan is like localView for a caller that does not use the plan.
func (r *Status) viewWithoutPlan(ctx context.Context) (core.View, error) {
	if r.Source != nil {
		return r.localView(ctx)
	}
	return r.withKnownState(r.Observer.Driver.ViewWithCachedPlan(ctx))
}

func (r *Status) withKnownState(v core.View, err error) (core.View, error) {
	if s, at := r.node().Known(); !at.IsZero() && !v.Leading {
		v.State = s
	}
	return v, err
}

const (
	// leaderCallTimeout bounds a call to the leader, except for a forecast, which simulateTimeout bounds.
	leaderCallTimeout = 1500 * time.Millisecond
	simulateTimeout   = 30 * time.Second
	// nextLeaderWait is how long a query waits for the next leader. A handover takes about 50 ms.
	nextLeaderWait = time.Second
)

// callLeader calls method on the leader, decodes the response into out, and reports whether the leader
// answered. err is the error that the leader returned, if any.
func (r *Status) callLeader(ctx context.Context, method string, body []byte, out any) (answered bool, err error) {
	timeout := leaderCallTimeout
	if method == callSimulate {
		timeout = simulateTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	b, _, err := cluster.CallLeader(ctx, r.node(), r.node().CallIdempotent, method, body)
	var re *mesh.RemoteError
	if errors.As(err, &re) {
		return true, cluster.DecodeRemoteError(re)
	}
	return err == nil && json.Unmarshal(b, out) == nil, nil // There is no answer if this node has become the leader.
}

// Status returns the leader's status, with this node's own view of the links. Without a leader, it renders the
// status from this node's log and marks its source accordingly.
func (r *Status) Status(ctx context.Context) (control.Status, error) {
	// Run concurrently with the call to the leader, because a node that has just failed delays both.
	progress := make(chan ReplicaProgressByNode, 1)
	go func() { progress <- r.replicaProgress(ctx) }()
	s, err := r.fetchStatus(ctx)
	warnIfLeaderUnconfirmed(&s)
	addServices(&s) // The source may have changed.
	(<-progress).addToGroups(s.Groups)
	s.Lately = r.RecentIncidents()
	headline.AddToStatus(&s)
	return s, err
}

// RecentIncidents returns the recoveries, completed fences and configuration removals and rollbacks of the last 24
// hours that this node knows of, newest first.
func (r *Status) RecentIncidents() []control.Happening {
	now, s, events := time.Now(), r.node().State(), r.Log.All()
	out := slices.Concat(recentRecoveries(events, &s.Config, now), recentFences(s, events, now), recentRollback(&s, now),
		recentResets(events, now), recentRepairs(events, now), recentRemovals(r.removals.get(&s), &s, events, now))
	slices.SortStableFunc(out, func(a, b control.Happening) int { return b.Time.Compare(a.Time) })
	return out
}

// fetchStatus returns the leader's status merged with this node's own details, or the locally rendered status
// if this node is the leader or the leader does not answer.
func (r *Status) fetchStatus(ctx context.Context) (control.Status, error) {
	v, isConfirmed, err := r.confirmedView(ctx)
	if err != nil {
		return control.Status{}, err
	}
	var s control.Status
	answered := false
	if !v.Leading {
		answered, err = r.callLeader(ctx, callStatus, nil, &s)
	}
	own := r.Render(v)
	if !answered || err != nil {
		return markStatusIfStale(own, isConfirmed), nil
	}
	s.Node, s.Index, s.Version, s.Started, s.AsOf, s.Agents = own.Node, own.Index, own.Version, own.Started, own.AsOf, own.Agents
	if x := v.State.Node(v.Leader); x != nil && !x.SupportsFormat(state.Format) {
		s.Upgrade = own.Upgrade // An older leader knows nothing about the upgrade.
	}
	mergeLocalConditions(&s, own, r.Conditions.All())
	for i := range s.Nodes {
		s.Nodes[i].Links = []control.LinkStatus{} // A node that lacks the log does not list its peers.
		for _, o := range own.Nodes {
			if o.Name == s.Nodes[i].Name {
				s.Nodes[i].Links = o.Links
			}
		}
	}
	return s, nil
}

// Why explains the state of a group or a node using the leader's verdicts. During a handover it waits briefly
// for the next leader, because the answer would otherwise be that there is no leader.
func (r *Status) Why(ctx context.Context, subject string) (control.Explanation, error) {
	for deadline := time.Now().Add(nextLeaderWait); ; {
		e, answered, err := r.tryExplain(ctx, subject)
		if answered || err != nil && !cluster.IsNoLeader(err) || !r.pauseForNextLeader(ctx, deadline) {
			r.addEvidence(ctx, &e)
			if len(e.Copies) > 0 {
				r.replicaProgress(ctx).addToReplicas(e.Copies)
			}
			return e, err
		}
	}
}

// tryExplain makes one attempt to get an explanation from the current leader, and falls back to this node's own
// view. It reports whether a leader answered.
func (r *Status) tryExplain(ctx context.Context, subject string) (control.Explanation, bool, error) {
	v, isConfirmed, err := r.confirmedView(ctx)
	if err != nil {
		return control.Explanation{}, false, err
	}
	if !v.Leading {
		var e control.Explanation
		if answered, err := r.callLeader(ctx, callWhy, []byte(subject), &e); answered && !cluster.IsNoLeader(err) {
			return e, true, err
		}
	}
	e, err := r.explainView(v, subject)
	if !v.Leading {
		e.Source, e.AgeMS = r.followerStateSourceAndAge(v)
	} else {
		e = markExplanationIfStale(e, isConfirmed)
	}
	return r.Leaderless.AddCauseToExplanation(v.Leader, e), v.Leading, err
}

// Simulate predicts what would happen if the nodes in q failed now. Only the leader has the necessary facts, so
// other nodes forward the query to it. Like Why, it waits briefly for the next leader during a handover.
func (r *Status) Simulate(ctx context.Context, q control.SimulateQuery) (control.Forecast, error) {
	for deadline := time.Now().Add(nextLeaderWait); ; {
		f, err := r.trySimulate(ctx, q)
		if !cluster.IsNoLeader(err) || !r.pauseForNextLeader(ctx, deadline) {
			return f, err
		}
	}
}

// pauseForNextLeader waits for a moment and returns true if a request that needs a leader should be repeated.
func (r *Status) pauseForNextLeader(ctx context.Context, deadline time.Time) bool {
	if !r.Leaderless.HadLeaderRecently() || time.Now().After(deadline) {
		return false
	}
	select {
	case <-ctx.Done():
		return false
	case <-time.After(20 * time.Millisecond):
		return true
	}
}

func (r *Status) trySimulate(ctx context.Context, q control.SimulateQuery) (control.Forecast, error) {
	v, err := r.localView(ctx)
	if err != nil {
		return control.Forecast{}, err
	}
	if v.Leading {
		return r.simulateOnLeader(ctx, v, q)
	}
	body, err := json.Marshal(q)
	if err != nil {
		return control.Forecast{}, err
	}
	var f control.Forecast
	answered, err := r.callLeader(ctx, callSimulate, body, &f)
	if !answered {
		err = forecastUnavailableError()
	}
	return f, err
}

// Events streams this node's events to emit.
func (r *Status) Events(ctx context.Context, since uint64, follow bool, emit func(control.Event) error) error {
	return r.Log.Events(ctx, since, follow, emit)
}
