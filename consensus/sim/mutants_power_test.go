package sim

// How machines are switched off and on, each rule taken out. Short worlds must notice (TestPower), or a story.
var powerMutants = []mutant{
	{"an outlet is switched on while another fence switches it off", []change{
		{"state/power.go", "if !s.FormatEnabled(8) {\n\t\treturn \"\"", "if true {\n		return \"\""},
		{"state/evidence.go", "a.Op == fencing.OpOn && a.Device == off.Device && (a.End == 0 || a.End > off.Begin)", "false"}}, 40, inShortWorlds},
	{"a machine that a late command has hit stays off", []change{
		{"plan/power_on.go", "late := s.LatePowerOff(fe); late != nil", "late := s.LatePowerOff(fe); late != nil && late.N < 0"}}, 400, inShortWorlds},
	{"a new boot that was hit for the old one stays off", []change{
		{"plan/power_on.go", "!s.FormatEnabled(8) || n == nil || n.Up.Boot == fe.Target.Boot", "s != nil || n == nil"}}, 1, ""},
	{"what a hypervisor calls off is dead", []change{
		{"sim/power.go", "at.was && at.b.virtual", "false"}}, 60, inShortWorlds},
	{"a device that is just back is believed", []change{
		{"sim/power.go", "!at.knows() && !at.a.Ran", "false"},
		{"sim/power.go", "at.was && (at.knows() || !ok || at.p.m.clock()-back >= awakeFor)", "at.was && (ok || back == 0)"}}, 60, inShortWorlds},
}
