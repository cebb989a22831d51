package sim

// What keeps a cluster going while a core stands still, or nobody takes what is logged, each taken out.
var hangMutants = []mutant{
	{"raft goes on for a core that stands still", []change{
		{"core/stall.go", "return running > bound", "return false"}}, 120, ""},
	{"lines of the log are lost without a word", []change{
		{"backlog/lines.go", "		l.lost++\n", ""}}, 120, ""},
	{"a log that nobody takes grows without end", []change{
		{"backlog/lines.go", "if len(l.list) >= Room {", "if false {"}}, 120, ""},
}
