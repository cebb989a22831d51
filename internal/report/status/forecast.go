package status

import (
	"context"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/bounded"
)

// ForecastSteps converts the steps of a forecast to their control API form.
func ForecastSteps(r plan.Forecast) []control.Step {
	out := []control.Step{}
	for _, s := range r.Steps {
		if s.Assumed {
			s.Node = ""
		}
		out = append(out,
			control.Step{Kind: s.Kind, Node: string(s.Node), Group: string(s.Group), Code: string(s.Reason.Code), Text: s.Text})
	}
	return out
}

func forecastUnavailableError() error {
	return control.Unavailable(string(reason.NoLeader), "a forecast requires a leader, and none is available",
		"try again in a few seconds; only the leader has the results of the fence device checks")
}

// simulateOnLeader runs a forecast on the state and facts in the leader's view v.
func (r *Status) simulateOnLeader(ctx context.Context, v core.View, q control.SimulateQuery) (control.Forecast, error) {
	if err := q.Check(); err != nil {
		return control.Forecast{}, err
	}
	if v.Facts.Self == "" {
		return control.Forecast{}, forecastUnavailableError() // This node is the leader, but it has not run the planner yet.
	}
	if q.Proof == "" {
		q.Proof = control.ProofChecked
	}
	a := plan.Assumptions{Proof: plan.ProofAssumption(q.Proof)}
	for _, x := range q.Lose {
		if v.State.Node(ids.Node(x)) == nil {
			return control.Forecast{}, control.Usage("%q is not a node of this cluster, which has %s", x, listNodesAndGroups(v.State))
		}
		a.Lost = append(a.Lost, ids.Node(x))
	}
	var forecast plan.Forecast
	if err := RunForecastExclusively(ctx, func(proceed func() bool) {
		a.Goes = proceed
		forecast = plan.Simulate(v.State, v.Facts, a)
	}); err != nil {
		return control.Forecast{}, control.Unavailable("", "the forecast timed out",
			"try again when the cluster is less busy")
	}
	out := control.Forecast{
		Lose:    q.Lose,
		Proof:   q.Proof,
		Steps:   ForecastSteps(forecast),
		Groups:  []control.ForecastGroup{},
		Down:    ids.Strings(forecast.Down),
		Settled: forecast.Settled,
		Index:   v.State.Index,
		Node:    string(r.node().Self()),
		Quorum: control.ForecastQuorum{
			Voters:    forecast.Voters,
			Reachable: forecast.Reachable,
			Left:      forecast.Left,
			Needed:    forecast.Needed,
			OK:        forecast.Quorum,
		},
	}
	for _, g := range forecast.Groups {
		x := control.ForecastGroup{
			Name:   string(g.Name),
			Owner:  string(forecast.Owners[g.Name]),
			State:  g.State,
			Reason: ReasonText(g.Reason),
		}
		if was := v.State.Group(g.Name); was != nil {
			x.Before = string(was.Owner.Node)
		}
		out.Groups = append(out.Groups, x)
	}
	return out, nil
}

// forecastLimiter is a semaphore that lets one forecast run at a time.
type forecastLimiter chan struct{}

// sharedForecastLimiter serializes all forecasts of this process.
var sharedForecastLimiter = make(forecastLimiter, 1)

// forecastSlice is how long a forecast runs before it pauses.
const forecastSlice = 2 * time.Millisecond

// RunForecastExclusively runs work, which may take seconds, without delaying lease renewals. Only one forecast runs at a
// time.
//
// The work uses the daemon's real-time threads, because an ordinary thread would delay the others at each
// garbage collection. It therefore runs in slices of a few milliseconds, and pauses after each slice for as
// long as the slice took.
//
// work must call proceed regularly, which is where it pauses, and must return when proceed returns false
// because ctx is done. RunForecastExclusively then returns the error of ctx.
func RunForecastExclusively(ctx context.Context, work func(proceed func() bool)) error {
	return sharedForecastLimiter.run(ctx, work)
}

func (d forecastLimiter) run(ctx context.Context, work func(proceed func() bool)) error {
	select {
	case d <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() { <-d }()
	began := time.Now()
	work(func() bool {
		if worked := time.Since(began); worked >= forecastSlice {
			bounded.Sleep(ctx, worked)
			began = time.Now()
		}
		return ctx.Err() == nil
	})
	return ctx.Err()
}
