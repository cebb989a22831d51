package compose

import (
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// Phase is what becomes of an incident.
type Phase int

// The phases.
const (
	PhaseOpen    Phase = iota // it lasts until it is closed
	PhaseClose                // it is over; that it was open is not certain
	PhaseOneShot              // it has no end to wait for: a service that runs again, a test
)

// Incident is one cause for a receiver that wakes somebody for each: a dead node with its fence and all its services.
type Incident struct {
	Key      string
	Severity reason.Severity
	Phase    Phase
	// Letter is the part of the message that is about it.
	Letter Notification
}

// Incidents are those that a letter opens and closes. Which are open is read from the log as it is now, and not from the
// message: so one that is late, or overtaken by its end, opens nothing that nobody would close.
func (l Notification) Incidents() []Incident {
	if l.Alone != "" {
		return []Incident{l.unloggedIncident()}
	}
	var out []Incident
	open := l.state.Alerts.OpenIncidents(l.target)
	for _, x := range open {
		if part, ok := l.forThread(x.Thread); ok {
			out = append(out, part.newIncident(x, PhaseOpen))
		}
	}
	unresolved := l
	unresolved.Items = slices.DeleteFunc(slices.Clone(l.Items), func(i state.AlertItem) bool { return i.Kind == state.AlertResolved })
	if len(out) == 0 && len(unresolved.Items) > 0 && !slices.ContainsFunc(l.message.Items, l.isCoveredByIncident) {
		out = append(out, unresolved.newIncident(state.AlertIncident{Thread: l.Number, Severity: l.Severity}, PhaseOneShot))
	}
	if d := l.message.Delivery(l.target.ID); d != nil {
		for _, x := range d.Closes {
			if !slices.Contains(open, x) {
				out = append(out, l.newIncident(x, PhaseClose))
			}
		}
	}
	return out
}

// ShouldDefer reports whether all that a late letter would open is gone at the moment, while the log has no end of it
// yet. Such a letter has to wait: sent as it is it wakes somebody for nothing, and left out it hides what comes back.
func (l Notification) ShouldDefer() bool {
	opens := slices.DeleteFunc(l.Incidents(), func(x Incident) bool { return x.Phase != PhaseOpen })
	return len(opens) > 0 &&
		!slices.ContainsFunc(opens, func(x Incident) bool { return slices.ContainsFunc(x.Letter.Items, isOngoing) })
}

func (l Notification) newIncident(x state.AlertIncident, p Phase) Incident {
	return Incident{fmt.Sprintf("picket-%s-%d-%s", l.clusterID, x.Thread, SeverityName(x.Severity)), x.Severity, p, l}
}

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

// isCoveredByIncident reports whether an item is part of an incident that another message has opened or closes. So is the fence
// that comes at last, and that services run again after it: whoever has to know is awake.
func (l Notification) isCoveredByIncident(i state.AlertItem) bool {
	if i.Kind == state.AlertResolved || !l.target.Wants(i) {
		return false
	}
	if l.isTracked(i) {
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

// isTracked reports whether the log follows what an item tells until its end. It has room for a number of topics only.
func (l Notification) isTracked(i state.AlertItem) bool {
	return (isOngoing(i) || i.Kind == state.AlertResolved) &&
		slices.ContainsFunc(l.itemTopicKeys(i), func(key string) bool { return l.state.Alerts.Topic(key) != nil })
}

// forThread is the letter with what it says of a thread, and with what happened beside that. ok says that the message has
// begun something of the thread: a later thread of the same topics is not its own.
func (l Notification) forThread(thread uint64) (part Notification, ok bool) {
	inThread := func(i state.AlertItem) bool {
		return thread <= l.Number && l.isTracked(i) && slices.ContainsFunc(l.itemTopicKeys(i), func(key string) bool {
			t := l.state.Alerts.Topic(key)
			return t != nil && t.Thread == thread && l.target.Wants(t.Item)
		})
	}
	ok = slices.ContainsFunc(l.message.Items, func(i state.AlertItem) bool { return isOngoing(i) && l.target.Wants(i) && inThread(i) })
	l.Items = slices.DeleteFunc(slices.Clone(l.Items), func(i state.AlertItem) bool { return l.isTracked(i) && !inThread(i) })
	return l, ok && len(l.Items) > 0
}

// Reminders tell once more of each incident that is open, for a receiver that forgets them. What is left of a critical one
// is left out: it was never opened, and would come as news at the moment of the all-clear.
func Reminders(s *state.State, t *state.AlertTarget, by ids.Node, clusterID string, now time.Time) []Notification {
	var out []Notification
	for _, x := range s.Alerts.OpenIncidents(t) {
		if slices.ContainsFunc(s.Alerts.Messages, func(m state.AlertMessage) bool {
			return m.Thread == x.Thread &&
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
