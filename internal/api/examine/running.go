package examine

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/resources/kinds"
)

// resourcesNotStartedByCluster returns, for each group of c, the resources that the cluster has not started yet but that
// someone else may have. It omits resources that another group holds, because they are stopped there first, and
// resources that may run on every node.
func resourcesNotStartedByCluster(c state.Config, s state.State) map[ids.Group][]state.ResourceConfig {
	out, reserved := map[ids.Group][]state.ResourceConfig{}, s.Reserved()
	for _, gc := range c.Groups {
		was, g := s.Config.Group(gc.Name), s.Group(gc.Name)
		if g != nil && g.Epoch == 0 && s.Config.StartDisabledBy(gc.Name) != "" && c.StartDisabledBy(gc.Name) == "" {
			was = nil // someone may have started it manually while the configuration kept it stopped
		}
		for _, r := range gc.Resources {
			ran := was != nil && was.Resource(r.ID) != nil && g != nil && g.LastEpoch != 0
			conflict := reserved.ConflictReason(&s, gc.Name, &r)
			if !ran && conflict.IsZero() && kinds.IsSingleInstance(r) {
				out[gc.Name] = append(out[gc.Name], r)
			}
		}
	}
	return out
}

// addRunningChecks adds the unstarted resources to the request of every member, including members that are not
// among a group's nodes.
func addRunningChecks(requests map[ids.Node]examineRequest, unstarted map[ids.Group][]state.ResourceConfig, nodes []state.Node) {
	for _, x := range nodes {
		if x.Role == state.Witness {
			continue
		}
		q := requests[x.Name]
		for _, g := range slices.Sorted(maps.Keys(unstarted)) {
			q.Running = append(q.Running, unstarted[g]...)
		}
		q.Running = q.Running[:min(len(q.Running), maxExaminedResources)]
		requests[x.Name] = q
	}
}

// runningInstance lists the resources of one group that are running on one node.
type runningInstance struct {
	node         ids.Node
	inGroupNodes bool // the node is one of the group's nodes
	hasServices  bool // something other than virtual IPs is running
	resources    []string
}

// findExternallyStartedGroups returns the node of each group that is running although the cluster has not started it. It
// adds to v the groups that run on the wrong node and the resources whose state is unknown.
func (e examineResults) findExternallyStartedGroups(c config.Cluster, s state.State, unstarted map[ids.Group][]state.ResourceConfig, v *examineReport) map[ids.Group]ids.Node {
	out := map[ids.Group]ids.Node{}
	for _, gc := range c.Config.Groups {
		list := unstarted[gc.Name]
		if len(list) == 0 {
			continue
		}
		owner := ids.Node("")
		if g := s.Group(gc.Name); g != nil {
			owner = g.Owner.Node
		}
		if c.Config.StartDisabledBy(gc.Name) != "" {
			for _, x := range e.runningInstances(gc, list) {
				d := c.DiagAtResource(ids.Resource(x.resources[0]))
				d.Text = fmt.Sprintf("group %s is configured to stay stopped, but %s is running on %s", gc.Name, strings.Join(x.resources, ", "), x.node)
				d.Fix = "picket did not start it and will not stop it, so stop it manually if it must not run"
				v.warnings = append(v.warnings, d.OneLine())
			}
			continue
		}
		e.noteUnknownRunState(c, gc, list, v)
		node, conflict := chooseRunningNode(gc.Name, owner, e.runningInstances(gc, list))
		if node != "" && owner == "" {
			out[gc.Name] = node
		}
		if conflict == nil {
			conflict = e.findDuplicateAddresses(gc, owner, list)
		}
		if conflict == nil {
			conflict = e.findUnreservedUse(gc, owner, list)
		}
		if conflict != nil {
			d := c.DiagAtResource(list[0].ID)
			d.Text, d.Fix = conflict.text, conflict.fix
			v.refusals = append(v.refusals, d.OneLine())
		}
	}
	return out
}

// findAdoptedResources returns the node of each unstarted resource that is already running on one of its group's nodes.
// It omits the groups that c keeps stopped, because the cluster leaves their resources alone.
func (e examineResults) findAdoptedResources(c *state.Config, unstarted map[ids.Group][]state.ResourceConfig) map[ids.Resource]ids.Node {
	out := map[ids.Resource]ids.Node{}
	for g, list := range unstarted {
		nodes := c.Group(g).Nodes
		for _, r := range list {
			i := slices.IndexFunc(nodes, func(n ids.Node) bool { return e.responses[n].Running[r.ID] })
			if i >= 0 && c.StartDisabledBy(g) == "" {
				out[r.ID] = nodes[i]
			}
		}
	}
	return out
}

// runningInstances returns the nodes on which resources from list are running: first the group's own nodes in
// their configured order, and then the others.
func (e examineResults) runningInstances(gc state.GroupConfig, list []state.ResourceConfig) []runningInstance {
	var out []runningInstance
	nodes := slices.Clone(gc.Nodes)
	for _, n := range slices.Sorted(maps.Keys(e.responses)) {
		if !slices.Contains(nodes, n) {
			nodes = append(nodes, n)
		}
	}
	for i, n := range nodes {
		x := runningInstance{node: n, inGroupNodes: i < len(gc.Nodes)}
		for _, r := range list {
			if e.responses[n].Running[r.ID] {
				x.resources, x.hasServices = append(x.resources, string(r.ID)), x.hasServices || r.IP == nil
			}
		}
		if len(x.resources) > 0 {
			out = append(out, x)
		}
	}
	return out
}

// placementConflict explains why the cluster cannot adopt a running group, and how to fix that.
type placementConflict struct{ text, fix string }

// chooseRunningNode returns the node on which group g is considered to be running, or "" if there is none, and
// a conflict if the cluster cannot adopt the group there. If only virtual IPs are running, they decide only
// when they are all on one of the group's nodes, and their conflicts are left to findDuplicateAddresses.
func chooseRunningNode(g ids.Group, owner ids.Node, instances []runningInstance) (ids.Node, *placementConflict) {
	serves := func(x runningInstance) bool { return x.hasServices }
	if !slices.ContainsFunc(instances, serves) {
		if len(instances) == 1 && instances[0].inGroupNodes {
			return instances[0].node, nil
		}
		return "", nil
	}
	chosen := owner
	if i := slices.IndexFunc(instances, func(x runningInstance) bool { return x.hasServices && x.inGroupNodes }); i >= 0 {
		if chosen == "" {
			chosen = instances[i].node
		}
		// One of the group's nodes runs the service, so assume that a node outside the group runs an unrelated
		// service of the same name.
		instances = slices.DeleteFunc(instances, func(x runningInstance) bool { return x.hasServices && !x.inGroupNodes })
	}
	other := ids.Node("")
	for _, x := range instances {
		if x.node != chosen {
			other = x.node
		}
	}
	what := describeInstances(instances)
	switch {
	case other == "":
		return chosen, nil
	case owner != "":
		return chosen, &placementConflict{fmt.Sprintf("group %s is on %s, but its new resources are already running elsewhere: %s", g, owner, what),
			fmt.Sprintf("stop them there, or move the group there first: picket group move %s --to %s", g, other)}
	case chosen == "":
		return "", &placementConflict{fmt.Sprintf("group %s is already running on a node that is not in its node list: %s", g, what),
			fmt.Sprintf("add %s to its nodes, or stop it there", other)}
	}
	return chosen, &placementConflict{fmt.Sprintf("group %s is already running on more than one node: %s", g, what),
		"leave it running on the node that has the correct data, and stop it on the others"}
}

// findDuplicateAddresses returns a conflict if a virtual IP from list is on one of the group's nodes and on another node. A
// start probes for an address that it has to add, but adopts one that is present, so both nodes would keep answering. An address
// that is routed instead of being announced with ARP or NDP is often configured on every node, and does not count.
func (e examineResults) findDuplicateAddresses(gc state.GroupConfig, owner ids.Node, list []state.ResourceConfig) *placementConflict {
	var duplicates []state.ResourceConfig
	for i, r := range list {
		if r.IP == nil || !r.AnnouncedWithARP() {
			continue
		}
		if on := e.runningInstances(gc, list[i:i+1]); len(on) > 1 && on[0].inGroupNodes {
			duplicates = append(duplicates, r)
		}
	}
	if len(duplicates) == 0 {
		return nil
	}
	instances := e.runningInstances(gc, duplicates)
	return &placementConflict{fmt.Sprintf("group %s has a virtual IP that is already on more than one node: %s", gc.Name, describeInstances(instances)),
		fmt.Sprintf("on every node except %s, remove the group's addresses with 'ip address del', and disable whatever added them",
			cmp.Or(owner, instances[0].node))}
}

func describeInstances(instances []runningInstance) string {
	var locations []string
	for _, x := range instances {
		locations = append(locations, fmt.Sprintf("%s on %s", strings.Join(x.resources, ", "), x.node))
	}
	return strings.Join(locations, "; ")
}

// noteUnknownRunState adds a note to v for each resource of which a node could not tell whether it is running.
// It skips resources with a reported obstacle and nodes that did not respond.
func (e examineResults) noteUnknownRunState(c config.Cluster, gc state.GroupConfig, list []state.ResourceConfig, v *examineReport) {
	for _, r := range list {
		var on []ids.Node
		for _, n := range gc.Nodes {
			a, answered := e.responses[n]
			_, known := a.Running[r.ID]
			_, hasObstacle := a.Resources[r.ID]
			if answered && !known && !hasObstacle {
				on = append(on, n)
			}
		}
		if len(on) > 0 {
			d := c.DiagAtResource(r.ID)
			d.Text = formatOnNodes(on) + ": picket cannot tell whether the resource is already running"
			d.Fix = "if it is, stop it before the cluster starts it elsewhere"
			v.notes = append(v.notes, d.OneLine())
		}
	}
}

// FindRunning asks each node which of the given resources are running on it.
func (r *Examiner) FindRunning(ctx context.Context, asked map[ids.Node][]state.ResourceConfig) map[ids.Node]map[ids.Resource]bool {
	requests, running := map[ids.Node]examineRequest{}, map[ids.Node]map[ids.Resource]bool{}
	for n, list := range asked {
		requests[n] = examineRequest{Running: list[:min(len(list), maxExaminedResources)]}
	}
	for n, response := range r.queryNodes(ctx, r.State(), requests).responses {
		running[n] = response.Running
	}
	return running
}
