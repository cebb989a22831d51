package examine

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources/postgresql"
)

// listenCheck asks a node whether a database can listen on its virtual IPs.
type listenCheck struct {
	Resource   state.ResourceConfig `json:"resource"`
	VirtualIPs []netip.Prefix       `json:"virtual_ips"`
}

// addListenChecks adds a check for each database that c adds, changes or gives other virtual IPs.
func addListenChecks(requests map[ids.Node]examineRequest, c, old *state.Config) {
	for _, g := range c.Groups {
		for _, r := range g.Resources {
			if r.Kind() != postgresql.Kind.Name || enabledGroup(*c, g.Name) == nil {
				continue
			}
			ips, before := core.VirtualIPsOf(c, g.Name).All, core.VirtualIPsOf(old, g.Name).All
			for _, n := range g.NodesFor(&r) {
				if q := requests[n]; len(ips) > 0 && (!slices.Equal(ips, before) || !hadResource(enabledGroup(*old, g.Name), n, r)) {
					q.Listeners = append(q.Listeners, listenCheck{r, ips})
					requests[n] = q
				}
			}
		}
	}
}

func (r *Examiner) forecastListeners(ctx context.Context, checks []listenCheck) map[ids.Resource]postgresql.ListenForecast {
	if r.Replica == nil {
		return nil
	}
	out := map[ids.Resource]postgresql.ListenForecast{}
	for _, q := range checks {
		x, _ := r.Replica(q.Resource, nil) // The examination of the resource reports an error.
		if db, ok := x.(*postgresql.Database); ok {
			out[q.Resource.ID] = db.ForecastListening(ctx, q.VirtualIPs)
			_ = db.Close() // It has started nothing.
		}
	}
	return out
}

// reportListeners adds to v the virtual IPs on which a database must not listen, and returns Examination.Restarts.
func (e examineResults) reportListeners(c *state.Config, s *state.State, v *examineReport) map[ids.Group]string {
	restarts := map[ids.Group]string{}
	among := func(list []netip.Prefix, addrs []netip.Addr) int {
		return slices.IndexFunc(list, func(ip netip.Prefix) bool { return slices.Contains(addrs, ip.Addr()) })
	}
	for _, gc := range c.Groups {
		for _, r := range gc.Resources {
			isReported := false
			for _, n := range gc.NodesFor(&r) {
				f, ok := e.responses[n].Listeners[r.ID]
				if !ok {
					continue
				}
				ips, g := core.VirtualIPsOf(c, gc.Name), s.Group(gc.Name)
				if i := among(ips.Primary, f.Unbound); i >= 0 && g != nil && s.IsRunning(g) && g.Owner.Node == n && s.GroupOf(r.ID) == gc.Name {
					restarts[gc.Name] = fmt.Sprintf("%s restarts on %s to listen on %s, which ends its sessions", r.ID, n, ips.Primary[i].Addr())
				}
				if f.LockedSysctl != "" {
					v.refusals = append(v.refusals, fmt.Sprintf("%s cannot listen on its virtual IPs on %s, where picket cannot write to %s: "+
						"set that sysctl to 1, or set listen_addresses to '*' under 'parameters'", r.ID, n, f.LockedSysctl))
				}
				if len(f.Closed) == 0 || isReported {
					continue
				}
				isReported = true
				describe := func(a netip.Addr) string {
					return fmt.Sprintf("%s cannot listen on %s, because on %s a rule in %s would admit further networks without a password: "+
						"use scram-sha-256 in that rule, or limit it to the clients' subnet", r.ID, a, n, f.RulesFile)
				}
				if i := among(ips.Own, f.Closed); i >= 0 {
					v.dangers = append(v.dangers, fmt.Sprintf("group %s is not safe: %s", gc.Name, describe(ips.Own[i].Addr())))
				} else {
					v.warnings = append(v.warnings, describe(f.Closed[0]))
				}
			}
		}
	}
	return restarts
}

// WithRestarts adds the restarts of databases to the description of a new configuration, which cannot foresee them.
func WithRestarts(changes []string, restarts map[ids.Group]string) []string {
	for _, g := range slices.Sorted(maps.Keys(restarts)) {
		for i, line := range changes {
			if rest, ok := strings.CutPrefix(line, fmt.Sprintf("group %s keeps running: ", g)); ok {
				changes[i] = fmt.Sprintf("group %s has changed resources: %s", g, rest)
			}
		}
		changes = append(changes, restarts[g])
	}
	return changes
}

// WithRestartSteps adds the restarts of databases to the steps of a forecast, which cannot foresee them either.
func WithRestartSteps(steps []control.Step, restarts map[ids.Group]string) []control.Step {
	for _, g := range slices.Sorted(maps.Keys(restarts)) {
		steps = append(steps, control.Step{Kind: plan.StepChange, Group: string(g), Text: restarts[g]})
	}
	return steps
}
