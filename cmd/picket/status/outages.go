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

// Recovery records that a group is running again after a failure or a move.
type Recovery struct {
	control.Happening
	// Index is the index of the log entry that recorded the start. Failed is false if the group was stopped
	// gracefully and nothing failed.
	Index  uint64
	Failed bool
	Moved  bool // The group now runs on a different node.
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

// outage describes how a group became unavailable. Its clients lost the service between earliest and latest.
type outage struct {
	earliest time.Time // zero if unknown
	latest   time.Time // zero if only the end of the outage is known
	why      string
	code     string // the reason code of the failure
	lostNode string // the node whose loss caused the outage, if any
	// moved is set if the group was moved gracefully, away from a node that its clients could not reach.
	moved bool
}

// groupHistory accumulates what the events have shown about a group since it last started.
type groupHistory struct {
	lastNode      string    // the node that last ran the group
	startedAt     time.Time // when the group started there
	failure       *outage   // the first failure since then
	releaseReason string    // why that node released the group
	releasedAt    time.Time // when it did; no node has served the group since
	// stopOrderedAt is when the group was ordered to stop, and stoppedAt is when its first resource had
	// stopped. Zero means unknown.
	stopOrderedAt, stoppedAt time.Time
	// killedNote is a clause stating that a resource was killed. It is set only if this node did the killing.
	killedNote string
}

// findRecoveries returns all recoveries that the events contain, oldest first.
func findRecoveries(events []*control.Event, conf *state.Config) (out []Recovery) {
	groups := map[string]*groupHistory{}
	var lastBlackout blackout
	for _, e := range events {
		c := groups[e.Group]
		if c == nil {
			c = &groupHistory{}
			groups[e.Group] = c
		}
		lastBlackout.recordIfRejoin(e)
		c.recordStop(e)
		switch code := reason.Code(e.Code); {
		case (e.Kind == "fence" || code == reason.NewBoot) && e.Index != 0 && e.Node != "" && isFenceTrigger(code):
			for _, g := range groups {
				// A group that was already stopped gracefully is not affected.
				if g.lastNode == e.Node && (g.releasedAt.IsZero() || g.failure != nil) {
					g.recordOutage(lastBlackout.backdateOutage(nodeLossOutage(e), g.startedAt))
				}
			}
		case e.Group == "":
		case (code == reason.LostSilent || code == reason.LostDaemon) && c.lastNode != "" && c.failure == nil:
			lost := *e // No node is fenced in this case; the group's addresses expire instead.
			lost.Node = cmp.Or(eventArg(e, "node"), c.lastNode)
			c.recordOutage(lastBlackout.backdateOutage(nodeLossOutage(&lost), c.startedAt))
		case code == reason.MonitorFailed, code == reason.StartFailedHere, code == reason.StopFailed:
			o := resourceFailureOutage(e, conf)
			if code == reason.StartFailedHere && c.lastNode != "" && c.releasedAt.IsZero() && c.stopOrderedAt.IsZero() {
				o.earliest = time.Time{} // The group had stopped, but no event tells when.
			}
			c.recordOutage(o)
		case code == reason.LeaseLost:
			// The owner records a local event immediately. The log entry follows only when quorum returns,
			// perhaps just before the group runs again, and states how long ago the lease was lost, unless an
			// older version wrote it.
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
		case c.releasedAt.IsZero() && e.Step == string(state.StepRelease):
			// Only the first release counts, not one by a node on which the group never ran.
			c.releaseReason, c.releasedAt = eventReason(e).Text(), e.Time
		case c.releasedAt.IsZero() && e.Step == "" && strings.Contains(e.Text, " released by "):
			// An older version saved the event.
			_, c.releaseReason, _ = strings.Cut(e.Text, ": ")
			c.releasedAt = e.Time
		case code == reason.NoCarrier:
			// The group is about to be released. The kernel reports carrier loss immediately, so the time is
			// exact.
			c.recordOutage(outage{earliest: e.Time, latest: e.Time, moved: true})
		case code == reason.ClientCheckFailed:
			c.recordOutage(clientCheckOutage(e, conf))
		case code == reason.NicUnheard, code == reason.NicGone:
			c.recordOutage(outage{latest: e.Time, moved: true})
		}
	}
	return out
}

// nodeLossOutage returns the outage of the groups on a node whose fencing begins with event e.
func nodeLossOutage(e *control.Event) outage {
	silentFor, _ := time.ParseDuration(eventArg(e, "age")) // 0 unless the cause was missing heartbeats
	o := outage{earliest: e.Time.Add(-silentFor), latest: e.Time.Add(-silentFor), why: eventReason(e).BriefPast(e.Node), code: e.Code, lostNode: e.Node}
	switch reason.Code(e.Code) {
	case reason.LostDaemon, reason.LostLease: // The machine is up, and may keep serving until its power is cut.
		o.latest = e.Time
	case reason.NewBoot:
		o.earliest, o.why = time.Time{}, e.Node+" went down unexpectedly"
		if downtime, err := time.ParseDuration(eventArg(e, "away")); err == nil {
			o.earliest, o.latest = e.Time.Add(-downtime), e.Time.Add(-max(downtime-touchInterval, 0))
		}
	}
	// The node may have stopped its groups for lack of a lease, or a service may have hung before the node failed.
	for _, key := range []string{"leader_lost", "check_unanswered"} {
		if ago, err := time.ParseDuration(eventArg(e, key)); err == nil {
			o.earliest = earlier(o.earliest, e.Time.Add(-ago))
		}
	}
	return o
}

// resourceFailureOutage returns the outage of a group whose resource failed. A failure that a health check
// detects may have occurred at any time since the previous check.
func resourceFailureOutage(e *control.Event, conf *state.Config) outage {
	before, _ := time.ParseDuration(eventArg(e, "ago")) // nonzero if the group was unmanaged or its health check hung
	o := outage{earliest: e.Time.Add(-before), latest: e.Time.Add(-before), why: eventArg(e, "why") + " on " + eventArg(e, "node"), code: e.Code}
	g, id := conf.Group(ids.Group(e.Group)), eventArg(e, "resource")
	if reason.Code(e.Code) == reason.StartFailedHere { // The error can be long, and the group usually recovers on another node.
		o.why = "the start on " + eventArg(e, "node") + " failed: " + eventArg(e, "why")
	}
	if reason.Code(e.Code) != reason.MonitorFailed || g == nil {
		return o
	}
	o.why = strings.Replace(o.why, "it does not run", "it did not run", 1) // The resource is running again by now.
	if i := slices.IndexFunc(g.Resources, func(r state.ResourceConfig) bool { return string(r.ID) == id }); i >= 0 {
		unnoticed := g.Resources[i].Monitor
		if c := g.Resources[i].Check; c != nil {
			unnoticed = time.Duration(c.Fall) * (unnoticed + g.Resources[i].MonitorTimeout)
		}
		o.earliest = o.earliest.Add(-unnoticed)
	}
	if _, name, _ := strings.Cut(id, ":"); len(g.Resources) > 1 && !strings.Contains(o.why, name) {
		o.why = id + ": " + o.why
	}
	return o
}

// clientCheckOutage returns the outage of a group that the other nodes could not reach. It began no later than the first of
// their failed probes.
func clientCheckOutage(e *control.Event, conf *state.Config) outage {
	o := outage{latest: e.Time, why: "the other nodes could not reach it on " + eventArg(e, "node") + ": " + eventArg(e, "why"), code: e.Code}
	if g := conf.Group(ids.Group(e.Group)); g != nil && g.ClientCheck != nil {
		o.latest = e.Time.Add(-time.Duration(g.ClientCheck.Fall-1) * g.ClientCheck.Interval)
	}
	return o
}

// blackout tracks the most recent period in which two nodes were down at the same time, so that no node could
// detect other failures.
type blackout struct {
	node                 string    // the node that rejoined last
	nodeDownAt, nodeUpAt time.Time // the bounds of that node's downtime
	// began and ended bound the blackout.
	began, ended time.Time
	firstUpAt    time.Time // when the first of the two rejoined; with a witness vote, it serves immediately
	// absences lists the downtimes that ended within blackoutDetectionWindow before the latest one. earliest is the first time at which
	// two of them may have overlapped, which precedes began if quorum returned too briefly to notice a failure.
	absences []absence
	earliest time.Time
}

// absence is a time during which a node may have been down.
type absence struct {
	node     string
	from, to time.Time
}

// maxAbsences bounds the work for a daemon that keeps restarting.
const maxAbsences = 32

// firstOverlap returns the earliest time, up to limit, at which two nodes were absent.
func firstOverlap(list []absence, limit time.Time) time.Time {
	for _, a := range list {
		if slices.ContainsFunc(list, func(o absence) bool { return o.node != a.node && !o.from.After(a.from) && o.to.After(a.from) }) {
			limit = earlier(limit, a.from)
		}
	}
	return limit
}

// blackoutDetectionWindow is the time after a blackout within which the cluster detects the nodes that have not
// returned from it.
const blackoutDetectionWindow = 5 * time.Minute

// recordIfRejoin updates b if e reports that a node has rejoined after a known downtime.
func (b *blackout) recordIfRejoin(e *control.Event) {
	downtime, err := time.ParseDuration(eventArg(e, "away"))
	if err != nil || e.Index == 0 {
		return
	}
	from := e.Time.Add(-downtime)
	recent := slices.DeleteFunc(b.absences, func(a absence) bool { return e.Time.Sub(a.to) >= blackoutDetectionWindow })
	b.absences = append(recent[max(0, len(recent)-maxAbsences):], absence{e.Node, from, e.Time})
	if e.Node != b.node && from.Add(touchInterval).Before(b.nodeUpAt) && e.Time.Sub(b.nodeUpAt) < blackoutDetectionWindow {
		if b.began, b.firstUpAt, b.ended = from, b.nodeUpAt, e.Time; b.nodeDownAt.After(from) {
			b.began = b.nodeDownAt
		}
		b.earliest = firstOverlap(b.absences, b.began)
	}
	b.node, b.nodeDownAt, b.nodeUpAt = e.Node, from, e.Time
}

// backdateOutage moves the start of an outage that was detected just after the blackout to the start of the blackout.
// started is when the group last started; a group that has started since the blackout is not affected.
func (b *blackout) backdateOutage(o outage, started time.Time) outage {
	if began := b.began.Add(touchInterval); started.Before(b.firstUpAt) && o.latest.Sub(b.ended) < blackoutDetectionWindow && began.Before(o.latest) {
		o.earliest, o.latest = b.earliest, began
	}
	return o
}

// isFenceTrigger reports whether c is a reason for opening a fence, as opposed to one that describes an attempt
// or a confirmation.
func isFenceTrigger(c reason.Code) bool {
	return slices.Contains(
		[]reason.Code{reason.LostSilent, reason.LostDaemon, reason.LostLease, reason.NewBoot, reason.OperatorFence,
			reason.StopFailed},
		c,
	)
}

// eventReason reconstructs the reason of an event.
func eventReason(e *control.Event) reason.Reason {
	r := reason.Reason{Code: reason.Code(e.Code)}
	for _, a := range e.Args {
		r.Args = append(r.Args, reason.Arg{Key: a.Key, Value: a.Value})
	}
	return r
}

// recordOutage records o as the group's failure, unless an earlier failure is already recorded.
func (c *groupHistory) recordOutage(o outage) {
	if c.failure != nil && !c.failure.moved {
		return
	}
	if c.failure != nil { // Clients could not reach the group even before this failure.
		o.earliest, o.latest = c.failure.earliest, c.failure.latest
	} else if !c.releasedAt.IsZero() && c.releasedAt.Before(o.latest) { // The outage of a failed switchover began with the stop.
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

// outageStartBounds returns the earliest and the latest time at which clients may have lost the service. A stop
// that preceded a failure is part of the outage. Zero means unknown.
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

// describeRecovery describes the incident that ends with the group's start event e, or returns false if there
// is nothing worth reporting. The text is in the past tense, because the status shows it for a day and the
// group may move again.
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
