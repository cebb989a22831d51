package sim

// unreachedMutants each remove a rule about grants to a node that sends heartbeats but does not store the log.
var unreachedMutants = []mutant{
	{"unreached: a new leader grants a group to a node that has not answered it", []sourceEdit{
		{"plan/log_replication.go", "2*t.Interval, x.fact.NeverAnswered:", "2*t.Interval:"}}, caughtByUnreached},
	{"unreached: a new leader waits although the node has answered", []sourceEdit{
		{"plan/log_replication.go", "func (p *placement) livenessWaitReason(s state.State, v nodeViews) reason.Reason {\n",
			"func (p *placement) livenessWaitReason(s state.State, v nodeViews) reason.Reason {\n" +
				"if slices.ContainsFunc(v, func(x nodeView) bool { return x.fact.NeverAnswered && x.fact.Mute == 0 }) {\n" +
				"return reason.New(reason.WaitsForLog, \"node\", string(p.best.Node))\n}\n"}}, caughtByUnreached},
	{"unreached: an owner that renews its lease keeps a grant that it cannot apply", []sourceEdit{
		{"plan/log_replication.go", "	return x.replicationProblem(t)\n}", "	return reason.Reason{}\n}"}}, caughtByUnreached},
	{"unreached: a running group is revoked because its owner's disk hangs", []sourceEdit{
		{"plan/log_replication.go", "p.group.Phase != state.PhaseGranted || ", ""}}, caughtByUnreached},
	{"unreached: a long start is interrupted because its owner's disk hangs", []sourceEdit{
		{"plan/log_replication.go", "if f.activity(p.group) != nil {", "if false {"}}, caughtByUnreached},
	{"unreached: a grant is revoked after a short stall", []sourceEdit{
		{"plan/log_replication.go", "	t.Dead = t.OwnerLostTimeout()\n", ""}}, caughtByUnreached},
	{"unreached: a grant is revoked although no other node could run the group", []sourceEdit{
		{"plan/log_replication.go", " || !isWantedElsewhere(s, f, v, p.group)", ""}}, caughtByUnreached},
}
