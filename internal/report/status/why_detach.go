package status

import (
	"fmt"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// detachVerdict states whether the standbys of resource r have fenced its primary on the lost owner of g.
func detachVerdict(s *state.State, g *state.Group, r ids.Resource) (verdict, text string) {
	if nodes := s.DetachedStandbys(g, r); len(nodes) > 0 {
		return verdictHarmless, fmt.Sprintf("%s cannot acknowledge writes, because %s detached from it", g.Owner.Node, state.JoinNodes(nodes))
	}
	if nodes := s.InSyncStandbys(g, r); len(nodes) > 0 {
		return verdictWaits, fmt.Sprintf("an in-sync standby (%s) must detach from %s", state.JoinNodes(nodes), g.Owner.Node)
	}
	return verdictWaits, fmt.Sprintf("%s must return or be fenced, because it has no in-sync standby", g.Owner.Node)
}

// proofName returns the value of the key "proof" that gives a group the given kind of proof, or "" for fencing.
func proofName(kind state.ProofKind) string {
	switch kind {
	case state.ProofReplication:
		return "replication"
	case state.ProofReservation, state.ProofAddress, state.ProofNone:
		return "expiry"
	case state.ProofFencing:
	}
	return ""
}
