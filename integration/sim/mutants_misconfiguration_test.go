package sim

// misconfigurationMutants each remove a rule about voters without a path to a node, fence devices that are
// corrected while a fence is open, or machines that cannot read their UUID.
var misconfigurationMutants = []mutant{
	{"a voter without a path to a node is assumed to receive its heartbeats", []sourceEdit{
		{"core/peers_paths.go", "p.exceededOrWake(p.now-ageOrStartTimer(p.noPathSince, n, p.now), p.timing.Dead) &&", "false &&"}}, caughtByAnyWorld},
	{"a heartbeat that arrives outside the known paths does not count as a sign of life", []sourceEdit{
		{"core/peers_paths.go", "if p.isRelevantBoot(k) && e.Seq >", "if false && e.Seq >"}}, caughtByAnyWorld},
	{"the report of a reconfigured fence device counts for its replacement", []sourceEdit{
		{"state/devices.go", "	if a.Former {\n		return nil\n	}\n", ""},
		{"state/evidence.go", "if a.Device != d.ID || a.Former || ended", "if a.Device != d.ID || ended"}}, caughtByAnyWorld},
	{"the target of an identity drill resets itself without a report", []sourceEdit{
		{"core/lifecycle.go", " || n.mustReportSurvival() {", " {"}}, caughtByAnyWorld},
	{"an identity drill counts although its target has survived", []sourceEdit{
		{"state/power_cuts.go", "if f.Survived || ", "if "}}, caughtByAnyWorld},
	{"an open fence ignores corrections to its fence devices", []sourceEdit{
		{"state/devices.go", "!f.IsOpen() || nc == nil ||", "true ||"}}, caughtByAnyWorld},
	{"a new boot that does not prove a reboot is never powered off", []sourceEdit{
		{"plan/reboot.go", "return x.self || watchdogPending || powerOffSkipReason(s, v, x, fe) != \"\"", "return x.self || watchdogPending || true"}}, caughtByAnyWorld},
	{"a boot that predates the power-off cancels the pending power-on", []sourceEdit{
		{"state/devices.go", "return !s.Has(rulePowerOnEachDevice) || n.Up.Gen > f.lastPowerOffIndex()", "return true"}}, caughtByAnyWorld},
	{"heartbeats of a newer boot do not contradict an off reading", []sourceEdit{
		{"plan/reboot.go", "return x.self || !x.fact.Silent || x.fact.Others", "return false"}}, caughtByAnyWorld},
}
