package status

import (
	"cmp"
	"slices"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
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
