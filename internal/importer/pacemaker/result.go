package pacemaker

import (
	"slices"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/importer/convert"
)

// clusterName returns the name of the cluster in the generated configuration.
func (im *importer) clusterName() string {
	return convert.ClusterName(im.opts.Cluster, im.cib.properties.get("cluster-name"), im.cib.cluster.get("name"))
}

// maintenanceStopStep is the migration step that stops Pacemaker in a cluster with a promoted resource. A plain
// stop would promote the resource on the node that stops last, and then demote it. Pacemaker's unit has
// KillMode=process, so the services that its agents started keep running.
const maintenanceStopStep = "on one node, run 'crm_attribute --name maintenance-mode --update true'. Then, on every node, run " +
	"'systemctl disable --now pacemaker corosync' (and sbd, if it is used). All resources, including the primary, keep " +
	"running but are not monitored until you apply the cluster configuration, so do not reboot any node before then. " +
	"Keep resource-agents and fence-agents installed"

// buildResult assembles the result of the import.
func (im *importer) buildResult() convert.Result {
	r := convert.Result{
		Manager: "Pacemaker",
		Source:  "a Pacemaker configuration",
		Cluster: im.clusterName(),
		Timing:  "default",
		Fencing: im.needsFencing(),
		Stop: "on every node, starting with the passive ones, run 'systemctl disable --now pacemaker corosync' (and " +
			"sbd, if it is used). The services are down until you apply the cluster configuration. Keep " +
			"resource-agents and fence-agents installed",
		Alerts: im.alerts,
	}
	var omitted, unserved []*resource
	for _, p := range im.primitives {
		if p.disposition == dispOmitted {
			omitted = append(omitted, p)
		}
		if p.isReplicated() && p.state != stateStopped && (p.disposition == dispOmitted || p.state == stateHeld) {
			unserved = append(unserved, p)
		}
		if p.unit != nil && p.state == stateStarted && p.inPromotableClone() {
			r.Stop = maintenanceStopStep
		}
	}
	r.LeftOut, r.Unserved = coveringIDs(omitted), append(coveringIDs(unserved), im.Unserved...)
	for _, b := range im.cib.resources {
		if b.kind == "bundle" && len(b.members) == 0 {
			r.LeftOut = append(r.LeftOut, printable(b.id))
		}
	}
	for _, p := range im.pings {
		for _, a := range p.addrs {
			r.Pings = append(r.Pings, convert.SingleHostPing(a))
			r.Damping = min(max(r.Damping, p.damping), state.MaxDamping)
		}
	}
	for _, p := range im.pings {
		if p.dampen.takeIf(isDuration, "dampen"); p.damping > 0 && p.damping != r.Damping {
			im.reportApproximated(p.dampen, "'connectivity' has one damping time for all hosts, which is "+display.Duration(r.Damping))
		}
	}
	for _, n := range im.nodes {
		node := convert.Node{Host: n.host, Name: n.name}
		for _, f := range n.fenceDevices {
			keys := f.keys
			if f.level != "" && len(n.fenceDevices) > 1 { // copy the keys, because a device may be in two levels
				keys = append(slices.Clip(keys), convert.Pair{Key: "level", Value: f.level})
			}
			node.Fence = append(node.Fence, keys)
		}
		if n.watchdog {
			node.Fence = append(node.Fence, convert.Watchdog)
		}
		r.Nodes = append(r.Nodes, node)
	}
	if r.Fencing {
		im.NoteWatchdogOnlyNodes("", r.Nodes)
	}
	for _, u := range im.units {
		r.Groups = append(r.Groups, im.convertUnit(u, len(r.Pings) > 0))
	}
	return r
}

// convertUnit returns u as a group of the cluster configuration. hasPings is true if the configuration has a
// connectivity check.
func (im *importer) convertUnit(u *unit, hasPings bool) convert.Group {
	g := convert.Group{
		Name: u.name, Failback: im.failsBack(u), Resources: u.resources(),
		Nodes: nodeNames(im.preferredNodes(u)),
		With:  unitNames(u.with), Apart: unitNames(u.apart), After: unitNames(u.after), Beside: unitNames(u.clones),
	}
	for _, p := range u.members {
		if g.Stopped == "" && p.state != stateStarted {
			g.Stopped = printable(p.id) + ": " + p.why
		}
	}
	set := func(key, value string) {
		g.Settings = append(g.Settings, convert.Pair{Key: key, Value: value, YAML: true})
	}
	if u.reliesOnDisks {
		set("proof", "expiry")
	}
	if u.reliesOnDRBD {
		set("proof", "replication")
	}
	if hasPings && !u.usesPing {
		set("connectivity", "ignore")
	}
	if im.isParallel(u) {
		set("parallel", "true")
	}
	if s := im.restartsKeyValue(u); s != "" {
		set("restarts", s)
	}
	if s := im.onStopFailValue(u); s != "" {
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

func unitNames(units []*unit) []string {
	var out []string
	for _, u := range units {
		out = append(out, u.name)
	}
	slices.Sort(out)
	return slices.Compact(out)
}
