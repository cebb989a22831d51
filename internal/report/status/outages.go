package status

import (
	"context"
	"slices"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/report/history"
)

// Recovery records that a group is running again after a failure or a move.
type Recovery struct {
	control.Happening
	// Index is the index of the log entry that recorded the start. Failed is false if the group was stopped
	// gracefully and nothing failed.
	Index  uint64
	Failed bool
	Moved  bool   // The group now runs on a different node.
	From   string // the node that ran it before, if that is known
}

// Recoveries returns the recoveries recorded after the given log index, oldest first. upTo is the highest log
// index among the events that were examined.
func (r *Status) Recoveries(after uint64) (out []Recovery, upTo uint64) {
	events := r.Log.All()
	for _, e := range events {
		upTo = max(upTo, e.Index)
	}
	if upTo <= after {
		return nil, upTo
	}
	s := r.node().State()
	return slices.DeleteFunc(findRecoveries(events, &s.Config), func(r Recovery) bool { return r.Index <= after }), upTo
}

// findRecoveries returns all recoveries that the events contain, oldest first.
func findRecoveries(events []*control.Event, conf *state.Config) (out []Recovery) {
	for _, x := range history.Replay(events, conf).Incidents {
		if !x.IsRoutine {
			out = append(out, Recovery{Happening: x.Happening, Index: x.Index, Failed: !x.Planned, Moved: x.Node != x.From, From: x.From})
		}
	}
	return out
}

// History returns the availability of each group, as far as this node's events show it.
func (r *Status) History(ctx context.Context) (control.History, error) {
	s, err := r.fetchStatus(ctx)
	if err != nil {
		return control.History{}, err
	}
	return r.replayEvents().Until(&s), nil
}

func (r *Status) replayEvents() *history.History {
	s := r.node().State()
	return history.Replay(r.Log.All(), &s.Config)
}
