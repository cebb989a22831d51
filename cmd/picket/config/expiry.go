package config

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// proofExpiry is the value of a group's key 'proof'.
const proofExpiry = "expiry"

// readProof reads what allows a takeover of a group beside the proven death of its owner.
func (r *clusterReader) readProof(subject string, g ids.Group, f field) {
	s, ok := r.readText(f, "proof of "+subject, proofExpiry)
	if ok && s != proofExpiry {
		r.fail(f.val, "write 'proof: expiry', or remove the line to require fencing before failover",
			"proof of %s is '%s', but the only valid value is expiry", subject, clip(s))
		return
	}
	r.astNodes["proof/"+string(g)] = f.key
}

// applyExpiry gives the addresses and reservations of groups with 'proof: expiry' their lifetime, and refuses resources
// that must never run twice.
func (r *clusterReader) applyExpiry() {
	for i := range r.cfg.Groups {
		g := &r.cfg.Groups[i]
		at := r.astNodes["proof/"+string(g.Name)]
		if _, expires := g.ExpiresAfter(); at == nil || expires { // clones alone need no proof
			continue
		}
		reserved := slices.ContainsFunc(g.Resources, func(res state.ResourceConfig) bool {
			return res.Filesystem != nil && res.Filesystem.Reserve
		})
		var overlapping, stateful []string
		expiring := 0
		g.Resources = slices.Clone(g.Resources)
		for j := range g.Resources {
			res := &g.Resources[j]
			switch {
			case res.RunsEverywhere():
			case res.Copies == state.Promoted:
				r.fail(at, "remove the line, because the old primary must be fenced",
					"group %s has 'proof: expiry', but %s must never be a primary on two nodes", g.Name, res.ID)
			case res.IP != nil:
				ip := *res.IP
				ip.Lifetime = r.cfg.Timing.AddressLifetime()
				res.IP, expiring = &ip, expiring+1
			case res.Filesystem != nil && res.Filesystem.Reserve:
				fs := *res.Filesystem
				fs.ReserveLife = r.cfg.Timing.AddressLifetime()
				res.Filesystem, expiring = &fs, expiring+1
			case res.Filesystem != nil || usesDiskDirectly(res) || !reserved && storesData(res):
				r.failUnsafeOverlap(g.Name, res)
			default:
				res.Twice = true
				if storesData(res) {
					stateful = append(stateful, string(res.ID))
				}
				overlapping = append(overlapping, string(res.ID))
			}
		}
		if expiring == 0 {
			r.fail(at, "remove the line, or add the virtual IP that clients use",
				"group %s has 'proof: expiry', but no virtual IP that could expire", g.Name)
			continue
		}
		r.warn(at, "",
			"group %s has 'proof: expiry', so a paused virtual machine keeps the group's virtual IPs for up to %s after it resumes%s",
			g.Name, r.cfg.Timing.AddressLifetime(), describeOverlap(overlapping, stateful, reserved))
		r.warnLeaseOutlastsAddresses(g.Name)
	}
}

// warnLeaseOutlastsAddresses says that a long lease does not keep addresses that expire.
func (r *clusterReader) warnLeaseOutlastsAddresses(g ids.Group) {
	t := r.cfg.Timing
	if at := r.timingASTNodes["lease"]; at != nil && t.Lease > 2*t.AddressLifetime() {
		r.warn(at, "to keep them longer, increase 'grant_latency' under 'timing', which delays failover by the same amount",
			"the lease is %s, but without quorum the virtual IPs of group %s expire after %s", t.Lease, g, t.AddressLifetime())
	}
}

// failUnsafeOverlap refuses a resource that two nodes must never have.
func (r *clusterReader) failUnsafeOverlap(g ids.Group, res *state.ResourceConfig) {
	fix := "move it to a group without 'proof', which fails over only after fencing"
	if res.Filesystem != nil && !strings.Contains(res.Filesystem.Device, ":/") {
		fix = "add 'reserve: true' if its disk supports persistent reservations (SCSI, NVMe), or " + fix
	}
	r.fail(r.astNodes["id/"+string(res.ID)], fix,
		"group %s has 'proof: expiry', but %s stores data that would be destroyed if it ran on two nodes", g, res.ID)
}

// describeOverlap says what the group's services may not do while two nodes run them.
func describeOverlap(overlapping, stateful []string, reserved bool) string {
	if len(overlapping) == 0 {
		return ""
	}
	list := func(l []string) string { return clip(strings.Join(l, ", ")) }
	restriction := "must not write to shared storage"
	if reserved {
		restriction = "must not write to shared storage other than the group's reserved file system"
	}
	if len(stateful) > 0 {
		restriction = "all data of " + list(stateful) + " must be stored on the group's reserved file system"
	}
	return fmt.Sprintf("; %s may briefly run on two nodes at once, and %s", list(overlapping), restriction)
}

// directDiskPrograms are programs that use disks, addresses or virtual machines directly: a reservation of the group's file
// system does not keep an old owner from those.
var directDiskPrograms = []string{
	"filesystem", "lvm", "zfs", "drbd", "mdraid", "raid", "iscsi", "scst", "tgt", "virtualdomain", "libvirt", "qemu", "vdo",
}

// statefulPrograms are programs that hold data, as their units, scripts and agents are called.
var statefulPrograms = []string{
	"postgres", "pgsql", "mysql", "mariadb", "galera", "oracle", "oralsnr", "db2", "sybase", "informix", "sap", "mongod",
	"redis", "valkey", "etcd", "consul", "influx", "clickhouse", "elasticsearch", "opensearch", "cassandra", "couchdb", "neo4j",
	"rabbitmq", "kafka", "zookeeper", "minio", "slapd", "openldap", "nfs", "exportfs", "samba", "smb", "dovecot", "cyrus",
	"postfix", "exim", "gitlab", "prometheus", "victoria",
}

// storesData reports whether a resource is known to write what outlives it.
func storesData(r *state.ResourceConfig) bool {
	return r.Filesystem != nil || usesDiskDirectly(r) || hasProgramPrefix(r, statefulPrograms)
}

// usesDiskDirectly reports whether a resource is known to have a disk, or more than that, of its own.
func usesDiskDirectly(r *state.ResourceConfig) bool {
	return r.Device() != "" || hasProgramPrefix(r, directDiskPrograms)
}

// hasProgramPrefix reports whether the program of a resource has one of some names.
func hasProgramPrefix(r *state.ResourceConfig, prefixes []string) bool {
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
