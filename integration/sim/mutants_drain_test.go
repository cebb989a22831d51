package sim

// drainMutants each remove a part of rule 26.
var drainMutants = []mutant{
	{"drain: a node that has not applied the liveness probe counts as alive", []sourceEdit{
		{"core/leader_drain.go", "if !slices.ContainsFunc(v.Peers, hasApplied) && probe != 0 {", "if !slices.ContainsFunc(v.Peers, hasApplied) && false {"}}, caughtByDrain},
	{"drain: a reload counts as the return of a drained node", []sourceEdit{
		{"state/drain.go", "(previous.Leaving || previous.Up.Boot != boot)", "(true || previous.Up.Boot != boot)"}}, caughtByDrain},
	{"drain: a node that is rebooting is drained for its next reboot", []sourceEdit{
		{"plan/drain_request.go", "if why.IsZero() && !q.Keep && !d.Keep {", "if why.IsZero() && false {"}}, caughtByDrain},
	{"drain: a drain is completed before the groups have started elsewhere", []sourceEdit{
		{"plan/drain_request.go", "\tcase why.IsZero():\n\t\twhy = remainingDrainWork(", "\tcase why.IsZero() || why.Code == reason.UnsafeMoving:\n\t\twhy = remainingDrainWork("},
		{"state/cmd_node_drain.go", "needed && g.Epoch != 0 && g.Phase != PhaseStarted", "needed && false"}}, caughtByDrain},
}
