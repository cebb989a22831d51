package status

import (
	"cmp"
	"slices"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/lease"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// virtualIPs returns the addresses that the resources manage, in order. It includes the addresses of agents such as
// IPaddr2.
func virtualIPs(list []state.ResourceConfig) (out []string) {
	for i := range list {
		for _, c := range list[i].Claims() {
			if addr, ok := strings.CutPrefix(c.What, "ip:"); ok && !slices.Contains(out, addr) {
				out = append(out, addr)
			}
		}
	}
	return out
}

// failingResource returns the resource whose failure currently affects a group, or "" if none is known. It ignores
// failures from which the group has recovered. groupState is the state that the status reports for the group.
func failingResource(v core.View, g *state.Group, groupState state.GroupState) (ids.Resource, *control.ResourceFailure) {
	recorded := func(f state.Failure) (ids.Resource, *control.ResourceFailure) {
		return f.Resource, &control.ResourceFailure{Node: string(f.Node), Text: f.Why}
	}
	for _, d := range v.Facts.Doings {
		if d.Group != g.Name || d.Epoch != g.Epoch {
			continue
		}
		op := resources.Op(d.Op)
		if d.Why != "" && op == resources.OpStop || d.Failed && op == resources.OpMonitor {
			return d.Resource, &control.ResourceFailure{Node: string(g.Owner.Node), Text: d.Why}
		}
		// A restart also cycles the resources that follow the failed one, so d.Resource may be healthy.
		if i := slices.IndexFunc(g.Failures, func(f state.Failure) bool { return f.Node == g.Owner.Node }); d.Failed && i >= 0 {
			return recorded(g.Failures[i])
		}
	}
	if id := g.Why.Get("resource"); id != "" && (g.Phase == state.PhaseStopFailed || g.Phase == state.PhaseRevoked) {
		return ids.Resource(id), &control.ResourceFailure{Node: string(g.Owner.Node), Text: g.Why.Get("why")}
	}
	if len(g.Failures) > 0 && (groupState == state.GroupFailed || g.Halted != "") {
		return recorded(slices.MaxFunc(g.Failures, func(a, b state.Failure) int { return cmp.Compare(a.Index, b.Index) }))
	}
	return "", nil
}

// renderAddressDeadline describes the address deadline of node n, or returns nil if the node has no use for one.
func renderAddressDeadline(s *state.State, n *state.Node) *control.AddressDeadlineStatus {
	if !s.Config.BenefitsFromAddressDeadline(n.Name) {
		return nil
	}
	out := &control.AddressDeadlineStatus{WaitMS: lease.ExpiryWait(s.Config.Timing.AddressLifetime()).Milliseconds()}
	switch d := n.AddressDeadline; {
	case d.After > 0:
		out.Armed, out.DeadlineMS = true, d.After.Milliseconds()
		out.WaitMS = min(out.WaitMS, lease.DeadlineWait(d.After).Milliseconds())
	case s.Config.Timing.EffectiveAddressDeadline() == 0:
		out.Why = "the cluster configuration has 'address_deadline: off'"
	case d.Problem != "":
		out.Why = d.Problem
	default:
		out.Why = "its daemon is starting, reloading or not running"
	}
	return out
}

// renderDeadlineCoverage says what the deadline covers in group g, or returns nil if the group has no 'proof' key.
func renderDeadlineCoverage(g *state.Group, conf *state.GroupConfig) *control.DeadlineCoverage {
	if proof := conf.Proof(); proof.NeedsFencing() || proof.Kind == state.ProofNone {
		return nil
	}
	out := &control.DeadlineCoverage{Covers: control.CoversAddresses}
	switch c := g.VerifiedCoverage(); {
	case c.Covered:
		out.Covers = control.CoversServices
	case !slices.ContainsFunc(conf.Resources, state.ResourceConfig.IsService):
		out.Cause, out.Why = control.UncoveredNoServices, "the group has no services"
	case !slices.ContainsFunc(conf.Resources, state.ResourceConfig.HasServiceDeadline):
		out.Cause, out.Why = control.UncoveredNotEnabled, "the group's configuration gives its services no deadline"
	case c.Gap != "":
		out.Cause, out.Why = control.UncoveredEscapes, c.Gap
	default:
		out.Cause, out.Why = control.UncoveredUnverified, "the services are checked when picket has started or adopted all of them"
	}
	return out
}
