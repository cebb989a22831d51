package config

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources/kinds"
)

// standbysCanFence reports whether the standbys of a resource's type can detach from their primary.
func standbysCanFence(res state.ResourceConfig) bool {
	k, _ := kinds.Lookup(res.Kind())
	return k.Detaches
}

// applyReplicationProof applies the "proof" key of g to a promoted resource. It rejects the key unless every write of
// the resource waits for standbys that can detach.
func (r *clusterReader) applyReplicationProof(g *state.GroupConfig, res *state.ResourceConfig) {
	at, proof := r.nodeAt["proof/"+string(g.Name)], r.proofs[g.Name]
	switch k, _ := kinds.Lookup(res.Kind()); {
	case !k.Detaches:
		r.fail(at, "remove the line, because the old primary must be fenced",
			"group %s has 'proof: %s', but %s must never be a primary on two nodes", g.Name, proof, res.ID)
	case proof != proofReplication:
		r.fail(at, "remove the line, or write 'proof: replication'; see "+replicationProofGuide(g),
			"group %s has 'proof: %s', but %s must never be a primary on two nodes", g.Name, proof, res.ID)
	case k.Caveat != nil && k.Caveat(*res) != "":
		r.fail(at, "set 'max_loss: 0', or remove the line",
			"group %s has 'proof: replication', but %s replicates asynchronously, so its standbys cannot stop its commits", g.Name, res.ID)
	case len(g.Nodes) < 2:
		r.fail(at, "add a node to the group, or remove the line", "group %s has 'proof: replication', but no node for a standby", g.Name)
	case isDRBD(*res) && len(g.Nodes) > 2:
		r.fail(at, "list two nodes, or remove the line", "group %s has 'proof: replication', which supports only two replicas of %s", g.Name, res.ID)
	case isDRBD(*res) && slices.ContainsFunc(g.Resources, state.ResourceConfig.ReservesDisk):
		r.fail(at, "move the reserved disks to another group, or remove the line", "group %s cannot rely on both %s and reserved disks", g.Name, res.ID)
	default:
		res.ProofLife = r.cfg.Timing.AddressLifetime()
	}
}

// rejectProofWithoutPrimary records an error, and returns true, if g has "proof: replication" but no promoted resource.
func (r *clusterReader) rejectProofWithoutPrimary(g *state.GroupConfig) bool {
	isPromoted := func(res state.ResourceConfig) bool { return res.Copies == state.Promoted }
	if r.proofs[g.Name] != proofReplication || slices.ContainsFunc(g.Resources, isPromoted) {
		return false
	}
	r.fail(r.nodeAt["proof/"+string(g.Name)], "write 'proof: expiry' for a group that stores no data, or remove the line",
		"group %s has 'proof: replication', but no postgresql resource or drbd resource", g.Name)
	return true
}

func isDRBD(res state.ResourceConfig) bool { return res.Kind() == "drbd" }

func replicationProofGuide(g *state.GroupConfig) string {
	if slices.ContainsFunc(g.Resources, isDRBD) {
		return "docs/how-to/drbd.md"
	}
	return "docs/how-to/postgresql-without-fencing.md"
}

// coverByDRBD makes the DRBD resources that precede the group's i-th resource its proof, and reports whether there are any and that
// resource is of a type that allows it.
func (r *clusterReader) coverByDRBD(g *state.GroupConfig, i int) bool {
	res := &g.Resources[i]
	if !slices.ContainsFunc(g.Resources[:i], isDRBD) || !r.coverByDisks(g, i, state.ReplicatedDisks(g.Resources[:i])) {
		return false
	}
	res.Disks.Replicated = true
	switch at := r.nodeAt["id/"+string(res.ID)]; {
	case res.IsStorage() && !strings.HasPrefix(res.Device(), "/dev/drbd"):
		r.fail(at, "use a file system on a device such as /dev/drbd0, or remove 'proof' from the group and configure fencing",
			"%s is not a file system directly on a DRBD device, so 'proof: replication' does not protect it", res.ID)
	case res.OnFail == state.OnFailIgnore:
		r.failIgnoredCoverage(res.ID)
	}
	return true
}
