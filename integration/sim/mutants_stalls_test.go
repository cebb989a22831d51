package sim

// stallMutants each remove a rule that keeps the cluster working while a core is stalled or its log output is
// blocked.
var stallMutants = []mutant{
	{"a leader whose core is stalled keeps sending Raft messages", []sourceEdit{
		{"core/stall.go", "return running > bound", "return false"}}, caughtByAnyWorld},
	{"a stalled node that lists no silent peers counts as receiving their heartbeats", []sourceEdit{
		{"core/peers_paths.go", "l.Peer == n && l.Age >= 0 && l.Age <= within", "l.Peer == n"}}, caughtByStalledNode},
	{"a stalled node reports the heartbeats that have waited for it as new", []sourceEdit{
		{"core/peers.go", "cmp.Or(e.QueuedAt, p.now)", "cmp.Or(0, p.now)"}}, caughtByStalledNode},
	{"dropped lines of log output are not counted", []sourceEdit{
		{"../internal/backlog/backlog.go", "\t\tl.dropped++\n", ""}}, caughtByAnyWorld},
	{"blocked log output is buffered without a limit", []sourceEdit{
		{"../internal/backlog/backlog.go", "if len(l.list) >= MaxLines {", "if false {"}}, caughtByAnyWorld},
}
