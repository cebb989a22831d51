package examine

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
)

// maxClientProbeTime shortens the timeout of a client check, so that a probe without a response fails before the examination ends.
const maxClientProbeTime = examineLocalTimeout * 2 / 3

// clientProbeResult is the result of one probe of a client check. Its fields are those of core.ServiceProbed.
type clientProbeResult struct {
	Err   string `json:"err,omitempty"`
	Local bool   `json:"local,omitempty"`
}

// addClientProbes asks the nodes to try the client checks that c adds to running groups, or changes. A mistake in such a
// check looks like an outage, and would move a healthy group to each of its nodes.
func addClientProbes(requests map[ids.Node]examineRequest, c state.Config, s state.State) {
	for _, gc := range c.Groups {
		old, g := s.Config.Group(gc.Name), s.Group(gc.Name)
		if gc.ClientCheck == nil || old == nil || old.ClientCheck.SameProbe(gc.ClientCheck) || g == nil || !s.IsRunning(g) {
			continue
		}
		for _, n := range s.Nodes {
			if q := requests[n.Name]; n.Name != g.Owner.Node && n.Role != state.ReplicaOnly {
				if q.ClientChecks == nil {
					q.ClientChecks = map[ids.Group]state.ClientCheck{}
				}
				q.ClientChecks[gc.Name], requests[n.Name] = *gc.ClientCheck, q
			}
		}
	}
}

// probeClientChecks makes one probe of each check from this node.
func (r *Examiner) probeClientChecks(ctx context.Context, checks map[ids.Group]state.ClientCheck) map[ids.Group]clientProbeResult {
	if r.ProbeService == nil || len(checks) == 0 {
		return nil
	}
	out := map[ids.Group]clientProbeResult{}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for group, check := range checks {
		wg.Go(func() {
			check.Timeout = min(check.Timeout, maxClientProbeTime)
			probeCtx, cancel := context.WithTimeout(ctx, check.Timeout)
			defer cancel()
			if x := r.ProbeService(probeCtx, core.ProbeService{Group: group, Check: check}); ctx.Err() == nil {
				mu.Lock()
				defer mu.Unlock()
				out[group] = clientProbeResult{x.Err, x.Local}
			}
		})
	}
	wg.Wait()
	return out
}

// reportFailedClientProbes adds one message to v for each client check that did not succeed on every node. It is a refusal if
// mayRefuse is set, most probes failed, and c starts nothing that could make them succeed.
func (e examineResults) reportFailedClientProbes(c config.Cluster, s state.State, mayRefuse bool, v *examineReport) {
	for _, gc := range c.Config.Groups {
		var failing, unable []ids.Node
		var whyFailing, whyUnable string
		reaching := 0
		for _, n := range s.Nodes {
			switch x, ok := e.responses[n.Name].ClientChecks[gc.Name]; {
			case !ok:
			case x.Err == "":
				reaching++
			case x.Local:
				unable, whyUnable = append(unable, n.Name), cmp.Or(whyUnable, x.Err)
			default:
				failing, whyFailing = append(failing, n.Name), cmp.Or(whyFailing, x.Err)
			}
		}
		d, list := c.DiagAtClientCheck(gc.Name), &v.warnings
		d.Text = fmt.Sprintf("the client_check of group %s fails on %s: %s", gc.Name, state.JoinNodes(failing), whyFailing)
		d.Fix = "until that is resolved, only the probes of the other nodes count"
		switch {
		case len(failing) > reaching:
			d.Fix = "the running group could be moved to each of its nodes in turn, so check the address, the expected response and the firewall rules"
			if mayRefuse && !startsResources(&c.Config, &s.Config) {
				list = &v.refusals
			}
		case len(failing) > 0:
		case len(unable) > 0:
			d.Text = fmt.Sprintf("%s cannot run the client_check of group %s: %s", state.JoinNodes(unable), gc.Name, whyUnable)
		default:
			continue
		}
		*list = append(*list, d.OneLine())
	}
}

// startsResources reports whether c has a resource, other than a check, that is new or has other parameters than in old.
func startsResources(c, old *state.Config) bool {
	return slices.ContainsFunc(c.Groups, func(g state.GroupConfig) bool {
		was := cmp.Or(enabledGroup(*old, g.Name), &state.GroupConfig{})
		return enabledGroup(*c, g.Name) != nil &&
			slices.ContainsFunc(state.ResourcesToStop(g.Resources, was.Resources), func(r state.ResourceConfig) bool { return !r.IsCheck() })
	})
}
