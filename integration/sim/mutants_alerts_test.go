package sim

const alertsDir = "../internal/report/alerts/"

// alertMutants each restore a way in which a page has been lost in the past.
var alertMutants = []mutant{
	{"alerts: a node that boots without quorum knows no targets", []sourceEdit{
		{alertsDir + "alerts.go", "if r.Known == nil {", "if true {"}}, caughtByAlerts},
	{"alerts: a held-back resolution hides a new outage", []sourceEdit{
		{alertsDir + "compose/damping.go", "return isNewCause || lasted >= recurrenceDelay || x.wasUrgent && lasted >= urgentRecurrenceDelay", "return lasted < 0"}}, caughtByAlerts},
	{"alerts: a new outage joins an incident that is already open", []sourceEdit{
		{alertsDir + "compose/parts.go", "func fitToLimits(cmd *state.Alert) {", "func fitToLimits(cmd *state.Alert) {\n\tcmd.NewIncident = false"}}, caughtByAlerts},
	{"alerts: only the first node reports the loss of the leader", []sourceEdit{
		{alertsDir + "leaderless.go", "return min(turn, maxTurns)", "return 1000 * turn"}}, caughtByAlerts},
	{"alerts: flapping leaders report nothing", []sourceEdit{
		{alertsDir + "leadership.go", "l.elections >= flappingElections ||", "false ||"}}, caughtByAlerts},
	{"alerts: a leader that cannot commit tells nobody", []sourceEdit{
		{alertsDir + "leadership.go", "if err != nil && r.Leads() {", "if false {"}}, caughtByAlerts},
	{"alerts: a crash in a forgotten maintenance mode counts as planned work", []sourceEdit{
		{alertsDir + "snapshot.go", "return maintenancePageDelay,", "return plannedWorkPageDelay,"}}, caughtByAlerts},
	{"alerts: a requested operation that hangs stays a warning", []sourceEdit{
		{alertsDir + "snapshot.go", "return orderedPageDelay, reason.Warning", "return time.Hour, reason.Warning"}}, caughtByAlerts},
}
