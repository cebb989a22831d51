package sim

// Rules about addresses that expire (consensus/DESIGN.md, "Address expiry"), each taken out.
var expiryMutants = []mutant{
	{"an address is gone once its lifetime is over", []change{
		{"lease/lapse.go", "x := Reach(lifetime) + lifetime + kernelLate", "x := lifetime"}}, 64, ""},
	{
		"the last extension came with the renewal",
		[]change{
			{
				"lease/lapse.go",
				"x := Reach(lifetime) + lifetime + kernelLate",
				"x := lifetime + kernelLate - 200*time.Millisecond",
			},
		},
		64,
		"",
	},
	{"a group whose end is waited for is extended", []change{
		{"core/owner_expiry.go", "g.LapseAt != 0 || ", ""}}, 256, ""},
	{"a grant extends before its node has read what is committed", []change{
		{"lease/lease.go", "o.granted.k != 0 && applied >= o.index\n", "o.granted.k != 0\n"}}, 0, "lease"},
	{"an address is extended by the time of the answer", []change{
		{"core/owner_expiry.go", "ExtendAddresses{Until: at + window", "ExtendAddresses{Until: o.now + window"}}, 64, ""},
	{
		"whoever waits counts from the newest renewal that it ever took, leading or not",
		[]change{
			{
				"core/leader_facts.go",
				"d.leaseStamps.Intent(d.clock(), d.st.Group(cmd.Group).Owner.Node, e.Index, d.isReady() && e.Term == d.term)",
				"d.leaseStamps.Intent(d.clock(), d.st.Group(cmd.Group).Owner.Node, e.Index, true)",
			},
		},
		0,
		"core",
	},
	{"what a new configuration lets expire counts before its owner has put it in place", []change{
		{"state/lapse.go", "return expiresAfter(slices.Concat(g.Held, g.Dropped))", "return expiresAfter(g.Held)"}}, 0, "state"},
	{"a disk ends by itself", []change{
		{"state/lapse.go", "\treturn 0, r.Twice || r.RunsEverywhere()\n", "	return 0, true\n"}}, 0, "state"},
	{"a disk that does not refuse its old owner ends by itself", []change{
		{"state/lapse.go", "		return t, t > 0\n", "		return t, true\n"},
		{"state/lapse.go", "r.Filesystem != nil && r.Lifetime() > 0 && r.ID", "r.Filesystem != nil && r.ID"}}, 0, "state"},
}
