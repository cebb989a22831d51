package compose

import (
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// Phase is the effect of a notification on an incident.
type Phase int

// The values of Phase.
const (
	PhaseOpen    Phase = iota // opens the incident until it is closed
	PhaseClose                // closes the incident, which may never have been opened
	PhaseOneShot              // reports an event that has no resolution, such as a recovery or a test
)

// Incident is the unit of paging for receivers such as PagerDuty. It covers one cause, for example a failed
// node together with its fence and all of its groups.
type Incident struct {
	// Key identifies the incident at the receiver.
	Key      string
	Severity reason.Severity
	Phase    Phase
	// Letter is the part of the notification that concerns this incident.
	Letter Notification
}

// Incidents returns the incidents that the notification opens and closes. The open incidents are read from the
// current state rather than from the message, so a message that is late or has been overtaken by its resolution
// cannot open an incident that nothing would close.
func (l Notification) Incidents() []Incident {
	if l.Worsened { // The incident is already open, so only another one notifies anybody.
		return []Incident{l.unloggedIncident(), {l.ID, reason.Critical, PhaseOneShot, l}}
	}
	if l.Alone != "" {
		return []Incident{l.unloggedIncident()}
	}
	var out []Incident
	open := l.state.Alerts.OpenIncidents(l.target)
	for _, x := range open {
		if part, ok := l.forThread(x.Thread); ok {
			out = append(out, part.incidentInPhase(x, PhaseOpen))
		}
	}
	unresolved := l
	unresolved.Items = slices.DeleteFunc(slices.Clone(l.Items), func(i state.AlertItem) bool { return i.Kind == state.AlertResolved })
	if len(out) == 0 && len(unresolved.Items) > 0 && !slices.ContainsFunc(l.message.Items, l.isCoveredByIncident) {
		out = append(out, unresolved.incidentInPhase(state.AlertIncident{Thread: l.Number, Severity: l.Severity}, PhaseOneShot))
	}
	if d := l.message.Delivery(l.target.ID); d != nil {
		for _, x := range d.Closes {
			if !slices.Contains(open, x) {
				out = append(out, l.incidentInPhase(x, PhaseClose))
			}
		}
	}
	return out
}

// ShouldDefer reports whether every problem that a late notification would open is absent at the moment, while
// the Raft log has no resolution for it yet. Such a notification must wait: sending it would page someone
// needlessly, and dropping it would hide a problem that returns.
func (l Notification) ShouldDefer() bool {
	opens := slices.DeleteFunc(l.Incidents(), func(x Incident) bool { return x.Phase != PhaseOpen })
	return len(opens) > 0 &&
		!slices.ContainsFunc(opens, func(x Incident) bool { return slices.ContainsFunc(x.Letter.Items, isOngoing) })
}

func (l Notification) incidentInPhase(x state.AlertIncident, p Phase) Incident {
	return Incident{fmt.Sprintf("picket-%s-%d-%s", l.clusterID, x.Thread, SeverityName(x.Severity)), x.Severity, p, l}
}

// unloggedIncident returns the incident of a notification that is not in the Raft log.
func (l Notification) unloggedIncident() Incident {
	x := Incident{Key: "picket-" + l.clusterID + "-" + l.Alone, Phase: PhaseOneShot, Letter: l}
	if l.Alone == NoLeader {
		x.Severity, x.Phase = reason.Critical, PhaseClose
		if slices.ContainsFunc(l.Items, isOngoing) {
			x.Phase = PhaseOpen
		}
	}
	return x
}

// isCoveredByIncident reports whether an item belongs to an incident that another message has opened or closes.
// That includes a fence that finally succeeds and the recovery that follows it, because the operator has
// already been paged.
func (l Notification) isCoveredByIncident(i state.AlertItem) bool {
	if i.Kind == state.AlertResolved || !l.target.Wants(i) {
		return false
	}
	if l.hasTopicFor(i) {
		return true
	}
	about := topicKeys(l.state, state.AlertItem{Kind: state.AlertDown, Groups: i.Groups})
	if i.Kind == state.AlertFence {
		about = append(about, topicKeys(l.state, state.AlertItem{Code: reason.NodeFenced, Subject: i.Subject})...)
	}
	return slices.ContainsFunc(about, func(key string) bool {
		t := l.state.Alerts.Topic(key)
		return t != nil && l.target.Wants(t.Item) && (t.Thread != 0 || t.Over >= l.message.At)
	})
}

// hasTopicFor reports whether the state has a topic that tracks the item until its resolution. The state holds
// only a limited number of topics.
func (l Notification) hasTopicFor(i state.AlertItem) bool {
	return (isOngoing(i) || i.Kind == state.AlertResolved) &&
		slices.ContainsFunc(l.itemTopicKeys(i), func(key string) bool { return l.state.Alerts.Topic(key) != nil })
}

// forThread returns the notification reduced to the items of one thread and the items that no topic tracks. ok
// reports whether the message started a problem of that thread; a later thread about the same topics does not
// belong to this message.
func (l Notification) forThread(thread uint64) (part Notification, ok bool) {
	inThread := func(i state.AlertItem) bool {
		return thread <= l.Number && l.hasTopicFor(i) && slices.ContainsFunc(l.itemTopicKeys(i), func(key string) bool {
			t := l.state.Alerts.Topic(key)
			return t != nil && t.Thread == thread && l.target.Wants(t.Item)
		})
	}
	ok = slices.ContainsFunc(l.message.Items, func(i state.AlertItem) bool { return isOngoing(i) && l.target.Wants(i) && inThread(i) })
	l.Items = slices.DeleteFunc(slices.Clone(l.Items), func(i state.AlertItem) bool { return l.hasTopicFor(i) && !inThread(i) })
	return l, ok && len(l.Items) > 0
}

// Reminders returns a notification for each incident that is open at target t, for receivers that forget
// incidents. It omits the less severe remainder of a critical incident, which was never opened as such and
// would arrive as a new alert at the moment of the all-clear.
func Reminders(s *state.State, t *state.AlertTarget, by ids.Node, clusterID string, now time.Time) []Notification {
	var out []Notification
	for _, x := range s.Alerts.OpenIncidents(t) {
		if slices.ContainsFunc(s.Alerts.Messages, func(m state.AlertMessage) bool {
			return (m.Thread == x.Thread || m.ID == x.Thread) &&
				slices.ContainsFunc(m.Items, func(i state.AlertItem) bool { return i.Severity > x.Severity && t.Wants(i) })
		}) {
			continue
		}
		m := state.AlertMessage{ID: x.Thread, Thread: x.Thread, At: now.UnixMilli()}
		if i := slices.IndexFunc(s.Alerts.Messages, func(m state.AlertMessage) bool { return m.ID == x.Thread }); i >= 0 {
			m.At = s.Alerts.Messages[i].At
		}
		for _, topic := range s.Alerts.Topics {
			if topic.Thread == x.Thread {
				m.Items = mergeItem(m.Items, topic.Item)
			}
		}
		slices.SortStableFunc(m.Items, func(a, b state.AlertItem) int { return int(b.Severity) - int(a.Severity) })
		out = append(out, NewNotification(s, &m, t, by, clusterID))
	}
	return out
}
