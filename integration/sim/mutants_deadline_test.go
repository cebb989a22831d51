package sim

// deadlineMutants each remove a part of rule 29, 30 or 33.
var deadlineMutants = []mutant{
	{"deadline: the short wait applies without a declaration", []sourceEdit{
		{"state/address_deadline.go", "	return n.AddressDeadline.After\n", "	return s.Config.Timing.EffectiveAddressDeadline()\n"},
		{"state/address_deadline.go", "if g.LapseDeadline == 0 || g.LapseAt != s.Index {", "if true {"}}, caughtByDeadline},
	{"deadline: a declaration outlives its process", []sourceEdit{
		{"state/cmd_node_up.go", "n.AddressDeadline = AddressDeadline{}", "n.AddressDeadline.Seq = 0"}}, caughtByDeadline},
	{"deadline: a node disarms before the log records that", []sourceEdit{
		{"core/owner_deadline.go", "lease.EnforcedDeadline(n.AddressDeadline.After, next.After)", "next.After"}}, caughtByDeadline},
	{"deadline: a node arms only after the log records that", []sourceEdit{
		{"core/owner_deadline.go", "lease.EnforcedDeadline(n.AddressDeadline.After, next.After)", "n.AddressDeadline.After"}}, caughtByDeadline},
	{"deadline: the deadline of a lapsed group is moved", []sourceEdit{
		{"core/owner_deadline.go", " && g.LapseAt == 0\n", "\n"}}, caughtByDeadline},
	{"deadline: the deadline counts from the moment at which it is written", []sourceEdit{
		{"core/owner_deadline.go", "return d.leaseStart + d.enforced", "return d.now + d.enforced"}}, caughtByDeadline},
	{"deadline: a new address gets its deadline only with the next lease grant", []sourceEdit{
		{"core/owner_deadline.go", "l.deadline = at; d.filter.Open || d.enforced > 0", "l.deadline = at; false"}}, caughtByDeadline},
	{"deadline: a failed stop lifts the deadline", []sourceEdit{
		{"core/owner_deadline.go", ` && res.Err == "":`, ":"}}, caughtByDeadline},
	{"deadline: a node lifts the block of an address that it has stopped", []sourceEdit{
		{"core/owner_deadline.go", "SetAddressDeadlines{Retire: []netip.Addr{addr}}", "SetAddressDeadlines{Clear: []netip.Addr{addr}}"}}, caughtByDeadline},
	{"deadline of services: a failed stop lifts it", []sourceEdit{
		{"core/owner_service_deadline.go", ` && res.Err == "":`, ":"}}, caughtByDeadline},
	{"deadline of services: a stop does not lift it", []sourceEdit{
		{"core/owner_service_deadline.go", "		s.lift(res.Resource)\n", ""}}, caughtByDeadline},
	{"deadline of services: it moves after the Lapse", []sourceEdit{
		{"core/owner_service_deadline.go", "s.hasLease && s.deadline.mayMoveDeadline(x.group)", "s.hasLease"}}, caughtByDeadline},
	{"deadline of services: it ignores the shorter address deadline", []sourceEdit{
		{"core/owner_service_deadline.go", "(x.lifetime, s.inputs.enforced)", "(x.lifetime, 0)"}}, caughtByDeadline},
	{"deadline of services: a report outlives a restart or a change", []sourceEdit{
		{"state/service_deadline.go", "if g.RestartAt != 0 || g.Coverage.At <= max(g.HeldAt, g.Owner.Gen) {", "if false {"}}, caughtByAvailability},
	{"deadline of services: a reload in maintenance mode lets it pass", []sourceEdit{
		{"core/owner_service_deadline.go", "s.byID[r.ID] = &guardedService{group: l, lifetime: r.NetworkLife}", "_ = l"}}, caughtByAvailability},
	{"deadline of services: a group fails over although its service escapes", []sourceEdit{
		{"state/proof.go", " || g.IsExposed() {", " {"}}, caughtByDeadline},
	{"deadline: the wait does not allow for a slewed clock", []sourceEdit{
		{"lease/deadline.go", "x := deadline*10/9 + packetAllowance", "x := deadline + packetAllowance"}}, caughtByDeadline},
	{"deadline: the health endpoint ignores the deadline", []sourceEdit{
		{"core/owner_serving.go", "			span = lease.EnforcedDeadline(span, o.deadline.inEffect())\n", ""}}, caughtByDeadline},
	{"deadline: a new leader relies on its own record of earlier rounds", []sourceEdit{
		{"core/leader_earlier_rounds.go", "at, votes = at.Latest(r.at), votes+1", "votes++"}}, caughtByDeadline},
	{"deadline: a new leader ignores the renewals that it has accepted itself", []sourceEdit{
		{"lease/stamps.go", "newStamp(earlierLeaders).latest(s.possibleFeeds[n])", "newStamp(earlierLeaders)"}}, caughtByDeadline},
}
