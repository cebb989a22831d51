package compose

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

const (
	// newCauseDelay is how long a reported outage must have another cause before it is reported again. It skips the stages
	// through which a recovery passes.
	newCauseDelay = 10 * time.Second
	// An outage that returns before its resolution was sent is reported again once it has lasted for urgentRecurrenceDelay
	// if it needs an operator now, and otherwise for recurrenceDelay. Shorter recurrences are only counted.
	urgentRecurrenceDelay, recurrenceDelay = time.Minute, 5 * time.Minute
)

// promoteLastingOutages returns the current problems, in which the outages that have outlasted snap.PageAfter are critical.
func (c *Composer) promoteLastingOutages(snap Snapshot) []state.AlertItem {
	items, previous := slices.Clone(snap.Wrong), c.downSince
	c.downSince = map[ids.Group]time.Duration{}
	for n, i := range items {
		if i.Kind != state.AlertDown {
			continue
		}
		for _, g := range i.Groups {
			since, known := previous[g]
			if !known {
				since = snap.Now
			}
			c.downSince[g] = since
			if delay, ok := snap.PageAfter[g]; ok && max(snap.Now-since, durationOf(i)) >= delay {
				items[n].Severity = reason.Critical
			}
		}
	}
	return items
}

// keepRepeatedFailures adds to items the repeated failures of the groups that have an outage. The status shows that problem only
// between two outages, which may be too brief for a report, and each return would count as a recurrence.
func (c *Composer) keepRepeatedFailures(s *state.State, items []state.AlertItem) []state.AlertItem {
	for _, g := range c.Health().Down {
		x := c.topics[topicKeys(s, state.AlertItem{Code: reason.FailedOften, Subject: string(g)})[0]]
		if x != nil && x.active {
			items = append(items, x.item)
		}
	}
	return items
}

// durationOf returns how long an outage has lasted according to the status, or 0 if that is unknown.
func durationOf(i state.AlertItem) time.Duration {
	return time.Duration(partsOf(i).DownMS) * time.Millisecond
}

// observe records that the topic's problem is present as item i.
func (x *topicState) observe(i state.AlertItem, snap Snapshot) {
	if !x.active {
		x.occurrences, x.recovery = x.occurrences+1, nil
		if snap.Now-x.lastSeen >= settleTime { // A shorter gap would not have been reported as a recovery either.
			x.hasRecurred, x.activeSince, x.causeSince, x.wasUrgent = true, snap.Now, snap.Now, false
		}
	}
	if cause := causeOf(i); cause != x.cause {
		x.cause, x.causeSince = cause, snap.Now
	}
	x.wasUrgent = x.wasUrgent || isUrgentItem(i)
	x.item, x.lastSeen, x.duration, x.active = i, snap.Now, durationOf(i), true
}

// mayHaveRecurred reports whether the problem of topic t may have ended since it was reported, when a leader that has been
// watching for the given time first sees it. The log does not show that a resolution is being held back, so a repeated
// outage is paged again rather than not at all.
func mayHaveRecurred(t *state.AlertTopic, watched time.Duration) bool {
	if t != nil && t.Item.Kind == state.AlertDown {
		return t.Times > 1 || watched >= newCauseDelay
	}
	return watched >= resolveDelay
}

// interruptsPagedOutage reports whether a group needs an operator again before the end of its paged outage was reported. The new
// outage is then critical at once, because a warning cannot follow a page within one topic, and would be lost.
func (x *topicState) interruptsPagedOutage(reported state.AlertItem) bool {
	return x.item.Kind == state.AlertDown && x.hasRecurred && reported.Severity == reason.Critical && urgency(x.item) == control.ActNow
}

// isNews reports whether the problem of an open topic is more than a repetition of the reported item.
func (x *topicState) isNews(reported state.AlertItem, now time.Duration) bool {
	i, isUrgent := x.item, isUrgentItem(x.item)
	switch {
	case i.Severity != reported.Severity:
		return i.Severity > reported.Severity
	case isUrgent && urgency(reported) == control.ActWait:
		return true
	case isUrgent && partsOf(reported).Unconfirmed && !partsOf(i).Unconfirmed && now-x.causeSince >= newCauseDelay:
		return true
	}
	// A new outage that needs an operator does not wait, so that it is in one message with the loss of its node.
	isSettled := now-x.causeSince >= newCauseDelay || x.hasRecurred && isUrgent
	isNewCause := i.Severity == reason.Critical && isSettled && !slices.Contains(reportedCauses(reported), x.cause)
	if !x.hasRecurred {
		return isNewCause && isUrgent
	}
	lasted := now - x.activeSince
	if i.Kind != state.AlertDown && i.Severity != reason.Critical {
		was := partsOf(reported).MergeKey
		return was != "" && was != partsOf(i).MergeKey && lasted >= x.growingDelay(newCauseDelay)
	}
	if i.Kind != state.AlertDown {
		return isNewCause || lasted >= x.criticalRecurrenceDelay()
	}
	return isNewCause || lasted >= recurrenceDelay || x.wasUrgent && lasted >= urgentRecurrenceDelay
}

// criticalRecurrenceDelay returns how long the recurrence of a critical problem other than an outage must last to be
// reported.
func (x *topicState) criticalRecurrenceDelay() time.Duration {
	if x.wasUrgent {
		return x.growingDelay(urgentRecurrenceDelay)
	}
	return x.growingDelay(recurrenceDelay)
}

// growingDelay lengthens a delay for each recurrence that has been reported.
func (x *topicState) growingDelay(delay time.Duration) time.Duration {
	for range x.reportedRecurrences {
		delay = min(repeatFactor*delay, maxResolveDelay)
	}
	return delay
}

func isUrgentItem(i state.AlertItem) bool {
	return i.Severity == reason.Critical && urgency(i) == control.ActNow
}

// causeOf identifies the cause of a problem. The attempts to start a broken service on one node after another are one cause.
func causeOf(i state.AlertItem) string {
	if i.Code == reason.StartFailedHere || i.Code == reason.GroupFailed {
		return string(reason.GroupFailed)
	}
	return string(i.Code) + " " + string(i.Node)
}

// reportedCauses returns the causes that have been reported since the topic with item i was opened, newest first.
func reportedCauses(i state.AlertItem) []string {
	earlier := slices.DeleteFunc(slices.Clone(partsOf(i).EarlierCauses), func(cause string) bool { return cause == causeOf(i) })
	return append([]string{causeOf(i)}, earlier...)
}

// withEarlierCauses returns item i as the successor of the reported item, so that causes that alternate are each reported once.
func withEarlierCauses(i, reported state.AlertItem) state.AlertItem {
	p := partsOf(i)
	p.EarlierCauses = reportedCauses(reported)
	i.Parts = &p
	return i
}
