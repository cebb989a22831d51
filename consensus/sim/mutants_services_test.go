package sim

// What spares a machine, or a service, that gives trouble for a moment, taken out.
var serviceMutants = []mutant{
	{"a stop that fails once has failed", []change{
		{"../resources/step.go", "if r.phase != PhaseStopping && (r.phase != PhaseStarting || e.isOnTrial()) {", "if true {"}}, 64, ""},
	{"a check without an answer is a failure", []change{
		{"../resources/monitor.go", "if c != certaintySure && r.tolerateUnsure(e, depth, err, c) {", "if false {"}}, 64, ""},
	{"a stop for want of a lease has all of the datas group's time", []change{
		{"core/owner_stop.go", "if end := o.resetDeadline(l); end != l.expeditedTo {", "if end := o.resetDeadline(l); false && end != l.expeditedTo {"}}, 0, "core"},
}
