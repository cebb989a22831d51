package history

import (
	"cmp"
	"slices"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/state"
)

// clockTolerance allows for the status and the events taking their times from the clocks of different nodes.
const clockTolerance = 5 * time.Second

// timeline lists the changes of a group's state, as periods without an end.
type timeline struct{ changes []control.Period }

// mark sets the state from the given time onward, and replaces whatever was recorded for later times. It ignores the zero time.
func (t *timeline) mark(at time.Time, st, node string) {
	if at.IsZero() {
		return
	}
	for len(t.changes) > 0 && !t.last().From.Before(at) {
		t.changes = t.changes[:len(t.changes)-1]
	}
	if last := t.last(); last.State != st || last.Node != node {
		t.changes = append(t.changes, control.Period{From: at, State: st, Node: node})
	}
}

func (t *timeline) last() control.Period {
	if len(t.changes) == 0 {
		return control.Period{State: control.PeriodUnknown}
	}
	return t.changes[len(t.changes)-1]
}

// markOutage marks the outage that ends a run, if there is one. The time between the bounds of its start is unknown.
func (t *timeline) markOutage(c *run) {
	earliest, latest := c.startBounds()
	isUnmonitored := c.failure != nil && (c.failure.lostNode != "" || latest.IsZero())
	if !earliest.IsZero() || isUnmonitored {
		t.mark(later(earliest, c.startedAt), control.PeriodUnknown, "")
	}
	if !latest.IsZero() {
		t.mark(later(latest, c.startedAt), control.PeriodDown, "")
	}
	if c.isStoppedOnRequest() {
		t.mark(cmp.Or(c.stoppedAt, c.releasedAt), control.PeriodStopped, "")
	}
}

func (t *timeline) periodsUntil(end time.Time) []control.Period {
	out := []control.Period{}
	for i, p := range t.changes {
		p.To = end
		if i+1 < len(t.changes) {
			p.To = earlier(end, t.changes[i+1].From)
		}
		if !p.From.After(end) {
			out = append(out, p)
		}
	}
	return out
}

// Until returns the history up to the time of status s. The status determines the present period of each group, because a
// node can have missed or discarded events.
func (h *History) Until(s *control.Status) control.History {
	ended := map[string][]control.Incident{}
	for _, x := range h.Incidents {
		ended[x.Group] = append(ended[x.Group], x.Incident)
	}
	out := control.History{AsOf: s.AsOf, Groups: []control.GroupHistory{}}
	for _, now := range s.Groups {
		if len(now.RunsOn) > 0 {
			continue
		}
		g, service := *h.group(now.Name), s.ServiceOf(now)
		g.changes = slices.Clone(g.changes)
		incidents := append([]control.Incident{}, ended[now.Name]...)
		switch {
		case g.lastIndex > s.Index: // The events are newer than the status.
			g.markOutage(&g.run)
		case s.Source != control.SourceLeader && service.State != control.Served:
			g.markOutage(&g.run)
			g.mark(h.lastLeaderContact(s), control.PeriodUnknown, "")
		case service.Outage:
			incidents = append(incidents, g.markOngoing(s, now.Name, service))
		case service.State == control.Served, now.Is(state.GroupRunning):
			g.markRunning(now, s.AsOf)
			if service.State != control.Served {
				g.mark(later(g.startedAt, doubtedSince(s, now.Name, service)), control.PeriodUnknown, "")
			}
		default:
			g.markInactive(now, s.AsOf)
		}
		out.Groups = append(out.Groups, control.GroupHistory{Name: now.Name, Periods: g.periodsUntil(s.AsOf), Incidents: incidents})
	}
	return out
}

// lastLeaderContact returns the time up to which a node without a leader knows what has happened.
func (h *History) lastLeaderContact(s *control.Status) time.Time {
	lost := h.leaderLostAt
	if s.Source == control.SourceLog && s.AgeMS > 0 {
		lost = later(lost, s.AsOf.Add(-time.Duration(s.AgeMS)*time.Millisecond))
	}
	if lost.Sub(s.Started) <= clockTolerance { // This daemon has never had a leader.
		return h.lastEntryAt
	}
	return later(h.lastEntryAt, lost)
}

func doubtedSince(s *control.Status, group string, service control.Service) time.Time {
	for _, c := range s.Conditions {
		if c.Subject == group && c.Code == service.Code {
			return earlier(s.AsOf, c.Since)
		}
	}
	return s.AsOf
}

// markOngoing marks the current outage and returns it as an incident.
func (g *group) markOngoing(s *control.Status, name string, service control.Service) control.Incident {
	began := later(g.startedAt, s.AsOf.Add(-time.Duration(s.TroubleOf(name).ForMS)*time.Millisecond))
	g.markOutage(&g.run)
	earliest, latest := g.startBounds()
	if g.isStoppedOnRequest() {
		earliest, latest = time.Time{}, time.Time{}
		began = later(began, g.releasedAt)
	}
	if latest.IsZero() {
		earliest, latest = earlier(earliest, began), began
	}
	if service.State == control.NotServed {
		g.mark(later(latest, g.startedAt), control.PeriodDown, "")
	} else {
		earliest, latest = earlier(earliest, latest), time.Time{}
		g.mark(later(earliest, g.startedAt), control.PeriodUnknown, "")
	}
	x := control.Incident{Kind: control.IncidentOngoing, From: g.lastNode}
	x.Happening = control.Happening{Time: s.AsOf, Group: name, Count: 1, Text: service.Evidence, Cause: service.Evidence, Code: service.Code}
	x.DownMS, x.MostMS = downtime(earliest, latest, s.AsOf)
	return x
}

// markRunning ends the timeline of a running group. Where the events disagree with the status, the state is unknown.
func (g *group) markRunning(now control.GroupStatus, asOf time.Time) {
	since := cmp.Or(now.Since, asOf)
	switch began := earlier(g.startBounds()); {
	case g.isInterrupted():
		g.mark(later(began, g.startedAt), control.PeriodUnknown, "")
		if since.Before(began) {
			since = asOf
		}
	case g.observed != nil: // The leader is about to record the end.
		g.markOutage(&g.run)
		since = asOf
	case g.lastNode != now.Owner || since.Sub(g.startedAt) > clockTolerance:
		g.mark(g.startedAt, control.PeriodUnknown, "")
	}
	g.mark(later(since, g.startedAt), control.PeriodUp, now.Owner)
}

// markInactive ends the timeline of a group that neither runs nor has an outage.
func (g *group) markInactive(now control.GroupStatus, asOf time.Time) {
	g.markOutage(&g.run)
	if !g.isInterrupted() && now.Owner != "" && now.Owner == g.lastNode { // For example, it is being restarted in place.
		g.mark(asOf, control.PeriodUnknown, "")
	} else if !g.isInterrupted() {
		g.mark(g.startedAt, control.PeriodUnknown, "")
	}
	if now.Is(state.GroupStopped) && now.Wanted == "stopped" && !g.isStoppedOnRequest() {
		g.mark(cmp.Or(now.Since, asOf), control.PeriodStopped, "")
	}
}
