package sim

// bmcMutants each remove a rule about BMC readings and commands (see docs/concepts/fencing.md).
var bmcMutants = []mutant{
	{"no power-off command is sent if the device already reports off", []sourceEdit{
		{"../integration/sim/power.go", "		case first:\n", "		case first && (on || !off):\n"},
		{"../integration/sim/power.go", "return at.offBeforeCommand && !at.refusedAsAlreadyOff", "return false && !at.refusedAsAlreadyOff"},
		{"plan/fence.go", "a.Report.Outcome == fencing.OutcomeOff && a.Report.Sent == 0", "false"}}, caughtByAnyWorld},
	{"an off reading that predates the command is trusted without the settle time", []sourceEdit{
		{"../integration/sim/power.go", "return at.offBeforeCommand && !at.refusedAsAlreadyOff", "return false && !at.refusedAsAlreadyOff"}}, caughtByAnyWorld},
	{"a machine that was already off before its fence is powered on afterward", []sourceEdit{
		{"plan/power_on.go", "fe.Evidence == nil || wasAlreadyOff(fe)", "fe.Evidence == nil"}}, caughtByAnyWorld},
	{"a power-off whose reply was lost is assumed to have had no effect", []sourceEdit{
		{"plan/power_on.go", "r.Sent > 0 && !r.AlreadyOff", "reportsOff(a) && !r.AlreadyOff"}}, caughtByAnyWorld},
	{"a machine that returns and resets itself during a fence attempt is left off", []sourceEdit{
		{"core/executor.go", "a.targetReturned = true", "a.targetReturned = false"}}, caughtByAnyWorld},
	{"heartbeats that were queued during a pause count as recent", []sourceEdit{
		{"core/peers.go", "sentAt <= b.until", "false"}}, caughtByAnyWorld},
	{"a recovered BMC does not end the backoff of a fence", []sourceEdit{
		{"plan/devices.go", "d.OK && d.Age < ff.SinceEnd", "false"}}, caughtByAnyWorld},
	{"a machine that resumes from hibernation does not reset itself", []sourceEdit{
		{"core/lifecycle_suspend.go", "\tif slept < max(minDetectedSuspend, gap/4) {", "	if true {"}}, caughtByAnyWorld},
}
