package pacemaker

import (
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/picket-ha/picket/internal/importer/convert"
)

// Reasons why agents are not imported.
const (
	reasonDLM = "it requires DLM, which depends on Corosync. If only one node writes at a time, you do not need a " +
		"cluster file system: use ext4 or xfs as a 'filesystem' resource in the group that needs it"
	reasonMultiPrimary = "it accepts writes on several nodes at once, but picket supports only one primary. Run its systemd " +
		"unit with 'clone: true', and give its virtual IP a 'follow:' resource that selects one node (docs/how-to/replicated-agents.md)"
	reasonNodeAttribute = "not needed, because it only sets a node attribute for Pacemaker's rules"
	reasonDiskMonitor   = "it reported disk failures to Pacemaker, but picket detects a disk failure only when a resource " +
		"on the disk fails"
)

// unneededAgents maps the agents that no service depends on under picket to the reason for omitting them.
var unneededAgents = convert.ReasonsByKeyword(
	reasonNodeAttribute, `SysInfo HealthCPU HealthSMART HealthIOWait SystemHealth ifspeed attribute NodeUtilization drbd-attr`,
	"it tested HANA's shared file system, and had the primary fenced if that failed", "SAPHanaFilesystem",
	reasonDiskMonitor, "diskd storage-mon",
	"not needed, because it reports Pacemaker's state; use 'picket status' and 'picket events' instead", "ClusterMon",
	"not needed, because picket monitors the link state of every interface that has a virtual IP", "ethmonitor",
)

// unsupportedAgents maps the agents that picket cannot run to the reason.
var unsupportedAgents = convert.ReasonsByKeyword(
	reasonDLM, "controld dlm o2cb clvm clvmd lvmlockd cmirrord gfs_controld ocfs2",
	"it adds a node through pacemaker_remote. Install picket on that machine and add it as a regular node", "remote",
	"picket does not support multi-site tickets", "booth-site",
	reasonMultiPrimary, "galera rabbitmq-cluster",
)

// clusterFS lists the file system types that several nodes mount at once.
var clusterFS = []string{"gfs2", "gfs", "ocfs2"}

// nonServiceSuffixes lists the suffixes of systemd units that are not services.
var nonServiceSuffixes = []string{".socket", ".timer", ".mount", ".target", ".path"}

// exclusionReason returns the reason why a primitive cannot be imported, or "" if it can. If there is a reason,
// isLoss reports whether the omission loses a service.
func (r *resource) exclusionReason() (why string, isLoss bool) {
	switch {
	case r.class == "" && r.template != "":
		return "it uses the template " + printable(r.template) + ", which is not in the input. Import the complete configuration", true
	case r.isSystemdUnit() && slices.Contains(nonServiceSuffixes, path.Ext(r.agent)):
		return "it is the unit " + printable(r.agent) + ", but picket manages only service units. Add the corresponding " +
			"service instead", true
	case r.agent == "", !r.isSystemdUnit() && !slices.Contains([]string{"ocf", "lsb", "heartbeat"}, r.class):
		return "picket does not support the resource class '" + printable(r.class) + "'. Create a systemd unit for it and " +
			"add that to a group ('systemd: NAME.service')", true
	case r.class != "ocf": // a unit or a script may have the same name as an OCF agent
		return "", false
	case r.usesAgent("Filesystem") && slices.Contains(clusterFS, strings.ToLower(r.params.get("fstype"))),
		r.usesAgent("LVM-activate") && r.params.get("vg_access_mode") == "lvmlockd":
		return reasonDLM, true
	case r.isAddress() && !r.address().IsValid():
		return "it has no valid IP address. Add it manually, for example 'ip: 192.168.60.200/24' with an 'interface'", true
	case unneededAgents[r.agent] != "":
		return unneededAgents[r.agent], false
	}
	return unsupportedAgents[r.agent], true
}

// usesAgent reports whether the resource uses one of the given OCF agents.
func (r *resource) usesAgent(agents ...string) bool {
	return r.class == "ocf" && slices.Contains(agents, r.agent)
}

// supportsProvider reports whether a provider's agent can be imported faithfully. picket replaces some agents with its own
// code, which does not reproduce an agent of the same name from another provider.
func (r *resource) supportsProvider(provider string) bool {
	switch {
	case r.isDRBD():
		return provider == "linbit" || provider == "heartbeat"
	case r.isPing():
		return provider == "pacemaker" || provider == "heartbeat"
	case r.usesAgent("pgsql", "pgsqlms"):
		return provider == "heartbeat"
	}
	return r.class == "ocf"
}

func (r *resource) isSystemdUnit() bool {
	return r.class == "systemd" || r.class == "service" || r.class == "upstart"
}

func (r *resource) isAddress() bool {
	return r.usesAgent("IPaddr", "IPaddr2", "IPv6addr") && r.provider == "heartbeat"
}

// address returns the IP address of an address primitive, or the zero Addr if it cannot be parsed.
func (r *resource) address() netip.Addr {
	text, _, _ := strings.Cut(r.params.get("ip", "ipv6addr"), "/")
	a, err := netip.ParseAddr(strings.TrimSpace(text))
	if err != nil || a.Zone() != "" {
		return netip.Addr{}
	}
	return a.Unmap()
}

// isPing reports whether the resource pings hosts and stores the number of reachable ones in a node attribute.
func (r *resource) isPing() bool { return r.usesAgent("ping", "pingd") }

// isDRBD reports whether the resource uses the DRBD agent, whose promotion makes a replicated disk writable.
func (r *resource) isDRBD() bool { return r.usesAgent("drbd") }
