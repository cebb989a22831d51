package sim

// What counts for a while, and against whom (state/expiry.go), each rule taken out.
var endingMutants = []mutant{
	{"a window ends by the calendar", []change{
		{"state/failure.go", "\tif c.formatEnabled(8) {\n\t\tf.Recent", "	if false {\n		f.Recent"},
		{"state/failure.go", "if stays || c.formatEnabled(8) {", "if stays {"},
		{"state/format.go", "if s.FormatEnabled(8) && hasWallClockTimes ||", "if false ||"}}, 64, ""},
	{"a quiet cluster forgets no failure", []change{
		{"plan/expiry.go", "if f.entryAge(e.Entry) < e.For {", "if f.entryAge(e.Entry) < e.For || e.Group != \"\" {"}}, 64, ""},
	{"a power cut of the site speaks against its nodes", []change{
		{"state/crash.go", "		alone = false\n", ""},
		{"state/crash.go", "		o.Falls[last].Alone = false\n", ""}}, 64, ""},
	{"nobody serves where whoever is left was fenced too often", []change{
		{"plan/log_replication.go", "verdict.Reason.Code == reason.NodeQuarantined && s.FormatEnabled(8)", "false"}}, 64, ""},
	{"a new leader takes what it finds for old", []change{
		{"core/leader_facts.go", "Age: ageOrStart(d.times.expiry, x.Entry, d.now)}", "Age: d.now - d.times.expiry[x.Entry]}"}}, 0, "core"},
	{"an outlet that was off an hour ago is off", []change{
		{"plan/fence.go", "\tif d > state.MaxReadingGap(readings) {", "	if false {"},
		{"state/evidence.go", "ev.Apart > 0 && ev.Apart <= MaxReadingGap(parts)", "true"}}, 0, "plan"},
	{"an outlet that was switched on again is off", []change{
		{"state/evidence.go", "	return slices.ContainsFunc(s.Fences, func(f Fence) bool {\n		return f.Target.Node == n &&", "	return slices.ContainsFunc(s.Fences, func(f Fence) bool {\n		return false &&"}}, 0, "plan"},
}
