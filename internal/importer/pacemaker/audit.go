package pacemaker

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/importer/convert"
)

// Reasons that apply to several settings.
const (
	reasonInternal         = "this setting controls Pacemaker's internal operation"
	reasonNodeHealth       = "picket has no node health scores; an operator or a script can run 'picket node standby NODE' instead"
	reasonOneInstance      = "picket runs one instance on each node of the group, and promotes at most one"
	reasonReplicationState = "this is replication state recorded by a resource agent, and it is determined again at run time"
	reasonUtilization      = "picket does not place groups by utilization; set 'max_groups' on a node to limit its number of groups"
	reasonFenceDelay       = "picket needs no fencing delays, because the cluster decides which node fences which"
	reasonRemoteNodes      = "picket manages only machines that run picket; install it on the guest and add the guest as a node"
)

// droppedProperties maps the cluster properties that have no equivalent to the reason.
var droppedProperties = convert.ReasonsByKeyword(
	reasonInternal, `dc-version cluster-infrastructure last-lrm-refresh have-watchdog dc-deadtime election-timeout
		shutdown-escalation cluster-delay join-integration-timeout join-finalization-timeout transition-delay
		cluster-recheck-interval load-threshold batch-limit node-action-limit migration-limit pe-error-series-max
		pe-warn-series-max pe-input-series-max node-pending-timeout transition-idle-timeout crmd-transition-delay
		crmd-integration-timeout crmd-finalization-timeout expected-quorum-votes stop-orphan-resources
		stop-orphan-actions stop-removed-resources cancel-removed-actions remove-after-stop enable-startup-probes`,
	reasonNodeHealth, "node-health-strategy node-health-base node-health-green node-health-yellow node-health-red",
	reasonACLs, "enable-acl",
	reasonUtilization, "placement-strategy",
	"picket always powers a node off, verifies the power state, and then powers it on again", "fencing-action",
	"each fence device has its own 'timeout', and picket retries until fencing succeeds", "fencing-timeout",
	"picket retries fencing indefinitely, with increasing delays", "fencing-max-attempts",
	"a node that learns that it was fenced stops its resources, and resets itself if it cannot", "fencing-reaction fence-reaction",
	"picket never fences without quorum", "fence-remote-without-quorum",
	"picket fences several nodes concurrently when necessary", "concurrent-fencing",
	reasonFenceDelay, "priority-fencing-delay",
	"after a failed start, picket tries the next node", "start-failure-is-fatal",
	"picket moves a group when its node shuts down; set 'nodes: [NODE]' to keep it on one node", "shutdown-lock shutdown-lock-limit",
)

const reasonACLs = "picket has no ACLs: root can change the cluster, and the Unix group 'picket' can read its state " +
	"(see 'group' in node.yaml)"

// droppedMeta maps the meta attributes that have no equivalent to the reason.
var droppedMeta = convert.ReasonsByKeyword(
	"picket has no priorities for choosing among groups when not all of them can run", "priority",
	"a failed resource affects its whole group unless it has 'on_fail: ignore'", "critical",
	"picket starts a resource only when it has confirmed that no other node runs it", "requires",
	"picket does not support unfencing", "provides",
	"picket stops a resource that it finds running on a node other than the active node", "multiple-active",
	"picket moves a group by stopping and starting it, and does not support live migration", "allow-migrate",
	"picket always notifies a promotable OCF agent, and no other resource", "notify",
	"a group waits only for the instance of a clone on its own node", "interleave clone-min",
	reasonOneInstance, `clone-max clone-node-max globally-unique promoted-max promoted-node-max
		master-max master-node-max`,
	reasonNodeHealth, "allow-unhealthy-nodes",
	reasonRemoteNodes, "remote-node remote-addr remote-port remote-connect-timeout",
	"picket does not support bundles", "container-attribute-target",
)

// audit converts the fence devices and alerts. It reports what was unsafe in the cluster as a whole, and the
// settings that are known to have no equivalent.
func (im *importer) audit() {
	im.addFenceDevices()
	im.convertDiskFencing()
	im.auditFencing()
	im.auditQuorum()
	im.reportClusterName()
	for _, p := range im.cib.properties {
		if agentStateAttr.MatchString(p.name) {
			im.reportUnusedAsDropped(pairs{p}, reasonReplicationState)
		}
	}
	im.reportListedAsDropped(im.cib.properties, droppedProperties)
	im.reportListedAsDropped(im.cib.rscDefaults, droppedMeta)
	for _, r := range im.cib.resources {
		im.auditMeta(r)
	}
	im.convertAlertsAndReportRest()
}

// reportListedAsDropped reports each setting in list that has an entry in reasons.
func (im *importer) reportListedAsDropped(list pairs, reasons map[string]string) {
	for _, p := range list {
		if why := reasons[p.name]; why != "" {
			im.reportUnusedAsDropped(pairs{p}, why)
		}
	}
}

// convertAlertsAndReportRest converts the alerts, reports the tags, and reports a result that has no groups.
func (im *importer) convertAlertsAndReportRest() {
	im.alerts = im.convertAlerts()
	var tags []string
	for t := range im.cib.tags {
		tags = append(tags, printable(t))
	}
	slices.Sort(tags)
	if len(tags) > 0 {
		im.noteDropped(0, "", "picket has no tags, so constraints on %s were applied to each tagged resource", display.And(tags))
	}
	if len(im.units) == 0 {
		im.noteLost(0, "import the complete output of 'cibadmin -Q', or add groups to the cluster configuration",
			"the cluster configuration has no groups, because the input is incomplete or has no resource that picket can run")
	}
}

func (im *importer) auditMeta(r *resource) {
	im.reportListedAsDropped(r.meta, droppedMeta)
	im.reportUnusedAsDropped(r.utilization, reasonUtilization)
	for _, m := range r.members {
		im.auditMeta(m)
	}
}

func (im *importer) auditFencing() {
	risk := "both nodes could run the same service"
	for _, u := range im.units {
		if slices.ContainsFunc(u.members, func(r *resource) bool {
			return r.usesAgent("Filesystem", "LVM", "LVM-activate") || r.isDRBD()
		}) {
			risk = "both nodes could write to the same disk and corrupt it"
		}
	}
	p := im.cib.properties
	line := func(name string) int {
		i := slices.IndexFunc(p, func(x nameValue) bool { return x.name == name })
		if i < 0 {
			return 0
		}
		return p[i].line
	}
	unfenced := 0
	for _, n := range im.nodes {
		if len(n.fenceDevices) == 0 && !n.watchdog {
			unfenced++
		}
	}
	switch {
	case isFalse(p.takeIf(isBoolean, "fencing-enabled")):
		im.noteUnsafe(line("fencing-enabled"), "",
			"with stonith-enabled=false, an unreachable node was assumed to be down; %s", risk)
		im.convertUnfencedDRBD(line("fencing-enabled"))
	case len(im.fenceResources) == 0 && unfenced > 0 && len(p) > 0:
		// without any properties, the input is probably only part of a configuration
		im.noteUnsafe(0, "",
			"fencing is enabled but there is no fence device, so nothing failed over after a node failure unless an "+
				"operator disabled fencing")
	}
	if isFalse(p.takeIf(isBoolean, "startup-fencing")) {
		im.noteUnsafe(line("startup-fencing"), "",
			"with startup-fencing=false, a node that had not been seen since startup was assumed to be down; %s", risk)
	}
	if im.needsFencing() {
		im.NoteUnfencedNodes("", unfenced, len(im.nodes))
	}
}

func (im *importer) auditQuorum() {
	supported := oneOf("stop", "ignore", "freeze", "demote", "fence", "suicide")
	switch p := strings.ToLower(im.cib.properties.takeIf(supported, "no-quorum-policy")); p {
	case "ignore":
		im.noteUnsafe(0, "",
			"with no-quorum-policy=ignore, every partition of a split cluster kept running resources (split brain); "+
				"picket stops resources on nodes without quorum, unless their group has 'on_quorum_loss: keep'")
	case "freeze", "demote", "fence", "suicide":
		im.noteMapped(0, "", "no-quorum-policy=%s is not available: in picket, a node without quorum stops its resources, "+
			"unless their group has 'on_quorum_loss: keep'", p)
	}
	if len(im.nodes) > 2 {
		return
	}
	if !im.cib.quorumDevice && len(im.nodes) == 2 {
		im.noteUnsafe(0, "",
			"the cluster has two nodes and no tie-breaker: with Corosync's two_node option both nodes keep quorum when "+
				"the links fail, and each tries to fence the other")
	}
	im.NoteMissingWitness("", " (you can reuse a qnetd host if you have one)")
}

func (im *importer) reportClusterName() {
	names := slices.Concat(im.cib.properties, im.cib.cluster.renamed("name", "cluster-name"))
	if name := names.take("cluster-name"); name != "" {
		im.noteMapped(names.effective("cluster-name")[0].line, "pass the same name to 'picket init --cluster'",
			"the cluster name %s becomes 'cluster: %s'", printable(name), im.clusterName())
	}
}

// convertUnfencedDRBD gives 'proof: replication' to the groups on DRBD that failed over with fencing switched off, and whose nodes have no
// fence device. The fence devices must have been converted.
func (im *importer) convertUnfencedDRBD(line int) {
	for _, u := range im.units {
		nodes := im.preferredNodes(u)
		isFenced := slices.ContainsFunc(nodes, func(n *node) bool { return len(n.fenceDevices) > 0 || n.watchdog })
		if isFenced || len(nodes) != 2 || im.isParallel(u) {
			continue
		}
		u.reliesOnDRBD = convert.DRBDCanProtect(u.resources())
		im.NoteUnfencedDRBD("", line, u.name, u.resources())
	}
}
