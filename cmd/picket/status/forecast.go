package status

import (
	"context"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
)

// Steps are the steps of a forecast as the socket shows them.
func Steps(r plan.Forecast) []control.Step {
	out := []control.Step{}
	for _, s := range r.Steps {
		out = append(out,
			control.Step{Kind: s.Kind, Node: string(s.Node), Group: string(s.Group), Code: string(s.Reason.Code), Text: s.Text})
	}
	return out
}

func noForecast() error {
	return control.Unavailable(string(reason.NoLeader), "a forecast requires a leader, and none is available",
		"try again in a few seconds; only the leader has the results of the fence device checks")
}

// simulate runs a forecast on the leader's own state and facts.
func (r *Status) simulate(ctx context.Context, v core.View, q control.SimulateQuery) (control.Forecast, error) {
	if err := q.Check(); err != nil {
		return control.Forecast{}, err
	}
	if v.Facts.Self == "" {
		return control.Forecast{}, noForecast() // it leads, but has decided nothing yet
	}
	if q.Proof == "" {
		q.Proof = control.ProofChecked
	}
	a := plan.Assumptions{Proof: plan.ProofAssumption(q.Proof)}
	for _, x := range q.Lose {
		if v.State.Node(ids.Node(x)) == nil {
			return control.Forecast{}, control.Usage("%q is not a node of this cluster, which has %s", x, known(v.State))
		}
		a.Lost = append(a.Lost, ids.Node(x))
	}
	var then plan.Forecast
	if err := RunForecast(ctx, func(goes func() bool) {
		a.Goes = goes
		then = plan.Simulate(v.State, v.Facts, a)
	}); err != nil {
		return control.Forecast{}, control.Unavailable("", "the forecast timed out",
			"try again when the cluster is less busy")
	}
	out := control.Forecast{
		Lose:    q.Lose,
		Proof:   q.Proof,
		Steps:   Steps(then),
		Groups:  []control.ForecastGroup{},
		Down:    ids.Strings(then.Down),
		Settled: then.Settled,
		Index:   v.State.Index,
		Node:    string(r.member().Self()),
		Quorum: control.ForecastQuorum{
			Voters:    then.Voters,
			Reachable: then.Reachable,
			Left:      then.Left,
			Needed:    then.Needed,
			OK:        then.Quorum,
		},
	}
	for _, g := range then.Groups {
		x := control.ForecastGroup{
			Name:   string(g.Name),
			Owner:  string(then.Owners[g.Name]),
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

// limiter lets one forecast run at a time.
type limiter chan struct{}

// forecasts is the limiter of this process.
var forecasts = make(limiter, 1)

// forecastSlice is how long a forecast works before it pauses.
const forecastSlice = 2 * time.Millisecond

// RunForecast runs work that may take seconds beside what keeps the leases. It uses the realtime threads of the
// daemon, because an ordinary thread would delay the others at each garbage collection. So the work runs in
// slices of a few milliseconds, and pauses as long as it has worked. work calls goes between two slices, and
// returns when that is false: ctx is over. RunForecast then returns the error of ctx.
func RunForecast(ctx context.Context, work func(goes func() bool)) error {
	return forecasts.do(ctx, work)
}

func (d limiter) do(ctx context.Context, work func(goes func() bool)) error {
	select {
	case d <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() { <-d }()
	began := time.Now()
	work(func() bool {
		if worked := time.Since(began); worked >= forecastSlice {
			select {
			case <-ctx.Done():
			case <-time.After(worked):
			}
			began = time.Now()
		}
		return ctx.Err() == nil
	})
	return ctx.Err()
}
