package config

import "github.com/picket-ha/picket/consensus/ids"

// The values of a group's key "on_quorum_loss".
const (
	quorumLossStop = "stop"
	quorumLossKeep = "keep"
)

// readOnQuorumLoss reports whether the group is to keep running without quorum. rejectUnsafeKeep checks that it can.
func (r *clusterReader) readOnQuorumLoss(subject string, g ids.Group, f field) bool {
	const words = quorumLossStop + " or " + quorumLossKeep
	s, ok := r.readText(f, "on_quorum_loss of "+subject, words)
	if ok && s != quorumLossStop && s != quorumLossKeep {
		r.fail(f.val, "use "+words, "on_quorum_loss of %s has the invalid value '%s'", subject, clip(s))
	}
	r.nodeAt["on_quorum_loss/"+string(g)] = f.key
	return s == quorumLossKeep
}

// rejectUnsafeKeep rejects each group that cannot keep running without quorum. The proofs must have been applied.
func (r *clusterReader) rejectUnsafeKeep() {
	for i := range r.cfg.Groups {
		g := &r.cfg.Groups[i]
		if !g.KeepWithoutQuorum {
			continue
		}
		if why, fix := r.cfg.KeepObstacle(g); why != "" {
			r.fail(r.nodeAt["on_quorum_loss/"+string(g.Name)], fix, "group %s cannot keep running without quorum: %s", g.Name, why)
		}
	}
}
