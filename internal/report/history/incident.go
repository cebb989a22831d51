package history

import (
	"fmt"
	"hash/fnv"
	"strconv"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
)

// briefDoubt is the time for which a service may be in doubt without that being an incident, as after an election.
const briefDoubt = 5 * time.Second

// incident describes the incident that ends with event e, or returns false if there was none. The text is in the past tense,
// because the status shows it for a day and the group may move again.
func (c *run) incident(e *control.Event) (Incident, bool) {
	node, failure := e.Arg("node"), c.failure
	if failure == nil && c.observed != nil && !c.isStoppedOnRequest() {
		failure = c.observed
	}
	x := Incident{Index: e.Index}
	x.From, x.Happening = c.lastNode, control.Happening{Time: e.Time, Group: e.Group, Node: node, Count: 1, Planned: failure == nil}
	if !c.isStoppedOnRequest() {
		earliest, latest := c.startBounds()
		x.DownMS, x.MostMS = downtime(earliest, latest, e.Time)
	}
	isMoved, cause := c.lastNode != "" && node != c.lastNode && !c.isStoppedOnRequest(), c.release
	moveText := strings.TrimSuffix(fmt.Sprintf("%s moved from %s to %s: %s", e.Group, c.lastNode, node, c.releaseReason), ": ")
	switch {
	case failure != nil && failure.moved && isMoved:
		x.Kind, x.Text = control.IncidentFailover, moveText
		if c.release.Code == reason.Moved { // The request ended the outage, and so does not explain the downtime.
			x.Text = fmt.Sprintf("%s was moved from %s to %s by an operator after a problem: %s", e.Group, c.lastNode, node, failure.why)
		}
	case failure != nil:
		x.Kind, x.Text = control.IncidentRecovery, fmt.Sprintf("%s failed and recovered on %s: %s", e.Group, node, failure.why)
		if node != c.lastNode {
			x.Text = fmt.Sprintf("%s failed over to %s: %s", e.Group, node, failure.why)
		}
		if isMoved || node != c.lastNode && failure.lostNode != "" {
			x.Kind = control.IncidentFailover
		}
		if !c.isInterrupted() && failure.latest.IsZero() {
			if x.MostMS < briefDoubt.Milliseconds() {
				return x, false
			}
			x.Text = fmt.Sprintf("%s may have been unavailable on %s: %s", e.Group, node, failure.why)
		}
		x.Cause, x.Code, x.Lost, cause = failure.why, string(failure.cause.Code), failure.lostNode, failure.cause
	case isMoved && c.isInterrupted():
		x.Kind, x.Text = control.IncidentSwitchover, moveText
	case isMoved:
		x.Kind, x.Text = control.IncidentMove, moveText
	case c.killedOn != "", c.lastNode != "" && c.isInterrupted() && !c.isStoppedOnRequest():
		x.Kind, x.Text, x.IsRoutine = control.IncidentRestart, e.Group+" was restarted", c.killedOn == ""
	default:
		return x, false
	}
	if c.killedOn != "" {
		x.Text += "; a resource exceeded its stop timeout on " + c.killedOn + " and was killed"
	}
	x.Signature = Signature(cause, e.Group, x.Kind, x.From, c.killedOn)
	return x, true
}

// downtime returns the values of DownMS and MostMS for an outage that began between earliest and latest.
func downtime(earliest, latest, end time.Time) (least, most int64) {
	if !latest.IsZero() {
		least, most = max(end.Sub(latest), 0).Milliseconds(), -1
	}
	if !earliest.IsZero() {
		most = max(end.Sub(earliest), 0).Milliseconds()
	}
	return least, most
}

// Signature returns a value for [control.Happening.Signature]. It covers the code and the arguments of cause, apart from
// durations and the affected groups, and any further facts.
func Signature(cause reason.Reason, group string, facts ...string) string {
	parts := append([]string{string(cause.Code)}, facts...)
	for _, a := range cause.Args {
		if _, err := time.ParseDuration(a.Value); err != nil && a.Key != "groups" {
			parts = append(parts, a.Key, reason.MaskNames(reason.MaskDurations(a.Value), group))
		}
	}
	h := fnv.New64a()
	h.Write([]byte(strings.Join(parts, "\x00")))
	return strconv.FormatUint(h.Sum64(), 36)
}
