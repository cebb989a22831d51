package sim

// inPairs is the pkg of mutants that the worlds of two machines must notice, in as many of each way as seeds says.
const inPairs = "sim/."

// Rule 25, each part taken out, and what makes two machines go on.
var pairMutants = []mutant{
	{"of two: who has written a claim has the vote", []change{
		{"vote/vote.go", "		return Note{}, err\n	}\n	return Look(ctx, s, e)", "		return Note{}, err\n	}\n	return Note{Offered: true, Claim: c}, nil"}}, 400, inPairs},
	{"of two: a vote that is not on offer can be taken", []change{
		{"vote/vote.go", "return Note{Offered: offered, Claim: c}, nil", "return Note{Offered: offered || true, Claim: c}, nil"}}, 400, inPairs},
	{"of two: a claim counts although the store was emptied before it", []change{
		{"vote/vote.go", "return n.Offered && n.Claim.By == node &&", "return n.Claim.By == node &&"}}, 4000, inPairs},
	{"of two: a log that ends before its own claim has the vote", []change{
		{"vote/vote.go", "&& last >= n.Claim.Entry", "&& true"}}, 1, inPairs},
	{"of two: an old offer stays", []change{
		{"core/leader_witness.go", "if d.vote != o.from && o.from.Epoch != 0 {", "if false {"},
		{"core/witness_record.go", "if slices.Contains(next.Retired, x) {", "if false {"}}, 1, inPairs},
	{"of two: a vote that is free is replaced in one step", []change{
		{"core/leader_witness.go", "if d.vote.Place != vote.Nowhere && !d.witness.holds(d.vote) {", "if false {"}}, 400, inPairs},
	{"of two: who had one vote has the next", []change{
		{"core/witness_events.go", "&& slices.Contains(h.Votes, v) }", "&& (slices.Contains(h.Votes, v) || len(h.Votes) > 0) }"}}, 100, inPairs},
	{"of two: a vote that lies nowhere stays there", []change{
		{"core/witness.go", "return !v.vote.Place.Kept() || v.holder() != \"\" ||", "return v.holder() != \"\" ||"},
		{"core/leader_witness.go", "!d.witness.isSpent() && place == d.vote.Place:", "!d.witness.isSpent():"}}, 1, inPairs},
	{"of two: a gift in an old log counts", []change{
		{"core/witness.go", "return v.inc.Gen != 0 && v.st.Votes", "return v.st.Votes"}}, 1, inPairs},
	{"of two: a gift that was overruled counts", []change{
		{"core/witness.go", "v.inc.Gen != 0 && v.st.Votes.Overrule != v.vote.Epoch", "v.inc.Gen != 0"}}, 1, inPairs},
	{"of two: an overruled vote stays until the store answers", []change{
		{"core/leader_witness.go", "case d.witness.isContested():", "case false:"}}, 1, inPairs},
	{"of two: an overruled node takes the overruled vote again", []change{
		{"core/witness.go", "case v.isContested() && v.st.Votes.Overruled == v.opt.Self:", "case false:"}}, 1, inPairs},
	{"of two: the vote is taken while both live", []change{
		{"core/witness.go", "return v.stuckSince != 0 && v.hasElapsed(v.stuckSince, v.timing.Dead/2+v.claimDelay())", "return v.stores.obstacle(v.vote.Place) != \"\""}}, 100, inPairs},
	{"of two: who boots goes on without listening", []change{
		{"core/witness.go", "!v.hasElapsed(v.opt.Now, v.timing.InitialDead):", "!v.hasElapsed(v.opt.Now, 0):"}}, 1, inPairs},
	{"of two: who serves does not go first", []change{
		{"core/witness.go", "case v.preferredHolder() != v.opt.Self:", "case v.preferredHolder() == v.opt.Self:"}}, 1, inPairs},
	{"of two: the vote stays in the BMC of the standby", []change{
		{"core/witness.go", "slices.Index(places, vote.InBMC(first)))]", "len(places)-1-slices.Index(places, vote.InBMC(first)))%len(places)]"}}, 1, inPairs},
}
