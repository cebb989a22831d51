package history

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// ObservationKind is the kind of the events that record a change in a group's service for which the Raft log has no entry,
// such as a loss of carrier while no other node can take over. These events carry their reason code as an argument, so that
// an older version does not take them for the beginning of a failover.
const ObservationKind = "service"

// ObservationInterval is how often the leader calls [History.Observe].
const ObservationInterval = time.Second

// ObservationID returns the value that identifies an observation on all nodes.
func ObservationID(e *control.Event) string { return e.Group + " " + e.Arg("id") }

// EndsOutage reports whether an observation records the end of an outage.
func EndsOutage(e *control.Event) bool { return e.Arg("service") == string(control.Served) }

// Observe returns the events that record what the leader's status s shows and the history lacks.
func (h *History) Observe(s *control.Status) (events []control.Event) {
	respondingNodes := map[string]bool{}
	for _, g := range s.Groups {
		if t := s.TroubleOf(g.Name); t != nil && t.Reachable {
			respondingNodes[g.Owner] = true
		}
	}
	for _, now := range s.Groups {
		g, service, t := h.group(now.Name), s.ServiceOf(now), s.TroubleOf(now.Name)
		if s.Source != control.SourceLeader || g.lastIndex > s.Index {
			continue
		}
		e := control.Event{Time: s.AsOf, Kind: ObservationKind, Group: now.Name}
		add := func(key, value string) { e.Args = append(e.Args, control.Arg{Key: key, Value: value}) }
		isNew := g.observed == nil || g.observed.latest.IsZero() && service.State == control.NotServed
		// The response of any group shows that the node has power, so its other groups may be serving too.
		isReachable, node := t != nil && t.Unconfirmed && respondingNodes[now.Owner], now.Owner
		switch {
		case g.failure != nil && g.failure.lostNode != "" && g.failure.isReachable != isReachable:
			node = g.failure.lostNode
			e.Text = fmt.Sprintf("%s, which ran group %s, is no longer known to respond", node, now.Name)
			if isReachable {
				e.Text = fmt.Sprintf("%s still responds to a client check, so group %s may still be serving there", node, now.Name)
			}
			add("service", string(control.ServiceUnknown)) // An older version ignores this event if it knows of the failure.
			add("reachable", strconv.FormatBool(isReachable))
		case now.Owner == "" || g.isInterrupted():
			continue
		case service.Outage && isNew && (now.Is(state.GroupUnmanaged, state.GroupHeld) || now.Is(state.GroupRunning) && !t.Ordered):
			cause := mainCause(t)
			e.Text = fmt.Sprintf("group %s may not be serving its clients on %s: %s", now.Name, now.Owner, cause.Text())
			if service.State == control.NotServed {
				e.Text = fmt.Sprintf("group %s is not serving its clients on %s: %s", now.Name, now.Owner, cause.Text())
			}
			add("service", string(service.State))
			add("code", cmp.Or(string(cause.Code), t.Code))
			add("ago", (time.Duration(t.ForMS) * time.Millisecond).String())
			for _, key := range causeKeys {
				add(key, cause.Get(key))
			}
			for _, key := range []string{"grace", "end_delay"} {
				if value := cause.Get(key); value != "" {
					add(key, value)
				}
			}
		case !service.Outage && g.observed != nil && now.Is(state.GroupRunning, state.GroupUnmanaged):
			e.Text = fmt.Sprintf("the outage of group %s on %s has ended", now.Name, now.Owner)
			add("service", string(control.Served))
		default:
			continue
		}
		add("node", node)
		add("index", strconv.FormatUint(s.Index, 10))
		add("id", fmt.Sprint(s.Term, "-", s.AsOf.UnixMilli()))
		events = append(events, e)
	}
	return events
}

// AwaitsObservation reports whether the end of an observed outage has yet to be recorded.
func (h *History) AwaitsObservation() bool {
	for _, g := range h.groups {
		if g.observed != nil && !g.isInterrupted() || g.failure != nil && g.failure.isReachable {
			return true
		}
	}
	return false
}

// causeKeys lists the arguments of a cause that an observation keeps.
var causeKeys = []string{"resource", "interface", "why"}

// mainCause returns the cause that says what has failed, as opposed to why picket does not repair it.
func mainCause(t *control.Trouble) reason.Cause {
	if t.Problem == nil || len(t.Problem.Causes) == 0 {
		return reason.Remark("{why}", "why", t.Cause)
	}
	i := slices.IndexFunc(t.Problem.Causes, func(c reason.Cause) bool { return c.Code.Has(reason.ServiceFailure) })
	return t.Problem.Causes[max(i, 0)]
}

func (h *History) applyObservation(g *group, e *control.Event) {
	index, _ := strconv.ParseUint(e.Arg("index"), 10, 64)
	switch {
	case index < g.startIndex: // The group has been started again since.
	case e.Arg("reachable") != "":
		g.recordReachability(e.Arg("reachable") == "true", e.Time)
	case !EndsOutage(e):
		o := observedOutage(e, h.conf, g.startedAt)
		if g.observed != nil {
			o.earliest, o.latest = earlier(o.earliest, g.observed.earliest), earlier(o.latest, g.observed.latest)
		}
		g.observed, g.lastNode = &o, e.Arg("node")
	case g.observed != nil && !g.isInterrupted():
		end := *e
		end.Time = later(e.Time.Add(-g.observed.endDelay), g.observed.noticedAt)
		h.endRun(g, &end)
	}
}

func isClientCheckVerdict(c reason.Code) bool {
	return c == reason.ClientCheckBlocked || c == reason.ClientCheckExhausted
}

// observedOutage returns the outage that observation e begins, for a group that was served at startedAt. The outage has no
// latest start if the service is only in doubt.
func observedOutage(e *control.Event, conf *state.Config, startedAt time.Time) outage {
	node, ago := e.Arg("node"), durationArg(e, "ago")
	cause := reason.New(reason.Code(e.Arg("code")), "node", node)
	for _, key := range causeKeys {
		cause = cause.With(key, e.Arg(key))
	}
	coded := *e
	coded.Code = string(cause.Code)
	var check state.ClientCheck
	if g := conf.Group(ids.Group(e.Group)); g != nil && g.ClientCheck != nil {
		check = *g.ClientCheck
	}
	o := outage{earliest: e.Time.Add(-ago), why: cmp.Or(cause.Get("why"), "picket could not confirm that it was running")}
	switch {
	case cause.Code == reason.MonitorFailed:
		o = resourceFailureOutage(&coded, conf)
	case isClientCheckVerdict(cause.Code):
		o = clientCheckOutage(&coded, conf)
		o.earliest = earlier(o.latest, e.Time.Add(-ago)).Add(-check.Interval)
	case cause.Code == reason.ClientCheckFailed: // A probe begins up to an interval after the failure, and may have to time out.
		o.earliest = o.earliest.Add(-check.Interval - check.Timeout)
	case cause.Code.Has(reason.AboutLostNode):
		o.why = "picket had lost contact with " + node
	case cause.Get("interface") != "":
		o.why = cause.Get("interface") + " of " + node + " could not pass traffic"
	}
	if ago == 0 {
		o.earliest = o.earliest.Add(-ObservationInterval)
	}
	o.cause, o.moved, o.endDelay = cause, true, durationArg(e, "end_delay")
	o.earliest, o.latest, o.noticedAt = later(o.earliest, startedAt), time.Time{}, later(e.Time.Add(-ago), startedAt)
	if e.Arg("service") == string(control.NotServed) {
		o.latest = o.noticedAt
	}
	return o
}
