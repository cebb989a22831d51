package heartbeat

import (
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/importer/convert"
)

// buildResult assembles the result of the import.
func (im *importer) buildResult() convert.Result {
	r := convert.Result{
		Manager: "Heartbeat",
		Source:  "Heartbeat's ha.cf and haresources",
		Cluster: im.clusterName(),
		Links:   im.linkNICs(),
		Fencing: im.needsFencing(),
		Stop: "on every node, starting with the passive one, run 'systemctl disable --now heartbeat'. The services are " +
			"down until you apply the cluster configuration",
	}
	if im.usesResourceDirScripts() {
		r.Stop += ". Keep the package installed, because picket uses scripts in " + strings.TrimSuffix(resourceDir, "/")
	}
	t, customInitialDead := im.timingProfile()
	r.Timing = t.Profile
	if customInitialDead {
		r.InitialDead = t.InitialDead
	}
	for _, p := range im.cf.pings {
		r.Pings = append(r.Pings, p.Ping)
	}
	for _, n := range im.cf.nodes {
		node := convert.Node{Host: n.host, Name: n.name}
		for _, f := range n.bmcs {
			node.Fence = append(node.Fence, f.FenceDeviceKeys(n.name))
		}
		if im.cf.watchdog != "" {
			node.Fence = append(node.Fence, convert.Watchdog)
		}
		r.Nodes = append(r.Nodes, node)
	}
	explained := false
	for _, g := range im.groups {
		group := im.convertGroup(g)
		if start, stop := g.timeouts(); start != "" {
			if !explained {
				group.Settings = []convert.Pair{
					{Note: "Heartbeat had no start or stop timeout. An operation that hangs blocks the service until its"},
					{Note: "timeout expires, so reduce these values in all groups to your worst-case times."},
				}
				explained = true
			}
			group.Settings = append(group.Settings,
				convert.Pair{Key: "start_timeout", Value: start}, convert.Pair{Key: "stop_timeout", Value: stop})
		}
		if im.reliesOnDRBD(g) {
			group.Settings = append(group.Settings, convert.Pair{Key: "proof", Value: "replication", YAML: true})
		}
		r.Groups = append(r.Groups, group)
	}
	for _, m := range im.alerts {
		r.Alerts = append(r.Alerts, m.Keys())
	}
	im.NoteWatchdogOnlyNodes("ha.cf", r.Nodes)
	r.Findings, r.Unserved = im.SortedFindings(), im.Unserved
	return r
}

// timingProfile returns the timing of the generated configuration. customInitialDead is true if initial_dead
// differs from the profile's value.
func (im *importer) timingProfile() (t state.Timing, customInitialDead bool) {
	t, _ = state.Profile("default")
	if im.cf.deadtime > 30*time.Second {
		t, _ = state.Profile("cautious")
	}
	if d := im.cf.initdead; d > t.InitialDead {
		t.InitialDead, customInitialDead = min(d, time.Hour), true
	}
	return t, customInitialDead
}

// convertGroup returns g as a group of the cluster configuration, without its timeouts.
func (im *importer) convertGroup(g *group) convert.Group {
	top := g.colocationRoot()
	out := convert.Group{Was: g.sourceLines, Name: g.name, Nodes: []string{top.preferredNode.name}, Failback: im.cf.failback != "off"}
	for _, n := range im.cf.nodes {
		if n.name != top.preferredNode.name {
			out.Nodes = append(out.Nodes, n.name)
		}
	}
	if top != g {
		out.With = []string{top.name}
	}
	for _, o := range g.after {
		out.After = append(out.After, o.name)
	}
	for _, r := range g.resources {
		out.Resources = append(out.Resources, r.Resource)
	}
	return out
}

// timeouts returns the start_timeout and stop_timeout of the group, or empty strings if it contains only
// virtual IPs. The values are long because a database's crash recovery, flushing a machine's page cache, and a
// full file system check can each take minutes.
func (g *group) timeouts() (start, stop string) {
	for _, r := range g.resources {
		switch {
		case slices.ContainsFunc(r.Keys, func(p convert.Pair) bool { return p.Key == "fsck" }):
			return "1h", "10m"
		case r.IsImported() && r.Conf.IP == nil:
			start, stop = "10m", "10m"
		}
	}
	return start, stop
}

// virtualIPNICs returns the known network interfaces of the virtual IPs.
func (im *importer) virtualIPNICs() []string {
	var out []string
	for _, g := range im.groups {
		for _, r := range g.resources {
			if ip := r.Conf.IP; ip != nil && convert.IsPlainWord(ip.Interface) && !slices.Contains(out, ip.Interface) {
				out = append(out, ip.Interface)
			}
		}
	}
	return out
}

// heartbeatNICs returns the network interfaces over which Heartbeat sent its packets.
func (im *importer) heartbeatNICs() []string {
	var out []string
	for _, m := range im.cf.media {
		if m.kind != "serial" && convert.IsPlainWord(m.device) && !slices.Contains(out, m.device) {
			out = append(out, m.device)
		}
	}
	return out
}

// linkNICs returns the interfaces for the --link flags of 'picket init' and 'picket join': Heartbeat's
// interfaces, followed by those of the virtual IPs.
func (im *importer) linkNICs() []string {
	nics := im.heartbeatNICs()
	for _, n := range im.virtualIPNICs() {
		if !slices.Contains(nics, n) && n != "lo" {
			nics = append(nics, n)
		}
	}
	return nics
}

// usesResourceDirScripts reports whether any group uses a script in resource.d.
func (im *importer) usesResourceDirScripts() bool {
	return slices.ContainsFunc(im.groups, func(g *group) bool {
		return slices.ContainsFunc(g.resources, func(r resource) bool {
			return r.Conf.Script != nil && strings.HasPrefix(r.Conf.Script.Path, resourceDir)
		})
	})
}
