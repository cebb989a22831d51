// Package status makes what an operator is shown: status, why, forecasts, events, metrics and the history of
// cluster files. It renders what the core sees (core.View) and what the nodes report, and changes nothing in the
// cluster.
package status

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/cmd/picket/status/headline"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/raftnode"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/state"
)

// Options is what New needs.
type Options struct {
	// Past is the cluster; where nobody leads since this process began, its state is what an earlier one applied.
	*cluster.Past
	// Name and ID are those of the cluster, Version and Began those of this process.
	Name, ID, Version string
	// Shadow says that this is a shadow cluster, which changes nothing on its machines.
	Shadow bool
	Began  time.Time
	// Observer returns what this node sees now.
	Observer *Observer
	// Source, if it is set, replaces Past and Observer. The simulator uses it to check the status of its nodes.
	Source Source
	// Ways is what the mesh knows of TCP, and Raft what raft knows of the other nodes and of its store.
	Ways func() []mesh.PathStatus
	Raft interface {
		Voters
		StoreStall() time.Duration
		Followers() []raftnode.Follower
	}
	// Timing returns the timing in force, and Silent the nodes that are not heard.
	Timing func(state.State) state.Timing
	Silent func() []ids.Node
	// Conditions is what this node knows of itself, Keys what the leader knows of a rotation of the heartbeat key.
	Conditions *Conditions
	Keys       func(state.State) []plan.Condition
	// Drilled is when this node's watchdog was last drilled, in ms since 1970; 0 if unknown.
	Drilled func() int64
	// Agents says how the processes of agents are kept together.
	Agents     func() string
	Reports    *Reports
	Leaderless *Leaderless
	Log        *control.EventLog
	// Looks asks the nodes what they know of their copies beside the log. It waits briefly, and asks nobody where no
	// resource has copies.
	Looks func(context.Context) ReplicaProgressByNode
}

// Status answers what an operator asks.
type Status struct {
	Options
	*Files
	removals removalCache
	survival survivalCache
}

// Calls from other nodes, for the leader.
const (
	callStatus   = "status"
	callWhy      = "why"
	callSimulate = "simulate"
)

// New also registers the answers to other nodes.
func New(o Options, calls cluster.CallMux) *Status {
	r := &Status{Options: o}
	r.Files = newFiles(r.node(), func(ctx context.Context) (state.State, bool) {
		v, isConfirmed, _ := r.confirmedView(ctx)
		return v.State, isConfirmed
	}, calls)
	handle := func(method string, f func(ctx context.Context, v core.View, isConfirmed bool, body []byte) (any, error)) {
		calls.Handle(method, func(ctx context.Context, c cluster.Call) ([]byte, error) {
			v, isConfirmed, err := r.confirmedView(ctx)
			if err != nil {
				return nil, err
			}
			if !v.Leading {
				return nil, cluster.ToRemote(cluster.NoLeader())
			}
			out, err := f(ctx, v, isConfirmed, c.Body)
			if err != nil {
				return nil, cluster.ToRemote(err)
			}
			return json.Marshal(out)
		})
	}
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

// localView is what this node sees now, for people: where nobody leads, with what the log said when this node last ran.
func (r *Status) localView(ctx context.Context) (core.View, error) {
	v, err := r.node().View(ctx)
	if s, at := r.node().Known(); !at.IsZero() && !v.Leading {
		v.State = s
	}
	return v, err
}

const (
	// leaderCallTimeout bounds a call of the leader, and simulateTimeout that for a forecast.
	leaderCallTimeout = 1500 * time.Millisecond
	simulateTimeout   = 30 * time.Second
	// nextLeaderWait is how long a question waits for the next leader. A handover takes some 50 ms.
	nextLeaderWait = time.Second
)

// callLeader calls the leader, decodes its answer into out, and reports whether it answered. err is an error that the
// leader returned.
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
		return true, cluster.FromRemote(re)
	}
	return err == nil && json.Unmarshal(b, out) == nil, nil // there is no answer if this node leads by now
}

// Status returns the leader's status with this node's own links. Without a leader it comes from this node's log,
// and says so.
func (r *Status) Status(ctx context.Context) (control.Status, error) {
	progress := make(chan ReplicaProgressByNode, 1) // beside the question to the leader: a node that has just died delays both
	go func() { progress <- r.Looks(ctx) }()
	s, err := r.fetchStatus(ctx)
	warnIfUnconfirmed(&s)
	(<-progress).addToGroups(s.Groups)
	s.Lately = r.RecentIncidents()
	headline.Add(&s)
	return s, err
}

// RecentIncidents lists what happened to services within a day and is over, as this node remembers it.
func (r *Status) RecentIncidents() []control.Happening {
	now, s := time.Now(), r.node().State()
	out := slices.Concat(recentRecoveries(r.Log.All(), &s.Config, now), recentFences(s, now), recentRemovals(r.removals.get(&s), s.Revision, now))
	slices.SortStableFunc(out, func(a, b control.Happening) int { return b.Time.Compare(a.Time) })
	return out
}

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
		s.Upgrade = own.Upgrade // an older leader knows nothing of it
	}
	if s.Troubles == nil {
		s.Troubles = []control.Trouble{} // an older leader does not report them
	}
	for i, g := range s.Groups {
		s.Groups[i].Addresses = g.VirtualIPs() // An older leader omits them.
	}
	mergeLocalConditions(&s, own, r.Conditions.All())
	for i := range s.Nodes {
		for _, o := range own.Nodes {
			if o.Name == s.Nodes[i].Name {
				s.Nodes[i].Links = o.Links
			}
		}
	}
	return s, nil
}

// Why explains a group or a node by the leader's verdicts. During a handover it waits for the next leader,
// because otherwise the answer would be that nobody leads.
func (r *Status) Why(ctx context.Context, subject string) (control.Explanation, error) {
	for deadline := time.Now().Add(nextLeaderWait); ; {
		e, answered, err := r.tryExplain(ctx, subject)
		if answered || err != nil && !cluster.IsNoLeader(err) || !r.Leaderless.HadLeaderRecently() || time.Now().After(deadline) {
			if len(e.Copies) > 0 {
				r.Looks(ctx).addToReplicas(e.Copies)
			}
			return e, err
		}
		select {
		case <-ctx.Done():
			return e, err
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// tryExplain asks the current leader, and returns whether one has answered.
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
		e.Source, e.AgeMS = r.followerSource(v)
	} else {
		e = markExplanationIfStale(e, isConfirmed)
	}
	return r.Leaderless.Explain(v.Leader, e), v.Leading, err
}

// Simulate says what would happen if nodes died now. Only the leader has the facts, so others ask it.
func (r *Status) Simulate(ctx context.Context, q control.SimulateQuery) (control.Forecast, error) {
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

// Events streams the events of this node.
func (r *Status) Events(ctx context.Context, since uint64, follow bool, emit func(control.Event) error) error {
	return r.Log.Events(ctx, since, follow, emit)
}
