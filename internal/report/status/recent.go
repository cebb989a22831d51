package status

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/report/history"
)

// recentWindow is how long a past incident remains in the status.
const recentWindow = 24 * time.Hour

// isRecent reports whether at lies within recentWindow before now. It rejects a time a minute or more in the
// future, which was recorded by a wrong clock and would otherwise stay visible for too long.
func isRecent(at, now time.Time) bool { return now.Sub(at) < recentWindow && at.Sub(now) < time.Minute }

// recentRecoveries returns the groups that started running again after a failure or a move within recentWindow,
// newest first. Repeated incidents are merged into one entry.
func recentRecoveries(events []*control.Event, c *state.Config, now time.Time) []control.Happening {
	out := []control.Happening{}
	for _, r := range findRecoveries(events, c) {
		if isRecent(r.Time, now) {
			out = append(out, r.Happening)
		}
	}
	slices.Reverse(out)
	return mergeRepeats(out)
}

// recentFences returns the nodes that were confirmed down within recentWindow and have rejoined, newest first.
// An incident is worth showing even if the cluster recovered from it automatically.
func recentFences(s state.State, events []*control.Event, now time.Time) []control.Happening {
	out := []control.Happening{}
	for i := range s.Fences {
		f := &s.Fences[i]
		x := s.Node(f.Target.Node)
		rejoined := x != nil && !x.Left && x.Up.Boot != f.Target.Boot && !s.IsMarkedForFencing(x.Name, x.Up.Boot)
		if f.IsOpen() || f.Drill != "" || !rejoined || !isRecent(TimeFromLogMillis(f.DoneAt), now) {
			continue
		}
		text := fmt.Sprintf("%s, which has since rejoined, was fenced: %s", x.Name, f.Reason.BriefPast(string(x.Name)))
		cause := resetCause(events, f.Target.Boot)
		switch {
		case f.Evidence.Kind != state.Rebooted || cause == reason.RefusedFenced:
		case cause != "":
			continue // recentResets reports it.
		default:
			text = fmt.Sprintf("%s, which has since rejoined, went down unexpectedly: %s", x.Name, f.Reason.BriefPast(string(x.Name)))
		}
		out = append(out, control.Happening{Time: TimeFromLogMillis(f.DoneAt), Node: string(x.Name), Text: text, Count: 1,
			Signature: history.Signature(f.Reason, "", fmt.Sprint(f.Evidence.Kind == state.Rebooted), string(cause))})
	}
	slices.Reverse(out)
	return mergeRepeats(out)
}

// mergeRepeats merges the repeats of an incident into the newest one, and counts them. list must be
// sorted newest first, and is overwritten.
func mergeRepeats(list []control.Happening) []control.Happening {
	out := list[:0]
	for _, h := range list {
		if i := slices.IndexFunc(out, func(o control.Happening) bool { return o.Group == h.Group && o.IsLike(h) }); i >= 0 {
			out[i].Count++
			if out[i].Last == nil && out[i].Group != "" {
				out[i].Last = &control.Downtime{DownMS: out[i].DownMS, MostMS: out[i].MostMS}
			}
			out[i].KeepLongerOutage(h)
			continue
		}
		out = append(out, h)
	}
	return out
}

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
