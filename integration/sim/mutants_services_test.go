package sim

// serviceMutants each remove a rule that keeps a brief service problem from causing a fence, a reset or a
// restart.
var serviceMutants = []mutant{
	{"a failed stop is not retried within the stop timeout", []sourceEdit{
		{"../resources/step.go", "if r.phase != PhaseStopping && (r.phase != PhaseStarting || e.isOnTrial()) {", "if true {"}}, caughtByAnyWorld},
	{"a single unanswered health check counts as a failure", []sourceEdit{
		{"../resources/monitor.go", "if c != certaintySure && r.tolerateInconclusiveCheck(e, depth, err, c) {", "if false {"}}, caughtByAnyWorld},
	{"a new process forgets the inconclusive health checks", []sourceEdit{
		{"core/owner_local.go", "if len(e.Inconclusive) > 0 {", "if false {"}}, caughtByAnyWorld},
	{"a stop is not expedited when the lease is about to end", []sourceEdit{
		{"core/owner_stop.go", "if end := o.resetDeadline(l); end != l.expeditedTo {", "if end := o.resetDeadline(l); false && end != l.expeditedTo {"}}, caughtByCore},
}
