package model

import "slices"

// grantAndStartSteps returns the steps by which a node is granted a group and starts it.
func grantAndStartSteps(node, group string) []string {
	return []string{
		"log: " + group + " is granted to " + node,
		node + " applies the pending entries",
		node + " asks for a lease and gets it",
		node + " starts " + group,
	}
}

// Scenarios lists the default initial states of a search.
var Scenarios = []Scenario{
	{"nothing runs", nil},
	{"n1 runs db, n2 runs web", slices.Concat(grantAndStartSteps("n1", "db"), grantAndStartSteps("n2", "web"))},
	{"n1 was fenced, is back with db, and is to be fenced again while its left outlet is being switched on", slices.Concat(
		grantAndStartSteps("n1", "db"),
		[]string{
			"log: n1 is marked for fencing",
			"log: outlet left of n1 is to be switched off",
			"log: outlet right of n1 is to be switched off",
			"outlet left of n1 is switched off, and read back",
			"outlet right of n1 is switched off, and read back",
			"log: outlet left of n1 was read off",
			"log: outlet right of n1 was read off",
			"log: n1 is confirmed down: it was read off",
			"log: outlet left of n1 is to be switched on",
			"log: outlet right of n1 is to be switched on",
			"outlet right of n1 is switched on, and read back",
			"log: outlet right of n1 was read on",
			"n1 boots",
			"n1 announces itself",
			"n1 applies the pending entries",
		},
		grantAndStartSteps("n1", "db"),
		[]string{"log: n1 is marked for fencing"},
	)},
}
