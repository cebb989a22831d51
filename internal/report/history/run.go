package history

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// run accumulates what the events have shown about a group since it last started.
type run struct {
	lastNode      string    // the node that last ran the group
	startedAt     time.Time // when the group started there
	failure       *outage   // the first failure since then
	releaseReason string    // why that node released the group
	releasedAt    time.Time // when it did; no node has served the group since
	// stopOrderedAt is when the group was ordered to stop, and stoppedAt is when its first resource had
	// stopped. Zero means unknown.
	stopOrderedAt, stoppedAt time.Time
	stopCode                 reason.Code   // why the stop was ordered
	release                  reason.Reason // the structured form of releaseReason
	startIndex               uint64        // the log index of the start
	requestedAt              time.Time     // the time of the newest operator's request
	// observed is an outage that the leader has observed while the log showed the group as running.
	observed *outage
	// killedOn is the node on which a resource was killed. It is set only if this node did the killing.
	killedOn string
}

// isInterrupted reports whether the log shows that the group has failed, or has begun to stop.
func (c *run) isInterrupted() bool {
	return c.failure != nil || !c.stopOrderedAt.IsZero() || !c.releasedAt.IsZero()
}

// requestedStops lists the reasons for which a group is meant to remain stopped.
var requestedStops = []reason.Code{reason.GroupStopped, reason.GroupStartFalse, reason.NeedsStartFalse, reason.Removed}

func (c *run) isStoppedOnRequest() bool {
	return c.failure == nil && !c.releasedAt.IsZero() && slices.Contains(requestedStops, cmp.Or(c.stopCode, c.release.Code))
}

// recordRelease records the first release since the start. A later one is by a node on which the group never ran.
func (c *run) recordRelease(e *control.Event) {
	if !c.releasedAt.IsZero() {
		return
	}
	if e.Step == string(state.StepRelease) {
		c.release, c.releasedAt = eventReason(e), e.Time
		c.releaseReason = c.release.Text()
	} else if why, ok := legacyRelease(e, c.stopCode); ok {
		c.release, c.releasedAt, c.releaseReason = eventReason(e), e.Time, why
	}
}

// recordOutage records o as the group's failure, unless an earlier failure is already recorded.
func (c *run) recordOutage(o outage) {
	if c.failure != nil && !c.failure.moved {
		if !c.failure.earliest.IsZero() && !o.earliest.IsZero() { // A later report can show that the outage may have begun sooner.
			c.failure.earliest = earlier(c.failure.earliest, later(o.earliest, c.startedAt))
		}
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

// recordReachability records whether the group's lost node responds. While it does, the outage need not have begun. The
// earliest start remains, because a successful probe does not show that the service can write.
func (c *run) recordReachability(isReachable bool, at time.Time) {
	if c.failure == nil || c.failure.lostNode == "" || c.failure.isReachable == isReachable {
		return
	}
	c.failure.isReachable, c.failure.latest = isReachable, at
	if isReachable {
		c.failure.latest = time.Time{}
	}
}

// slowFencing is how long fencing must have taken for it to matter whether a silent node kept serving meanwhile.
const slowFencing = 20 * time.Second

// recordPowerOff records that a fence device has confirmed that a node is off. If only the node's daemon had hung, group g was
// served until then, and without a client check or expiring addresses nothing shows otherwise.
func (c *run) recordPowerOff(e *control.Event, g *state.GroupConfig) {
	o := c.failure
	if o == nil || o.lostNode != e.Node || o.cause.Code != reason.LostSilent || o.latest.IsZero() || e.Time.Sub(o.latest) < slowFencing {
		return
	}
	if g != nil && g.ClientCheck == nil && !slices.ContainsFunc(g.Resources, func(r state.ResourceConfig) bool { return r.IsExpiringAddress() }) {
		o.latest = e.Time
	}
}

// recordStop records the times at which a stop of the group was ordered and took effect.
func (c *run) recordStop(e *control.Event) {
	if c.stopOrderedAt.IsZero() && e.Arg("stop_within") != "" {
		c.stopOrderedAt, c.stopCode = e.Time, reason.Code(e.Code)
	}
	if down, err := time.ParseDuration(e.Arg("down")); err == nil && c.stoppedAt.IsZero() {
		c.stoppedAt = e.Time.Add(-down)
	}
}

// loggedBounds is like startBounds, but ignores what the leader has observed. A stop
// that preceded a failure is part of the outage. Zero means unknown.
func (c *run) loggedBounds() (earliest, latest time.Time) {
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

// startBounds returns the earliest and the latest time at which clients may have lost the service. Zero means unknown.
func (c *run) startBounds() (earliest, latest time.Time) {
	earliest, latest = c.loggedBounds()
	if c.observed == nil {
		return earliest, latest
	}
	latest = earlier(latest, c.observed.latest)
	doubt := c.observed.cause.Code
	if c.failure != nil && c.failure.cause.Code == reason.ClientCheckFailed && (doubt == reason.ClientCheckFailed || isClientCheckVerdict(doubt)) {
		latest = earlier(latest, c.observed.noticedAt) // The failover rests on the same evidence as the earlier doubt.
	}
	if c.failure != nil && earliest.IsZero() {
		return earliest, latest
	}
	return earlier(earliest, c.observed.earliest), latest
}

// attributeToReset corrects the cause of an outage that ended at the given time after a reboot of its node, if picket reset the
// node during that outage. The Raft log shows only that the node has rebooted.
func (c *run) attributeToReset(resets []*control.Event, end time.Time) {
	if c.failure == nil || c.failure.cause.Code != reason.NewBoot {
		return
	}
	for _, e := range resets {
		if e.Node == c.failure.lostNode && e.Time.After(c.startedAt) && e.Time.After(c.failure.earliest.Add(-clockTolerance)) && e.Time.Before(end) {
			c.failure.why = "picket reset " + e.Node + " (" + e.Arg("cause") + ")"
			c.failure.cause = reason.New(reason.NodeReset, "node", e.Node, "cause", e.Arg("cause"))
		}
	}
}

// legacyRelease recognizes a release that a version without [control.Event.Step] saved, and returns the text of its reason.
// order is the code with which the stop was ordered, which a release repeats.
func legacyRelease(e *control.Event, order reason.Code) (why string, ok bool) {
	repeatsOrder := order != "" && reason.Code(e.Code) == order && e.Index != 0 && e.Arg("stop_within") == ""
	_, why, _ = strings.Cut(e.Text, ": ")
	return why, e.Step == "" && (repeatsOrder || strings.Contains(e.Text, " released by "))
}
