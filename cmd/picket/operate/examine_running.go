package operate

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/config"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources/kinds"
)

// neverStarted lists, for each group of a new file, the resources that the cluster has not started yet. Somebody
// else may have. It leaves out what another group has, which is stopped there first, and what may run on every
// node.
func neverStarted(c state.Config, s state.State) map[ids.Group][]state.ResourceConfig {
	out, kept := map[ids.Group][]state.ResourceConfig{}, s.Reserved()
	for _, gc := range c.Groups {
		was, g := s.Config.Group(gc.Name), s.Group(gc.Name)
		if g != nil && g.Epoch == 0 && s.Config.StartDisabledBy(gc.Name) != "" && c.StartDisabledBy(gc.Name) == "" {
			was = nil // somebody may have started it by hand while the file kept it stopped
		}
		for _, r := range gc.Resources {
			ran := was != nil && was.Resource(r.ID) != nil && g != nil && g.LastEpoch != 0
			why := kept.ConflictReason(&s, gc.Name, &r)
			if !ran && why.IsZero() && kinds.IsSingleInstance(r) {
				out[gc.Name] = append(out[gc.Name], r)
			}
		}
	}
	return out
}

// askRunning adds these resources to the questions to every member, also to those outside of the group's nodes.
func askRunning(asked map[ids.Node]question, unknown map[ids.Group][]state.ResourceConfig, nodes []state.Node) {
	for _, x := range nodes {
		if x.Role != state.Member {
			continue
		}
		q := asked[x.Name]
		for _, g := range slices.Sorted(maps.Keys(unknown)) {
			q.Running = append(q.Running, unknown[g]...)
		}
		q.Running = q.Running[:min(len(q.Running), maxExamined)]
		asked[x.Name] = q
	}
}

// site is the part of a group that runs on one node.
type site struct {
	node     ids.Node
	listed   bool // the node is one of the group's
	services bool // more than addresses runs
	what     []string
}

// running returns where groups run that the cluster has not started. It adds to the verdict what runs on a wrong
// node, and what is unknown.
func (e nodeAnswers) running(c config.Cluster, s state.State, unknown map[ids.Group][]state.ResourceConfig, v *verdict) map[ids.Group]ids.Node {
	out := map[ids.Group]ids.Node{}
	for _, gc := range c.Config.Groups {
		list := unknown[gc.Name]
		if len(list) == 0 {
			continue
		}
		owner := ids.Node("")
		if g := s.Group(gc.Name); g != nil {
			owner = g.Owner.Node
		}
		if c.Config.StartDisabledBy(gc.Name) != "" {
			for _, x := range e.sites(gc, list) {
				d := c.AtResource(ids.Resource(x.what[0]))
				d.Text = fmt.Sprintf("group %s is configured to stay stopped, but %s is running on %s", gc.Name, strings.Join(x.what, ", "), x.node)
				d.Fix = "picket did not start it and will not stop it, so stop it manually if it must not run"
				v.warnings = append(v.warnings, d.Head())
			}
			continue
		}
		e.noteUnknown(c, gc, list, v)
		at, wrong := runsOn(gc.Name, owner, e.sites(gc, list))
		if at != "" && owner == "" {
			out[gc.Name] = at
		}
		if wrong != nil {
			d := c.AtResource(list[0].ID)
			d.Text, d.Fix = wrong.text, wrong.fix
			v.impossible = append(v.impossible, d.Head())
		}
	}
	return out
}

// sites lists where parts of a group run: its own nodes in their order, and then the others.
func (e nodeAnswers) sites(gc state.GroupConfig, list []state.ResourceConfig) []site {
	var out []site
	nodes := slices.Clone(gc.Nodes)
	for _, n := range slices.Sorted(maps.Keys(e.answers)) {
		if !slices.Contains(nodes, n) {
			nodes = append(nodes, n)
		}
	}
	for i, n := range nodes {
		x := site{node: n, listed: i < len(gc.Nodes)}
		for _, r := range list {
			if e.answers[n].Running[r.ID] {
				x.what, x.services = append(x.what, string(r.ID)), x.services || r.IP == nil
			}
		}
		if len(x.what) > 0 {
			out = append(out, x)
		}
	}
	return out
}

// misplaced says why a running group cannot be taken over, and what to do.
type misplaced struct{ text, fix string }

// runsOn returns the node on which a group runs, "" for none. Addresses alone decide only if nothing contradicts
// them: the start of an address that another machine has reports that itself.
func runsOn(g ids.Group, owner ids.Node, sites []site) (ids.Node, *misplaced) {
	serves := func(x site) bool { return x.services }
	if !slices.ContainsFunc(sites, serves) {
		if len(sites) == 1 && sites[0].listed {
			return sites[0].node, nil
		}
		return "", nil
	}
	at := owner
	if i := slices.IndexFunc(sites, func(x site) bool { return x.services && x.listed }); i >= 0 {
		if at == "" {
			at = sites[i].node
		}
		// If one of the group's nodes runs it, a node outside of them has a service of its own.
		sites = slices.DeleteFunc(sites, func(x site) bool { return x.services && !x.listed })
	}
	var there []string
	far := ids.Node("")
	for _, x := range sites {
		there = append(there, fmt.Sprintf("%s on %s", strings.Join(x.what, ", "), x.node))
		if x.node != at {
			far = x.node
		}
	}
	what := strings.Join(there, "; ")
	switch {
	case far == "":
		return at, nil
	case owner != "":
		return at, &misplaced{fmt.Sprintf("group %s is on %s, but its new resources are already running elsewhere: %s", g, owner, what),
			fmt.Sprintf("stop them there, or move the group there first: picket group move %s --to %s", g, far)}
	case at == "":
		return "", &misplaced{fmt.Sprintf("group %s is already running on a node that is not in its node list: %s", g, what),
			fmt.Sprintf("add %s to its nodes, or stop it there", far)}
	}
	return at, &misplaced{fmt.Sprintf("group %s is already running on more than one node: %s", g, what),
		"leave it running on the node that has the correct data, and stop it on the others"}
}

// noteUnknown notes the resources for which a node could not tell whether they run. It leaves out those with a
// reported obstacle, and nodes that did not answer.
func (e nodeAnswers) noteUnknown(c config.Cluster, gc state.GroupConfig, list []state.ResourceConfig, v *verdict) {
	for _, r := range list {
		var on []ids.Node
		for _, n := range gc.Nodes {
			a, answered := e.answers[n]
			_, known := a.Running[r.ID]
			_, told := a.Resources[r.ID]
			if answered && !known && !told {
				on = append(on, n)
			}
		}
		if len(on) > 0 {
			d := c.AtResource(r.ID)
			d.Text = onNodes(on) + ": picket cannot tell whether the resource is already running"
			d.Fix = "if it is, stop it before the cluster starts it elsewhere"
			v.notes = append(v.notes, d.Head())
		}
	}
}
