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
		{"plan/orders.go", "missedDeadline(&s, &f, g)\n	if why.IsZero() {", "reason.Reason{}\n	if why.IsZero() {"}}, caughtByUnreached},
	{"unreached: a running group is revoked because its owner's disk hangs", []sourceEdit{
		{"plan/orders.go", "	x, t := f.order(g.Name), timingOf(*s)\n",
			"	x, t := f.order(g.Name), timingOf(*s)\n	if n, _ := f.node(g.Owner.Node); n.Lag > t.Lease {\n		return reason.New(reason.OrderOverdue)\n	}\n"}}, caughtByUnreached},
	{"unreached: a long start is interrupted because its owner's disk hangs", []sourceEdit{
		{"core/leader_orders.go", "range r.Working {", "range r.Working[:0] {"},
		{"plan/orders.go", "index > x.Applied && idle >", "idle >"}}, caughtByUnreached},
	{"unreached: a grant is revoked after a short stall", []sourceEdit{
		{"plan/orders.go", "&& age > t.Lease; i++", "&& age > t.Dead; i++"},
		{"plan/orders.go", "idle > t.Lease &&", "idle > t.Dead &&"}}, caughtByUnreached},
	{"unreached: a grant is revoked although no other node could run the group", []sourceEdit{
		{"plan/orders.go", "if isDown && isWorthTryingElsewhere(", "if isDown || isWorthTryingElsewhere("}}, caughtByUnreached},
}
