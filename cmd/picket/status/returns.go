package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// Return is a group that runs again, or on another node.
type Return struct {
	control.Happening
	// Index is the log entry that says so. Failed is false if the group was moved in order.
	Index  uint64
	Failed bool
	Moved  bool // The group now runs on a different node.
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
	s := r.member().State()
	return slices.DeleteFunc(returns(events, &s.Config), func(r Return) bool { return r.Index <= after }), upto
}

// outage is how a group came to be unserved. Its clients lost it between earliest and latest.
type outage struct {
	earliest time.Time // zero where nobody can tell
	latest   time.Time // zero where all that is known is that it is over
	why      string
	code     string // the reason code of the failure
	lost     string // the node whose loss it was
	// moved says that the group left in order, from a node that its clients did not reach.
	moved bool
}

// groupCourse is what the events say of a group so far.
type groupCourse struct {
	runs  string    // the node that ran it last
	since time.Time // when it began to
	bad   *outage   // the first failure since
	left  string    // why the node that ran it released it
	gone  time.Time // when that was; nobody has served it since
	// ordered is when the group was told to stop, and stopped when its first resource had stopped. Zero means unknown.
	ordered, stopped time.Time
	// killed says that it was, where this node has done that.
	killed string
}

// returns lists all returns in the events.
func returns(events []*control.Event, conf *state.Config) (out []Return) {
	groups := map[string]*groupCourse{}
	var dark blackout
	for _, e := range events {
		c := groups[e.Group]
		if c == nil {
			c = &groupCourse{}
			groups[e.Group] = c
		}
		dark.note(e)
		c.noteStop(e)
		switch code := reason.Code(e.Code); {
		case (e.Kind == "fence" || code == reason.NewBoot) && e.Index != 0 && e.Node != "" && condemns(code):
			for _, g := range groups {
				if g.runs == e.Node && (g.gone.IsZero() || g.bad != nil) { // one that was stopped in order has lost nothing
					g.fails(dark.widen(lossOf(e), g.since))
				}
			}
		case e.Group == "":
		case (code == reason.LostSilent || code == reason.LostDaemon) && c.runs != "" && c.bad == nil:
			lost := *e // nobody is fenced: its addresses expire
			lost.Node = cmp.Or(arg(e, "node"), c.runs)
			c.fails(dark.widen(lossOf(&lost), c.since))
		case code == reason.MonitorFailed, code == reason.StartFailedHere, code == reason.StopFailed:
			c.fails(failureOf(e, conf))
		case code == reason.LeaseLost:
			// The owner reports this at once. The log entry comes when there is a majority again, perhaps a
			// moment before the group runs, and says how long ago it was, unless an older version wrote it.
			o := outage{why: reason.New(code, "node", c.runs).Text(), code: e.Code}
			if ago, err := time.ParseDuration(arg(e, "ago")); err == nil || e.Index == 0 {
				o.earliest, o.latest = e.Time.Add(-ago), e.Time.Add(-ago)
			}
			c.fails(o)
		case code == reason.ResourceKilled:
			c.killed = "; a resource exceeded its stop timeout on " + arg(e, "node") + " and was killed"
		case code == reason.GroupRuns:
			if h, ok := c.back(e); ok {
				out = append(out, Return{Happening: h, Index: e.Index, Failed: c.bad != nil, Moved: h.Node != c.runs})
			}
			*c = groupCourse{runs: arg(e, "node"), since: e.Time}
		case c.gone.IsZero() && e.Step == string(state.StepRelease): // not by a node on which it never came to run
			c.left, c.gone = reasonOf(e).Text(), e.Time
		case c.gone.IsZero() && e.Step == "" && strings.Contains(e.Text, " released by "): // An older version saved the event.
			_, c.left, _ = strings.Cut(e.Text, ": ")
			c.gone = e.Time
		case code == reason.NoCarrier: // it is to be released, and the kernel has told that at once
			c.fails(outage{earliest: e.Time, latest: e.Time, moved: true})
		case code == reason.NicUnheard, code == reason.NicGone:
			c.fails(outage{latest: e.Time, moved: true})
		}
	}
	return out
}

// lossOf is the outage of the groups of a node that has to be proven dead.
func lossOf(e *control.Event) outage {
	silent, _ := time.ParseDuration(arg(e, "age")) // 0 if it was not for silence
	o := outage{earliest: e.Time.Add(-silent), latest: e.Time.Add(-silent), why: reasonOf(e).BriefPast(e.Node), code: e.Code, lost: e.Node}
	switch reason.Code(e.Code) {
	case reason.LostDaemon, reason.LostLease: // its machine is up, and may serve until its power is cut
		o.latest = e.Time
	case reason.NewBoot:
		o.earliest, o.why = time.Time{}, e.Node+" went down unexpectedly"
		if away, err := time.ParseDuration(arg(e, "away")); err == nil {
			o.earliest, o.latest = e.Time.Add(-away), e.Time.Add(-max(away-markEvery, 0))
		}
	}
	if ago, err := time.ParseDuration(arg(e, "leader_lost")); err == nil { // It may have stopped its groups for lack of a lease.
		o.earliest = earlier(o.earliest, e.Time.Add(-ago))
	}
	return o
}

// failureOf is the outage of a group whose resource failed. A check finds what has happened since the one before.
func failureOf(e *control.Event, conf *state.Config) outage {
	before, _ := time.ParseDuration(arg(e, "ago")) // while it was unmanaged, or its check hung
	o := outage{earliest: e.Time.Add(-before), latest: e.Time.Add(-before), why: arg(e, "why") + " on " + arg(e, "node"), code: e.Code}
	g, id := conf.Group(ids.Group(e.Group)), arg(e, "resource")
	if reason.Code(e.Code) == reason.StartFailedHere { // The error can be long, and the group usually recovers on another node.
		o.why = "the start on " + arg(e, "node") + " failed: " + arg(e, "why")
	}
	if reason.Code(e.Code) != reason.MonitorFailed || g == nil {
		return o
	}
	o.why = strings.Replace(o.why, "it does not run", "it did not run", 1) // it does again
	if i := slices.IndexFunc(g.Resources, func(r state.ResourceConfig) bool { return string(r.ID) == id }); i >= 0 {
		o.earliest = o.earliest.Add(-g.Resources[i].Monitor)
	}
	if _, name, _ := strings.Cut(id, ":"); len(g.Resources) > 1 && !strings.Contains(o.why, name) {
		o.why = id + ": " + o.why
	}
	return o
}

// blackout is the newest time in which two nodes were away together, so that nobody could notice what else went down.
type blackout struct {
	node         string    // that came back last
	from, to     time.Time // its absence
	began, ended time.Time
	first        time.Time // when the first of the two was back: with a third vote it serves at once
}

// noticedWithin is how long after a blackout it is found out which nodes have not come back from it.
const noticedWithin = 5 * time.Minute

func (b *blackout) note(e *control.Event) {
	away, err := time.ParseDuration(arg(e, "away"))
	if err != nil || e.Index == 0 {
		return
	}
	from := e.Time.Add(-away)
	if e.Node != b.node && from.Add(markEvery).Before(b.to) && e.Time.Sub(b.to) < noticedWithin {
		if b.began, b.first, b.ended = from, b.to, e.Time; b.from.After(from) {
			b.began = b.from
		}
	}
	b.node, b.from, b.to = e.Node, from, e.Time
}

// widen lets an outage that was noticed after a blackout begin with that, for a group that has not been started since.
func (b *blackout) widen(o outage, started time.Time) outage {
	if began := b.began.Add(markEvery); started.Before(b.first) && o.latest.Sub(b.ended) < noticedWithin && began.Before(o.latest) {
		o.earliest, o.latest = b.began, began
	}
	return o
}

// condemns reports whether a fence begins with this reason. The others are of attempts and proofs.
func condemns(c reason.Code) bool {
	return slices.Contains(
		[]reason.Code{reason.LostSilent, reason.LostDaemon, reason.LostLease, reason.NewBoot, reason.OperatorFence,
			reason.StopFailed},
		c,
	)
}

// reasonOf rebuilds the reason of an event.
func reasonOf(e *control.Event) reason.Reason {
	r := reason.Reason{Code: reason.Code(e.Code)}
	for _, a := range e.Args {
		r.Args = append(r.Args, reason.Arg{Key: a.Key, Value: a.Value})
	}
	return r
}

func (c *groupCourse) fails(o outage) {
	if c.bad != nil && !c.bad.moved {
		return
	}
	if c.bad != nil { // it was not reached before that
		o.earliest, o.latest = c.bad.earliest, c.bad.latest
	} else if !c.gone.IsZero() && c.gone.Before(o.latest) { // an ordered move that failed began with the stop
		o.earliest, o.latest = c.gone, c.gone
	}
	if !o.earliest.IsZero() && o.earliest.Before(c.since) && !c.since.After(o.latest) {
		o.earliest = c.since
	}
	c.bad = &o
}

// noteStop records the times at which a stop of the group was ordered and took effect.
func (c *groupCourse) noteStop(e *control.Event) {
	if c.ordered.IsZero() && arg(e, "stop_within") != "" {
		c.ordered = e.Time
	}
	if down, err := time.ParseDuration(arg(e, "down")); err == nil && c.stopped.IsZero() {
		c.stopped = e.Time.Add(-down)
	}
}

// bounds returns the earliest and the latest time at which clients may have lost the service. A stop that preceded a
// failure is part of the outage. Zero means unknown.
func (c *groupCourse) bounds() (earliest, latest time.Time) {
	if c.bad == nil {
		latest = cmp.Or(c.stopped, c.gone)
		return earlier(latest, c.ordered), latest
	}
	latest = earlier(c.bad.latest, c.stopped)
	if c.bad.earliest.IsZero() {
		return time.Time{}, latest
	}
	return earlier(c.bad.earliest, earlier(c.ordered, latest)), latest
}

// earlier returns the earlier of two times, ignoring one that is zero.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// back describes what happened to a group that runs again, if it is worth reporting. The text is in the past tense,
// because status shows it for a day and the group may move again.
func (c *groupCourse) back(e *control.Event) (control.Happening, bool) {
	node, failed := arg(e, "node"), c.bad != nil && !c.bad.moved
	h := control.Happening{Time: e.Time, Group: e.Group, Node: node, Count: 1, Planned: c.bad == nil}
	switch {
	case failed && node == c.runs:
		h.Text = fmt.Sprintf("%s failed and recovered on %s: %s", e.Group, node, c.bad.why)
	case failed:
		h.Text = fmt.Sprintf("%s failed over to %s: %s", e.Group, node, c.bad.why)
	case c.runs != "" && node != c.runs:
		h.Text = strings.TrimSuffix(fmt.Sprintf("%s moved from %s to %s: %s", e.Group, c.runs, node, c.left), ": ")
	case c.killed != "":
		h.Text = e.Group + " was restarted"
	default:
		return h, false
	}
	if failed {
		h.Cause, h.Code = c.bad.why, c.bad.code
	}
	earliest, latest := c.bounds()
	if h.Text += c.killed; latest.IsZero() {
		return h, true
	}
	h.DownMS, h.MostMS = max(e.Time.Sub(latest), 0).Milliseconds(), -1
	if !earliest.IsZero() {
		h.MostMS = max(e.Time.Sub(earliest), 0).Milliseconds()
	}
	if c.bad != nil {
		h.Lost = c.bad.lost
	}
	return h, true
}

func arg(e *control.Event, key string) string {
	for _, a := range e.Args {
		if a.Key == key {
			return a.Value
		}
	}
	return ""
}
