package config

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// The values of the key "deadline_covers", which only stored revisions have.
const (
	coversAddresses = "addresses"
	coversServices  = "services"
)

// readDeadlineCovers records the position of "deadline_covers" under its value, which applyServiceDeadline applies later.
func (r *clusterReader) readDeadlineCovers(g ids.Group, f field) {
	if !r.isStored() {
		r.fail(f.key, r.adviceToRemove(f)+", because the service deadline applies without it", "unknown key 'deadline_covers' in group %s", g)
	}
	value, _ := scalarText(f.val)
	r.nodeAt["deadline_covers/"+value+"/"+string(g)] = f.key
}

// applyServiceDeadline gives the services of a group with a "proof" key their deadline.
func (r *clusterReader) applyServiceDeadline(g *state.GroupConfig) {
	key := func(value string) string { return "deadline_covers/" + value + "/" + string(g.Name) }
	// No filter on a cgroup reaches the kernel's NFS and iSCSI servers, so a group that has nothing else would only be restarted.
	hasProcesses := func(res state.ResourceConfig) bool {
		return res.IsService() && res.Disks == nil && !isDRBD(res) && !programNameHasPrefix(&res, kernelNFSPrograms)
	}
	if !slices.ContainsFunc(g.Resources, hasProcesses) && r.nodeAt[key(coversServices)] == nil {
		return
	}
	if at := r.nodeAt[key(coversAddresses)]; at != nil {
		r.unsafe(at, "remove the line", "with 'deadline_covers: addresses', the services of group %s keep serving clients on a failed node", g.Name)
		return
	}
	for i := range g.Resources {
		if res := &g.Resources[i]; res.IsService() {
			res.NetworkLife = r.cfg.Timing.AddressLifetime()
			res.MayEscape = r.declarations[res.ID].mayRunTwice && state.NeedsCoverage(g.Resources, res)
		}
	}
}
