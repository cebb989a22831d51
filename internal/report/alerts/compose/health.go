package compose

import (
	"maps"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/report/headline"
)

// Health summarizes what is wrong at the moment, whether or not it has been reported.
type Health struct {
	// Down lists the groups that have an outage of any age.
	Down []ids.Group `json:"down,omitempty"`
	// HasProblems is set if there is an outage or any problem that deserves an alert.
	HasProblems bool `json:"has_problems,omitempty"`
}

// Health returns the health in the latest snapshot.
func (c *Composer) Health() Health {
	h := Health{Down: slices.Sorted(maps.Keys(c.downSince)), HasProblems: len(c.downSince) > 0}
	for _, x := range c.topics {
		h.HasProblems = h.HasProblems || x.active
	}
	return h
}

// hasOutage reports whether a group has an outage in the latest snapshot, even one that is too young to report.
func (c *Composer) hasOutage(g ids.Group) bool {
	_, isDown := c.downSince[g]
	return isDown
}

// isInDoubt reports whether a critical problem in the latest snapshot may keep clients from reaching a running group.
func (c *Composer) isInDoubt(g ids.Group) bool {
	for _, x := range c.topics {
		i := x.item
		if x.active && i.Severity == reason.Critical && slices.Contains(i.Groups, g) && (i.Code.Has(reason.DoubtsService) || i.Code == reason.LinkConflict) {
			return true
		}
	}
	return false
}

// Health returns the argument of ApplyHealth.
func (l Notification) Health() Health { return l.current }

// ApplyHealth withdraws the good news that is not true when the notification is sent. Resolutions keep their kind, because
// receivers must still close the earlier outage. A new one gets its own alert if it lasts.
func (l *Notification) ApplyHealth(h Health) {
	l.current, l.Well = h, l.Well && !h.HasProblems
	for n, i := range l.Items {
		down := commonGroups(i.Groups, h.Down)
		if len(down) == 0 {
			continue
		}
		warning := headline.Names(down) + " may be down again"
		if endsOutage(i) {
			text := "an earlier outage of " + headline.Names(i.Groups) + " ended, but " + warning
			l.Items[n] = asResolution(i, text, &state.AlertParts{Heading: text, Why: partsOf(i).Why})
		} else if i.Kind == state.AlertService {
			p, prefix := partsOf(i), warning+"; earlier, "
			p.Heading = prefix + p.Heading
			l.Items[n].Text, l.Items[n].Parts = prefix+i.Text, &p
		}
	}
}

// endsOutage reports whether an item is the resolution of an outage. Every other problem of a group has a subject.
func endsOutage(i state.AlertItem) bool {
	return i.Kind == state.AlertResolved && i.Subject == "" && len(i.Groups) > 0
}

func commonGroups(a, b []ids.Group) []ids.Group {
	return slices.DeleteFunc(slices.Clone(a), func(g ids.Group) bool { return !slices.Contains(b, g) })
}
