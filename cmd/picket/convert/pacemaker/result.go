package pacemaker

import (
	"slices"

	"github.com/picket-ha/picket/cmd/picket/convert"
	"github.com/picket-ha/picket/consensus/state"
)

// clusterName is what the cluster file begins with.
func (im *importer) clusterName() string {
	return convert.ClusterName(im.opts.Cluster, im.cib.properties.get("cluster-name"), im.cib.cluster.get("name"))
}

// letGo ends Pacemaker where something is promoted. A plain stop would promote it on the node that ends last, and then
// demote it. Pacemaker's unit has KillMode=process, so what its agents have started outlives it.
const letGo = "on one node, run 'crm_attribute --name maintenance-mode --update true'. Then, on every node, run " +
	"'systemctl disable --now pacemaker corosync' (and sbd, if it is used). All resources, including the primary, keep " +
	"running but are not monitored until you apply the cluster configuration, so do not reboot any node before then. " +
	"Keep resource-agents and fence-agents installed"

// result makes the result of what was read.
func (im *importer) result() convert.Result {
	r := convert.Result{
		Manager: "Pacemaker",
		Source:  "a Pacemaker configuration",
		Cluster: im.clusterName(),
		Timing:  "default",
		Fencing: true,
		Stop: "on every node, starting with the passive ones, run 'systemctl disable --now pacemaker corosync' (and " +
			"sbd, if it is used). The services are down until you apply the cluster configuration. Keep " +
			"resource-agents and fence-agents installed",
		Alerts: im.alerts,
	}
	var left, stay []*resource
	for _, p := range im.primitives {
		if p.fate == leftOut {
			left = append(left, p)
		}
		if p.replicates() && p.state != stopped && (p.fate == leftOut || p.state == held) {
			stay = append(stay, p)
		}
		if p.unit != nil && p.state == started && p.promotes() {
			r.Stop = letGo
		}
	}
	r.LeftOut, r.Unserved = covering(left), append(covering(stay), im.Unserved...)
	for _, b := range im.cib.resources {
		if b.kind == "bundle" && len(b.members) == 0 {
			r.LeftOut = append(r.LeftOut, show(b.id))
		}
	}
	for _, p := range im.pings {
		for _, a := range p.addrs {
			r.Pings = append(r.Pings, convert.PingHost(a))
			r.Damping = min(max(r.Damping, p.damp), state.MaxDamping)
		}
	}
	for _, p := range im.pings {
		if p.dampen.takeIf(isDuration, "dampen"); p.damp > 0 && p.damp != r.Damping {
			im.approximate(p.dampen, "'connectivity' has one damping time for all hosts, which is "+convert.FormatDuration(r.Damping))
		}
	}
	for _, n := range im.nodes {
		node := convert.Node{Host: n.host, Name: n.name}
		for _, f := range n.fence {
			keys := f.keys
			if f.level != "" && len(n.fence) > 1 { // a device may be in two levels
				keys = append(slices.Clip(keys), convert.Pair{Key: "level", Value: f.level})
			}
			node.Fence = append(node.Fence, keys)
		}
		if n.watchdog {
			node.Fence = append(node.Fence, convert.Watchdog)
		}
		r.Nodes = append(r.Nodes, node)
	}
	for _, u := range im.units {
		r.Groups = append(r.Groups, im.asGroup(u, len(r.Pings) > 0))
	}
	return r
}

// asGroup makes the group of the cluster file. pings says that nodes are asked for their connectivity.
func (im *importer) asGroup(u *unit, pings bool) convert.Group {
	g := convert.Group{
		Name: u.name, Failback: im.failback(u),
		Nodes: nodeNames(im.owners(u)),
		With:  names(u.with), Apart: names(u.apart), After: names(u.after), Beside: names(u.clones),
	}
	for _, p := range u.members {
		g.Resources = append(g.Resources, p.out)
		if g.Stopped == "" && p.state != started {
			g.Stopped = show(p.id) + ": " + p.why
		}
	}
	set := func(key, value string) {
		g.Settings = append(g.Settings, convert.Pair{Key: key, Value: value, YAML: true})
	}
	if pings && !u.pinged {
		set("connectivity", "ignore")
	}
	if im.parallel(u) {
		set("parallel", "true")
	}
	if s := im.restarts(u); s != "" {
		set("restarts", s)
	}
	if s := im.stopFails(u); s != "" {
		set("on_stop_fail", s)
	}
	return g
}

func nodeNames(nodes []*node) (out []string) {
	for _, n := range nodes {
		out = append(out, n.name)
	}
	return out
}

func names(units []*unit) []string {
	var out []string
	for _, u := range units {
		out = append(out, u.name)
	}
	slices.Sort(out)
	return slices.Compact(out)
}
