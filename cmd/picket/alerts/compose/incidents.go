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
	Opens  Phase = iota // it lasts until it is closed
	Closes              // it is over; that it was open is not certain
	Passes              // it has no end to wait for: a service that runs again, a test
)

// Incident is one cause for a receiver that wakes somebody for each: a dead node with its fence and all its services.
type Incident struct {
	Key      string
	Severity reason.Severity
	Phase    Phase
	// Letter is the part of the message that is about it.
	Letter Letter
}

// Incidents are those that a letter opens and closes. Which are open is read from the log as it is now, and not from the
// message: so one that is late, or overtaken by its end, opens nothing that nobody would close.
func (l Letter) Incidents() []Incident {
	if l.Alone != "" {
		return []Incident{l.aloneIncident()}
	}
	var out []Incident
	open := l.state.Alerts.OpenIncidents(l.target)
	for _, x := range open {
		if part, ok := l.part(x.Thread); ok {
			out = append(out, part.incident(x, Opens))
		}
	}
	news := l
	news.Items = slices.DeleteFunc(slices.Clone(l.Items), func(i state.AlertItem) bool { return i.Kind == state.AlertResolved })
	if len(out) == 0 && len(news.Items) > 0 && !slices.ContainsFunc(l.message.Items, l.covered) {
		out = append(out, news.incident(state.AlertIncident{Thread: l.Number, Severity: l.Severity}, Passes))
	}
	if d := l.message.Delivery(l.target.ID); d != nil {
		for _, x := range d.Closes {
			if !slices.Contains(open, x) {
				out = append(out, l.incident(x, Closes))
			}
		}
	}
	return out
}

// Undecided reports whether all that a late letter would open is gone at the moment, while the log has no end of it
// yet. Such a letter has to wait: sent as it is it wakes somebody for nothing, and left out it hides what comes back.
func (l Letter) Undecided() bool {
	opens := slices.DeleteFunc(l.Incidents(), func(x Incident) bool { return x.Phase != Opens })
	return len(opens) > 0 &&
		!slices.ContainsFunc(opens, func(x Incident) bool { return slices.ContainsFunc(x.Letter.Items, lasts) })
}

func (l Letter) incident(x state.AlertIncident, p Phase) Incident {
	return Incident{fmt.Sprintf("picket-%s-%d-%s", l.unique, x.Thread, SeverityWord(x.Severity)), x.Severity, p, l}
}

func (l Letter) aloneIncident() Incident {
	x := Incident{Key: "picket-" + l.unique + "-" + l.Alone, Phase: Passes, Letter: l}
	if l.Alone == NoLeader {
		x.Severity, x.Phase = reason.Critical, Closes
		if slices.ContainsFunc(l.Items, lasts) {
			x.Phase = Opens
		}
	}
	return x
}

// covered reports whether an item is part of an incident that another message has opened or closes. So is the fence
// that comes at last, and that services run again after it: whoever has to know is awake.
func (l Letter) covered(i state.AlertItem) bool {
	if i.Kind == state.AlertResolved || !l.target.Wants(i) {
		return false
	}
	if l.inLog(i) {
		return true
	}
	about := keys(l.state, state.AlertItem{Kind: state.AlertDown, Groups: i.Groups})
	if i.Kind == state.AlertFence {
		about = append(about, keys(l.state, state.AlertItem{Code: reason.NodeFenced, Subject: i.Subject})...)
	}
	return slices.ContainsFunc(about, func(key string) bool {
		t := l.state.Alerts.Topic(key)
		return t != nil && l.target.Wants(t.Item) && (t.Thread != 0 || t.Over >= l.message.At)
	})
}

// inLog reports whether the log follows what an item tells until its end. It has room for a number of topics only.
func (l Letter) inLog(i state.AlertItem) bool {
	return (lasts(i) || i.Kind == state.AlertResolved) &&
		slices.ContainsFunc(l.topics(i), func(key string) bool { return l.state.Alerts.Topic(key) != nil })
}

// part is the letter with what it says of a thread, and with what happened beside that. ok says that the message has
// begun something of the thread: a later thread of the same topics is not its own.
func (l Letter) part(thread uint64) (part Letter, ok bool) {
	of := func(i state.AlertItem) bool {
		return thread <= l.Number && l.inLog(i) && slices.ContainsFunc(l.topics(i), func(key string) bool {
			t := l.state.Alerts.Topic(key)
			return t != nil && t.Thread == thread && l.target.Wants(t.Item)
		})
	}
	ok = slices.ContainsFunc(l.message.Items, func(i state.AlertItem) bool { return lasts(i) && l.target.Wants(i) && of(i) })
	l.Items = slices.DeleteFunc(slices.Clone(l.Items), func(i state.AlertItem) bool { return l.inLog(i) && !of(i) })
	return l, ok && len(l.Items) > 0
}

// Reminders tell once more of each incident that is open, for a receiver that forgets them. What is left of a critical one
// is left out: it was never opened, and would come as news at the moment of the all-clear.
func Reminders(s *state.State, t *state.AlertTarget, by ids.Node, unique string, now time.Time) []Letter {
	var out []Letter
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
				m.Items = add(m.Items, topic.Item)
			}
		}
		slices.SortStableFunc(m.Items, func(a, b state.AlertItem) int { return int(b.Severity) - int(a.Severity) })
		out = append(out, NewLetter(s, &m, t, by, unique))
	}
	return out
}
