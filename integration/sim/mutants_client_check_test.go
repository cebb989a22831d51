package sim

// clientCheckMutants each remove a rule that keeps client checks from moving a group needlessly or endlessly.
var clientCheckMutants = []mutant{
	{"client check: one failing prober moves the group", []sourceEdit{
		{"plan/client_check.go", "needed := max(2, t.probers/2+1)", "needed := max(1, t.probers/2+1)"}}, caughtByClientCheck},
	{"client check: the only prober needs no ping node", []sourceEdit{
		{"plan/client_check.go", "case !reachesAllPingNodes(s, f, t.failing[0].Node):", "case false:"}}, caughtByClientCheck},
	{"client check: a probe that cannot be made counts as a failure", []sourceEdit{
		{"core/client_check_probes.go", "case e.Local:", "case false:"}}, caughtByClientCheck},
	{"client check: a prober counts although it failed while others succeeded", []sourceEdit{
		{"core/client_check_probes.go", "\t\tp.otherSucceeded = true\n", "\t\tp.otherSucceeded = false\n"}}, caughtByClientCheck},
	{"client check: one failed probe is enough", []sourceEdit{
		{"core/client_check_probes.go", "\t\tif p.failures >= p.conf.Fall {", "\t\tif p.failures >= 1 {"}}, caughtByClientCheck},
	{"client check: failures count while routes converge", []sourceEdit{
		{"core/client_check_probes.go", "case p.sentAt < p.graceUntil:", "case false:"}}, caughtByClientCheck},
	{"client check: the group returns to a node that it has already tried", []sourceEdit{
		{"plan/client_check.go", "\treturn unreachableRecently\n", "\treturn unreachableLongAgo\n"}}, caughtByClientCheck},
	{"client check: moves that end on the same node are not limited", []sourceEdit{
		{"state/client_check.go", "f.Moves, f.Entry = f.Moves+1, c.index", "f.Moves, f.Entry = 1, c.index"}}, caughtByClientCheck},
	{"client check: an operator's move brings the group back", []sourceEdit{
		{"state/client_check.go", "if g.MoveTo == owner {", "if false {"}}, caughtByClientCheck},
	{"client check: a brief recovery resets the limit", []sourceEdit{
		{"plan/client_check.go", "return x.For >= state.ClientFailureRetention", "return x.For >= 10*time.Second"}}, caughtByClientCheck},
	{"client check: a group fails back to a node on which it was unreachable", []sourceEdit{
		{"state/client_check.go", "return gc != nil && gc.MovesBack() && n != g.Owner.Node", "return gc != nil && false"}}, caughtByClientCheck},
	{"client check: the result of an earlier start counts", []sourceEdit{
		{"plan/client_check.go", "x.Group == name && x.Run == run &&", "x.Group == name &&"}}, caughtByPlan},
	{"client check: a group moves although its owner has noticed the fault", []sourceEdit{
		{"plan/client_check.go", "d != nil && !d.Tolerated {", "d != nil && false {"}}, caughtByPlan},
	{"client check: an ignored local failure prevents the move", []sourceEdit{
		{"core/owner_activity.go", "return g.OnFail(id) != state.OnFailIgnore", "return g != nil"}}, caughtByCore},
	{"client check: the owner's built-in checks get no say", []sourceEdit{
		{"core/owner.go", "l.runner.VerifyHealth(o.now)", "l.runner.ScheduleMonitorsWithin(o.now, 0)"}}, caughtByCore},
	{"client check: a group is blamed for the address of a group that is down", []sourceEdit{
		{"state/client_check.go", "|| s.isProbedAddressDown(gc) {", "{"}}, caughtByCore},
	{"client check: an outdated report counts", []sourceEdit{
		{"core/client_check.go", "|| c.exceededOrWake(r.receivedAt, clientCheckMaxAge) {", "{"}}, caughtByCore},
}
