package sim

// expiryMutants each remove a rule of address expiry (see "Address expiry" in consensus/DESIGN.md).
var expiryMutants = []mutant{
	{"the expiry wait allows neither for the last extension nor for the kernel's delay", []sourceEdit{
		{"lease/deadline.go", "x := ExtensionWindow(lifetime) + lifetime + maxKernelDelay", "x := lifetime"}}, caughtByAnyWorld},
	{
		"the expiry wait omits the time between a renewal and its extension",
		[]sourceEdit{
			{
				"lease/deadline.go",
				"x := ExtensionWindow(lifetime) + lifetime + maxKernelDelay",
				"x := lifetime + maxKernelDelay - 200*time.Millisecond",
			},
		},
		caughtByAnyWorld,
	},
	{"addresses are still extended after the Lapse of their group", []sourceEdit{
		{"core/owner_expiry.go", "g.LapseAt != 0 || ", ""}}, caughtByCore},
	{"a lease grant extends addresses before the owner has applied the committed entries", []sourceEdit{
		{"lease/owner.go", "o.granted.k != 0 && applied >= o.grantIndex\n", "o.granted.k != 0\n"}}, caughtByLease},
	{"the extension deadline counts from the lease grant instead of the renewal", []sourceEdit{
		{"core/owner_expiry.go", "ExtendAddresses{Until: at + window", "ExtendAddresses{Until: o.now + window"}}, caughtByAnyWorld},
	{
		"a node that did not create a Lapse counts the expiry wait from its own last renewal record",
		[]sourceEdit{
			{
				"core/leader_facts.go",
				"d.leaseStamps.StartEntryWait(d.clock(), d.st.Group(cmd.Group).Owner.Node, e.Index, d.isReady() && e.Term == d.term)",
				"d.leaseStamps.StartEntryWait(d.clock(), d.st.Group(cmd.Group).Owner.Node, e.Index, true)",
			},
		},
		caughtByCore,
	},
	{"expiry ignores resources that were dropped from the group but may still run", []sourceEdit{
		{"state/proof.go", "return combinedProof(append(slices.Clip(g.Held), g.Dropped...))", "return combinedProof(g.Held)"}}, caughtByState},
	{"a resource without a lifetime is assumed to expire", []sourceEdit{
		{"state/proof.go", "case r.MayRunTwice, r.needsNoProof():", "case true:"}}, caughtByState},
	{"a file system without a disk reservation is assumed to expire", []sourceEdit{
		{"state/proof.go", "on two nodes.\n\t\treturn RequiredProof{Kind: ProofFencing}", "on two nodes.\n\t\treturn RequiredProof{Kind: ProofNone}"},
		{"state/proof.go", "r.Proof().Kind == ProofReservation && r.ID", "r.Filesystem != nil && r.ID"}}, caughtByState},
}

// singleInstanceMutants each let a change of the configuration void a guarantee.
var singleInstanceMutants = []mutant{
	{"single instance: a change ignores a former owner", []sourceEdit{
		{"state/cmd_config_set.go", `why != "" && c.has(RuleFormerOwnersBindConfig)`, "false"}}, "TestServiceThatMovesToAFencedGroup"},
	{"single instance: a promised resource may lapse", []sourceEdit{
		{"state/proof.go", "g.HoldsPromisedResource() ||", "false ||"}}, "TestServiceThatMovesToAFencedGroup"},
	{"single instance: a rollback ignores a former owner", []sourceEdit{
		{"state/confirmation.go", ", s.WhyFormerOwnerOverlaps(&s.Confirmation.Previous)", ""}}, "TestServiceThatMovesToAFencedGroup"},
	{"single instance: a rollback ends an operator's restriction", []sourceEdit{
		{"state/confirmation.go", "s.WhyRestrictionEnds(&s.Confirmation.Previous), ", ""}}, "TestRollbackBesideManualInstance"},
	{"single instance: the health endpoint relies on a promise", []sourceEdit{
		{"core/owner_serving.go", " || len(g.Promised) > 0", ""}}, "TestPromiseThatIsWithdrawn"},
}
