package config

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources/kinds"
)

// readAsyncNodes reads a group's "async_nodes" and "replay_delay", either of which may be the zero field.
func (r *clusterReader) readAsyncNodes(g *state.GroupConfig, nodes, delays field) {
	example, errsBefore := ids.Node("NODE"), len(r.errs)+r.omittedErrs
	if i := slices.IndexFunc(r.cfg.Nodes, func(n state.NodeConfig) bool { return !g.Lists(n.Name) }); i >= 0 {
		example = r.cfg.Nodes[i].Name
	}
	if nodes.key != nil {
		subject := "async_nodes of group " + string(g.Name)
		for _, it := range r.readNames(nodes.val, subject, "["+string(example)+"]", "a node's name") {
			switch n := ids.Node(it.text); {
			case !r.checkName(it.at, subject+": ", "node name", it.text):
			case g.Lists(n):
				r.fail(it.at, "list it once, under either 'nodes' or 'async_nodes'", "group %s lists %s twice", g.Name, n)
				return
			default:
				g.Async = append(g.Async, state.AsyncNode{Node: n})
				r.nodeRefs = append(r.nodeRefs, nodeRef{group: g.Name, node: n, at: it.at})
			}
		}
	}
	if delays.key == nil || len(r.errs)+r.omittedErrs > errsBefore {
		return
	}
	if len(g.Async) == 0 {
		r.fail(delays.key, r.adviceToRemove(delays), "group %s has a replay_delay, but no asynchronous node", g.Name)
		return
	}
	for _, f := range r.readMapping(delays.val, "replay_delay of group "+string(g.Name), "a mapping such as {"+string(g.Async[0].Node)+": 1h}") {
		a := g.AsyncNode(ids.Node(f.name))
		if a == nil {
			r.fail(f.key, "list the node under 'async_nodes', or remove its delay", "'%s' is not an asynchronous node of group %s", clip(f.name), g.Name)
			continue
		}
		a.Delay = r.readDuration(f, "replay_delay of "+f.name, time.Hour, time.Second, state.MaxReplayDelay)
	}
}

// checkAsyncNodes rejects "async_nodes" unless all of the group's replicated resources support it.
func (r *clusterReader) checkAsyncNodes(g *state.GroupConfig) {
	lacksSupport := func(res state.ResourceConfig) bool {
		k, _ := kinds.Lookup(res.Kind())
		return res.Copies == state.Promoted && !k.Async
	}
	if len(g.Async) > 0 && (!g.HasPromotable() || slices.ContainsFunc(g.Resources, lacksSupport)) {
		r.fail(r.nodeAt["async_nodes/"+string(g.Name)], "remove 'async_nodes'",
			"group %s has async_nodes, which requires a 'postgresql' resource and no other kind of replication", g.Name)
	}
}
