package status

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// latelyFor is how long something that is over stays in status.
const latelyFor = 24 * time.Hour

// isLately reports whether a time is that recent. One far ahead was noted by a clock that was wrong, and would stay for as long.
func isLately(at, now time.Time) bool { return now.Sub(at) < latelyFor && at.Sub(now) < time.Minute }

// groupCourse is what the events say of a group so far.
type groupCourse struct {
	runs string    // the node that ran it last
	bad  time.Time // since when it is not served, or was about to fail; zero if nothing happened
	why  string    // the first cause
	late bool      // the outage began before bad; only another node can tell how much
	left string    // why the node that ran it released it
	// killed says that it was, where this node has done that.
	killed string
	gone   time.Time // when that was; nobody has served it since
}

// recentReturns lists the services that failed or moved within a day and run again, the newest first. What
// happened several times is one entry.
func recentReturns(events []*control.Event, now time.Time) []control.Happening {
	out := []control.Happening{}
	for _, r := range returns(events) {
		if isLately(r.Time, now) {
			out = append(out, r.Happening)
		}
	}
	slices.Reverse(out)
	return repeated(out)
}

// Return is a group that runs again, or on another node.
type Return struct {
	control.Happening
	// Index is the log entry that says so. Failed is false if the group was moved in order.
	Index  uint64
	Failed bool
}

// Returns lists those after a log entry, the oldest first. upto is the newest entry that was read.
func (r *Status) Returns(after uint64) (out []Return, upto uint64) {
	events := r.Log.All()
	for _, e := range events {
		upto = max(upto, e.Index)
	}
	if upto <= after {
		return nil, upto
	}
	return slices.DeleteFunc(returns(events), func(r Return) bool { return r.Index <= after }), upto
}

// returns lists all returns in the events.
func returns(events []*control.Event) (out []Return) {
	groups := map[string]*groupCourse{}
	for _, e := range events {
		c := groups[e.Group]
		if c == nil {
			c = &groupCourse{}
			groups[e.Group] = c
		}
		switch code := reason.Code(e.Code); {
		case e.Kind == "fence" && e.Index != 0 && e.Node != "" && condemns(code):
			for _, g := range groups {
				if g.runs == e.Node {
					silent, _ := time.ParseDuration(arg(e, "age")) // 0 if it was not for silence
					g.fails(e.Time.Add(-silent), fencedFor(e))
				}
			}
		case e.Group == "":
		case code == reason.MonitorFailed, code == reason.StartFailedHere, code == reason.StopFailed:
			before, _ := time.ParseDuration(arg(e, "ago")) // while it was unmanaged
			c.fails(e.Time.Add(-before), arg(e, "why")+" on "+arg(e, "node"))
		case code == reason.LeaseLost:
			// The owner reports this at once. The log entry comes when there is a majority again, perhaps a
			// moment before the group runs, and says how long ago it was, unless an older version wrote it.
			ago, err := time.ParseDuration(arg(e, "ago"))
			c.late = c.late || c.bad.IsZero() && e.Index != 0 && err != nil
			c.fails(e.Time.Add(-ago), reason.New(code, "node", c.runs).Text())
		case code == reason.ResourceKilled:
			c.killed = "; it did not end in its time on " + arg(e, "node") + ", and was killed"
		case code == reason.GroupRuns:
			if h, ok := c.back(e); ok {
				out = append(out, Return{Happening: h, Index: e.Index, Failed: !c.bad.IsZero()})
			}
			*c = groupCourse{runs: arg(e, "node")}
		case c.gone.IsZero() && strings.Contains(e.Text, " released by "): // not by a node on which it never came to run
			_, c.left, _ = strings.Cut(e.Text, ": ")
			c.gone = e.Time
		}
	}
	return out
}

// fencedLately lists the nodes that were proven dead within a day and are up again. That it healed by itself is
// no reason to hide it.
func fencedLately(s state.State, now time.Time) []control.Happening {
	out := []control.Happening{}
	for i := range s.Fences {
		f := &s.Fences[i]
		x := s.Node(f.Target.Node)
		back := x != nil && !x.Left && x.Up.Boot != f.Target.Boot && !s.IsCondemned(x.Name, x.Up.Boot)
		if f.Open() || f.Drill != "" || !back || !isLately(At(f.DoneAt), now) {
			continue
		}
		text := fmt.Sprintf("%s was fenced and is up again: %s", x.Name, f.Reason.Brief(string(x.Name)))
		if f.Evidence.Kind == state.Rebooted {
			text = fmt.Sprintf("%s went down without leaving and is up again: %s", x.Name, f.Reason.Brief(string(x.Name)))
		}
		out = append(out, control.Happening{Time: At(f.DoneAt), Node: string(x.Name), Text: text, Count: 1})
	}
	slices.Reverse(out)
	return repeated(out)
}

// condemns reports whether a fence begins with this reason. The others are of attempts and proofs.
func condemns(c reason.Code) bool {
	return slices.Contains(
		[]reason.Code{reason.LostSilent, reason.LostDaemon, reason.LostLease, reason.NewBoot, reason.OperatorFence,
			reason.StopFailed},
		c,
	)
}

// fencedFor is the cause of a fence, in the words of status.
func fencedFor(e *control.Event) string {
	r := reason.Reason{Code: reason.Code(e.Code)}
	for _, a := range e.Args {
		r.Args = append(r.Args, reason.Arg{Key: a.Key, Value: a.Value})
	}
	return r.Brief(e.Node)
}

func (c *groupCourse) fails(at time.Time, why string) {
	if c.bad.IsZero() {
		if !c.gone.IsZero() && c.gone.Before(at) { // an ordered move that failed began with the stop
			at = c.gone
		}
		c.bad, c.why = at, why
	}
}

// back describes what happened to a group that runs again, if it is worth reporting.
func (c *groupCourse) back(e *control.Event) (control.Happening, bool) {
	node := arg(e, "node")
	h := control.Happening{Time: e.Time, Group: e.Group, Node: node, Count: 1}
	switch {
	case !c.bad.IsZero() && node == c.runs:
		h.Text = fmt.Sprintf("%s failed and runs on %s again: %s", e.Group, node, c.why)
	case !c.bad.IsZero():
		h.Text = fmt.Sprintf("%s failed and went to %s: %s", e.Group, node, c.why)
	case c.runs != "" && node != c.runs:
		h.Text = strings.TrimSuffix(fmt.Sprintf("%s went from %s to %s: %s", e.Group, c.runs, node, c.left), ": ")
	case c.killed != "":
		h.Text = e.Group + " was stopped and runs again"
	default:
		return h, false
	}
	if h.Text += c.killed; !c.bad.IsZero() && !c.late {
		h.DownMS = max(e.Time.Sub(c.bad), 0).Milliseconds()
	}
	return h, true
}

// repeated joins entries with the same text: the newest, with their number.
func repeated(list []control.Happening) []control.Happening {
	out := list[:0]
	for _, h := range list {
		if i := slices.IndexFunc(out, func(o control.Happening) bool { return o.Text == h.Text }); i >= 0 {
			out[i].Count++
			out[i].DownMS = max(out[i].DownMS, h.DownMS)
			continue
		}
		out = append(out, h)
	}
	return out
}

func arg(e *control.Event, key string) string {
	for _, a := range e.Args {
		if a.Key == key {
			return a.Value
		}
	}
	return ""
}
