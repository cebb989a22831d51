package sim

// replicaMutants each remove a rule about replicas or about overruling a node.
var replicaMutants = []mutant{
	{"replicas: a node outside the in-sync set is promoted", []sourceEdit{
		{"state/replicas.go", "func (s *State) OutOfSyncResource(g *GroupConfig, n ids.Node) (ids.Resource, *OutOfSyncNode) {", "func (s *State) OutOfSyncResource(g *GroupConfig, n ids.Node) (ids.Resource, *OutOfSyncNode) {\n\tif s.Group(g.Name).LastEpoch != 0 {\n\t\treturn \"\", nil\n\t}"},
		{"state/check_replicas.go", "(v []Violation) {\n\tviolate :=", "(v []Violation) {\n\tif cmd != nil {\n\t\treturn nil\n\t}\n\tviolate :="},
		{"core/replica_plan.go", "if v := p.View; !v.Node(v.Self).Complete {", "if v := p.View; false {"}}, caughtByReplicas},
	// Two overrules from the same term are too rare in random worlds. The model of the witness vote finds them.
	{"overrule: the two nodes do not use separate ranges of terms", []sourceEdit{
		{"vote/overrule.go", "	return r * termsPerRange", "	return term + termsPerRange"}}, caughtByVote},
	{"replicas on two nodes: the log's record of an overrule is ignored", []sourceEdit{
		{"core/witness_record.go", "	return v.st.Votes.Overruled\n", "	return \"\"\n"}}, caughtByTwoReplicas},
	{"replicas: a primary on another node does not block a promotion", []sourceEdit{
		{"state/replicas_primary.go", "	if x.Version == 0 {", "	if true {"}}, caughtByReplicas},
	{"replicas: a group is released before a lagging standby has left the in-sync set", []sourceEdit{
		{"core/replica_requests.go", "return needed && cmd.Epoch == epoch", "return false && needed && cmd.Epoch == epoch"}}, caughtByReplicas},
	{"replicas: an owner cannot return to the in-sync set", []sourceEdit{
		{"state/cmd_replica_set.go", "cmd.Node == cmd.Inc.Node && c.has(ruleOwnerRejoinsInSyncSet)", "false"}}, caughtByReplicas},
	{"replicas: a failover waits for every replica report without a timeout", []sourceEdit{
		{"plan/placement.go", "c.f.outage(g).Unowned >= ReplicaReportTimeout", "false"}}, caughtByPlan},
	{"replicas on two nodes: the leader writes a void vote without confirming that its peer is alive", []sourceEdit{
		{"core/leader_witness.go", "\t\td.beginPartnerLivenessRound()\n\t\treturn\n", "\t\tnext = vote.Vote{Epoch: d.newVoteEpoch()}\n"}}, caughtByTwoReplicas},
	{"replicas: status ranks replicas only by when they left the in-sync set", []sourceEdit{
		{"plan/replicas_loss.go", "f.compare(*best) > 0", "!f.behind.Rejoined && f.behind.Since > best.behind.Since"}}, caughtByReplicas},
	{"replicas: accept-loss describes a damaged replica as if it were intact", []sourceEdit{
		{"state/replicas.go", "c == nil || c.Is != CopyLost {\n		return b.Since", "c == nil || true {\n		return b.Since"}}, caughtByReplicas},
	{"durability: the stop position is not recorded", []sourceEdit{
		{"state/replicas_stop.go", "if cmd.Stop.Offset > c.s.Replica(cmd.Resource).Stop.Offset {", "if false {"}}, "TestDurability"},
	{"durability: a new configuration forgets the stop position", []sourceEdit{
		{"state/replicas.go", "	same := func(a, b Replica) bool { return a.Resource == b.Resource }",
			"	for i := range list {\nif c.s.Revision == c.index {\nlist[i].Stop, c.s.Replicas = Position{}, nil\n}\n}\n" +
				"	same := func(a, b Replica) bool { return a.Resource == b.Resource }"}}, "TestDurability"},
	{"durability: a replica that is exactly at the stop position is refused", []sourceEdit{
		{"state/replicas_stop.go", "p.Offset < stop.Offset", "p.Offset <= stop.Offset"}}, "TestDurability"},
	{"durability: writes continue with too few standbys", []sourceEdit{
		{"state/replicas.go", "max(standbys, 0) < required", "standbys+1 < required"}}, "TestDurability"},
	{"durability: writes wait although there are enough standbys", []sourceEdit{
		{"state/replicas.go", "max(standbys, 0) < required", "required > 0 && standbys <= required"}}, "TestDurability"},
	{"durability: three replicas require no standby by default", []sourceEdit{
		{"state/min_standbys.go", "len(g.Nodes) >= 3", "len(g.Nodes) > 3"}}, "TestDurability"},
	{"durability: the default cannot be given up", []sourceEdit{
		{"state/min_standbys.go", " && !slices.Contains(s.Config.MayCommitAlone, r.ID)", ""}}, "TestWaivedStandbyBlocksNoWrites"},
	{"second site: a replica node gets a vote", []sourceEdit{
		{"core/leader_members.go", "if n.Role == state.ReplicaOnly {", "if false {"}}, "TestSecondSite.*"},
	{"second site: a replica node counts as one of a pair", []sourceEdit{
		{"core/shared.go", "VotingPair(s.possibleVoters())", "VotingPair(s.servers)"}}, "TestSecondSite.*"},
	{"second site: commits wait for an asynchronous node", []sourceEdit{
		{"core/replica_view.go", "async != nil,", "false,"}}, "TestSecondSite.*"},
	{"second site: an asynchronous node gets no replica", []sourceEdit{
		{"core/replica_view.go", "gc.NodesFor(&c), self", "gc.Nodes, self"}}, "TestSecondSite.*"},
	{"second site: a drain counts a replica node toward quorum", []sourceEdit{
		{"state/drain.go", "total := c.s.CountPossibleVoters()", "total := len(c.s.Nodes)"}}, "TestSecondSite.*"},
	{"replicas: a failed switchover does not cancel the move", []sourceEdit{
		{"state/cmd_grant.go", "case g.Why.Code == reason.Moved &&", "case false &&"}}, caughtByPlan},
}

// primaryChoiceMutants each remove a rule about which replica becomes the primary.
var primaryChoiceMutants = []mutant{
	{"choice: a stalled standby leaves the set although it is required", []sourceEdit{
		{"../resources/replica.go", "v.Has(state.RuleStalledStandbys) &&", "false &&"}}, "TestStalledStandbysBlockWrites"},
	{"choice: the status counts a stalled standby", []sourceEdit{
		{"state/min_standbys.go", "return s.IsStalled(r, n)", "return false"}}, "TestStalledStandbysBlockWrites"},
	{"choice: a move outlasts the fence of the primary", []sourceEdit{
		{"state/cmd_fence_confirm.go", "c.cancelInterruptedMove(g)", "_ = g"}}, "TestFailoverDuringMove"},
	{"choice: a move outlasts the detachment from the primary", []sourceEdit{
		{"state/cmd_lapsed.go", "c.cancelInterruptedMove(c.mutableGroup(cmd.Group))", ""}}, "TestFailoverDuringMove"},
	{"choice: the first start ignores that the replicas differ", []sourceEdit{
		{"state/replicas.go", "return c.Origin != claims[0].Origin", "return false"}}, "TestFirstStart"},
	{"choice: the first start does not wait for a stopped replica on a node that is down", []sourceEdit{
		{"state/replicas.go", "s.Has(RuleFirstStartAwaitsStopped)", "false"}}, "TestFirstStart"},
	{"choice: status recommends a node in a tie", []sourceEdit{
		{"plan/replicas_first_start.go", "return c.Origin != own.Origin && !isOlder", "return false && !isOlder"}}, "TestFirstStart"},
	{"choice: a failback destroys unreplicated data", []sourceEdit{
		{"plan/switchover_loss.go", "if len(c.s.Replicas) == 0 ||", "if true ||"}}, "TestUnreplicatedData"},
	{"choice: a move destroys unreplicated data without consent", []sourceEdit{
		{"plan/switchover_loss.go", `g.MoveTo != "" && g.MoveAcceptsLoss`, `g.MoveTo != ""`}}, "TestMoveOfUnreplicatedData"},
	{"choice: a start does not prefer the replica with unreplicated data", []sourceEdit{
		{"plan/replicas.go", `if c.Unreplicated != "" {`, "if false {"}}, "TestUnreplicatedData"},
}

// divergenceMutants each remove one of the leader's reactions to diverged states.
var divergenceMutants = []mutant{
	{"divergence: nodes are still fenced while the states differ", []sourceEdit{
		{"plan/divergence.go", "	if len(f.Diverged) == 0 {\n		return ops", "	if true {\n		return ops"}}, caughtByDivergence},
	{"divergence: groups are still granted while the states differ", []sourceEdit{
		{"plan/choice.go", "if why := f.divergenceReason(); !why.IsZero() {", "if why := f.divergenceReason(); false {"}}, caughtByDivergence},
}
