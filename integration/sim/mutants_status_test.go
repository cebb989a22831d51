package sim

const statusDir, historyDir = "../internal/report/status/", "../internal/report/history/"

// statusMutants each restore a false statement that status has made in the past.
var statusMutants = []mutant{
	{"status: a group is healthy for the first 10 s of a stop", []sourceEdit{
		{"plan/activity.go", "u.Age >= briefSwitchover", "u.Age >= SlowOperationThreshold"},
		{"plan/trouble_rules.go", "outage.Age >= briefSwitchover", "outage.Age >= SlowOperationThreshold"}}, caughtByStatus},
	{"status: downtime counts from the failure of a stop", []sourceEdit{
		{historyDir + "history.go", "\tg.recordStop(e)\n", ""}}, caughtByStatus},
	{"status: a rebooted node is called unreachable", []sourceEdit{
		{"plan/node_view.go", "return x.isHeard() && x.boot != \"\"", `return false && x.boot != ""`},
		{"plan/trouble_owner.go", "x.Silent && owner.Node != c.f.Self", "x.Silent || true"}}, caughtByStatus},
	{"status: fence confirm is recommended for a running node", []sourceEdit{
		{"plan/fence_status.go", "running := x != nil &&", "running := false &&"}}, caughtByStatus},
	{"status: a past recovery is reported as the present location", []sourceEdit{
		{historyDir + "incident.go", "failed and recovered on %s: %s", "failed and runs on %s again: %s"}}, caughtByStatus},
	{"status: an election is reported as a loss of quorum", []sourceEdit{
		{statusDir + "render.go", "if !s.Quorum.OK {", `if !s.Quorum.OK || v.Leader == "" {`}}, caughtByStatus},
	{"status: an unconfirmed answer is called healthy", []sourceEdit{
		{statusDir + "status.go", "\twarnIfLeaderUnconfirmed(&s)\n", ""}}, caughtByStatus},
	{"status: a correct fence is called contradicted", []sourceEdit{
		{"plan/fence_status.go", "if ff.SinceProof < 2*timingOf(s).Dead {", "if false {"}}, caughtByStatus},
	{"status: a group without a carrier is called served", []sourceEdit{
		{"plan/trouble_network.go", "x.downNICs == 0 ||", "true ||"}}, caughtByStatus},
	{"status: the group of a hung daemon is called not served", []sourceEdit{
		{"plan/trouble_owner.go", "Unconfirmed: c.mayStillServe()", "Unconfirmed: false"}}, caughtByStatus},
	{"status: a dead link is said to carry heartbeats", []sourceEdit{
		{statusDir + "why.go", "case l.State == heartbeat.LinkUp:", "case true:"}}, caughtByStatus},
	{"status: an outdated definition is reported as an outage", []sourceEdit{
		{"plan/trouble_rules.go", "!a.Failed || a.checksOldDefinition(&c.s, c.group)", "!a.Failed"}}, caughtByStatus},
}
