package pacemaker

import (
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/convert"
)

// Reasons why agents are not used.
const (
	needsDLM = "it needs DLM, which takes its members from Corosync. What has one writer needs no cluster file system: " +
		"make it ext4 or xfs, and a 'filesystem' of the group that uses it"
	manyPrimaries = "several nodes take writes at once, and picket has one primary. " +
		"Run its unit of systemd with 'clone: true', and give its address a 'follow:' that names one node (docs/replicas.md)"
	tellsPacemaker = "it only sets an attribute of the node, for Pacemaker's rules"
	watchesDisk    = "it told Pacemaker of a disk that fails, and picket sees that only when a resource on it fails"
)

// needlessAgents are agents without which everything else runs, and why.
var needlessAgents = convert.Reasons(
	tellsPacemaker, `SysInfo HealthCPU HealthSMART HealthIOWait SystemHealth ifspeed attribute NodeUtilization drbd-attr
		SAPHanaFilesystem`,
	watchesDisk, "diskd storage-mon",
	"it shows or mails the state of Pacemaker: 'picket status' and 'picket events' tell picket's", "ClusterMon",
	"picket watches the carrier of the NIC of every service address itself", "ethmonitor",
)

// unusedAgents are agents that picket cannot run, and why.
var unusedAgents = convert.Reasons(
	needsDLM, "controld dlm o2cb clvm clvmd lvmlockd cmirrord gfs_controld ocfs2",
	"it makes a machine a node by pacemaker_remote: install picket on it as a node of its own", "remote",
	"picket knows no tickets between clusters", "booth-site",
	manyPrimaries, "galera rabbitmq-cluster",
)

// clusterFS are file systems that several nodes mount at once.
var clusterFS = []string{"gfs2", "gfs", "ocfs2"}

// otherUnits are the endings of units of systemd that are no services.
var otherUnits = []string{".socket", ".timer", ".mount", ".target", ".path"}

// unusedWhy is the reason why a primitive becomes nothing, "" if it becomes something, and whether it is missed.
func (r *resource) unusedWhy() (why string, missed bool) {
	switch {
	case r.class == "" && r.template != "":
		return "it is made of the template " + show(r.template) + ", which is not in the text. Give the whole configuration", true
	case r.isUnit() && slices.Contains(otherUnits, path.Ext(r.agent)):
		return "it is the unit " + show(r.agent) + ", and picket runs services only. Name the service behind it", true
	case r.agent == "", !r.isUnit() && !slices.Contains([]string{"ocf", "lsb", "heartbeat"}, r.class):
		return "picket does not run the class '" + show(r.class) + "'. " +
			"Make it a unit of systemd, and that a resource of the group ('systemd: NAME.service')", true
	case r.class != "ocf": // a unit or a script may be called as an agent is
		return "", false
	case r.is("Filesystem") && slices.Contains(clusterFS, strings.ToLower(r.params.get("fstype"))),
		r.is("LVM-activate") && r.params.get("vg_access_mode") == "lvmlockd":
		return needsDLM, true
	case r.isAddress() && !r.address().IsValid():
		return "it has no address that can be read. Add it by hand: 'ip: 192.168.60.200/24', with its 'interface'", true
	case needlessAgents[r.agent] != "":
		return needlessAgents[r.agent], false
	}
	return unusedAgents[r.agent], true
}

// is reports whether it is one of these agents of OCF.
func (r *resource) is(agents ...string) bool {
	return r.class == "ocf" && slices.Contains(agents, r.agent)
}

func (r *resource) isUnit() bool {
	return r.class == "systemd" || r.class == "service" || r.class == "upstart"
}

func (r *resource) isAddress() bool {
	return r.is("IPaddr", "IPaddr2", "IPv6addr") && r.provider == "heartbeat"
}

// address is that of such a primitive; it is not valid if it cannot be read.
func (r *resource) address() netip.Addr {
	text, _, _ := strings.Cut(r.params.get("ip", "ipv6addr"), "/")
	a, err := netip.ParseAddr(strings.TrimSpace(text))
	if err != nil || a.Zone() != "" {
		return netip.Addr{}
	}
	return a.Unmap()
}

// isPing reports whether it pings hosts, and counts them in an attribute of the node.
func (r *resource) isPing() bool { return r.is("ping", "pingd") }

// isDRBD reports whether its promotion makes a replicated disk writable.
func (r *resource) isDRBD() bool { return r.is("drbd") }
