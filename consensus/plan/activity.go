package plan

import (
	"slices"
	"strconv"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// GroupActivity is an owner's report of something that the Raft log does not show about a group: one of its
// resources is being restarted in place, is being stopped, has failed, or has an inconclusive health check.
type GroupActivity struct {
	Group    ids.Group    `json:"group"`
	Epoch    ids.Epoch    `json:"epoch"`
	Resource ids.Resource `json:"resource"`
	// Op is the operation that the owner is waiting for: "start", "stop", "monitor" for the result of a
	// health check, or OpExtend.
	Op string `json:"op,omitempty"`
	// Failed is true if the activity results from a failure in the group and was not requested.
	Failed bool `json:"failed,omitempty"`
	// Unasked is true if the health check could not query the service, but the kernel shows that the service is
	// running.
	Unasked bool `json:"unasked,omitempty"`
	// FailedProbes counts the consecutive failed probes of a built-in check that has not failed yet.
	FailedProbes int `json:"failed_probes,omitempty"`
	// Tolerated is true if the group's failure policy will respond to none of its current problems, however long they
	// last. It is set only for a group with a client check.
	Tolerated bool `json:"tolerated,omitempty"`
	// Incomplete is true if a stop has already removed at least one resource of the group.
	Incomplete bool `json:"incomplete,omitempty"`
	// Inherited is true if the report came from the owner's previous daemon process.
	Inherited bool `json:"inherited,omitempty"`
	// Why is the latest error, or "" if there has been none yet.
	Why string `json:"why,omitempty"`
	// For is how long the activity has lasted.
	For time.Duration `json:"for"`
	// Left is the time until the start or stop times out or the failing probes reach their limit, or 0 if that is unknown.
	Left time.Duration `json:"left,omitempty"`
}

// OpExtend is the Op of a running group that is cut off from its clients, because no lease grant has extended its addresses or
// services in time.
const OpExtend = "extend"

// Outage records how long, according to the Raft log, no node has been serving a group. Failed is true if the
// outage results from a failure and was not requested.
type Outage struct {
	Group  ids.Group     `json:"group"`
	Age    time.Duration `json:"age"`
	Failed bool          `json:"failed,omitempty"`
	// Older is true if the outage began before the leader's process started, so that its full length is
	// unknown.
	Older bool `json:"older,omitempty"`
	// Unowned is how long the group has had no owner, as far as the leader knows.
	Unowned time.Duration `json:"unowned,omitempty"`
}

// isReportable reports whether the outage is more than the brief interruption of a switchover.
func (u Outage) isReportable() bool { return u.Failed || u.Older || u.Age >= briefSwitchover }

// briefSwitchover is how long a requested stop and start may take before status reports the group as down.
const briefSwitchover = 3 * time.Second

// SlowOperationThreshold is the time after which a requested start or stop is slow enough to need an operator's
// attention.
const SlowOperationThreshold = 10 * time.Second

// activity returns the owner's report on the group for the current epoch, or nil.
func (f Facts) activity(g *state.Group) *GroupActivity {
	for i := range f.Doings {
		if d := &f.Doings[i]; d.Group == g.Name && d.Epoch == g.Epoch {
			return d
		}
	}
	return nil
}

// outage combines the group's outage according to the Raft log with its owner's activity report. If the leader
// has no outage on record for a group that is not started, the group's recorded failures decide whether a
// failure is the cause.
func (f Facts) outage(g *state.Group) Outage {
	out := Outage{Group: g.Name}
	if i := slices.IndexFunc(f.Unserved, func(u Outage) bool { return u.Group == g.Name }); i >= 0 {
		out = f.Unserved[i]
	} else if g.Phase != state.PhaseStarted {
		out.Failed = IsDisplacedByFailure(g)
	}
	if d := f.activity(g); d != nil {
		out.Age, out.Failed = max(out.Age, d.For), out.Failed || d.Failed
	}
	return out
}

// IsDisplacedByFailure reports whether the group is excluded from a node, or has moved off one, because it
// failed there.
func IsDisplacedByFailure(g *state.Group) bool {
	return slices.ContainsFunc(g.Failures, func(f state.Failure) bool { return f.ExcludesNode() || f.Away })
}

// checksOldDefinition reports whether d is a health check of a definition that the configuration no longer has. An
// owner keeps such a definition for as long as the group is unmanaged, so the result does not show whether the service is healthy.
func (d *GroupActivity) checksOldDefinition(s *state.State, g *state.Group) bool {
	return d != nil && d.Op == "monitor" && !d.Incomplete && s.IsUnmanaged(g) &&
		slices.ContainsFunc(g.Dropped, func(r state.ResourceConfig) bool { return r.ID == d.Resource })
}

// check returns the built-in check that d is about, or nil.
func (d *GroupActivity) check(g *state.Group) *state.HealthCheck {
	for _, r := range g.Held {
		if d != nil && r.ID == d.Resource {
			return r.Check
		}
	}
	return nil
}

// groupStatus returns the state and reason of a group that is started according to the Raft log, but whose
// owner reports activity d.
func (d *GroupActivity) groupStatus(g *state.Group) (state.GroupState, reason.Reason) {
	r, owner := d.reason(g), string(g.Owner.Node)
	switch {
	case d.Op == "stop" && r.IsZero(): // The Raft log will record the stop shortly.
		return state.GroupStopping, reason.New(reason.Releasing, "node", owner, "why", "the node is shutting down or has no valid lease")
	case d.Op == "stop":
		return state.GroupStopping, r
	case r.Code == reason.MonitorUnsure || r.Code == reason.ProbeFailed || r.Code == reason.FailedIgnored:
		return state.GroupRunning, r
	case r.IsZero() && g.RestartAt != 0:
		r = reason.New(reason.Restarting, "node", owner)
	case r.IsZero():
		r = reason.New(reason.Starting, "node", owner)
	}
	return state.GroupStarting, r
}

// reason describes the activity of a group that is started or revoked according to the Raft log. It returns the
// zero Reason if d is nil, if d is a stop that has had no error, or if d was requested and has lasted less than
// SlowOperationThreshold.
func (d *GroupActivity) reason(g *state.Group) reason.Reason {
	if d == nil || d.Op == OpExtend || d.Op == "stop" && d.Why == "" || d.For < SlowOperationThreshold && !d.Failed && d.Op != "monitor" {
		return reason.Reason{}
	}
	why := d.Why
	for _, f := range g.Failures {
		if why == "" && d.Failed && f.Node == g.Owner.Node {
			why = f.Why
		}
	}
	if why == "" {
		why = "there is no result yet"
	}
	code := reason.RestartLasts
	switch {
	case d.Op == "stop":
		code = reason.StopLasts
	case d.Op == "monitor" && !d.Failed:
		code = reason.MonitorUnsure
	case d.Op == "monitor" && g.OnFail(d.Resource) == state.OnFailIgnore:
		code = reason.FailedIgnored
	}
	r := reason.New(code, "resource", string(d.Resource), "group", string(g.Name), "node", string(g.Owner.Node), "why", why)
	check := d.check(g)
	if code == reason.MonitorUnsure && d.FailedProbes > 0 && check != nil {
		r.Code = reason.ProbeFailed
		return r.With("count", strconv.Itoa(d.FailedProbes)).With("fall", strconv.Itoa(check.Fall))
	}
	if code == reason.MonitorUnsure && d.Unasked {
		return r.WithRemedy(reason.Do("fix the problem on " + string(g.Owner.Node) + ", because a restart of the resource would fail"))
	}
	return r
}
