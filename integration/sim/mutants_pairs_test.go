package sim

// pairMutants each remove a part of rule 25, or a rule that keeps a two-node cluster available.
var pairMutants = []mutant{
	{"two nodes: a node takes the vote without reading back the first claim", []sourceEdit{
		{"vote/vote.go", "\t\treturn StoredState{}, err\n\t}\n\treturn Read(ctx, s, e)", "\t\treturn StoredState{}, err\n\t}\n\treturn StoredState{Offered: true, Claim: c}, nil"}}, caughtByPairs},
	{"two nodes: a vote can be taken without an offer", []sourceEdit{
		{"vote/vote.go", "return StoredState{Offered: offered, Claim: c}, nil", "return StoredState{Offered: offered || true, Claim: c}, nil"}}, caughtByPairs},
	{"two nodes: a claim counts in a store that has lost its offer", []sourceEdit{
		{"vote/vote.go", "return n.Offered && n.Claim.By == node &&", "return n.Claim.By == node &&"}}, caughtByVote},
	{"two nodes: a node uses its claim although its log was rolled back to before it", []sourceEdit{
		{"vote/vote.go", "&& lastIndex >= n.Claim.Entry", "&& true"}}, caughtByPairs},
	{"two nodes: the offer of a replaced vote is not withdrawn", []sourceEdit{
		{"core/leader_witness.go", "if d.vote != o.from && o.from.Epoch != 0 {", "if false {"},
		{"core/witness_record.go", "if slices.Contains(next.Retired, x) {", "if false {"}}, caughtByPairs},
	{"two nodes: an unclaimed vote is replaced without a void vote in between", []sourceEdit{
		{"core/leader_witness.go", "if d.vote.Place != vote.Nowhere && !d.witness.holds(d.vote) {", "if false {"}}, caughtByPairs},
	{"two nodes: the holder of one vote also holds every later vote", []sourceEdit{
		{"core/witness_events.go", "&& slices.Contains(h.Votes, v) }", "&& (slices.Contains(h.Votes, v) || len(h.Votes) > 0) }"}}, caughtByCore},
	{"two nodes: a void vote is never replaced", []sourceEdit{
		{"core/witness.go", "return !v.vote.Place.IsStore() || v.holder() != \"\" ||", "return v.holder() != \"\" ||"},
		{"core/leader_witness.go", "!d.witness.isVoteSpent() && place == d.vote.Place:", "!d.witness.isVoteSpent():"}}, caughtByPairs},
	{"two nodes: a node uses a vote that the log assigns to it before its announcement", []sourceEdit{
		{"core/witness.go", "return v.inc.Gen != 0 && v.st.Votes", "return v.st.Votes"}}, caughtByPairs},
	{"two nodes: a node uses a vote that the log assigns to it although it was overruled", []sourceEdit{
		{"core/witness.go", "v.inc.Gen != 0 && v.st.Votes.Overrule != v.vote.Epoch", "v.inc.Gen != 0"}}, caughtByPairs},
	{"two nodes: an overruled vote is not replaced until the store answers", []sourceEdit{
		{"core/leader_witness.go", "case d.witness.isVoteContested():", "case false:"}}, caughtByPairs},
	{"two nodes: an overruled node may claim the overruled vote again", []sourceEdit{
		{"core/witness.go", "case v.isVoteContested() && v.st.Votes.Overruled == v.opt.Self:", "case false:"}}, caughtByPairs},
	{"two nodes: a store fault makes a node claim the vote while its peer is healthy", []sourceEdit{
		{"core/witness.go", "return v.stuckSince != 0 && t.elapsed(v.stuckSince, v.timing.Dead/2+v.claimDelay())", "return v.stores.obstacle(v.vote.Place) != \"\""}}, caughtByPairs},
	{"two nodes: a booting node claims the vote without waiting for initial_dead", []sourceEdit{
		{"core/witness.go", "!t.elapsed(v.opt.Now, v.timing.InitialDead):", "!t.elapsed(v.opt.Now, 0):"}}, caughtByPairs},
	{"two nodes: the active node does not get to claim the vote first", []sourceEdit{
		{"core/witness.go", "case v.preferredHolder() != v.opt.Self:", "case v.preferredHolder() == v.opt.Self:"}}, caughtByPairs},
	{"two nodes: the vote is stored in the BMC of the idle node", []sourceEdit{
		{"core/witness.go", "slices.Index(places, vote.PlaceInBMC(first)))]", "len(places)-1-slices.Index(places, vote.PlaceInBMC(first)))%len(places)]"}}, caughtByPairs},
}
