package state

import (
	"fmt"
	"slices"
	"strings"
)

// This file lets a DRBD resource with 'proof: replication' take the place of a reserved disk. Once its secondary has
// detached, the device completes no write, so the resources that are stored on it need no proof of their own.

// IsReplicatedDisk reports whether the resource is a DRBD resource whose secondary can fence the primary.
func (r ResourceConfig) IsReplicatedDisk() bool {
	return r.ProofLife > 0 && slices.ContainsFunc(r.Claims(), func(c Claim) bool { return isDRBDClaim(c.What) })
}

func isDRBDClaim(what string) bool { return strings.HasPrefix(what, drbdPrefix) }

// IsOnReplicatedDisks reports whether CoveringDisks returns the IDs of replicated disks, rather than the paths of reserved ones.
func (r ResourceConfig) IsOnReplicatedDisks() bool { return r.Disks != nil && r.Disks.Replicated }

// HasSuspendedDisk reports whether the former owner has a replicated disk. A stop cannot complete any write that is waiting there.
func (f FormerOwner) HasSuspendedDisk() bool { return slices.ContainsFunc(f.Claims, isDRBDClaim) }

// ReplicatedDisks returns the IDs of the replicated disks in list.
func ReplicatedDisks(list []ResourceConfig) (disks []string) {
	for i := range list {
		if list[i].ProofLife > 0 && list[i].IsReplicatedDisk() { // The first test avoids a copy of each resource.
			disks = append(disks, string(list[i].ID))
		}
	}
	return disks
}

func changesReplicatedDisks(old, now []ResourceConfig) bool {
	return !slices.Equal(ReplicatedDisks(old), ReplicatedDisks(now))
}

// checkOnReplicatedDisks checks that the group's i-th resource relies on exactly the replicated disks that precede it.
func checkOnReplicatedDisks(g *GroupConfig, i int) error {
	r, disks := &g.Resources[i], ReplicatedDisks(g.Resources[:i])
	if len(disks) == 0 || !slices.Equal(r.Disks.Devices, disks) || r.ReservesDisk() {
		return fmt.Errorf("group %s: %s does not follow and match the group's DRBD resources", g.Name, r.ID)
	}
	return nil
}

// ResetObstacle is a reason why a former owner with a suspended disk does not reset itself (rule 22).
type ResetObstacle int

// The obstacles that make a reset harmful come first, so that nobody is advised to reset the machine despite them.
const (
	NoResetObstacle      ResetObstacle = iota
	ResetStopsGroups                   // The node runs other groups.
	ResetRemovesStandby                // Another database needs the node's replica.
	ResetIsSuspended                   // The node is in maintenance mode, or the group is unmanaged.
	ResetIsAgainstPolicy               // on_stop_fail allows no fence, or no further one.
)

// FindResetObstacle returns the first obstacle to a reset of f's machine. The caller must also consider quorum.
func (s *State) FindResetObstacle(f *FormerOwner) ResetObstacle {
	isRequired := func(x Replica) bool {
		needed := 1
		if gc := s.Config.Group(s.GroupOf(x.Resource)); gc != nil && gc.Resource(x.Resource) != nil {
			needed += s.RequiredStandbys(gc.Resource(x.Resource))
		}
		for i := range s.Groups { // The primary may not have applied the newest configuration.
			if held := findResource(s.Groups[i].Held, x.Resource); held != nil {
				needed = max(needed, 1+s.RequiredStandbys(held))
			}
		}
		return !slices.Contains(f.StillRunning, x.Resource) && slices.Contains(x.Complete, f.Owner.Node) && len(x.Complete) <= needed
	}
	switch n := s.Node(f.Owner.Node); {
	case len(s.OwnedGroups(f.Owner.Node, f.Owner.Boot)) > 0:
		return ResetStopsGroups
	case slices.ContainsFunc(s.Replicas, isRequired):
		return ResetRemovesStandby
	case n != nil && s.NodeRestrictions(n).Forbids(ActManage):
		return ResetIsSuspended
	}
	for _, r := range f.StillRunning {
		gc := s.Config.Group(s.GroupOf(r)) // The group may have been renamed.
		if gc == nil {
			continue
		}
		switch g := s.Group(gc.Name); {
		case g.Unmanaged:
			return ResetIsSuspended
		case gc.OnStopFail == OnStopFailBlock, g.StopFence != nil && gc.OnStopFail != OnStopFailFence:
			return ResetIsAgainstPolicy
		}
	}
	return NoResetObstacle
}
