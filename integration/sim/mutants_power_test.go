package sim

// powerMutants each remove a rule about powering machines off and on. TestPower or a scenario must detect them.
var powerMutants = []mutant{
	{"a power-on may overlap with the power-off of another fence", []sourceEdit{
		{"state/power.go", "if !s.Has(rulePowerCommandOrder) {\n\t\treturn \"\"", "if true {\n		return \"\""},
		{"state/evidence.go", "a.Op == fencing.OpOn && a.Device == off.Device && (a.End == 0 || a.End > off.Begin)", "false"}}, caughtByPower},
	{"a machine that a delayed power-off has hit is not powered on again", []sourceEdit{
		{"plan/power_on.go", "late := s.LatePowerOff(fe); late != nil", "late := s.LatePowerOff(fe); late != nil && late.N < 0"}}, caughtByPower},
	{"a new boot that was powered off in place of the fenced boot is not powered on again", []sourceEdit{
		{"plan/power_on.go", "n == nil || n.Up.Boot == fe.Target.Boot", "s != nil || n == nil"}}, caughtByAnyWorld},
	{"pending power-off: a group with data is granted", []sourceEdit{
		{"state/power_return.go", "isBeingFenced || holdsData(resources)", "isBeingFenced"}}, caughtByAnyWorld},
	{"pending power-off: an address waits although no other node can serve", []sourceEdit{
		{"state/power_return.go", "isBeingFenced || holdsData(resources)", "isBeingFenced || true"}}, caughtByAnyWorld},
	{"pending power-off: a group stays although another node has become eligible", []sourceEdit{
		{"plan/placement.go", "p.group.Why.Code == reason.PowerOffRisked &&", "false &&"}}, caughtByAnyWorld},
	{"pending power-off: a group is granted while further commands may be sent", []sourceEdit{
		{"state/power_return.go", "f.Target.Node == n && f.IsOpen()", "false"}}, caughtByState},
	{"pending power-off: data is added to a running group", []sourceEdit{
		{"state/held.go", "c.s.exposesDataToPowerOff(g, now)", "false"}}, caughtByState},
	{"pending power-off: an off reading during a reset ends the wait", []sourceEdit{
		{"state/power_return.go", "PowerReturned = true", "PowerReturned = false"}}, caughtByAnyWorld},
	{"the last node wakes a peer that its own attempt did not power off", []sourceEdit{
		{"core/executor_restore_power.go", "known := x.withoutIneffectivePowerOffs()", "known := x.st"}}, caughtByCore},
	{"a hypervisor's off reading is trusted before any command was sent", []sourceEdit{
		{"../integration/sim/power.go", "at.offBeforeCommand && at.b.virtual", "false"}}, caughtByPower},
	{"the off reading of a recently restarted fence device is trusted", []sourceEdit{
		{"../integration/sim/power.go", "!at.deviceKnowsPowerState() && !at.a.Ran", "false"},
		{"../integration/sim/power.go", "at.offBeforeCommand && (at.deviceKnowsPowerState() && at.p.lastSeenOn[at.b] >= back || !ok || at.p.m.clock()-back >= minAnsweringTime)", "at.offBeforeCommand && (ok || back == 0)"}}, caughtByPower},
}
