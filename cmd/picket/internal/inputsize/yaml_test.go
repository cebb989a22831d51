package inputsize

const (
	clusterHead = "cluster: c\nnodes: [a, b]\n"
	groupsHead  = clusterHead + "groups:\n"
	groupHead   = " g<i>:\n  nodes: [a, b]\n  resources:\n"
	commaLimit  = "200000 commas"
)

// fullGroups returns 128 groups that have every key of a plain group, and four agents each.
func fullGroups(prefix string, more text) text {
	return numbered(128, " "+prefix+"<i>: {nodes: [", numbered(16, "n<i>,"), "], failback: true, start: true, parallel: true, start_timeout: 1h, ",
		"stop_timeout: 1h, restarts: 3 in 1h, connectivity: ignore, with: [], beside: [], apart: [],", more, " resources: [\n",
		numbered(4, "  {ocf: 'heartbeat:x', name: "+prefix+"<<i>>-<i>, params: {a: b}, start_timeout: 9s, stop_timeout: 9s, monitor: {interval: 9s}},\n"), "  ]}\n")
}

var clusterSamples = []sample{
	{"largest", accepted, join("cluster: c\nnodes: [", numbered(16, "n<i>,"), "]\ngroups:\n",
		fullGroups("g", join()), fullGroups("h", join(" after: [", numbered(128, "g<i>,"), "],")))},
	{"largest parameters", accepted, join(groupsHead, numbered(256, groupHead,
		numbered(4, "  - {ocf: 'heartbeat:x', name: r<<i>>-<i>, params: {", numbered(110, "p<i>: x,"), "}}\n")))},
	{"largest monitors", accepted, join(groupsHead, numbered(256, groupHead,
		numbered(4, "  - {ocf: 'heartbeat:x', name: r<<i>>-<i>, monitor: {depth: [", numbered(8, "{depth: <j>, interval: 1m, timeout: 9s},"), "]}}\n")))},
	{"largest alerts", accepted, join(clusterHead, "alerts:\n", numbered(16, "- program: /bin/a<i>\n  params:\n", numbered(1024, "   p<i>: {file: /f}\n")))},
	{"blank lines", accepted, join(clusterHead, repeat(1_000_000, "\n"))},
	{"comments", accepted, join(clusterHead, repeat(250_000, "# x\n"))},
	{"file above", "1048576 bytes", repeat(1<<20+1, "#")},
	{"file of lines", "1048576 bytes", repeat(2<<20, "\n")},
	{"block list", faulty, join(groupsHead, repeat(260_000, "- a\n"))},
	{"flow list", commaLimit, join("nodes: [\n", repeat(250, repeat(2000, "a,"), "\n"), "]")},
	{"flow map", faulty, join("nodes: {\n", repeat(200, repeat(1000, "a: b,"), "\n"), "}")},
	{"list of maps", faulty, repeat(140_000, "- a: b\n")},
	{"list of lists", faulty, repeat(58_000, "- - - - - - - - a\n")},
	{"list with tabs", faulty, join(groupsHead, repeat(200_000, "\t- a\n"))},
	{"list in parameters", faulty, join(groupsHead, " g:\n  resources:\n  - params:\n", repeat(130_000, "    - a\n"))},
	{"lists in groups", commaLimit, join(groupsHead, numbered(250, " g<i>: [", repeat(2000, "a,"), "]\n"))},
	{"map", faulty, numbered(95_000, "k<i>: a\n")},
	{"empty entries", faulty, repeat(500_000, "-\n")},
	{"empty flow values", commaLimit, join("{\n", repeat(250, repeat(2000, "a,"), "\n"), "}")},
	{"documents", faulty, repeat(170_000, "---\na\n")},
	{"long keys", faulty, join(repeat(8000, "k"), ":\n", repeat(70_000, "- a\n"))},
	{"names in one value", "16384 names", join("cluster: c\nnodes:\n", repeat(250, repeat(2000, " a"), "\n"))},
	{"long value", faulty, join(groupsHead, repeat(300_000, " a\n"))},
	{"brackets", "32 levels", repeat(500_000, "[\n")},
	{"indentation", "32 levels", staircase(1000, "a:\n")},
	{"long line", "maximum is 8192", join("nodes: [", repeat(500_000, "a,"), "]")},
	{"aliases", faulty, join("- &a0 [x]\n", numbered(34_000, "- &a<j> [*a<i>,*a<i>]\n"))},
	{"reserved characters", faulty, repeat(250, repeat(4000, "@"), "\n")},
	{"bad escapes", faulty, repeat(10_000, "- \"\\q\n")},
	{"misspelled keys", faulty, join(groupsHead, numbered(256, groupHead, repeat(16, "  - systemd: x\n    monitr: 5\n"), "  stop_timeout: 5\n"))},
	{"missing colons", faulty, join(groupsHead, numbered(256, groupHead, repeat(64, "  - systemd x\n")))},
	{"typography", faulty, repeat(170_000, "\u2013 a\n")},
}

var nodeSamples = []sample{
	{"file above", "65536 bytes", repeat(260_000, "- a\n")},
	{"block list", faulty, join("links:\n", repeat(16_000, "- a\n"))},
	{"flow list", faulty, join("peers: [\n", repeat(12, repeat(2000, "a,"), "\n"), "]")},
	{"map", faulty, numbered(7000, "k<i>: a\n")},
	{"empty entries", faulty, repeat(32_000, "-\n")},
	{"long keys", faulty, join(repeat(8000, "k"), ":\n", repeat(14_000, "- a\n"))},
	{"brackets", "32 levels", repeat(32_000, "[\n")},
	{"aliases", faulty, numbered(2000, "- &a<j> [*a<i>,*a<i>]\n")},
}
