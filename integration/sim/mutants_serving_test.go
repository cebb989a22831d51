package sim

// servingMutants each remove a part of rule 27, or of the connection drain.
var servingMutants = []mutant{
	{"serving: the answer does not depend on the clock", []sourceEdit{
		{"core/owner_serving.go", "g.Status == ServiceAvailable && now < g.Until", "g.Status == ServiceAvailable"}}, caughtByServing},
	{"serving: a group that expires is served for its whole lease", []sourceEdit{
		{"core/owner_serving.go", "		if g.Expires {\n", "		if false {\n"}}, caughtByServing},
	{"serving: the leader does not wait for an owner that is unaware of expiry", []sourceEdit{
		{"plan/lapse.go", "	return timingOf(s).Lease\n", "	return 0\n"}}, caughtByServing},
	{"serving: a group is served until its restart has begun", []sourceEdit{
		{"core/owner_serving.go", " && !o.awaitsRestart(l, g):", ":"}}, caughtByServing},
	{"serving: a drain outlasts the lease", []sourceEdit{
		{"core/owner_stop.go", "		if l.drainPhase == drainWaiting {\n			o.beginStop(l, l.stopReason)\n", "		if l.drainPhase == drainWaiting {\n"}}, caughtByServing},
	{"serving: a drain counts against the stop timeout", []sourceEdit{
		{"core/owner_stop.go", "			out = append(out, StopProgress{l.name, 0})\n", ""}}, caughtByServing},
}
