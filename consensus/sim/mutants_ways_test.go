package sim

import "slices"

// everyMutant is what TestMutants runs.
var everyMutant = slices.Concat(mutantList, replicaMutants, divergenceMutants, watchdogMutants, bmcMutants, powerMutants, waysMutants, diskMutants, expiryMutants,
	hangMutants, endingMutants, serviceMutants, pairMutants, statusMutants)

// Rules about the ways to a node, each taken out: voters without a path, fence devices that are corrected while a fence
// is open, machines that cannot read their UUID.
var waysMutants = []mutant{
	{"who has no path to a node is taken to hear it", []change{
		{"core/peers_paths.go", "p.hasExceeded(p.now-ageOrStart(p.noPathSince, n, p.now), p.timing.Dead) &&", "false &&"}}, 1, ""},
	{"what comes in where no path is known is no sign of life", []change{
		{"core/peers_paths.go", "if p.isRelevantBoot(k) && e.Seq >", "if false && e.Seq >"}}, 1, ""},
	{"what a former fence device said counts for the one that has its id", []change{
		{"state/devices.go", "	if a.Former {\n		return nil\n	}\n", ""},
		{"state/evidence.go", "if a.Device != d.ID || a.Former || ended", "if a.Device != d.ID || ended"}}, 1, ""},
	{"an open fence keeps the fence devices of its opening", []change{
		{"state/devices.go", "!f.Open() || nc == nil ||", "true ||"}}, 1, ""},
	{"a new boot that proves nothing keeps its power", []change{
		{"plan/reboot.go", "return x.self || watchdogPending || powerOffSkipReason(s, v, x, fe) != \"\"", "return x.self || watchdogPending || true"}}, 1, ""},
	{"a machine that was switched off for an old boot stays off", []change{
		{"state/devices.go", "return !s.FormatEnabled(7) || n.Up.Gen > f.lastPowerOffIndex()", "return true"}}, 1, ""},
	{"a machine whose new boot talks on was switched off", []change{
		{"plan/reboot.go", "return x.self || !x.fact.Silent || x.fact.Others", "return false"}}, 1, ""},
}
