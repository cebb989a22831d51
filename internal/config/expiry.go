package config

import (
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
		at := r.nodeAt["proof/"+string(g.Name)]
		if at == nil || r.rejectProofWithoutPrimary(g) || !g.Proof().NeedsFencing() { // A group that has only clones needs no proof.
			continue
		}
		protected, disks := hasProtectedStorage(g), reservedDevices(g)
		expiring := 0
		g.Resources = slices.Clone(g.Resources)
		for j := range g.Resources {
			res := &g.Resources[j]
			if protected && res.IsService() && programNameHasPrefix(res, kernelNFSServers) && !r.declarations[res.ID].mayRunTwice {
				r.unsafe(r.nodeAt["id/"+string(res.ID)],
					"if all clients mount the virtual IP, add 'may_run_twice: true' to it; otherwise remove 'proof' and configure fencing",
					"no deadline covers the kernel's NFS server, so %s can serve outdated reads at the own address of a failed node", res.ID)
			}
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
			case res.IsStorage() || usesDiskDirectly(res):
				r.failUnsafeOverlap(g.Name, res)
			default:
				res.MayRunTwice = true
				if !protected {
					r.requirePermissionToRunTwice(g.Name, res)
				}
			}
		}
		if expiring == 0 && r.proofs[g.Name] == proofExpiry {
			r.fail(at, "remove the line, or add the virtual IP that clients use",
				"group %s has 'proof: expiry', but no virtual IP that could expire", g.Name)
			continue
		}
		r.applyServiceDeadline(g)
		if g.OnStopFail != "" && g.Proof().NeedsOnlyTime() {
			r.unsafe(at, "remove 'on_stop_fail' if that is acceptable, or remove 'proof' and configure fencing",
				"group %s has 'proof: expiry', so it fails over after a failed stop in spite of 'on_stop_fail: %s'", g.Name, g.OnStopFail)
		}
		r.warnIfLeaseOutlastsVIPs(g.Name)
	}
}

// warnIfLeaseOutlastsVIPs warns if the file sets a long lease, because that does not extend the lifetime of
// the group's expiring virtual IPs.
func (r *clusterReader) warnIfLeaseOutlastsVIPs(g ids.Group) {
	t := r.cfg.Timing
	if at := r.timingNodeAt["lease"]; at != nil && t.Lease > 2*t.AddressLifetime() {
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
	r.fail(r.nodeAt["id/"+string(res.ID)], fix,
		"group %s has 'proof: %s', but %s stores data that would be destroyed if it ran on two nodes", g, r.proofs[g], res.ID)
}

// requirePermissionToRunTwice refuses a service that may run on two nodes, unless that is known or declared to be harmless.
func (r *clusterReader) requirePermissionToRunTwice(g ids.Group, res *state.ResourceConfig) {
	switch at, declared := r.nodeAt["id/"+string(res.ID)], r.declarations[res.ID]; {
	case storesData(res) && (declared.data != dataDisposable || !declared.mayRunTwice):
		r.unsafe(at, "remove 'proof', configure fencing, and "+storageAdvice(res)+"; if it is only a cache, add 'data: disposable' and 'may_run_twice: true' to it",
			"group %s has 'proof: %s', but %s stores data that would be destroyed if it ran on two nodes", g, r.proofs[g], res.ID)
	case !IsStateless(res) && !declared.mayRunTwice:
		r.unsafe(at,
			"if it keeps no data and a second instance does no harm, add 'may_run_twice: true' to it; otherwise remove 'proof', "+
				"configure fencing, and put any data on shared storage (docs/how-to/shared-storage.md)",
			"group %s has 'proof: %s', so %s can run on two nodes at once, and picket does not know it to be stateless", g, r.proofs[g], res.ID)
	}
}

// hasProtectedStorage reports whether g has storage to which a former active node cannot write.
func hasProtectedStorage(g *state.GroupConfig) bool {
	return slices.ContainsFunc(g.Resources, func(res state.ResourceConfig) bool { return res.ReservesDisk() || isDRBD(res) })
}
