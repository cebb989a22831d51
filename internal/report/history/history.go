// Package history computes when each resource group was served, and which incidents interrupted it. The status, the metrics,
// the alerts and the web UI all take their incidents and downtimes from [Replay]. The package is pure.
package history

import (
	"cmp"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// Incident is an incident that has ended.
type Incident struct {
	control.Incident
	// Index is the index of the log entry that recorded the start, or 0 if the service returned without a start.
	Index uint64
	// IsRoutine is true for a planned restart in which nothing went wrong.
	IsRoutine bool
}

// History is the result of [Replay].
type History struct {
	// Incidents lists the incidents of all groups, oldest first.
	Incidents []Incident

	conf     *state.Config
	groups   map[string]*group
	blackout blackout
	resets   []*control.Event // the resets that picket has caused, in any order
	// lastEntryAt is the time of the newest log entry, and leaderLostAt is the beginning of the newest time without a leader.
	lastEntryAt, leaderLostAt time.Time
}

// group is what the events have shown about one group.
type group struct {
	run
	timeline
	name      ids.Group
	lastIndex uint64 // of the newest log entry about the group
}

// Replay computes the history from events that are sorted by time.
func Replay(events []*control.Event, conf *state.Config) *History {
	h := &History{conf: conf, groups: map[string]*group{}}
	for _, e := range events { // A node reports its reset later, with a time from its own clock.
		if e.Code == string(reason.NodeReset) {
			h.resets = append(h.resets, e)
		}
	}
	afterGap := firstAfterGap(events)
	for i, e := range events {
		if e == afterGap && i > 0 {
			for _, g := range h.groups {
				g.forget(events[i-1].Time)
			}
		}
		h.apply(e)
	}
	return h
}

// firstAfterGap returns the oldest stored event of this daemon if it has discarded earlier ones, and otherwise nil.
func firstAfterGap(events []*control.Event) (first *control.Event) {
	for _, e := range events {
		if e.Seq == 1 {
			return nil
		}
		if e.Seq != 0 && (first == nil || e.Seq < first.Seq) {
			first = e
		}
	}
	return first
}

// forget makes the state unknown from the given time. The last node remains the best guess for attributing a node failure.
func (g *group) forget(at time.Time) {
	g.markOutage(&g.run)
	g.mark(at, control.PeriodUnknown, "")
	g.run = run{lastNode: g.lastNode, startedAt: at}
}

func (h *History) group(name string) *group {
	if h.groups[name] == nil {
		h.groups[name] = &group{name: ids.Group(name)}
	}
	return h.groups[name]
}

func (h *History) apply(e *control.Event) {
	h.blackout.recordIfRejoin(e)
	if e.Index != 0 {
		h.lastEntryAt = e.Time
	}
	switch code := reason.Code(e.Code); {
	case e.Kind == ObservationKind:
		h.applyObservation(h.group(e.Group), e)
	case e.Group != "":
		h.applyGroupEvent(h.group(e.Group), e)
	case code == reason.Leaderless:
		h.leaderLostAt = e.Time.Add(-durationArg(e, "age"))
	case code == reason.ProvenOff:
		for _, g := range h.groups {
			g.recordPowerOff(e, h.conf.Group(g.name))
		}
	case (e.Kind == "fence" || code == reason.NewBoot) && e.Index != 0 && e.Node != "" && code.Has(reason.OpensFence):
		for _, g := range h.groups {
			if g.lastNode == e.Node {
				h.applyNodeLoss(g, e)
			}
		}
	}
}

func (h *History) applyNodeLoss(g *group, e *control.Event) {
	if g.releasedAt.IsZero() || g.failure != nil { // A group that was already stopped gracefully is not affected.
		o := nodeLossOutage(e)
		if age := sinceSignOfLife(e); age > 0 {
			o = o.withAddressExpiry(h.conf.Group(g.name), e.Time.Add(-age))
		}
		g.recordOutage(h.blackout.backdateOutage(o, g.startedAt))
		g.lastIndex = max(g.lastIndex, e.Index)
	}
}

func (h *History) applyGroupEvent(g *group, e *control.Event) {
	code := reason.Code(e.Code)
	if node := e.Arg("node"); e.Index == 0 && node != "" && g.lastNode != "" && node != g.lastNode && !g.isInterrupted() {
		return // This node is cleaning up after a group that already runs elsewhere.
	}
	if code == reason.StartFailedHere && g.isStoppedOnRequest() { // The stop is over, and an outage begins.
		g.markOutage(&g.run)
		g.run = run{startedAt: e.Time}
	}
	g.recordStop(e)
	switch {
	case code == reason.GroupRuns:
		h.endRun(g, e)
	case code == reason.StartFailedHere, code.Has(reason.ServiceFailure):
		o := failureOutage(e, h.conf)
		if code == reason.StartFailedHere && g.lastNode != "" && g.releasedAt.IsZero() && g.stopOrderedAt.IsZero() {
			o.earliest = time.Time{} // The group had stopped, but no event tells when.
		}
		g.recordOutage(o)
	case code.Has(reason.OpensFence) && e.Index != 0: // The group's addresses expire, and its node need not be fenced.
		lost := *e
		lost.Node = cmp.Or(e.Arg("node"), g.lastNode)
		h.applyNodeLoss(g, &lost)
	case code == reason.LeaseLost:
		g.recordOutage(leaseLossOutage(e, g.lastNode, h.conf))
	case code == reason.AddressesExpired && !g.isInterrupted() && g.observed == nil && e.Arg("node") == g.lastNode:
		from := later(g.startedAt, e.Time.Add(-durationArg(e, "for"))) // The event marks the end of the interruption.
		g.observed = &outage{earliest: from, latest: from, why: "its addresses were not renewed in time", cause: eventReason(e)}
		h.endRun(g, e)
	case code == reason.ResourceKilled:
		g.killedOn = e.Arg("node")
	case code == "" && e.Index != 0:
		g.requestedAt = e.Time
	}
	g.recordRelease(e)
	g.lastIndex = max(g.lastIndex, e.Index)
}

// endRun records that the group is served again as of event e.
func (h *History) endRun(g *group, e *control.Event) {
	node := e.Arg("node")
	if !g.isInterrupted() && g.observed == nil && g.lastNode != "" {
		if node == g.lastNode && !g.requestedAt.IsZero() { // A restart in place has no event of its own, apart from the request.
			g.stopOrderedAt = g.requestedAt
		} else {
			g.mark(g.startedAt, control.PeriodUnknown, "")
		}
	}
	g.attributeToReset(h.resets, e.Time)
	if x, ok := g.incident(e); ok {
		h.Incidents = append(h.Incidents, x)
	}
	g.markOutage(&g.run)
	g.mark(e.Time, control.PeriodUp, node)
	g.run = run{lastNode: node, startedAt: e.Time, startIndex: max(g.startIndex, e.Index)}
}
