package sim

// What a BMC says and what it is told (docs/concepts/fencing.md), each rule taken out.
var bmcMutants = []mutant{
	{"nothing is sent where the first reading is off", []change{
		{"sim/power.go", "		case first:\n", "		case first && (on || !off):\n"},
		{"sim/power.go", "return at.was && !at.agreed", "return false && !at.agreed"},
		{"plan/fence.go", "a.Report.Outcome == fencing.OutcomeOff && a.Report.Sent == 0", "false"}}, 256, ""},
	{"an off that was there before the command is believed at once", []change{
		{"sim/power.go", "return at.was && !at.agreed", "return false && !at.agreed"}}, 64, ""},
	{"what was off already is switched on", []change{
		{"plan/power_on.go", "fe.Evidence == nil || wasAlreadyOff(fe)", "fe.Evidence == nil"}}, 1, ""},
	{"a command whose answer was lost did not switch the machine off", []change{
		{"plan/power_on.go", "r.Sent > 0 && !r.AlreadyOff", "reportsOff(a) && !r.AlreadyOff"}}, 1, ""},
	{"a BMC that is back waits for the end of the pause", []change{
		{"plan/devices.go", "d.OK && d.Age < ff.SinceEnd", "false"}}, 1, ""},
	{"a machine that hibernated goes on", []change{
		{"core/lifecycle_watchdog.go", "\tif slept < max(minDetectedSuspend, gap/4) {", "	if true {"}}, 1, ""},
}
