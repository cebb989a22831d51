package config

import (
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

// Advice for the keys that other cluster managers use for replicated resources, and for picket's own keys at
// the wrong level.
const (
	cloneHint   = "set 'clone: true' on each resource that should run on every node, as in '- {systemd: haproxy, clone: true}'"
	followHint  = "make it an entry of 'resources:', as in '- follow: http://127.0.0.1:8008/primary'; the key for running with another group is 'with'"
	promoteHint = "to promote an OCF resource, give it 'promote: true'; DRBD and PostgreSQL have their own kinds, as in '- drbd: r0' or '- postgresql: 15/main'"
)

// addressPrograms are name prefixes of programs that add an IP address to an interface.
var addressPrograms = []string{"ipaddr", "ipv6addr"}

// exclusiveDiskPrograms are name prefixes of programs that take a disk for the exclusive use of one node.
// Daemons that only serve or use such disks are not listed, because they may run on every node.
var exclusiveDiskPrograms = []string{"filesystem", "lvm", "zfs", "drbd", "mdraid", "raid", "virtualdomain", "vdo"}

// readClone reads the key "clone", which runs a resource on every node of its group. It rejects resources that
// must not run on several nodes, or that already do.
func (r *clusterReader) readClone(f field, res *state.ResourceConfig) {
	shared := strings.Contains(res.Device(), ":/") || strings.HasPrefix(res.Device(), "//")
	switch {
	case !r.readBool(f, "clone"), res.Copies == state.Promoted && res.OCF != nil:
	case res.IP != nil || programNameHasPrefix(res, addressPrograms):
		r.fail(f.key, r.adviceToRemove(f)+"; to keep the virtual IP on a node where a service is healthy, "+cloneHint, "a virtual IP runs on one node and cannot be a clone")
	case res.PausesClients():
		r.fail(f.key, r.adviceToRemove(f), "a resource of kind 'pgbouncer' only pauses and resumes PgBouncer, and cannot be a clone")
	case res.Copies != "":
		r.fail(f.key, r.adviceToRemove(f), "%s already runs on every node of its group without 'clone'", res.ID)
	case res.Filesystem != nil && shared:
		r.fail(f.key, "mount it through /etc/fstab, or clone 'ocf: heartbeat:Filesystem'", "a resource of kind 'filesystem' cannot be a clone")
	case res.IsStorage(), res.Systemd == nil && programNameHasPrefix(res, exclusiveDiskPrograms) && !shared:
		r.fail(f.key, r.adviceToRemove(f), "%s cannot be a clone, because using it on two nodes would destroy its data", res.ID)
	default:
		res.Copies = state.Cloned
	}
}

// rejectIneffectiveKeys rejects keys that would have no effect on a clone or on a "follow" resource.
func (r *clusterReader) rejectIneffectiveKeys(fields []field, res *state.ResourceConfig) {
	explanation := "a failed clone is always restarted, and groups leave its node if another node can run them"
	if res.Copies == state.Followed {
		explanation = "picket only polls it to find the node on which the group should run"
	}
	for _, f := range fields {
		switch {
		case f.name == "on_fail", res.Copies == state.Followed && strings.HasSuffix(f.name, "_timeout"):
			r.fail(f.key, r.adviceToRemove(f), "'%s' has no effect on %s: %s", f.name, res.ID, explanation)
		case f.name == "monitor" && len(res.Deep) > 0:
			r.fail(f.key, "remove 'depth' from its monitor", "%s is a clone, which does not support deep health checks", res.ID)
		}
	}
}

// checkReplicatedResources checks the groups' use of resources that have an instance on each node (replicated,
// cloned or followed). It also adjusts monitor timeouts for DRBD.
func (r *clusterReader) checkReplicatedResources() {
	count := 0
	for i := range r.cfg.Groups {
		g := &r.cfg.Groups[i]
		for _, res := range g.Resources {
			if res.Copies == "" {
				continue
			}
			r.checkMinStandbys(g, &res)
			if count++; count == state.MaxReplicas+1 {
				r.fail(r.nodeAt["id/"+string(res.ID)], "let systemd run the services that no group needs, or split the cluster in two",
					"more than %d resources are replicated, cloned or followed", state.MaxReplicas)
			}
		}
		r.checkPromotedFirst(g)
		r.checkPoolsLast(g)
		r.checkBesideConstraints(g)
		r.checkReplicaOf(g)
		r.checkAsyncNodes(g)
		extendMonitorTimeoutsForDRBD(g)
	}
}

// maxDRBDStall bounds how long DRBD may block I/O on its device before it disconnects from an unresponsive
// peer. With DRBD's defaults, that takes 10.5 s for a cut cable (ping-int plus ping-timeout) and 42 s for a
// hung disk on the peer (ko-count times timeout).
const maxDRBDStall = time.Minute

// extendMonitorTimeoutsForDRBD sets maxDRBDStall as the monitor timeout of each file system that follows a DRBD
// resource and has no timeout of its own. A cut replication cable must not count as a failure of the file
// system.
func extendMonitorTimeoutsForDRBD(g *state.GroupConfig) {
	afterDRBD := false
	for i := range g.Resources {
		res := &g.Resources[i]
		if afterDRBD = afterDRBD || isDRBD(*res); afterDRBD && res.Filesystem != nil && res.MonitorTimeout == 0 {
			res.MonitorTimeout = maxDRBDStall
		}
	}
}

// checkPromotedFirst checks that a group promotes its replicated resource before it starts the resources that
// depend on the primary.
func (r *clusterReader) checkPromotedFirst(g *state.GroupConfig) {
	first := slices.IndexFunc(g.Resources, func(res state.ResourceConfig) bool { return res.Copies == state.Promoted })
	plain := slices.IndexFunc(g.Resources, func(res state.ResourceConfig) bool { return res.Copies == "" && !res.IsCheck() })
	if first < 0 || plain < 0 {
		return
	}
	promoted, other := g.Resources[first].ID, g.Resources[plain].ID
	at := r.nodeAt["id/"+string(promoted)]
	onDRBD := func(res state.ResourceConfig) bool { return strings.HasPrefix(res.Device(), "/dev/drbd") }
	// The standbys of pgsql and pgsqlms connect to the virtual IP, and must catch up during a demotion.
	needsAddress := programNameHasPrefix(&g.Resources[first], []string{"pgsql"})
	early := slices.IndexFunc(g.Resources[:first], func(res state.ResourceConfig) bool {
		return res.Copies == "" && !res.IsCheck() && (res.IP == nil || !needsAddress)
	})
	switch disk := slices.IndexFunc(g.Resources[:first], onDRBD); {
	case g.Parallel:
		r.fail(at, "remove 'parallel' from the group", "group %s is parallel, so %s would not wait until %s is promoted", g.Name, other, promoted)
	case disk >= 0:
		r.fail(at, "move this entry above it", "%s is promoted after %s, which needs a primary", promoted, g.Resources[disk].ID)
	case early >= 0:
		r.warn(at, "move this entry above it", "%s starts before %s is promoted, and stops after it is demoted", g.Resources[early].ID, promoted)
	}
}

// checkBesideConstraints checks that each group in g's "beside" list exists, has clones, and runs on all of g's
// nodes.
func (r *clusterReader) checkBesideConstraints(g *state.GroupConfig) {
	at := r.nodeAt["beside/"+string(g.Name)]
	for _, name := range g.Beside {
		switch o := r.cfg.Group(name); {
		case o == nil:
			r.fail(at, "list a group that has a resource with 'clone: true'", "group %s runs beside '%s', which is not defined under 'groups:'", g.Name, name)
		case o == g:
			r.fail(at, "take it out of the list; a group always requires its own clones to be healthy", "group %s runs beside itself", g.Name)
		case !slices.ContainsFunc(o.Resources, func(res state.ResourceConfig) bool { return res.Copies == state.Cloned }):
			r.fail(at, "write 'with: "+string(name)+"' instead to run on the same node, or make that group's resources clones",
				"group %s runs beside %s, which has no clones", g.Name, name)
		default:
			for _, n := range g.Nodes {
				if !slices.Contains(o.Nodes, n) {
					r.fail(at, "add it to the nodes of "+string(name)+", or remove that node from the nodes of "+string(g.Name),
						"group %s can run on %s, where %s has no clones", g.Name, n, name)
				}
			}
		}
	}
}

// checkMinStandbys checks a resource's min_standbys against the size of its group, and records a waiver of the default.
func (r *clusterReader) checkMinStandbys(g *state.GroupConfig, res *state.ResourceConfig) {
	at := r.nodeAt["id/"+string(res.ID)]
	isStated := slices.Contains(mappingKeys(at), "min_standbys")
	switch {
	case res.MinStandbys > 0 && res.MinStandbys >= len(g.Nodes):
		r.fail(at, "lower min_standbys, or list more nodes in the group",
			"min_standbys is %d, so group %s needs at least %d nodes", res.MinStandbys, g.Name, res.MinStandbys+1)
	case isStated && g.DefaultsToStandby(res):
		r.cfg.MayCommitAlone = append(r.cfg.MayCommitAlone, res.ID)
	case !isStated && len(g.Nodes) == 2 && res.IsSynchronousPostgreSQL():
		r.unsafe(at, "give this resource 'min_standbys: 1' for durability (commits wait until both nodes work again), or "+
			"'min_standbys: 0' for availability (commits continue on one node, and are lost if its disk fails)",
			"%s has two replicas, so the file must say what happens to commits while one of them is down", res.ID)
	}
}

// checkPoolsLast checks that a group pauses its connection pools before it stops anything, and resumes them only when
// everything has started.
func (r *clusterReader) checkPoolsLast(g *state.GroupConfig) {
	first := slices.IndexFunc(g.Resources, state.ResourceConfig.PausesClients)
	if first < 0 {
		return
	}
	pool := g.Resources[first].ID
	at := r.nodeAt["id/"+string(pool)]
	later := slices.IndexFunc(g.Resources[first:], func(res state.ResourceConfig) bool {
		return !res.PausesClients() && !res.IsCheck() && !res.RunsEverywhere()
	})
	switch {
	case g.Parallel:
		r.fail(at, "remove 'parallel' from the group", "group %s is parallel, so its resources would stop before %s has paused", g.Name, pool)
	case later >= 0:
		r.fail(at, "move this entry to the end of the list", "%s would stop before %s has paused", g.Resources[first+later].ID, pool)
	}
}
