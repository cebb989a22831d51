package operate

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/resources/kinds"
)

// While a group is unmanaged or its node is in maintenance mode, an operator may have moved a service by hand. Resuming the
// management would then start it a second time.

const (
	// The nodes are asked every suspensionCheckInterval during the last suspensionCheckLead of a time limit.
	suspensionCheckInterval = 2 * time.Second
	suspensionCheckLead     = 20 * time.Second
)

// strayInstance is a resource that is running on node, but not on target, where picket would start it.
type strayInstance struct {
	group        ids.Group
	resource     ids.Resource
	node, target ids.Node
}

func (x strayInstance) refusal() error {
	return control.Refused(string(reason.SecondCopy),
		fmt.Sprintf("%s of group %s is running on %s, so picket would start a second instance on %s", x.resource, x.group, x.node, x.target),
		fmt.Sprintf("stop it on %s, and repeat the command; afterward, you can run: picket group move %s --to %[1]s", x.node, x.group))
}

// findStrayInstance returns a resource that would be started a second time because cmd resumes the management of its group.
func (r *Operations) findStrayInstance(ctx context.Context, cmd state.Command) (strayInstance, bool) {
	before := r.State()
	after, _ := state.Apply(before, before.Index+1, state.Entry{Cmd: cmd})
	var candidates []strayInstance
	asked := map[ids.Node][]state.ResourceConfig{}
	for _, conf := range before.Config.Groups {
		g := before.Group(conf.Name)
		if g.Stopped || !isSuspended(&before, g) || isSuspended(&after, after.Group(conf.Name)) {
			continue
		}
		target := g.Owner.Node
		if target == "" {
			if o := predictFrom(ctx, r.takeSnapshot(ctx), cmd); o != nil {
				target = o.forecast.State.Group(conf.Name).Owner.Node
			}
		}
		for _, x := range conf.Resources {
			if target == "" || !kinds.IsSingleInstance(x) || x.Copies != "" { // State.UnexpectedPrimaries covers the replicas.
				continue
			}
			for _, n := range conf.Nodes {
				asked[n], candidates = append(asked[n], x), append(candidates, strayInstance{conf.Name, x.ID, n, target})
			}
		}
	}
	if len(candidates) == 0 || r.Shadow { // A shadow cluster starts nothing.
		return strayInstance{}, false
	}
	running := r.FindRunning(ctx, asked)
	for _, x := range candidates {
		if running[x.node][x.resource] && !running[x.target][x.resource] {
			return x, true
		}
	}
	return strayInstance{}, false
}

func isSuspended(s *state.State, g *state.Group) bool { return g.Unmanaged || s.IsUnmanaged(g) }

// RunSuspensionChecks removes the time limit of maintenance mode or unmanaged mode if its expiry would start a second instance. It
// acts only on the leader, and returns when ctx is done.
func (r *Operations) RunSuspensionChecks(ctx context.Context) error {
	return cluster.RunLoop(ctx, nil, func(bool) time.Duration {
		if s := r.State(); r.Leads() && len(timedSuspensions(&s)) > 0 {
			if v, err := r.QuickView(ctx); err == nil {
				r.prolongSuspensions(ctx, v.Facts.Endings)
			}
		}
		return suspensionCheckInterval
	})
}

func (r *Operations) prolongSuspensions(ctx context.Context, ages []plan.ExpiryAge) {
	s := r.State()
	for _, t := range timedSuspensions(&s) {
		if !slices.ContainsFunc(ages, func(a plan.ExpiryAge) bool { return a.Entry == t.Entry && a.Age >= t.For-suspensionCheckLead }) {
			continue
		}
		x, found := r.findStrayInstance(ctx, state.Expire{Entry: t.Entry})
		if !found {
			continue
		}
		why := fmt.Sprintf("picket, because %s is running on %s", x.resource, x.node)
		var prolong state.Command = state.NodeMaintenance{Node: x.target, Operator: why}
		if s.Group(x.group).UnmanagedTerm == t {
			prolong = state.GroupManage{Group: x.group, Unmanaged: true, Operator: why}
		}
		hasEnded := func(now state.State) bool { return !slices.Contains(timedSuspensions(&now), t) }
		_, _ = r.proposeUnless(ctx, control.Operation{}, prolong, hasEnded) // The next check tries again.
	}
}

// timedSuspensions returns the time limits of maintenance mode and unmanaged mode.
func timedSuspensions(s *state.State) (terms []state.OverrideExpiry) {
	for _, n := range s.Nodes {
		terms = append(terms, n.MaintenanceTerm)
	}
	for _, g := range s.Groups {
		terms = append(terms, g.UnmanagedTerm)
	}
	return slices.DeleteFunc(terms, state.OverrideExpiry.IsZero)
}
