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
	Looks func(context.Context) Looks
}

// Status answers what an operator asks.
type Status struct {
	Options
	*Files
	removed removals
	survive promises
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
	r.Files = newFiles(r.member(), func(ctx context.Context) (state.State, bool) {
		v, sure, _ := r.current(ctx)
		return v.State, sure
	}, calls)
	answer := func(method string, f func(ctx context.Context, v core.View, sure bool, body []byte) (any, error)) {
		calls.Handle(method, func(ctx context.Context, c cluster.Call) ([]byte, error) {
			v, sure, err := r.current(ctx)
			if err != nil {
				return nil, err
			}
			if !v.Leading {
				return nil, cluster.ToRemote(cluster.NoLeader())
			}
			out, err := f(ctx, v, sure, c.Body)
			if err != nil {
				return nil, cluster.ToRemote(err)
			}
			return json.Marshal(out)
		})
	}
	answer(callStatus, func(_ context.Context, v core.View, sure bool, _ []byte) (any, error) {
		return markStatus(r.Render(v), sure), nil
	})
	answer(callWhy, func(_ context.Context, v core.View, sure bool, subject []byte) (any, error) {
		e, err := r.explain(v, string(subject))
		return markExplanation(e, sure), err
	})
	answer(callSimulate, func(ctx context.Context, v core.View, _ bool, body []byte) (any, error) {
		var q control.SimulateQuery
		if err := json.Unmarshal(body, &q); err != nil {
			return nil, control.Usage("invalid request: %v", err)
		}
		return r.simulate(ctx, v, q)
	})
	return r
}

// view is what this node sees now, for people: where nobody leads, with what the log said when this node last ran.
func (r *Status) view(ctx context.Context) (core.View, error) {
	v, err := r.member().View(ctx)
	if s, at := r.member().Known(); !at.IsZero() && !v.Leading {
		v.State = s
	}
	return v, err
}

const (
	// askTimeout bounds a call of the leader, and simulateTimeout that for a forecast.
	askTimeout      = 1500 * time.Millisecond
	simulateTimeout = 30 * time.Second
	// nextPatience is how long a question waits for the next leader. A handover takes some 50 ms.
	nextPatience = time.Second
)

// ask calls the leader, decodes its answer into out, and reports whether it answered. err is an error that the
// leader returned.
func (r *Status) ask(ctx context.Context, method string, body []byte, out any) (answered bool, err error) {
	patience := askTimeout
	if method == callSimulate {
		patience = simulateTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	b, _, err := cluster.CallLeader(ctx, r.member(), r.member().CallIdempotent, method, body)
	var re *mesh.RemoteError
	if errors.As(err, &re) {
		return true, cluster.FromRemote(re)
	}
	return err == nil && json.Unmarshal(b, out) == nil, nil // there is no answer if this node leads by now
}

// Status returns the leader's status with this node's own links. Without a leader it comes from this node's log,
// and says so.
func (r *Status) Status(ctx context.Context) (control.Status, error) {
	looks := make(chan Looks, 1) // beside the question to the leader: a node that has just died delays both
	go func() { looks <- r.Looks(ctx) }()
	s, err := r.status(ctx)
	warnIfUnconfirmed(&s)
	(<-looks).addToAll(s.Groups)
	s.Lately = r.Lately()
	headline.Add(&s)
	return s, err
}

// Lately lists what happened to services within a day and is over, as this node remembers it.
func (r *Status) Lately() []control.Happening {
	now, s := time.Now(), r.member().State()
	out := slices.Concat(recentReturns(r.Log.All(), &s.Config, now), fencedLately(s, now), removedLately(r.removed.get(&s), s.Revision, now))
	slices.SortStableFunc(out, func(a, b control.Happening) int { return b.Time.Compare(a.Time) })
	return out
}

func (r *Status) status(ctx context.Context) (control.Status, error) {
	v, sure, err := r.current(ctx)
	if err != nil {
		return control.Status{}, err
	}
	var s control.Status
	answered := false
	if !v.Leading {
		answered, err = r.ask(ctx, callStatus, nil, &s)
	}
	own := r.Render(v)
	if !answered || err != nil {
		return markStatus(own, sure), nil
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
	mergeOwn(&s, own, r.Conditions.All())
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
	for end := time.Now().Add(nextPatience); ; {
		e, led, err := r.whyNow(ctx, subject)
		if led || err != nil && !cluster.IsNoLeader(err) || !r.Leaderless.JustLost() || time.Now().After(end) {
			if len(e.Copies) > 0 {
				r.Looks(ctx).addTo(e.Copies)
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

// whyNow asks the current leader, and returns whether one has answered.
func (r *Status) whyNow(ctx context.Context, subject string) (control.Explanation, bool, error) {
	v, sure, err := r.current(ctx)
	if err != nil {
		return control.Explanation{}, false, err
	}
	if !v.Leading {
		var e control.Explanation
		if answered, err := r.ask(ctx, callWhy, []byte(subject), &e); answered && !cluster.IsNoLeader(err) {
			return e, true, err
		}
	}
	e, err := r.explain(v, subject)
	if !v.Leading {
		e.Source, e.AgeMS = r.source(v)
	} else {
		e = markExplanation(e, sure)
	}
	return r.Leaderless.Explain(v.Leader, e), v.Leading, err
}

// Simulate says what would happen if nodes died now. Only the leader has the facts, so others ask it.
func (r *Status) Simulate(ctx context.Context, q control.SimulateQuery) (control.Forecast, error) {
	v, err := r.view(ctx)
	if err != nil {
		return control.Forecast{}, err
	}
	if v.Leading {
		return r.simulate(ctx, v, q)
	}
	body, err := json.Marshal(q)
	if err != nil {
		return control.Forecast{}, err
	}
	var f control.Forecast
	answered, err := r.ask(ctx, callSimulate, body, &f)
	if !answered {
		err = noForecast()
	}
	return f, err
}

// Events streams the events of this node.
func (r *Status) Events(ctx context.Context, since uint64, follow bool, emit func(control.Event) error) error {
	return r.Log.Events(ctx, since, follow, emit)
}
