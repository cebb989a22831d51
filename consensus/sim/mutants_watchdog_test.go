package sim

// The rules of the watchdog and of its bound, each taken out (consensus/DESIGN.md).
var watchdogMutants = []mutant{
	{"the bound has one timeout instead of two", []change{
		{"lease/bound.go", "		return 2\n	}\n	return 3\n", "		return 1\n	}\n	return 2\n"}}, 0, ""},
	{"a close is forgotten as a feed", []change{
		{"lease/bound.go", "	return 3\n", "	return 2\n"}}, 0, ""},
	{"the duplicate that process 1 keeps spares a feed", []change{
		{"core/owner_watchdog.go", "	facts.Held = false\n", ""}}, 0, ""},
	{"every watchdog strikes at its first expiry", []change{
		{"lease/longest.go", "return time.Duration(max(times, 1))*timeout + margin", "return timeout + margin"}}, 0, ""},
	{"a drill with another timeout says nothing", []change{
		{"lease/longest.go", "	if is == 0 {\n", "	if is == 0 || timeout != d.Timeout {\n"}}, 0, ""},
	{"the bound trusts the clock that waits", []change{
		{"lease/bound.go", "return x + (x+Rho-1)/Rho", "return x"}}, 0, ""},
	{"the bound goes by one clock, that may be slewed", []change{
		{"lease/stamps.go", "min(now.Boot-m.eff, now.Raw-m.raw)", "now.Boot-m.eff"}}, 0, ""},
	{"the bound goes with the waiting node's timeout", []change{
		{"state/watchdog.go", "f.Watchdog.Longest = max(n.Guard.Longest, f.Watchdog.Timeout+t.WatchdogMargin)", "f.Watchdog.Longest = t.Watchdog + t.WatchdogMargin"}}, 0, ""},
	{"a new leader trusts its empty memory", []change{
		{"lease/stamps.go", "		s.ask(index, markAt(now))\n	}\n	return", "		s.ask(index, markAt(Clock{now.Boot - time.Hour, now.Raw - time.Hour}))\n	}\n	return"}}, 0, "lease"},
	{"another tick is timed", []change{
		{"lease/stamps.go", "if m[i].inc.Boot == b && m[i].index == index {", "if m[i].inc.Boot == b && m[i].index != index {"}}, 0, ""},
	{"a lease is granted without a round", []change{
		{"core/leader_leases.go", "\td.emit(Verify{Nonce: n})",
			"\td.finishLeaseRound(Verified{Nonce: n, OK: true, Commit: d.st.Index})"}}, 0, "core"},
	{"a round grants what came after it began", []change{
		{"core/leader_leases.go", "\t\t\td.grantRound(r)\n", "\t\t\tr.renewals = d.pendingRenewals\n\t\t\td.grantRound(r)\n"}}, 0, "core"},
	{"a leader grants before it has read what is committed", []change{
		{"core/leader_leases.go", "r.confirmed && d.st.Index >= r.commit", "r.confirmed"}}, 0, "core"},
	{"a condemned boot is granted its lease", []change{
		{"core/leader_leases.go", " && !d.st.IsMarkedForFencing(inc.Node, inc.Boot)", ""}}, 0, "core"},
	{"a tick is a lease beside the rounds", []change{
		{"state/cmd_lease_tick.go", "\tif c.formatEnabled(7) {", "	if false {"}}, 0, "state"},
	{"a follower counts from the newest renewal that it knows of", []change{
		{"lease/stamps.go", "	if leads {\n		m = ", "	if true {\n		m = "}}, 0, "lease"},
	{"a leader counts from its own renewals for the intent of another one", []change{
		{"core/leader_facts.go", "cmd.Target.Node, e.Index, d.isReady() && e.Term == d.term)", "cmd.Target.Node, e.Index, d.isReady())"}}, 0, "core"},
	{"a leader counts from before it led", []change{
		{"lease/stamps.go", "m = s.led.later(s.taken[n])", "m = s.taken[n]"}}, 0, "lease"},
	{"a leader forgets a renewal that it took", []change{
		{"core/leader_leases.go", "\td.leaseStamps.Taken(d.clock(), r.Inc.Node)\n", ""}}, 0, "core"},
	{"the declaration of a watchdog does not count", []change{
		{"core/leader_facts.go", "\tcase state.NodeWatchdog:\n\t\td.leaseStamps.Taken(d.clock(), cmd.Inc.Node)\n", ""}}, 0, "core"},
	{"a tick is accepted after the intent", []change{
		{"state/cmd_lease_tick.go", "if !c.requireCurrent(t.Inc).OK() || t.K", "if (!c.requireCurrent(t.Inc).OK() && !c.s.IsMarkedForFencing(t.Inc.Node, t.Inc.Boot)) || t.K"}}, 0, "state"},
	{"a grant feeds as of its answer", []change{
		{"core/owner_watchdog.go", "\tw.emit(WatchdogFeed{Sent: at})", "\tw.emit(WatchdogFeed{Sent: w.now})"}}, 0, ""},
	{"an old grant feeds", []change{
		{"lease/feeder.go", "return f.mode == Granted && f.any && sent > f.last", "return f.mode == Granted && f.any"}}, 0, ""},
	{"a ticker feeds", []change{
		{"lease/feeder.go", "return f.mode == Free }", "return f.mode != Off }"}}, 0, ""},
	{"a grant feeds whatever is held", []change{
		{"core/owner_watchdog.go", "	if w.phase != dogArmed || !ok ||", "	if !ok ||"}}, 0, "core"},
	{"the feeding loop looks at no mode", []change{
		{"lease/feeder.go", "return f.mode == Granted && f.any && sent > f.last", "return f.any && sent > f.last"}}, 0, "lease"},
	{"a watchdog is relaxed once a stop has begun", []change{
		{"core/owner_local.go", "		if l.state.holdsGrant() {\n			return true", "		if l.state == localActive {\n			return true"},
		{"core/owner_watchdog.go", "\tcase w.groups.mayBeRunning():\n\t\tw.guardRunning()", "\tcase w.groups.mayBeRunning() && w.groups.hasUnreleasedGroups():\n\t\tw.guardRunning()"}}, 0, ""},
	{"a start takes a renewal from before the watchdog was held", []change{
		{"core/owner_watchdog.go", "\t\treturn max(grantedAt, w.armedAt)", "\t\treturn grantedAt"}}, 0, "core"},
	{"a start does not wait for the watchdog", []change{
		{"core/owner_watchdog.go", "	return !w.wantsWatchdog()\n}\n\n// since", "\treturn true\n}\n\n// earliestRenewal"},
		{"core/owner.go", "(o.wantsWatchdog() && !o.watchdog.isArmed() && !o.mayBeRunning())", "false"}}, 0, ""},
	{"a restarted daemon opens the watchdog before it has a grant", []change{
		{"core/owner_watchdog.go", "\tif at, ok := w.groups.lastGrantedRenewal(); ok && (!w.everFed || at > w.lastFed) {", "\tif at, _ := w.groups.lastGrantedRenewal(); true {"}}, 0, ""},
	{"the timeout is set in the same breath as an adoption", []change{
		{"core/owner_watchdog.go", "w.arm(w.leftoverTimeout > 0)", "w.arm(false)"}}, 0, "core"},
	{"nothing resets at the end of a lease", []change{
		{
			"core/owner_stop.go",
			"\t\tif o.hasReached(o.resetDeadline(l)) && o.isLeaseExpired(l) {",
			"		if false {",
		}}, 0, ""},
	{"a machine that slept goes on", []change{
		{"core/lifecycle_watchdog.go", "\tif first || w == nil || !n.owner.mayBeRunning() {", "\tif first || w == nil || !n.owner.mayBeRunning() || gap >= 0 {"}}, 0, ""},
	{"a virtual watchdog counts", []change{
		{"state/watchdog.go", "\t\tif !acceptAny || !doubtOverridable[d] {", "		if false {"}}, 0, ""},
}
