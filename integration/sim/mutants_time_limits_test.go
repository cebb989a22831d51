package sim

// timeWindowMutants each remove a rule about how long a failure, a crash or an off reading counts, and against
// which node (see state/cmd_expire.go).
var timeWindowMutants = []mutant{
	{"the restart window is measured with the wall clock", []sourceEdit{
		{"state/failure.go", "\tif c.has(ruleTimedByEntries) {\n\t\tf.Recent", "	if false {\n		f.Recent"},
		{"state/failure.go", "if stays || c.has(ruleTimedByEntries) {", "if stays {"},
		{"state/format.go", "if s.Has(ruleTimedByEntries) && hasWallClockTimes ||", "if false ||"}}, caughtByAnyWorld},
	{"the leader never expires the failures of a group", []sourceEdit{
		{"plan/expiry.go", "if f.pendingExpiryAge(e.Entry) < e.For {", "if f.pendingExpiryAge(e.Entry) < e.For || e.Group != \"\" {"}}, caughtByAnyWorld},
	{"a site-wide power failure counts toward the quarantine of each node", []sourceEdit{
		{"state/crash.go", "		alone = false\n", ""},
		{"state/crash.go", "		o.Crashes[last].CountsForQuarantine = false\n", ""}}, caughtByAnyWorld},
	{"a quarantined node is not used as the last resort", []sourceEdit{
		{"plan/choice.go", "verdict.Reason.Code == reason.NodeQuarantined", "false"}}, caughtByAnyWorld},
	{"a new leader treats pending expiries as due instead of timing them itself", []sourceEdit{
		{"core/leader_facts.go", "Age: ageOrStartTimer(d.times.expiry, x.Entry, d.now)}", "Age: d.now - d.times.expiry[x.Entry]}"}}, caughtByCore},
	{"an unconfirmed configuration waits again from the start after every restart", []sourceEdit{
		{"core/leader.go", "\td.proposeConfirmationWait()\n", ""}}, caughtByConfirmation},
	{"an unconfirmed configuration is timed on a clock that can be slewed", []sourceEdit{
		{"core/leader_confirmation.go", "min(now.Boot-since.Boot, now.Raw-since.Raw)", "now.Boot-since.Boot"}}, caughtByConfirmation},
	{"the off readings of two outlets may be arbitrarily far apart", []sourceEdit{
		{"plan/fence.go", "\tif d > state.MaxReadingGap(readings) {", "	if false {"},
		{"state/evidence.go", "ev.Apart > 0 && ev.Apart <= MaxReadingGap(parts)", "true"}}, caughtByPlan},
	{"an off reading still counts after the outlet was switched on again", []sourceEdit{
		{"state/evidence.go", "	return slices.ContainsFunc(s.Fences, func(f Fence) bool {\n		return f.Target.Node == n &&", "	return slices.ContainsFunc(s.Fences, func(f Fence) bool {\n		return false &&"}}, caughtByPlan},
}
