package history

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/lease"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// outage describes how a group became unavailable. Its clients lost the service between earliest and latest.
type outage struct {
	earliest  time.Time // zero if unknown
	latest    time.Time // zero if only the end of the outage is known
	noticedAt time.Time // set only for an observation
	why       string
	cause     reason.Reason
	lostNode  string // the node whose loss caused the outage, if any
	// moved is set if the group was moved gracefully, away from a node that its clients could not reach.
	moved bool
	// endDelay is how long after the end of an observed outage its node stops reporting it.
	endDelay time.Duration
	// isReachable is set while a client check shows that lostNode still responds.
	isReachable bool
}

// failureOutage returns the outage that begins with the failure of a group on a node that is still running.
func failureOutage(e *control.Event, conf *state.Config) outage {
	r := eventReason(e)
	switch {
	case r.Code == reason.MonitorFailed, r.Code == reason.StartFailedHere, r.Code == reason.StopFailed:
		return resourceFailureOutage(e, conf)
	case r.Code == reason.ClientCheckFailed:
		return clientCheckOutage(e, conf)
	case r.Code == reason.GroupSilenced: // The kernel removes an address up to a second after its lifetime.
		at := e.Time.Add(-durationArg(e, "ago"))
		return outage{earliest: at, latest: at.Add(time.Second), why: r.Text(), cause: r}
	case r.Code == reason.NoCarrier: // The kernel reports carrier loss immediately, so the time is exact.
		return outage{earliest: e.Time, latest: e.Time, why: r.Text(), cause: r, moved: true}
	}
	return outage{latest: e.Time, why: r.Text(), cause: r, moved: true}
}

// leaseLossOutage returns the outage of a group that node stopped for lack of a lease. The node records a local event
// immediately. The log entry follows only when quorum returns, perhaps just before the group runs again, and states how
// long ago the lease was lost, unless an older version wrote it.
func leaseLossOutage(e *control.Event, node string, conf *state.Config) outage {
	r := reason.New(reason.LeaseLost, "node", cmp.Or(node, e.Arg("node")))
	o := outage{why: r.Text(), cause: r}
	if ago, err := time.ParseDuration(e.Arg("ago")); err == nil || e.Index == 0 {
		o.latest = e.Time.Add(-ago)
		renewedAt := o.latest.Add(conf.Timing.StopBudget - conf.Timing.Lease)
		o.earliest = renewedAt // Whatever has cut the node off from the leader may have cut it off from the clients too.
		o = o.withAddressExpiry(conf.Group(ids.Group(e.Group)), renewedAt)
	}
	return o
}

// withAddressExpiry moves the start of the outage back if group g has expiring addresses. They disappear soon after the last lease
// renewal, long before the group is stopped or its node is given up.
func (o outage) withAddressExpiry(g *state.GroupConfig, renewedAt time.Time) outage {
	if g == nil {
		return o
	}
	for _, r := range g.Resources {
		if r.IsExpiringAddress() {
			o.earliest, o.latest = earlier(o.earliest, renewedAt), earlier(o.latest, renewedAt.Add(lease.ServingWindow(r.Proof().Lifetime)))
		}
	}
	return o
}

// nodeLossOutage returns the outage of the groups on a node whose fencing begins with event e.
func nodeLossOutage(e *control.Event) outage {
	silentFor := sinceSignOfLife(e) // 0 unless the cause was missing heartbeats
	o := outage{earliest: e.Time.Add(-silentFor), latest: e.Time.Add(-silentFor), why: eventReason(e).BriefPast(e.Node), cause: eventReason(e), lostNode: e.Node}
	switch reason.Code(e.Code) {
	case reason.LostDaemon, reason.LostLease: // The machine is up, and may keep serving until its power is cut.
		o.latest = e.Time
	case reason.NewBoot:
		o.earliest, o.why = time.Time{}, e.Node+" went down unexpectedly"
		if downtime, err := time.ParseDuration(e.Arg("away")); err == nil {
			o.earliest, o.latest = e.Time.Add(-downtime), e.Time.Add(-max(downtime-AliveInterval, 0))
		}
	}
	// The node may have stopped its groups for lack of a lease, or a service may have hung before the node failed.
	for _, key := range []string{"leader_lost", "check_unanswered"} {
		if ago, err := time.ParseDuration(e.Arg(key)); err == nil {
			o.earliest = earlier(o.earliest, e.Time.Add(-ago))
		}
	}
	return o
}

// sinceSignOfLife returns how long before event e a lost node was last known to work.
func sinceSignOfLife(e *control.Event) time.Duration {
	return cmp.Or(durationArg(e, "renewed"), durationArg(e, "age"))
}

// resourceFailureOutage returns the outage of a group whose resource failed. A failure that a health check
// detects may have occurred at any time since the previous check.
func resourceFailureOutage(e *control.Event, conf *state.Config) outage {
	before, _ := time.ParseDuration(e.Arg("ago")) // nonzero if the group was unmanaged, or its health check hung or counted failed probes
	o := outage{earliest: e.Time.Add(-before), latest: e.Time.Add(-before), why: e.Arg("why") + " on " + e.Arg("node"), cause: eventReason(e)}
	g, id := conf.Group(ids.Group(e.Group)), e.Arg("resource")
	if reason.Code(e.Code) == reason.StartFailedHere { // The error can be long, and the group usually recovers on another node.
		o.why = "the start on " + e.Arg("node") + " failed: " + e.Arg("why")
	}
	if reason.Code(e.Code) != reason.MonitorFailed || g == nil {
		return o
	}
	if i := slices.IndexFunc(g.Resources, func(r state.ResourceConfig) bool { return string(r.ID) == id }); i >= 0 {
		unnoticed := g.Resources[i].Monitor
		if c := g.Resources[i].Check; c != nil {
			// The reported age does not always reach back to the first failed probe.
			unnoticed = time.Duration(c.Fall) * (unnoticed + g.Resources[i].MonitorTimeout)
		}
		o.earliest = o.earliest.Add(-unnoticed)
	}
	if _, name, _ := strings.Cut(id, ":"); len(g.Resources) > 1 && !strings.Contains(o.why, name) {
		o.why = id + ": " + o.why
	}
	return o
}

// clientCheckOutage returns the outage of a group that the other nodes could not reach. It began no later than the first of
// their failed probes.
func clientCheckOutage(e *control.Event, conf *state.Config) outage {
	o := outage{latest: e.Time, why: "the other nodes could not reach it on " + e.Arg("node") + ": " + e.Arg("why"), cause: eventReason(e)}
	if g := conf.Group(ids.Group(e.Group)); g != nil && g.ClientCheck != nil {
		detection := max(time.Duration(g.ClientCheck.Fall-1)*g.ClientCheck.Interval, durationArg(e, "detection"))
		o.latest = e.Time.Add(-detection - durationArg(e, "grace"))
	}
	return o
}

// eventReason reconstructs the reason of an event.
func eventReason(e *control.Event) reason.Reason {
	r := reason.Reason{Code: reason.Code(e.Code)}
	for _, a := range e.Args {
		r.Args = append(r.Args, reason.Arg{Key: a.Key, Value: a.Value})
	}
	return r
}

// durationArg returns an argument that is a duration, or 0 if the event has none.
func durationArg(e *control.Event, key string) time.Duration {
	d, _ := time.ParseDuration(e.Arg(key))
	return d
}

// earlier returns the earlier of two times, ignoring one that is zero.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
