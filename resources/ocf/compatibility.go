package ocf

import (
	"slices"

	"github.com/picket-ha/picket/consensus/state"
)

// Metadata shows that an agent can promote, but not that it must, nor what else it depends on. Such agents are
// therefore listed by name.
var (
	// promoteOnlyAgents refuse to start, or serve no clients, unless one of their replicas is promoted.
	promoteOnlyAgents = []string{"heartbeat:conntrackd", "heartbeat:mariadb", "heartbeat:rabbitmq-server-ha",
		"suse:SAPHana", "heartbeat:SAPHana", "suse:SAPHanaController", "heartbeat:SAPHanaController", "ovn:ovndb-servers"}
	// dlmAgents depend on the kernel's distributed lock manager, which gets its membership from Corosync.
	dlmAgents = []string{"pacemaker:controld", "pacemaker:o2cb", "ocfs2:o2cb", "heartbeat:clvm", "lvm2:clvmd"}
	// datalessAgents are promotable, but their replicas store nothing that a promotion could erase.
	datalessAgents = []string{"pacemaker:Stateful", "heartbeat:Stateful", "heartbeat:conntrackd", "heartbeat:sg_persist", "heartbeat:mpathpersist",
		"heartbeat:SAPInstance"}
	// pacemakerOnlyAgents are components of Pacemaker itself.
	pacemakerOnlyAgents = []string{"pacemaker:remote", "pacemaker:ClusterMon", "heartbeat:ClusterMon"}
)

// storesData reports whether the replicas of a promotable agent may have data of their own.
func (a *Agent) storesData() bool {
	return !slices.Contains(datalessAgents, a.opt.Provider+":"+a.opt.Agent)
}

// switchoverLoss returns ReplicaStatus.Unreplicated for a primary. A switchover is known to lose nothing only if picket verifies it, or
// if no write is acknowledged without the replicas that may take over.
func (r *replica) switchoverLoss() string {
	isSynchronous := r.opt.Provider+":"+r.opt.Agent == "heartbeat:pgsql" &&
		slices.ContainsFunc(r.opt.Params, func(p state.Param) bool { return p.Name == "rep_mode" && p.Value == "sync" })
	if !r.storesData() || r.logReader() != nil || isSynchronous {
		return ""
	}
	return "any unreplicated writes"
}

// CopiesData reports whether a new replica of a promotable agent is known to receive all data automatically.
func CopiesData(o state.OCFResource) bool {
	name := o.Provider + ":" + o.Agent
	return name == "heartbeat:redis" || slices.Contains(datalessAgents, name)
}

// describeIncompatibility explains why an agent cannot work as configured and how to fix the configuration. It returns
// empty strings if no problem is known.
func describeIncompatibility(o state.OCFResource, promote bool) (why, fix string) {
	name := o.Provider + ":" + o.Agent
	replicates := func(p state.Param) bool { return p.Name == "rep_mode" && (p.Value == "sync" || p.Value == "async") }
	const addPromote = "add 'promote: true'"
	const orNative = addPromote + ", or replace the agent with 'postgresql: VERSION/CLUSTER', which loses no acknowledged writes"
	switch {
	case name == "linbit:drbd":
		return "relies on constraints in Pacemaker's configuration to fence its peer", "replace the agent with 'drbd: RESOURCE'"
	case name == "heartbeat:galera":
		return "promotes every node, but picket promotes only one",
			"run Galera's systemd unit with 'clone: true', and add a 'follow:' check that selects one node for the virtual IP"
	case slices.Contains(dlmAgents, name):
		return "requires Corosync's distributed lock manager (DLM)", "use the disk on one node at a time, with 'filesystem:' and ext4 or xfs"
	case slices.Contains(pacemakerOnlyAgents, name):
		return "is part of Pacemaker", "remove the resource"
	case promote:
	case name == "heartbeat:pgsql" && slices.ContainsFunc(o.Params, replicates):
		return "replicates with this rep_mode, so one replica must be promoted", orNative
	case name == "heartbeat:pgsqlms":
		return "works only as a promotable resource", orNative
	case slices.Contains(promoteOnlyAgents, name):
		return "works only as a promotable resource", addPromote
	}
	return "", ""
}

// untestedWarning returns a warning for a well-known promotable agent that picket's tests do not fully cover,
// and "" for any other agent.
func untestedWarning(o state.OCFResource) string {
	const warning = "has not been tested with picket"
	if o.Provider == "mssql" {
		return warning
	}
	switch o.Agent {
	case "SAPHana", "SAPHanaController":
		return warning + ", and HANA's srHook cannot reach picket, so a secondary that has just lost sync may be promoted"
	case "mysql":
		return "has been tested with MariaDB only"
	case "db2", "SAPInstance", "conntrackd", "rabbitmq-server-ha", "ovndb-servers", "sg_persist", "mpathpersist":
		return warning
	}
	return ""
}
