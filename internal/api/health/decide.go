package health

import (
	"net/http"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// Replica is what a node knows about its own replica of a resource. All times are readings of CLOCK_BOOTTIME.
type Replica struct {
	// Ready is true if the latest check found the replica working and able to accept clients, and Primary if it found
	// a primary. That result is outdated from CheckedUntil on.
	Ready, Primary bool
	CheckedUntil   time.Duration
	// Down is true if the latest check found that the replica cannot answer clients at all.
	Down bool
	// Withdrawn is true if the replica is about to be stopped, or its node is not to serve clients.
	Withdrawn bool
	// Lag is the number of bytes that the replica has yet to receive or apply, and Synchronous is true if commits wait
	// for it. Both come from the primary, and are unknown from ReportedUntil on.
	Lag           int64
	Synchronous   bool
	ReportedUntil time.Duration
}

// facts is everything that an answer depends on.
type facts struct {
	now     time.Duration
	self    ids.Node
	serving *core.Serving
	state   *state.State
	replica func(ids.Resource) Replica
}

// verdict is the answer to a check.
type verdict struct {
	ok bool
	// lease is the name of the group whose lease a positive answer depends on, or "" if it depends on none.
	lease ids.Group
	// undecided is true if a negative answer may only mean that this process has not adopted the group yet.
	undecided bool
	// awaitsReplicas is true if a negative answer may only mean that this process has not checked its replicas yet.
	awaitsReplicas bool
	// withheld is the group that was refused only because its lease has run out, if any.
	withheld ids.Group
	refusal  *refusal
}

// decide answers a check. A group that does not exist gets the same answer as one that runs elsewhere, so that the endpoint
// does not reveal the names of groups.
func decide(f facts, c check) verdict {
	if c.group == "" {
		var ok bool
		if c.group, ok = RootGroup(&f.state.Config); !ok {
			return verdict{refusal: &refusal{http.StatusNotFound,
				"the paths at the root require exactly one replicated database; name the group, as in /groups/GROUP or /groups/GROUP/replica"}}
		}
	}
	conf, g := f.state.Config.Group(c.group), f.state.Group(c.group)
	served := f.serving.Group(c.group)
	if conf == nil || g == nil {
		// A daemon that has started without quorum cannot read the log, but serves a group that it keeps (rule 32).
		if c.roles&(roleActive|roleRunning) != 0 && served.Serves(f.now) && served.Kept {
			return verdict{ok: true, lease: c.group}
		}
		return verdict{undecided: served.IsUndecided()}
	}
	if c.roles == roleRunning && !slices.ContainsFunc(conf.Resources, servesOnEachNode) {
		c.roles = roleActive
	}
	switch {
	case c.roles&roleActive != 0 && served.Serves(f.now) && f.hasActiveReplicas(g):
		return verdict{ok: true, lease: c.group}
	case c.roles&roleRunning != 0 && f.hasRunningReplicas(conf):
		return verdict{ok: true}
	case c.roles&roleReplica != 0 && g.Owner.Node != f.self && f.hasRunningReplicas(conf) && f.isReplica(conf, c):
		return verdict{ok: true}
	case c.roles&roleActive != 0 && served.IsWithheld(f.now):
		return verdict{withheld: c.group, awaitsReplicas: true}
	}
	return verdict{
		undecided:      c.roles&roleActive != 0 && served.IsUndecided(),
		awaitsReplicas: c.roles != roleActive || served.Status == core.ServiceAvailable,
	}
}

// RootGroup returns the group to which the paths at the root refer: the only group with a postgresql resource or, if there
// is none, the only group with any other promotable resource. It returns false if there is no such group.
func RootGroup(c *state.Config) (ids.Group, bool) {
	isPostgres := func(r state.ResourceConfig) bool { return r.Kind() == "postgresql" }
	for _, matches := range []func(state.ResourceConfig) bool{isPostgres, isPromotable} {
		var found []ids.Group
		for i := range c.Groups {
			if slices.ContainsFunc(c.Groups[i].Resources, matches) {
				found = append(found, c.Groups[i].Name)
			}
		}
		if len(found) > 1 {
			break
		}
		if len(found) == 1 {
			return found[0], true
		}
	}
	return "", false
}

func isPromotable(r state.ResourceConfig) bool { return r.Copies == state.Promoted }

// hasInstanceOnEachNode reports whether the resource is a replica or a clone. A followed resource is ready only on the node
// that another program has elected, so it says nothing about the other nodes.
func hasInstanceOnEachNode(r state.ResourceConfig) bool {
	return r.Copies == state.Promoted || r.Copies == state.Cloned
}

// servesOnEachNode is like hasInstanceOnEachNode, but is false for a cloned health check, which serves no clients.
func servesOnEachNode(r state.ResourceConfig) bool { return hasInstanceOnEachNode(r) && !r.IsCheck() }

// hasActiveReplicas reports whether the local replicas agree that this node serves the group. The core learns of a failed
// clone only from the log, and it does not notice that an operator has switched over an unmanaged group by hand.
func (f facts) hasActiveReplicas(g *state.Group) bool {
	for _, r := range g.Held {
		switch {
		case g.FindAdded(r.ID) != nil, r.IsCheck(): // A cloned check only selects the node.
		case r.RunsEverywhere() && !f.replica(r.ID).Ready:
			return false
		case isPromotable(r) && f.state.IsUnmanaged(g) && !f.replica(r.ID).Primary:
			return false
		}
	}
	return true
}

// hasRunningReplicas reports whether a recent check has found each of the group's replicas and clones on this node working.
func (f facts) hasRunningReplicas(conf *state.GroupConfig) bool {
	return !slices.ContainsFunc(conf.Resources, func(r state.ResourceConfig) bool {
		if !hasInstanceOnEachNode(r) {
			return false
		}
		x := f.replica(r.ID)
		return !x.isWorking(f.now) || x.Withdrawn
	})
}

// isReplica reports whether the group has a promotable resource, and each of them is a replica of the kind that c asks for.
func (f facts) isReplica(conf *state.GroupConfig, c check) bool {
	hasOtherRole := func(r state.ResourceConfig) bool {
		if !isPromotable(r) || c.roles&roleReplica == roleReplica {
			return false
		}
		x := f.replica(r.ID)
		return f.now >= x.ReportedUntil || x.Synchronous != (c.roles&roleSync != 0)
	}
	return judgeReplica(f.now, conf, f.replica, c.maxLag) == state.ReadFit && !slices.ContainsFunc(conf.Resources, hasOtherRole)
}

// isWorking reports whether a recent check has found the replica able to serve clients.
func (x Replica) isWorking(now time.Duration) bool { return x.Ready && now < x.CheckedUntil }

// judgeReplica decides whether this node's replicas of a group are fit to serve reads at this moment. It is the rule of both
// the path /replica and read groups. maxLag may be noLagLimit.
func judgeReplica(now time.Duration, conf *state.GroupConfig, replica func(ids.Resource) Replica, maxLag int64) state.ReadState {
	if !slices.ContainsFunc(conf.Resources, isPromotable) {
		return state.ReadUnready
	}
	is := state.ReadFit
	for _, r := range conf.Resources {
		if !hasInstanceOnEachNode(r) {
			continue
		}
		switch x := replica(r.ID); {
		case !x.isWorking(now), isPromotable(r) && x.Primary:
			return state.ReadUnready
		case !isPromotable(r) || maxLag == noLagLimit:
		case x.Lag > maxLag: // Even without a recent report, the replica knows what it has not applied.
			is = state.ReadLagging
		case now >= x.ReportedUntil && is == state.ReadFit:
			is = state.ReadUnmeasured
		}
	}
	return is
}
