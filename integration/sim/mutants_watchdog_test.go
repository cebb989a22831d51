package sim

// watchdogMutants each remove a rule about the watchdog or its bound (see "The watchdog bound" in
// consensus/DESIGN.md).
var watchdogMutants = []mutant{
	{"the watchdog bound omits the delay between a renewal and its feed", []sourceEdit{
		{"lease/deadline.go", "		return 2\n	}\n	return 3\n", "		return 1\n	}\n	return 2\n"}}, caughtByAnyWorld},
	{"the watchdog bound omits the feed caused by closing the device", []sourceEdit{
		{"lease/deadline.go", "	return 3\n", "	return 2\n"}}, caughtByAnyWorld},
	{"the watchdog bound omits the closing feed if PID 1 holds the descriptor", []sourceEdit{
		{"core/owner_watchdog.go", "	facts.Held = false\n", ""}}, caughtByAnyWorld},
	{"the watchdog bound assumes that every device resets at its first timeout", []sourceEdit{
		{"lease/reset_delay.go", "return time.Duration(max(times, 1))*timeout + margin", "return timeout + margin"}}, caughtByAnyWorld},
	{"the watchdog bound ignores a drill that used a different timeout", []sourceEdit{
		{"lease/reset_delay.go", "\tif measured == 0 {\n", "\tif measured == 0 || timeout != d.Timeout {\n"}}, caughtByAnyWorld},
	{"the watchdog bound has no allowance for a fast clock", []sourceEdit{
		{"lease/deadline.go", "+ drain\n\treturn x + (x+Rho-1)/Rho", "+ drain\n\treturn x"}}, caughtByAnyWorld},
	{"the watchdog bound is measured only on the clock that may be slewed", []sourceEdit{
		{"lease/stamps.go", "min(now.Boot-m.adjusted, now.Raw-m.raw)", "now.Boot-m.adjusted"}}, caughtByAnyWorld},
	{"the watchdog bound uses the cluster's timeout instead of the fenced node's", []sourceEdit{
		{"state/watchdog.go", "f.Watchdog.Longest = max(n.Guard.Longest, f.Watchdog.Timeout+t.WatchdogMargin)", "f.Watchdog.Longest = t.Watchdog + t.WatchdogMargin"}}, caughtByAnyWorld},
	{"a leader that has no timestamp for an intent assumes that the bound has elapsed", []sourceEdit{
		{"lease/stamps.go", "\t\ts.storeWaitStart(index, newStamp(now))\n\t}\n\treturn", "\t\ts.storeWaitStart(index, newStamp(ClockReading{now.Boot - time.Hour, now.Raw - time.Hour}))\n\t}\n\treturn"}}, caughtByLease},
	{"the watchdog bound is measured from the wrong log entry", []sourceEdit{
		{"lease/stamps.go", "\tif s.entries[index] == nil {\n\t\ts.storeWaitStart(index, newStamp(now))", "\tfor other := range s.entries {\n\t\tindex = min(index, other)\n\t}\n\tif s.entries[index] == nil {\n\t\ts.storeWaitStart(index, newStamp(now))"}}, caughtByLease},
	{"a lease is granted without a quorum round", []sourceEdit{
		{"core/leader_leases.go", "\td.emit(Verify{Nonce: n})",
			"\td.finishLeaseRound(Verified{Nonce: n, OK: true, Commit: d.st.Index})"}}, caughtByCore},
	{"a round grants renewals that arrived after it began", []sourceEdit{
		{"core/leader_leases.go", "\t\t\td.grantRound(r)\n", "\t\t\tr.renewals = d.pendingRenewals\n\t\t\td.grantRound(r)\n"}}, caughtByCore},
	{"a leader grants leases before it has applied the committed entries", []sourceEdit{
		{"core/leader_leases.go", "r.confirmed && d.st.Index >= r.commit", "r.confirmed"}}, caughtByCore},
	{"a boot that is marked for fencing is still granted a lease", []sourceEdit{
		{"core/leader_leases.go", " && !d.st.IsMarkedForFencing(inc.Node, inc.Boot)", ""}}, caughtByCore},
	{"a LeaseTick entry still grants a lease after the switch to rounds", []sourceEdit{
		{"state/cmd_lease_tick.go", "\tif c.has(ruleLeaseRounds) {", "	if false {"}}, caughtByState},
	{"a follower measures the bound from its last renewal record instead of the intent", []sourceEdit{
		{"lease/stamps.go", "	if leads {\n		m = ", "	if true {\n		m = "}}, caughtByLease},
	{"a leader measures the bound from its own renewal records for an earlier leader's intent", []sourceEdit{
		{"core/leader_facts.go", "cmd.Target.Node, e.Index, d.isReady() && e.Term == d.term)", "cmd.Target.Node, e.Index, d.isReady())"}}, caughtByCore},
	{"a leader measures the bound from before its term began", []sourceEdit{
		{"lease/stamps.go", "m = s.leaderSince.latest(s.possibleFeeds[n])", "m = s.possibleFeeds[n]"}}, caughtByLease},
	{"a leader does not record the time at which it accepted a renewal", []sourceEdit{
		{"core/leader_leases.go", "\td.leaseStamps.RecordPossibleFeed(d.clock(), r.Inc.Node)\n", ""}}, caughtByCore},
	{"the bound may be measured from before the watchdog was declared", []sourceEdit{
		{"core/leader_facts.go", "\tcase state.NodeWatchdog:\n\t\td.leaseStamps.RecordPossibleFeed(d.clock(), cmd.Inc.Node)\n", ""}}, caughtByCore},
	{"a LeaseTick entry is accepted for a boot that is marked for fencing", []sourceEdit{
		{"state/cmd_lease_tick.go", "if !c.requireCurrent(t.Inc).OK() || t.K", "if (!c.requireCurrent(t.Inc).OK() && !c.s.IsMarkedForFencing(t.Inc.Node, t.Inc.Boot)) || t.K"}}, caughtByState},
	{"a feed is dated by the arrival of the lease grant instead of the renewal", []sourceEdit{
		{"core/owner_watchdog.go", "\tw.emit(WatchdogFeed{Sent: at})", "\tw.emit(WatchdogFeed{Sent: w.now})"}}, caughtByAnyWorld},
	{"a renewal that was sent before the previous feed may feed the watchdog", []sourceEdit{
		{"lease/feeder.go", "return f.mode == ModeGranted && f.hasFed && sent > f.lastFeedAt", "return f.mode == ModeGranted && f.hasFed"}}, caughtByAnyWorld},
	{"the watchdog is fed periodically, without lease grants", []sourceEdit{
		{"lease/feeder.go", "return f.mode == ModeFree }", "return f.mode != ModeOff }"}}, caughtByAnyWorld},
	{"the core requests a feed although the watchdog is not armed", []sourceEdit{
		{"core/owner_watchdog.go", "\tif w.phase != watchdogArmed || !ok ||", "	if !ok ||"}}, caughtByCore},
	{"the feeder accepts lease grants in every mode", []sourceEdit{
		{"lease/feeder.go", "return f.mode == ModeGranted && f.hasFed && sent > f.lastFeedAt", "return f.hasFed && sent > f.lastFeedAt"}}, caughtByLease},
	{"the watchdog is disarmed when a stop begins instead of when it ends", []sourceEdit{
		{"core/owner_local.go", "		if l.state.holdsGrant() {\n			return true", "		if l.state == localActive {\n			return true"},
		{"core/owner_watchdog.go", "\tcase w.groups.mayBeRunning():\n\t\tw.armForRunningGroups()", "\tcase w.groups.mayBeRunning() && w.groups.hasUnreleasedGroups():\n\t\tw.armForRunningGroups()"}}, caughtByAnyWorld},
	{"a start may use a renewal that was sent before the watchdog was armed", []sourceEdit{
		{"core/owner_watchdog.go", "\t\treturn max(grantedAt, w.armedAt)", "\t\treturn grantedAt"}}, caughtByCore},
	{"a start does not wait until the watchdog is armed", []sourceEdit{
		{"core/owner_watchdog.go", "\treturn !w.wantsWatchdog()\n", "\treturn true\n"},
		{"core/owner.go", "(o.wantsWatchdog() && !o.watchdog.isArmed() && !o.mayBeRunning())", "false"}}, caughtByAnyWorld},
	{"a restarted daemon opens the watchdog before it has a lease grant", []sourceEdit{
		{"core/owner_watchdog.go", "\tif at, ok := w.groups.lastGrantedRenewal(); ok && (!w.everFed || at > w.lastFed) {", "\tif at, _ := w.groups.lastGrantedRenewal(); true {"}}, caughtByAnyWorld},
	{"a restarted daemon sets the timeout as it opens the watchdog, which feeds it twice", []sourceEdit{
		{"core/owner_watchdog.go", "w.arm(w.leftoverTimeout > 0)", "w.arm(false)"}}, caughtByCore},
	{"a node does not reset itself when a stop outlasts its lease", []sourceEdit{
		{
			"core/owner_stop.go",
			"\t\tif o.reachedOrWakeAt(o.resetDeadline(l)) && o.isLeaseExpired(l) {",
			"		if false {",
		}}, caughtByAnyWorld},
	{"a node with a watchdog does not reset itself after a suspend or a long pause", []sourceEdit{
		{"core/lifecycle_suspend.go", "\tif first || w == nil || !n.owner.mayBeRunning() {", "\tif first || w == nil || !n.owner.mayBeRunning() || gap >= 0 {"}}, caughtByAnyWorld},
	{"a virtual watchdog is accepted as evidence", []sourceEdit{
		{"state/watchdog.go", "\t\tif !acceptAny || !doubtOverridable[d] {", "		if false {"}}, caughtByAnyWorld},
}
