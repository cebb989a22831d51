package config

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// The values of a group's "proof" key.
const (
	proofExpiry      = "expiry"
	proofReplication = "replication"
)

// readProof reads a group's "proof" key, which allows failover without fencing. It only records the key's
// value and position; applyExpiryProof applies the setting later.
func (r *clusterReader) readProof(subject string, g ids.Group, f field) {
	s, ok := r.readText(f, "proof of "+subject, proofExpiry+" or "+proofReplication)
	if ok && s != proofExpiry && s != proofReplication {
		r.fail(f.val, "write 'proof: expiry' or 'proof: replication', or remove the line to require fencing before failover",
			"proof of %s is '%s', but the only valid values are expiry and replication", subject, clip(s))
		return
	}
	r.astNodes["proof/"+string(g)] = f.key
	if r.proofs == nil {
		r.proofs = map[ids.Group]string{}
	}
	r.proofs[g] = s
}

// applyExpiryProof sets the lifetime of the virtual IPs and disk reservations in groups that have a "proof" key.
// It marks the groups' other resources as able to run on two nodes at once, and rejects those that must never
// do so.
func (r *clusterReader) applyExpiryProof() {
	for i := range r.cfg.Groups {
		g := &r.cfg.Groups[i]
		at := r.astNodes["proof/"+string(g.Name)]
		if at == nil {
			r.warnOfDeadlineWithoutProof(g.Name)
		}
		if at == nil || r.rejectProofWithoutPrimary(g) || !g.Proof().NeedsFencing() { // A group that has only clones needs no proof.
			continue
		}
		protected, disks := describeProtectedStorage(g), reservedDevices(g)
		var overlapping, stateful []string
		expiring := 0
		g.Resources = slices.Clone(g.Resources)
		for j := range g.Resources {
			res := &g.Resources[j]
			switch {
			case res.RunsEverywhere(), res.IsCheck(), res.PausesClients():
			case res.Copies == state.Promoted:
				r.applyReplicationProof(g, res)
			case res.IP != nil:
				ip := *res.IP
				ip.Lifetime = r.cfg.Timing.AddressLifetime()
				res.IP, expiring = &ip, expiring+1
			case res.Filesystem != nil && res.Filesystem.Reserve:
				fs := *res.Filesystem
				fs.ReserveLife = r.cfg.Timing.AddressLifetime()
				res.Filesystem, expiring = &fs, expiring+1
			case len(disks) > 0 && r.coverByDisks(g, j, disks), r.coverByDRBD(g, j):
				expiring++
			case res.IsStorage() || usesDiskDirectly(res) || protected == "" && storesData(res):
				r.failUnsafeOverlap(g.Name, res)
			default:
				res.Twice = true
				if storesData(res) {
					stateful = append(stateful, string(res.ID))
				}
				overlapping = append(overlapping, string(res.ID))
			}
		}
		coverage := r.applyServiceDeadline(g) + describeStackLimits(g)
		switch overlap := describeOverlap(overlapping, stateful, protected) + coverage; {
		case slices.ContainsFunc(g.Resources, state.ResourceConfig.IsReplicatedDisk):
			r.warn(at, "see docs/how-to/drbd.md",
				"group %s has 'proof: replication', so after a failover the old primary may still serve outdated reads, and "+
					"resets itself to discard its suspended writes%s", g.Name, overlap)
		case r.proofs[g.Name] == proofReplication && r.coversServices(g.Name):
			r.warn(at, "see docs/how-to/postgresql-without-fencing.md",
				"group %s has 'proof: replication', so a failover can lose commits that do not wait for a standby%s", g.Name, overlap)
		case r.proofs[g.Name] == proofReplication:
			r.warn(at, "see docs/how-to/postgresql-without-fencing.md",
				"group %s has 'proof: replication', so after a failover the old primary may still serve outdated reads, and "+
					"commits that do not wait for a standby%s", g.Name, overlap)
		case expiring == 0:
			r.fail(at, "remove the line, or add the virtual IP that clients use",
				"group %s has 'proof: expiry', but no virtual IP that could expire", g.Name)
			continue
		default:
			r.warn(at, "",
				"group %s has 'proof: expiry', so a paused virtual machine keeps the group's virtual IPs for up to %s after it resumes%s",
				g.Name, r.cfg.Timing.AddressLifetime(), overlap)
		}
		if i := slices.IndexFunc(g.Resources, func(res state.ResourceConfig) bool { return res.IP != nil && !res.AnnouncedWithARP() }); i >= 0 {
			r.warn(at, "", "duplicate address detection is unavailable with 'announce: %s', so nothing detects a failed node of group %s "+
				"whose kernel hangs and keeps %s", g.Resources[i].IP.Announce, g.Name, g.Resources[i].IP.Prefix.Addr())
		}
		if g.OnStopFail != "" && g.Proof().NeedsOnlyTime() {
			r.warn(at, "remove 'on_stop_fail', or remove 'proof' and configure fencing",
				"group %s has 'proof: expiry', so it fails over after a failed stop in spite of 'on_stop_fail: %s'", g.Name, g.OnStopFail)
		}
		r.warnIfLeaseOutlastsVIPs(g.Name)
	}
}

// warnIfLeaseOutlastsVIPs warns if the file sets a long lease, because that does not extend the lifetime of
// the group's expiring virtual IPs.
func (r *clusterReader) warnIfLeaseOutlastsVIPs(g ids.Group) {
	t := r.cfg.Timing
	if at := r.timingASTNodes["lease"]; at != nil && t.Lease > 2*t.AddressLifetime() {
		r.warn(at, "to keep them longer, increase 'grant_latency' under 'timing', which delays failover by the same amount",
			"the lease is %s, but without quorum the virtual IPs of group %s expire within %s", t.Lease, g, t.AddressLifetime())
	}
}

// failUnsafeOverlap records an error for a resource that must never run on two nodes but is in a group with
// a "proof" key.
func (r *clusterReader) failUnsafeOverlap(g ids.Group, res *state.ResourceConfig) {
	fix := "move it to a group without 'proof', which fails over only after fencing"
	if res.Filesystem != nil && !strings.Contains(res.Filesystem.Device, ":/") {
		fix = "add 'reserve: true' if its disk supports persistent reservations (SCSI, NVMe), or " + fix
	}
	if res.Kind() == state.VolumeGroupKind || res.OCF != nil && programNameHasPrefix(res, []string{"lvm", "iscsi"}) {
		fix = "use 'disk' and 'lvm' entries as in docs/how-to/shared-storage.md, or " + fix
	}
	r.fail(r.astNodes["id/"+string(res.ID)], fix,
		"group %s has 'proof: %s', but %s stores data that would be destroyed if it ran on two nodes", g, r.proofs[g], res.ID)
}

// describeProtectedStorage names the storage of g to which a former active node cannot write, or returns "" if there is none.
func describeProtectedStorage(g *state.GroupConfig) string {
	switch {
	case slices.ContainsFunc(g.Resources, state.ResourceConfig.ReservesDisk):
		return "the group's reserved file system"
	case slices.ContainsFunc(g.Resources, isDRBD):
		return "the group's DRBD devices"
	}
	return ""
}

// describeOverlap returns the part of a warning that lists the resources that may briefly run on two nodes, and
// the restriction that they must obey. stateful is the subset that stores data, and protected is the result of
// describeProtectedStorage.
func describeOverlap(overlapping, stateful []string, protected string) string {
	if len(overlapping) == 0 {
		return ""
	}
	list := func(l []string) string { return clip(strings.Join(l, ", ")) }
	restriction := "must not write to shared storage"
	if protected != "" {
		restriction = "must not write to shared storage other than " + protected
	}
	if len(stateful) > 0 {
		restriction = "all data of " + list(stateful) + " must be stored on " + protected
	}
	return fmt.Sprintf("; %s may briefly run on two nodes at once, and %s", list(overlapping), restriction)
}

// directDiskPrograms are name prefixes of programs that use disks, addresses or virtual machines directly. A
// reservation on the group's file system does not prevent the previous active node from using those.
var directDiskPrograms = []string{
	"filesystem", "lvm", "zfs", "drbd", "mdraid", "raid", "iscsi", "scst", "tgt", "virtualdomain", "libvirt", "qemu", "vdo",
}

// statefulPrograms are prefixes of the unit, script and agent names of programs that store data.
var statefulPrograms = []string{
	"postgres", "pgsql", "mysql", "mariadb", "galera", "oracle", "oralsnr", "db2", "sybase", "informix", "sap", "mongod",
	"redis", "valkey", "etcd", "consul", "influx", "clickhouse", "elasticsearch", "opensearch", "cassandra", "couchdb", "neo4j",
	"rabbitmq", "kafka", "zookeeper", "minio", "slapd", "openldap", "nfs", "exportfs", "samba", "smb", "dovecot", "cyrus",
	"postfix", "exim", "gitlab", "prometheus", "victoria",
}

// storesData reports whether a resource is known to write persistent data.
func storesData(r *state.ResourceConfig) bool {
	return r.IsStorage() || usesDiskDirectly(r) || programNameHasPrefix(r, statefulPrograms)
}

// usesDiskDirectly reports whether a resource is known to use a device of its own or to be one of
// directDiskPrograms.
func usesDiskDirectly(r *state.ResourceConfig) bool {
	return r.Device() != "" || programNameHasPrefix(r, directDiskPrograms)
}

// programNameHasPrefix reports whether the name of a resource's unit, script or agent starts with one of the
// lowercase prefixes, ignoring case.
func programNameHasPrefix(r *state.ResourceConfig, prefixes []string) bool {
	name := ""
	switch {
	case r.Systemd != nil:
		name = r.Systemd.Unit
	case r.Script != nil:
		name = path.Base(r.Script.Path)
	case r.OCF != nil:
		name = r.OCF.Agent
	}
	name = strings.ToLower(name)
	return slices.ContainsFunc(prefixes, func(s string) bool { return strings.HasPrefix(name, s) })
}
