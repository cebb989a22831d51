package pacemaker

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/importer/convert"
)

// determineClusterNodes determines the cluster members, assigns their names in picket, and reports their attributes.
func (im *importer) determineClusterNodes() {
	if im.noNodeList = len(im.cib.nodes) == 0; im.noNodeList {
		for _, n := range im.opts.Nodes {
			im.cib.nodes = append(im.cib.nodes, &node{host: n})
		}
	}
	if len(im.cib.nodes) == 0 {
		im.addInferredNodes()
	}
	var hosts []string
	slices.SortStableFunc(im.cib.nodes, func(a, b *node) int { return strings.Compare(a.host, b.host) })
	for _, n := range im.cib.nodes {
		if strings.EqualFold(n.kind, "remote") || strings.EqualFold(n.kind, "ping") {
			im.noteTodo(n.line, "install picket on it and add it as a regular node, or manage it with another tool",
				"%s was not imported, because it is a pacemaker_remote node and picket manages only machines that run picket",
				printable(n.host))
			n.attrs.markUsed()
			continue
		}
		im.nodes = append(im.nodes, n)
		hosts = append(hosts, n.host)
	}
	if len(im.nodes) == 0 {
		im.fail(0, "list the nodes with --nodes node1,node2", "the input does not list any nodes")
		return
	}
	if len(im.nodes) > state.MaxNodes {
		im.FailOversized("", im.nodes[state.MaxNodes].line, convert.SplitClusterRemedy,
			"the configuration has %d nodes, but picket supports at most %d", len(im.nodes), state.MaxNodes)
		return
	}
	for i, name := range convert.NodeNames(hosts) {
		n := im.nodes[i]
		n.name = name
		im.NoteRenamedNode("", n.line, n.host, name)
		if isTrue(n.attrs.takeIf(isBoolean, "standby")) {
			im.noteTodo(n.line, "run 'picket node standby "+n.name+"' before you apply the configuration",
				"%s is in standby mode", n.name)
		}
		if isTrue(n.attrs.takeIf(isBoolean, "maintenance")) {
			im.noteTodo(n.line, "run 'picket node maintenance "+n.name+"' before you apply the configuration",
				"%s is in maintenance mode", n.name)
		}
		for _, a := range n.attrs {
			switch {
			case strings.HasSuffix(a.name, "-data-status") && a.value != "LATEST" && a.value != "STREAMING|SYNC":
				note := im.noteLost // This attribute is all that kept the agent from promoting a disconnected replica.
				if strings.HasPrefix(a.value, "STREAMING") {
					note = im.noteTodo
				}
				note(a.line, "make sure that it has caught up before you apply the configuration",
					"the database replica on %s may be behind, because its %s is %s", n.name, printable(a.name), printable(a.value))
				pairs{a}.markUsed()
			case agentStateAttr.MatchString(a.name):
				im.reportUnusedAsDropped(pairs{a}, reasonReplicationState)
			case a.name != "standby" && a.name != "maintenance":
				im.reportUnusedAsDropped(pairs{a}, "picket has no node attributes; the importer evaluated location rules with the current values")
			}
		}
		im.reportUnusedAsDropped(n.utilization, reasonUtilization)
	}
}

// addInferredNodes infers the nodes from location constraints and fence devices, for input that has no node list.
func (im *importer) addInferredNodes() {
	add := func(host string, line int) {
		if host != "" && len(im.cib.nodes) < maxNodeEntries && im.findNode(host) == nil {
			im.cib.nodes = append(im.cib.nodes, &node{host: host, line: line})
		}
	}
	for _, r := range im.cib.resources {
		for _, p := range r.primitives() {
			for _, h := range listedTargets(p.params) {
				add(h, p.line)
			}
		}
	}
	for _, c := range im.cib.constraints {
		add(c.e.get("node"), c.e.line)
	}
	if n := len(im.cib.nodes); n > 0 {
		var names []string
		for _, n := range im.cib.nodes {
			names = append(names, printable(n.host))
		}
		im.noteTodo(0, "if there are more nodes, list all of them with --nodes node1,node2",
			"the input has no node list, so the importer uses the nodes that it mentions: %s", display.And(names))
	}
}
