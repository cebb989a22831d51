package plan

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// GroupActivity is what an owner says of a group that is not as the log has it: a resource that it restarts in place, that it
// stops, that failed, or whose check has no answer.
type GroupActivity struct {
	Group    ids.Group    `json:"group"`
	Epoch    ids.Epoch    `json:"epoch"`
	Resource ids.Resource `json:"resource"`
	// Op is what is waited for: start, stop, or monitor for the answer of a check.
	Op string `json:"op,omitempty"`
	// Failed says that something of the group failed: nobody has ordered it.
	Failed bool `json:"failed,omitempty"`
	// Unasked says that the service could not be asked, and runs by the word of the kernel.
	Unasked bool `json:"unasked,omitempty"`
	// Incomplete says that a stop has already removed at least one resource of the group.
	Incomplete bool `json:"incomplete,omitempty"`
	// Inherited says that the process before the owner's said it.
	Inherited bool `json:"inherited,omitempty"`
	// Why is what went wrong last; empty for nothing yet.
	Why string `json:"why,omitempty"`
	// For is how long it has lasted.
	For time.Duration `json:"for"`
}

// Outage is for how long, by the log, nobody has served a group. Failed says that something failed: nobody has
// ordered it.
type Outage struct {
	Group  ids.Group     `json:"group"`
	Age    time.Duration `json:"age"`
	Failed bool          `json:"failed,omitempty"`
	// Older says that it began before the leader's process did, which does not know how long ago.
	Older bool `json:"older,omitempty"`
	// Unowned is how long the group has had no owner, as far as the leader knows.
	Unowned time.Duration `json:"unowned,omitempty"`
}

// isReportable reports whether it is more than the moment that a move takes.
func (u Outage) isReportable() bool { return u.Failed || u.Older || u.Age >= briefSwitchover }

// briefSwitchover is how long an ordered stop and start may take before status reports the group as down.
const briefSwitchover = 3 * time.Second

// SlowOperationThreshold is the time after which an ordered start or stop is slow enough to need an operator's attention.
const SlowOperationThreshold = 10 * time.Second

// activity is what the owner of a group says of it beside the log, nil for nothing.
func (f Facts) activity(g *state.Group) *GroupActivity {
	for i := range f.Doings {
		if d := &f.Doings[i]; d.Group == g.Name && d.Epoch == g.Epoch {
			return d
		}
	}
	return nil
}

// outage is for how long nobody serves a group, by the log and by its owner. Where neither tells whether something
// failed, its failures do.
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

// IsDisplacedByFailure reports whether a group is kept from a node, or has left one, since it failed there.
func IsDisplacedByFailure(g *state.Group) bool {
	return slices.ContainsFunc(g.Failures, func(f state.Failure) bool { return f.ExcludesNode() || f.Away })
}

// checksOldDefinition reports whether d is a health check of a definition that the configuration no longer has. An
// owner keeps such a definition for as long as the group is unmanaged, so the result does not show whether the service is healthy.
func (d *GroupActivity) checksOldDefinition(s *state.State, g *state.Group) bool {
	return d != nil && d.Op == "monitor" && s.IsUnmanaged(g) &&
		slices.ContainsFunc(g.Dropped, func(r state.ResourceConfig) bool { return r.ID == d.Resource })
}

// groupStatus is how a group is that the log calls started.
func (d *GroupActivity) groupStatus(g *state.Group) (string, reason.Reason) {
	r, owner := d.reason(g), string(g.Owner.Node)
	switch {
	case d.Op == "stop" && r.IsZero(): // the log is about to know
		return "stopping", reason.New(reason.Releasing, "node", owner, "why", "the node is shutting down or has no valid lease")
	case d.Op == "stop":
		return "stopping", r
	case r.Code == reason.MonitorUnsure || r.Code == reason.FailedIgnored:
		return "running", r
	case r.IsZero() && g.RestartAt != 0:
		r = reason.New(reason.Restarting, "node", owner)
	case r.IsZero():
		r = reason.New(reason.Starting, "node", owner)
	}
	return "starting", r
}

// reason says it of a group that the log calls running or leaving; nothing for what was ordered and has not lasted, and
// for a stop that goes on.
func (d *GroupActivity) reason(g *state.Group) reason.Reason {
	if d == nil || d.Op == "stop" && d.Why == "" || d.For < SlowOperationThreshold && !d.Failed && d.Op != "monitor" {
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
	return reason.New(code, "resource", string(d.Resource), "group", string(g.Name), "node", string(g.Owner.Node),
		"why", why)
}
