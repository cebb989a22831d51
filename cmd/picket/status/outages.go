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

// Recovery is a group that runs again, or on another node.
type Recovery struct {
	control.Happening
	// Index is the log entry that says so. Failed is false if the group was moved in order.
	Index  uint64
	Failed bool
	Moved  bool // The group now runs on a different node.
}

// Recoveries lists those after a log entry, the oldest first. upto is the newest entry that was read.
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

// outage is how a group came to be unserved. Its clients lost it between earliest and latest.
type outage struct {
	earliest time.Time // zero where nobody can tell
	latest   time.Time // zero where all that is known is that it is over
	why      string
	code     string // the reason code of the failure
	lostNode string // the node whose loss it was
	// moved says that the group left in order, from a node that its clients did not reach.
	moved bool
}

// groupHistory is what the events say of a group so far.
type groupHistory struct {
	lastNode      string    // the node that ran it last
	startedAt     time.Time // when it began to
	failure       *outage   // the first failure since
	releaseReason string    // why the node that ran it released it
	releasedAt    time.Time // when that was; nobody has served it since
	// stopOrderedAt is when the group was told to stop, and stopped when its first resource had stopped. Zero means unknown.
	stopOrderedAt, stoppedAt time.Time
	// killedNote says that it was, where this node has done that.
	killedNote string
}

// findRecoveries lists all returns in the events.
func findRecoveries(events []*control.Event, conf *state.Config) (out []Recovery) {
	groups := map[string]*groupHistory{}
	var lastBlackout blackout
	for _, e := range events {
		c := groups[e.Group]
		if c == nil {
			c = &groupHistory{}
			groups[e.Group] = c
		}
		lastBlackout.observe(e)
		c.recordStop(e)
		switch code := reason.Code(e.Code); {
		case (e.Kind == "fence" || code == reason.NewBoot) && e.Index != 0 && e.Node != "" && isFenceTrigger(code):
			for _, g := range groups {
				if g.lastNode == e.Node && (g.releasedAt.IsZero() || g.failure != nil) { // one that was stopped in order has lost nothing
					g.recordOutage(lastBlackout.backdate(nodeLossOutage(e), g.startedAt))
				}
			}
		case e.Group == "":
		case (code == reason.LostSilent || code == reason.LostDaemon) && c.lastNode != "" && c.failure == nil:
			lost := *e // nobody is fenced: its addresses expire
			lost.Node = cmp.Or(eventArg(e, "node"), c.lastNode)
			c.recordOutage(lastBlackout.backdate(nodeLossOutage(&lost), c.startedAt))
		case code == reason.MonitorFailed, code == reason.StartFailedHere, code == reason.StopFailed:
			c.recordOutage(resourceFailureOutage(e, conf))
		case code == reason.LeaseLost:
			// The owner reports this at once. The log entry comes when there is a majority again, perhaps a
			// moment before the group runs, and says how long ago it was, unless an older version wrote it.
			o := outage{why: reason.New(code, "node", c.lastNode).Text(), code: e.Code}
			if ago, err := time.ParseDuration(eventArg(e, "ago")); err == nil || e.Index == 0 {
				o.earliest, o.latest = e.Time.Add(-ago), e.Time.Add(-ago)
			}
			c.recordOutage(o)
		case code == reason.ResourceKilled:
			c.killedNote = "; a resource exceeded its stop timeout on " + eventArg(e, "node") + " and was killed"
		case code == reason.GroupRuns:
			if h, ok := c.describeRecovery(e); ok {
				out = append(out, Recovery{Happening: h, Index: e.Index, Failed: c.failure != nil, Moved: h.Node != c.lastNode})
			}
			*c = groupHistory{lastNode: eventArg(e, "node"), startedAt: e.Time}
		case c.releasedAt.IsZero() && e.Step == string(state.StepRelease): // not by a node on which it never came to run
			c.releaseReason, c.releasedAt = eventReason(e).Text(), e.Time
		case c.releasedAt.IsZero() && e.Step == "" && strings.Contains(e.Text, " released by "): // An older version saved the event.
			_, c.releaseReason, _ = strings.Cut(e.Text, ": ")
			c.releasedAt = e.Time
		case code == reason.NoCarrier: // it is to be released, and the kernel has told that at once
			c.recordOutage(outage{earliest: e.Time, latest: e.Time, moved: true})
		case code == reason.NicUnheard, code == reason.NicGone:
			c.recordOutage(outage{latest: e.Time, moved: true})
		}
	}
	return out
}

// nodeLossOutage is the outage of the groups of a node that has to be proven dead.
func nodeLossOutage(e *control.Event) outage {
	silentFor, _ := time.ParseDuration(eventArg(e, "age")) // 0 if it was not for silence
	o := outage{earliest: e.Time.Add(-silentFor), latest: e.Time.Add(-silentFor), why: eventReason(e).BriefPast(e.Node), code: e.Code, lostNode: e.Node}
	switch reason.Code(e.Code) {
	case reason.LostDaemon, reason.LostLease: // its machine is up, and may serve until its power is cut
		o.latest = e.Time
	case reason.NewBoot:
		o.earliest, o.why = time.Time{}, e.Node+" went down unexpectedly"
		if downtime, err := time.ParseDuration(eventArg(e, "away")); err == nil {
			o.earliest, o.latest = e.Time.Add(-downtime), e.Time.Add(-max(downtime-touchInterval, 0))
		}
	}
	if ago, err := time.ParseDuration(eventArg(e, "leader_lost")); err == nil { // It may have stopped its groups for lack of a lease.
		o.earliest = earlier(o.earliest, e.Time.Add(-ago))
	}
	return o
}

// resourceFailureOutage is the outage of a group whose resource failed. A check finds what has happened since the one before.
func resourceFailureOutage(e *control.Event, conf *state.Config) outage {
	before, _ := time.ParseDuration(eventArg(e, "ago")) // while it was unmanaged, or its check hung
	o := outage{earliest: e.Time.Add(-before), latest: e.Time.Add(-before), why: eventArg(e, "why") + " on " + eventArg(e, "node"), code: e.Code}
	g, id := conf.Group(ids.Group(e.Group)), eventArg(e, "resource")
	if reason.Code(e.Code) == reason.StartFailedHere { // The error can be long, and the group usually recovers on another node.
		o.why = "the start on " + eventArg(e, "node") + " failed: " + eventArg(e, "why")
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
	node                 string    // that came back last
	nodeDownAt, nodeUpAt time.Time // its absence
	began, ended         time.Time
	firstUpAt            time.Time // when the first of the two was back: with a third vote it serves at once
}

// blackoutDetectionWindow is how long after a blackout it is found out which nodes have not come back from it.
const blackoutDetectionWindow = 5 * time.Minute

func (b *blackout) observe(e *control.Event) {
	downtime, err := time.ParseDuration(eventArg(e, "away"))
	if err != nil || e.Index == 0 {
		return
	}
	from := e.Time.Add(-downtime)
	if e.Node != b.node && from.Add(touchInterval).Before(b.nodeUpAt) && e.Time.Sub(b.nodeUpAt) < blackoutDetectionWindow {
		if b.began, b.firstUpAt, b.ended = from, b.nodeUpAt, e.Time; b.nodeDownAt.After(from) {
			b.began = b.nodeDownAt
		}
	}
	b.node, b.nodeDownAt, b.nodeUpAt = e.Node, from, e.Time
}

// backdate lets an outage that was noticed after a blackout begin with that, for a group that has not been started since.
func (b *blackout) backdate(o outage, started time.Time) outage {
	if began := b.began.Add(touchInterval); started.Before(b.firstUpAt) && o.latest.Sub(b.ended) < blackoutDetectionWindow && began.Before(o.latest) {
		o.earliest, o.latest = b.began, began
	}
	return o
}

// isFenceTrigger reports whether a fence begins with this reason. The others are of attempts and proofs.
func isFenceTrigger(c reason.Code) bool {
	return slices.Contains(
		[]reason.Code{reason.LostSilent, reason.LostDaemon, reason.LostLease, reason.NewBoot, reason.OperatorFence,
			reason.StopFailed},
		c,
	)
}

// eventReason rebuilds the reason of an event.
func eventReason(e *control.Event) reason.Reason {
	r := reason.Reason{Code: reason.Code(e.Code)}
	for _, a := range e.Args {
		r.Args = append(r.Args, reason.Arg{Key: a.Key, Value: a.Value})
	}
	return r
}

func (c *groupHistory) recordOutage(o outage) {
	if c.failure != nil && !c.failure.moved {
		return
	}
	if c.failure != nil { // it was not reached before that
		o.earliest, o.latest = c.failure.earliest, c.failure.latest
	} else if !c.releasedAt.IsZero() && c.releasedAt.Before(o.latest) { // an ordered move that failed began with the stop
		o.earliest, o.latest = c.releasedAt, c.releasedAt
	}
	if !o.earliest.IsZero() && o.earliest.Before(c.startedAt) && !c.startedAt.After(o.latest) {
		o.earliest = c.startedAt
	}
	c.failure = &o
}

// recordStop records the times at which a stop of the group was ordered and took effect.
func (c *groupHistory) recordStop(e *control.Event) {
	if c.stopOrderedAt.IsZero() && eventArg(e, "stop_within") != "" {
		c.stopOrderedAt = e.Time
	}
	if down, err := time.ParseDuration(eventArg(e, "down")); err == nil && c.stoppedAt.IsZero() {
		c.stoppedAt = e.Time.Add(-down)
	}
}

// outageStartBounds returns the earliest and the latest time at which clients may have lost the service. A stop that preceded a
// failure is part of the outage. Zero means unknown.
func (c *groupHistory) outageStartBounds() (earliest, latest time.Time) {
	if c.failure == nil {
		latest = cmp.Or(c.stoppedAt, c.releasedAt)
		return earlier(latest, c.stopOrderedAt), latest
	}
	latest = earlier(c.failure.latest, c.stoppedAt)
	if c.failure.earliest.IsZero() {
		return time.Time{}, latest
	}
	return earlier(c.failure.earliest, earlier(c.stopOrderedAt, latest)), latest
}

// earlier returns the earlier of two times, ignoring one that is zero.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// describeRecovery describes what happened to a group that runs again, if it is worth reporting. The text is in the past tense,
// because status shows it for a day and the group may move again.
func (c *groupHistory) describeRecovery(e *control.Event) (control.Happening, bool) {
	node, failed := eventArg(e, "node"), c.failure != nil && !c.failure.moved
	h := control.Happening{Time: e.Time, Group: e.Group, Node: node, Count: 1, Planned: c.failure == nil}
	switch {
	case failed && node == c.lastNode:
		h.Text = fmt.Sprintf("%s failed and recovered on %s: %s", e.Group, node, c.failure.why)
	case failed:
		h.Text = fmt.Sprintf("%s failed over to %s: %s", e.Group, node, c.failure.why)
	case c.lastNode != "" && node != c.lastNode:
		h.Text = strings.TrimSuffix(fmt.Sprintf("%s moved from %s to %s: %s", e.Group, c.lastNode, node, c.releaseReason), ": ")
	case c.killedNote != "":
		h.Text = e.Group + " was restarted"
	default:
		return h, false
	}
	if failed {
		h.Cause, h.Code = c.failure.why, c.failure.code
	}
	earliest, latest := c.outageStartBounds()
	if h.Text += c.killedNote; latest.IsZero() {
		return h, true
	}
	h.DownMS, h.MostMS = max(e.Time.Sub(latest), 0).Milliseconds(), -1
	if !earliest.IsZero() {
		h.MostMS = max(e.Time.Sub(earliest), 0).Milliseconds()
	}
	if c.failure != nil {
		h.Lost = c.failure.lostNode
	}
	return h, true
}

func eventArg(e *control.Event, key string) string {
	for _, a := range e.Args {
		if a.Key == key {
			return a.Value
		}
	}
	return ""
}
