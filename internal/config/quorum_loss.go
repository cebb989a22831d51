package config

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
