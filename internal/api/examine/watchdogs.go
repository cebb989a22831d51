package examine

import (
	"fmt"
	"maps"
	"slices"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
)

// addWatchdogChecks adds to each member's request the watchdog that c assigns to it, because a node that lacks
// its watchdog is not given any groups.
func addWatchdogChecks(requests map[ids.Node]examineRequest, c state.Config, nodes []state.Node) {
	for _, x := range nodes {
		if nc := c.Node(x.Name); nc != nil && nc.Watchdog != nil && x.Role == state.Member {
			q, w := requests[x.Name], *nc.Watchdog
			w.Timeout = c.WatchdogTimeout(x.Name)
			q.Watchdog = &w
			requests[x.Name] = q
		}
	}
}

// watchdogAvailability returns whether each node that checked its watchdog has a usable one.
func (e examineResults) watchdogAvailability() map[ids.Node]bool {
	out := map[ids.Node]bool{}
	for n, a := range e.responses {
		if a.Watchdog != nil {
			out[n] = *a.Watchdog == ""
		}
	}
	return out
}

// reportMissingWatchdogs adds a warning to v for the nodes that lack their watchdog, once per cause. It returns the
// warning for each such node.
func (e examineResults) reportMissingWatchdogs(c config.Cluster, v *examineReport) map[ids.Node]string {
	nodesByCause := map[string][]ids.Node{}
	for _, nc := range c.Config.Nodes {
		if why := e.responses[nc.Name].Watchdog; nc.Watchdog != nil && why != nil && *why != "" {
			nodesByCause[*why] = append(nodesByCause[*why], nc.Name)
			v.findings = append(v.findings, control.Finding{
				Node: string(nc.Name), Kind: control.FindingFence, Device: "watchdog", Line: c.DiagAtWatchdog(nc.Name).Line, Text: *why,
			})
		}
	}
	out := map[ids.Node]string{}
	for _, why := range slices.Sorted(maps.Keys(nodesByCause)) {
		nodes := nodesByCause[why]
		at := c.DiagAtWatchdog(nodes[0])
		at.Text = fmt.Sprintf("%s: %s", formatOnNodes(nodes), why)
		at.Fix = "or remove the watchdog from the node's 'fence:' list, because a node whose watchdog is missing cannot run groups"
		v.warnings = append(v.warnings, at.OneLine())
		for _, n := range nodes {
			out[n] = at.OneLine()
		}
	}
	return out
}
