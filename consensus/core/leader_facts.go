package core

import (
	"cmp"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
)

// entryTimes holds the times, on this node's clock, at which this process applied the entries from which the
// leader measures its waits. The times are kept only in memory. After a restart, or for an entry that arrived
// in a snapshot, a time is set when it is first needed, which can only lengthen a wait (rule 12).
type entryTimes struct {
	intent       map[uint64]time.Duration     // by fence ID: the intent
	lastEnd      map[uint64]time.Duration     // by fence ID: the end of the newest attempt
	offReading   map[uint64]time.Duration     // by fence ID: the end of the newest attempt that read "off"
	attemptBegin map[attemptKey]time.Duration // the FenceBegin
	attemptEnd   map[attemptKey]time.Duration // the FenceEnd; set only when it is applied, never on first use
	order        map[ids.Group]orderTimer
	started      map[ids.Node]time.Duration // the newest report that a node has finished a start or a change
	grant        map[ids.Node]time.Duration // the newest grant to a node, or adoption by it
	heardBoot    map[uint64]ids.Boot        // by fence ID: the boot of the newest heartbeat since the intent
	generation   map[uint64]time.Duration   // by generation: when the leader first saw it
	expiry       map[uint64]time.Duration   // by log index: an entry whose effect expires
	failure      map[uint64]time.Duration   // by log index: the newest failure of a group on a node
	outage       map[ids.Group]outage       // the groups that no node is serving
}

func newEntryTimes() entryTimes {
	return entryTimes{
		map[uint64]time.Duration{},
		map[uint64]time.Duration{},
		map[uint64]time.Duration{},
		map[attemptKey]time.Duration{},
		map[attemptKey]time.Duration{},
		map[ids.Group]orderTimer{},
		map[ids.Node]time.Duration{},
		map[ids.Node]time.Duration{},
		map[uint64]ids.Boot{},
		map[uint64]time.Duration{},
		map[uint64]time.Duration{},
		map[uint64]time.Duration{},
		map[ids.Group]outage{},
	}
}

// ensureAttemptBeginTime returns when the attempt began, and sets that time to now if it is unknown.
func (m *entryTimes) ensureAttemptBeginTime(k attemptKey, now time.Duration) time.Duration {
	ageOrStartTimer(m.attemptBegin, k, now)
	return m.attemptBegin[k]
}

// recordHeardBoot records, for each open fence of the sender, the boot of the newest heartbeat that arrived
// after the intent was applied.
func (d *leader) recordHeardBoot(from ids.Node, b ids.Boot) {
	for i := range d.st.Fences {
		if f := &d.st.Fences[i]; f.IsOpen() && f.Target.Node == from {
			d.times.heardBoot[f.ID] = b
		}
	}
}

// recordAppliedEntry records the time at which an entry was applied.
func (d *leader) recordAppliedEntry(e Applied) {
	if !e.Result.OK() {
		return
	}
	d.queue.onApplied(e.Entry.Cmd)
	d.updateOutages(e.Entry.Cmd)
	if mayStartExpiry(e.Entry.Cmd) && d.expiriesScannedAt != d.st.Index { // The entries of a batch share one state.
		d.expiriesScannedAt = d.st.Index
		for _, x := range d.st.PendingExpiries() {
			ageOrStartTimer(d.times.expiry, x.Entry, d.now)
		}
	}
	switch cmd := e.Entry.Cmd.(type) {
	case state.LeaseTick:
		d.emit(SendHeartbeat{}) // The leader is waiting for this node's applied index. See probeReplication.
	case state.FenceIntent:
		d.times.intent[e.Index] = d.now
		// An entry of the current term was created by this leader, and no other leader has granted a lease
		// since this one took over. The wait may therefore count from the newest renewal that this leader
		// accepted.
		d.leaseStamps.StartEntryWait(d.clock(), cmd.Target.Node, e.Index, d.isReady() && e.Term == d.term)
	case state.Lapse:
		d.leaseStamps.StartEntryWait(d.clock(), d.st.Group(cmd.Group).Owner.Node, e.Index, d.isReady() && e.Term == d.term)
	case state.NodeWatchdog:
		d.leaseStamps.RecordPossibleFeed(d.clock(), cmd.Inc.Node)
	case state.NodeUp:
		d.times.grant[cmd.Node] = d.now
		d.leaseStamps.RecordPossibleFeed(d.clock(), cmd.Node)
		d.peers.onNodeUp(cmd)
		delete(d.cleanups, cmd.Node)
		delete(d.blockedCleanups, cmd.Node)
		if f := d.st.Fence(e.Index); f != nil {
			d.times.intent[e.Index] = d.now
		}
	case state.FenceBegin:
		d.times.attemptBegin[attemptKey{cmd.Fence, cmd.N}] = d.now
		if d.isReady() && e.Term == d.term {
			d.attemptBeganAt[attemptKey{cmd.Fence, cmd.N}] = d.now
		}
	case state.FenceEnd:
		d.times.lastEnd[cmd.Fence] = d.now
		ageOrStartTimer(d.times.attemptEnd, attemptKey{cmd.Fence, cmd.N}, d.now)
		if cmd.Report.Outcome == fencing.OutcomeOff {
			d.times.offReading[cmd.Fence] = d.now
		}
	case state.Started, state.Settled, state.Addition:
		d.times.started[d.st.Reporter(cmd)] = d.now
	case state.MonitorFailed, state.StartFailed, state.StopFailed:
		d.times.failure[e.Index] = d.now
	case state.Grant:
		d.times.grant[cmd.To.Node] = d.now
	}
}

// mayStartExpiry reports whether a command may have created something that expires after a time.
func mayStartExpiry(cmd state.Command) bool {
	switch cmd.(type) {
	case state.NodeMode, state.NodeMaintenance, state.Move, state.GroupManage, state.GroupBan, state.MonitorFailed,
		state.StartFailed, state.FenceIntent, state.NodeUp, state.Raise, state.Released, state.FenceConfirm, state.Lapsed,
		state.NodeDrain, state.StopFailed:
		return true
	}
	return false
}

// resetLeaseAgesIfManagedAgain restarts the lease age of an owner whose group has just become managed again. The owner's
// daemon may have been stopped for as long as the group was unmanaged, and has not had time to renew its lease
// yet.
func (d *leader) resetLeaseAgesIfManagedAgain(before state.State, e Applied) {
	switch e.Entry.Cmd.(type) {
	case state.NodeMode, state.GroupManage, state.Expire:
	default:
		return
	}
	for i := range before.Groups {
		g := &before.Groups[i]
		if now := d.st.Group(g.Name); now != nil && before.IsUnmanaged(g) && !d.st.IsUnmanaged(now) {
			d.times.grant[g.Owner.Node] = d.now
		}
	}
}

// discountProcessPause removes the time in which this process did not run from the ages that count against other
// nodes. shift moves a timestamp forward by that time.
func (d *leader) discountProcessPause(missed time.Duration, shift func(time.Duration) time.Duration) {
	d.leaseStamps.DiscountStall(d.now, missed)
	for k, at := range d.times.grant {
		d.times.grant[k] = shift(at)
	}
	for k, t := range d.times.order {
		d.times.order[k] = orderTimer{t.entry, shift(t.since), shift(t.workedAt)}
	}
	d.settledAt, d.startedAt = shift(d.settledAt), shift(d.startedAt)
	if missed > d.timing.Lease/4 {
		d.pause, d.resumedAt = missed, d.now
	}
}

// facts collects the planner's inputs that are not part of the replicated state.
func (d *leader) facts() plan.Facts {
	f := plan.Facts{
		Self:       d.opt.Self,
		Boot:       d.opt.Boot,
		Settled:    d.now - d.settledAt,
		Leaderless: d.leaderless,
		Uptime:     d.now - d.startedAt,
		SinceAlone: d.peers.sinceIsolated(),
		Devices:    d.exec.deviceFacts(),
		Cannot:     d.currentStartBlockers(),
		Inspection: d.inspection,
		Vote:       d.witness.voteStatus(),
		Diverged:   d.checksums.divergedNodes(),
		Skipped:    d.checksums.recentlySkippedEntry(),
	}
	f.BridgesCut = len(d.st.Replicas) > 0 && d.bridgesCut()
	if d.resumedAt > d.readyAt {
		f.Pause, f.SincePause = d.pause, d.now-d.resumedAt
	}
	for i := range d.st.Nodes {
		f.Nodes = append(f.Nodes, d.nodeFact(&d.st.Nodes[i]))
	}
	f.Reach = d.connectivity.facts(f.Settled, func(gen uint64) time.Duration { return ageOrStartTimer(d.times.generation, gen, d.now) })
	f.ClientChecks = d.clients.facts()
	f.Ahead = d.connectivity.pingLeads(f.Reach)
	d.connectivity.fillHealthyTime(f.Nodes, f.Reach)
	for i := range d.st.Fences {
		fe := &d.st.Fences[i]
		if !fe.IsOpen() && len(fe.Attempts) == 0 {
			continue
		}
		ff := plan.FenceFact{
			ID:          fe.ID,
			SinceProof:  -1,
			SinceEnd:    -1,
			SinceTick:   -1,
			SinceIntent: ageOrStartTimer(d.times.intent, fe.ID, d.now),
			Heard:       d.times.heardBoot[fe.ID],
			Expired:     d.expiredAttempts(fe),
			Overdue:     d.overdueAttempts(fe),
		}
		if fe.IsOpen() && fe.Bound > 0 {
			ff.SinceTick = d.leaseStamps.SinceEntry(d.clock(), fe.TickIndex)
		}
		if fe.Target.Node == d.opt.Self && d.inc.Gen != 0 {
			// A node receives no heartbeats from itself, so a new boot that is the leader counts as its own
			// sign of life. Otherwise the groups of its previous boot would be blocked for as long as it leads.
			ff.Heard = d.opt.Boot
		}
		for _, a := range fe.Attempts {
			if at, ok := d.attemptBeganAt[attemptKey{fe.ID, a.N}]; ok && fe.IsOpen() {
				ff.Began = append(ff.Began, plan.AttemptFact{N: a.N, Age: d.now - at})
			}
			if a.End == 0 {
				continue
			}
			ff.SinceEnd = ageOrStartTimer(d.times.lastEnd, fe.ID, d.now)
			if a.Report.Outcome == fencing.OutcomeOff {
				ff.SinceProof = ageOrStartTimer(d.times.offReading, fe.ID, d.now)
			}
		}
		f.Fences = append(f.Fences, ff)
	}
	for _, x := range d.st.PendingExpiries() {
		f.Endings = append(f.Endings, plan.ExpiryAge{Entry: x.Entry, Age: ageOrStartTimer(d.times.expiry, x.Entry, d.now)})
	}
	f.Endings = append(f.Endings, d.confirmationAges()...)
	if at := d.st.Drain.Entry; at != 0 && at != d.st.Drain.Pending.Entry {
		f.Endings = append(f.Endings, plan.ExpiryAge{Entry: at, Age: ageOrStartTimer(d.times.expiry, at, d.now)})
	}
	slices.SortFunc(f.Endings, func(a, b plan.ExpiryAge) int { return cmp.Compare(a.Entry, b.Entry) })
	f.Doings, f.Unserved, f.Orders = d.currentActivities(), d.outageFacts(), d.orderFacts()
	for i := range d.st.Nodes {
		if n := &d.st.Nodes[i]; d.expectsCleanupReport(n) {
			f.Nodes[i].Cleans = d.recentlyReleasedGroupsFor(f.Unserved, n.Name)
		}
	}
	for i := range d.st.Groups {
		g := &d.st.Groups[i]
		if g.LapseAt != 0 {
			f.Lapses = append(f.Lapses, plan.LapseFact{Group: g.Name, Age: d.lapseAge(g)})
		}
		for _, fl := range g.Failures {
			if fl.ExcludesNode() {
				f.Failures = append(f.Failures, plan.FailureFact{
					Entry: fl.Index, Age: ageOrStartTimer(d.times.failure, fl.Index, d.now), Repaired: slices.Contains(d.repaired, fl.Index),
				})
			}
		}
	}
	return f
}

// nodeFact collects what the leader knows about node n, including what the other voters report about it in
// their heartbeats.
func (d *leader) nodeFact(n *state.Node) plan.NodeFact {
	p := d.peers.view(n.Name)
	f := plan.NodeFact{
		Name:    n.Name,
		Ever:    p.Ever,
		Silent:  p.Silent,
		Age:     p.Quiet,
		Boot:    p.Beat.Boot,
		Refused: d.peers.isRefusingConnections(n.Name),
		TickAge: -1,
		Voter:   d.isVoter(n.Name),
		Leaving: d.peers.isLeaving(n.Name),
		Cleans:  d.groupsInCleanup(n.Name),
		Cleanup: d.blockedCleanupOf(n.Name),
	}
	f.UnansweredCheck, f.HeardLater = d.unansweredBeforeSilence(n.Name), d.heardLater(n.Name)
	disk := d.peers.diskSpaceOf(n.Name)
	f.DiskShort, f.DiskFull = disk.Short, disk.Full
	f.Others = d.peers.hasRecentOffPathBeat(n.Name)
	silentFor, abstaining, observers := d.peers.silentFor(n.Name), 0, 0
	for _, o := range d.st.Nodes {
		if o.Name == n.Name || o.Name == d.opt.Self || !d.isVoter(o.Name) || !d.peers.isReachable(o.Name) {
			continue
		}
		q := d.peers.view(o.Name)
		reportsSilent := slices.Contains(q.Beat.Silent, n.Name)
		counts := !reportsSilent || hasLinkTo(q.Beat, n.Name) // A voter without a link to n abstains (rule 11).
		if p.Silent && reportsSilent && counts && q.Age <= silentFor {
			f.Agreed = true
		}
		if !reportsSilent {
			f.Others = true
		}
		if observers++; !counts {
			abstaining++
		}
		f.Refused = f.Refused || slices.Contains(q.Beat.Refused, n.Name)
	}
	// In a two-node cluster, holding the witness vote replaces the agreement of another voter, because the
	// holder has reached the witness store since its peer became unreachable.
	f.Agreed = f.Agreed || p.Silent && n.Name == d.partner() && d.witness.holds(d.vote)
	f.Alone = observers > 0 && abstaining == observers
	if p.Ever && !p.Silent {
		f.Lag, f.Still = d.peers.lag(n.Name)
	}
	f.Mute, f.Unmuted, f.Answers = d.peers.unresponsiveFor(n.Name), d.peers.hasRecentlyRecovered(n.Name), d.peers.isResponsive(n.Name)
	f.NeverAnswered = d.peers.awaitsFirstAnswer(n.Name)
	if age, ok := d.leaseStamps.LeaseAge(d.now, n.Name, n.Up.Boot); ok {
		f.TickAge = age
	}
	// An ownership begins without a lease, so the lease age is limited to the age of the newest grant.
	if at, ok := d.times.grant[n.Name]; ok && (f.TickAge < 0 || d.now-at < f.TickAge) {
		f.TickAge, f.NeverRenewed = d.now-at, f.TickAge < 0 || p.Silent && f.TickAge >= d.timing.Dead+d.timing.Renew
	}
	return f
}
