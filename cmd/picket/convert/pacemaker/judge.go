package pacemaker

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/convert"
)

// note is a finding about many resources in the same words.
type note struct {
	line      int
	what, why string
	ids       []string
}

// note adds a resource to the finding that something has no counterpart.
func (im *importer) note(line int, what, id, why string) {
	what = convert.Long(what, 120) // names of the text are in it
	for _, n := range im.notes {
		if n.what == what && n.why == why {
			if !slices.Contains(n.ids, id) {
				n.ids = append(n.ids, id)
			}
			return
		}
	}
	im.notes = append(im.notes, &note{line: line, what: what, why: why, ids: []string{id}})
}

// tellNotes makes the findings.
func (im *importer) tellNotes() {
	for _, n := range im.notes {
		var names []string
		for i, id := range n.ids {
			if i == 4 && len(n.ids) > 5 {
				names = append(names, "others")
				break
			}
			names = append(names, show(id))
		}
		im.dropped(n.line, "", "%s of %s: %s", n.what, convert.List(names), n.why)
	}
}

const (
	bookkeeping = "it is Pacemaker's own bookkeeping"
	healthy     = "picket does not count the health of nodes: an operator or a script can say 'picket node standby NODE'"
	cloned      = "each node of the group has one copy, and one at most is promoted"
	notedAnew   = "it is the state of a replication, which is found out anew"
)

// unusedProperties are properties of the cluster that become nothing, and why.
var unusedProperties = convert.Reasons(
	bookkeeping, `dc-version cluster-infrastructure last-lrm-refresh have-watchdog dc-deadtime election-timeout
		shutdown-escalation cluster-delay join-integration-timeout join-finalization-timeout transition-delay
		cluster-recheck-interval load-threshold batch-limit node-action-limit migration-limit pe-error-series-max
		pe-warn-series-max pe-input-series-max node-pending-timeout transition-idle-timeout crmd-transition-delay
		crmd-integration-timeout crmd-finalization-timeout expected-quorum-votes stop-orphan-resources
		stop-orphan-actions stop-removed-resources cancel-removed-actions remove-after-stop enable-startup-probes`,
	healthy, "node-health-strategy node-health-base node-health-green node-health-yellow node-health-red",
	"root may change the cluster, and the Unix group 'picket' may read its state", "enable-acl",
	"picket counts groups, not their weight: 'max_groups' of a node", "placement-strategy",
	"a fence is always off, read back, and on again", "fencing-action",
	"a fence device has a time of its own, and is tried again for ever", "fencing-timeout",
	"a fence is tried again for ever, with growing pauses", "fencing-max-attempts",
	"a node that learns that it was fenced stops, and resets itself where it cannot", "fencing-reaction fence-reaction",
	"picket never fences without a majority", "fence-remote-without-quorum",
	"nodes are fenced at the same time where that is needed", "concurrent-fencing",
	"nodes do not race to fence each other: the cluster decides who fences whom", "priority-fencing-delay",
	"a start that fails is tried on the next node", "start-failure-is-fatal",
	"a group whose node shuts down moves; 'nodes: [NODE]' keeps it there", "shutdown-lock",
	"see shutdown-lock", "shutdown-lock-limit",
)

// unusedMeta are meta attributes of resources that become nothing, and why.
var unusedMeta = convert.Reasons(
	"where not all groups can run, picket does not choose by weight; 'max_groups' of a node limits their number",
	"priority",
	"a resource that fails takes its group along, unless it has 'on_fail: ignore'", "critical",
	"nothing is started without the proof that no other node has it", "requires",
	"it is about unfencing", "provides",
	"what runs on a node that does not own it is stopped there", "multiple-active",
	"a move is a stop and a start: picket does not migrate virtual machines alive", "allow-migrate",
	cloned, `interleave notify clone-max clone-node-max clone-min globally-unique promoted-max promoted-node-max
		master-max master-node-max`,
	healthy, "allow-unhealthy-nodes",
	"picket reaches machines that run picket only: install it on the guest as a node, or leave it alone", "remote-node",
	"see remote-node", "remote-addr remote-port remote-connect-timeout",
	"it is about containers", "container-attribute-target",
)

// usedMeta are those that become something.
var usedMeta = []string{
	"target-role", "is-managed", "maintenance", "resource-stickiness", "migration-threshold", "failure-timeout",
	"ordered", "collocated", "colocated", "promotable",
}

// judge notes what was unsafe in the cluster as a whole, and what becomes of its settings.
func (im *importer) judge() {
	im.addFences()
	im.judgeFencing()
	im.judgeQuorum()
	for _, p := range im.cib.properties {
		im.judgeProperty(p)
	}
	for _, r := range im.cib.resources {
		im.judgeMeta(r)
	}
	for _, p := range im.cib.rscDefaults {
		switch {
		case slices.Contains(usedMeta, p.name):
		case unusedMeta[p.name] != "":
			im.note(p.line, show(p.name), "all resources", unusedMeta[p.name])
		default:
			im.note(p.line, show(p.name), "all resources", "no such default is known here")
		}
	}
	for _, p := range im.cib.opDefaults {
		if p.name != "timeout" {
			im.note(p.line, show(p.name), "all operations", "picket has no such default")
		}
	}
	im.judgeRest()
	im.tellNotes()
}

// judgeRest reads the parts of the configuration beside resources and constraints.
func (im *importer) judgeRest() {
	im.alerts = im.alertItems()
	var tags []string
	for t := range im.cib.tags {
		tags = append(tags, show(t))
	}
	slices.Sort(tags)
	if len(tags) > 0 {
		im.dropped(0, "", "the tags %s: constraints by them count for each of their resources", convert.List(tags))
	}
	if len(im.units) == 0 {
		im.lost(0, "give the whole output of 'cibadmin -Q', or add groups to the cluster file",
			"there is no group, so that picket would run nothing: the text has no resource that it can run, or is a part only")
	}
}

func (im *importer) judgeMeta(r *resource) {
	for _, m := range r.meta {
		switch {
		case slices.Contains(usedMeta, m.name), r.kind == "template", r.kind == "bundle":
		case unusedMeta[m.name] == cloned:
			im.note(m.line, "the number and order of instances", r.id, cloned)
		case unusedMeta[m.name] != "":
			im.note(m.line, show(m.name), r.id, unusedMeta[m.name])
		default:
			im.note(m.line, show(m.name), r.id, "no such attribute is known here")
		}
	}
	if len(r.utilization) > 0 {
		im.note(r.line, "utilization", r.id, "picket counts groups, not their weight")
	}
	for _, m := range r.members {
		im.judgeMeta(m)
	}
}

func (im *importer) judgeFencing() {
	risk := "both nodes could run the same service"
	for _, u := range im.units {
		if slices.ContainsFunc(u.members, func(r *resource) bool {
			return r.is("Filesystem", "LVM", "LVM-activate") || r.isDRBD()
		}) {
			risk = "both nodes could write to the same disk, which destroys it"
		}
	}
	p := im.cib.properties
	line := func(name string) int {
		i := slices.IndexFunc(p, func(x nv) bool { return x.name == name })
		if i < 0 {
			return 0
		}
		return p[i].line
	}
	none := 0
	for _, n := range im.nodes {
		if len(n.fence) == 0 && !n.watchdog {
			none++
		}
	}
	switch {
	case no(p.get("fencing-enabled")):
		im.unsafe(line("fencing-enabled"), "",
			"stonith-enabled=false: a node that was silent counted as dead, whether it was or not; %s", risk)
	case len(im.devices) == 0 && none > 0 && len(p) > 0: // else it is a part of a configuration
		im.unsafe(0, "",
			"fencing is on, and there is no fence device: "+
				"after the loss of a node nothing was taken over, or somebody had to switch fencing off")
	}
	if no(p.get("startup-fencing")) {
		im.unsafe(line("startup-fencing"), "",
			"startup-fencing=false: nodes that were never seen counted as dead; %s", risk)
	}
	im.Unfenced("", none, len(im.nodes))
}

func (im *importer) judgeQuorum() {
	switch p := strings.ToLower(im.cib.properties.get("no-quorum-policy")); p {
	case "ignore":
		im.unsafe(0, "",
			"no-quorum-policy=ignore: each part of a cluster that was cut in two went on as if it were the only one; "+
				"picket stops what has no majority")
	case "freeze", "demote":
		im.mapped(0, "", "no-quorum-policy=%s: in picket a node without a majority stops what it runs", p)
	}
	if len(im.nodes) > 2 {
		return
	}
	if im.cib.quorum.get("device") == "" && len(im.nodes) == 2 {
		im.unsafe(0, "",
			"two nodes and no third vote: "+
				"with Corosync's two_node each of them is a majority, and when the links are cut both try to fence the other")
	}
	im.Witness("", " (where you have a machine for qnetd, take that)")
}

func (im *importer) judgeProperty(p nv) {
	switch {
	case slices.Contains([]string{
		"fencing-enabled", "no-quorum-policy", "startup-fencing", "symmetric-cluster", "default-resource-stickiness",
		"fencing-watchdog-timeout", "maintenance-mode", "stop-all-resources", "is-managed-default", "default-action-timeout",
	}, p.name):
	case p.name == "cluster-name":
		im.mapped(p.line, "give the same name to picket init --cluster",
			"cluster-name becomes 'cluster: %s'", im.clusterName())
	case agentsNote.MatchString(p.name):
		im.note(p.line, "what agents have noted", "the cluster", notedAnew)
	case unusedProperties[p.name] == bookkeeping:
		im.note(p.line, show(p.name), "the cluster", bookkeeping)
	case unusedProperties[p.name] != "":
		im.dropped(p.line, "", "%s: %s", p.name, unusedProperties[p.name])
	default:
		im.dropped(p.line, "",
			"%s is no property of Pacemaker that is known here: nothing was made of it", show(p.name))
	}
}
