package state

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
)

// SwitchoverLoss describes the data of resource r that is lost if its primary moves between two nodes, according to their latest
// reports. It returns "" if nothing is. to is "" if the target is not known.
func (s *State) SwitchoverLoss(r ids.Resource, from, to ids.Node) string {
	if c := s.LatestReplicaReport(r, from); c != nil && c.Unreplicated != "" {
		return c.Unreplicated
	}
	if c := s.LatestReplicaReport(r, to); c != nil && c.Cause == CauseMissingSlots {
		return "the replication slots that " + string(to) + " has not copied yet"
	}
	return ""
}

// UnreplicatedDataNode returns the in-sync node that has data of resource r which no other replica has, or "".
func (s *State) UnreplicatedDataNode(r ids.Resource) ids.Node {
	x := s.Replica(r)
	if x == nil {
		return ""
	}
	i := slices.IndexFunc(x.Complete, func(n ids.Node) bool { return s.SwitchoverLoss(r, n, "") != "" })
	if i < 0 {
		return ""
	}
	return x.Complete[i]
}
