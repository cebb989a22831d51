package core

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
)

// entryTimes are the moments, on this node's clock, at which it applied what the leader may have to wait
// from. They are volatile: after a restart, or for what came in a snapshot, they begin when they are
// first asked for, which only ever lengthens a wait.
type entryTimes struct {
	intent       map[uint64]time.Duration     // fence -> intent applied
	lastEnd      map[uint64]time.Duration     // fence -> newest attempt ended
	offReading   map[uint64]time.Duration     // fence -> an attempt that read off ended
	attemptBegin map[attemptKey]time.Duration // attempt begun
	attemptEnd   map[attemptKey]time.Duration // attempt ended; never begins when it is asked for
	revoke       map[ids.Group]time.Duration
	grant        map[ids.Node]time.Duration // newest grant, or adoption, of a node
	heardBoot    map[uint64]ids.Boot        // fence -> boot of the newest beat since the intent
	generation   map[uint64]time.Duration   // generation -> first seen by the leader
	expiry       map[uint64]time.Duration   // entry of what ends by itself -> applied
	failure      map[uint64]time.Duration   // newest failure of a group on a node -> applied
	outage       map[ids.Group]outage       // of groups that nobody serves
}

func newEntryTimes() entryTimes {
	return entryTimes{
		map[uint64]time.Duration{},
		map[uint64]time.Duration{},
		map[uint64]time.Duration{},
		map[attemptKey]time.Duration{},
		map[attemptKey]time.Duration{},
		map[ids.Group]time.Duration{},
		map[ids.Node]time.Duration{},
		map[uint64]ids.Boot{},
		map[uint64]time.Duration{},
		map[uint64]time.Duration{},
		map[uint64]time.Duration{},
		map[ids.Group]outage{},
	}
}

func (m *entryTimes) attemptBeginTime(k attemptKey, now time.Duration) time.Duration {
	ageOrStart(m.attemptBegin, k, now)
	return m.attemptBegin[k]
}

// recordHeardBoot remembers the newest boot that spoke since each open intent of a node was applied here.
func (d *leader) recordHeardBoot(from ids.Node, b ids.Boot) {
	for i := range d.st.Fences {
		if f := &d.st.Fences[i]; f.Open() && f.Target.Node == from {
			d.times.heardBoot[f.ID] = b
		}
	}
}

// recordEntry stamps an applied entry.
func (d *leader) recordEntry(e Applied) {
	if !e.Result.OK() {
		return
	}
	d.queue.onApplied(e.Entry.Cmd)
	d.updateOutages(e.Entry.Cmd)
	if mayStartExpiry(e.Entry.Cmd) {
		for _, x := range d.st.PendingExpiries() {
			ageOrStart(d.times.expiry, x.Entry, d.now)
		}
	}
	switch cmd := e.Entry.Cmd.(type) {
	case state.LeaseTick:
		if len(cmd.Ticks) == 0 {
			d.emit(SendHeartbeat{}) // written to be answered: see try
		}
		for _, t := range e.Result.Accepted {
			d.leaseStamps.AppliedAt(d.clock(), t.Inc, t.K, e.Index)
			if d.isLeader() {
				d.emit(Send{t.Inc.Node, Message{Renewed: &Renewed{Inc: t.Inc, K: t.K, Index: e.Index}}})
			}
		}
	case state.FenceIntent:
		d.times.intent[e.Index] = d.now
		if d.st.LeasesByRounds() {
			// An entry of its own term was made by this leader: no other one has granted anything since it began to lead.
			d.leaseStamps.Intent(d.clock(), cmd.Target.Node, e.Index, d.isReady() && e.Term == d.term)
		}
	case state.Lapse:
		d.leaseStamps.Intent(d.clock(), d.st.Group(cmd.Group).Owner.Node, e.Index, d.isReady() && e.Term == d.term)
		d.times.revoke[cmd.Group] = d.now
	case state.NodeWatchdog:
		d.leaseStamps.Taken(d.clock(), cmd.Inc.Node)
	case state.NodeUp:
		d.times.grant[cmd.Node] = d.now
		d.leaseStamps.Taken(d.clock(), cmd.Node)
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
		ageOrStart(d.times.attemptEnd, attemptKey{cmd.Fence, cmd.N}, d.now)
		if cmd.Report.Outcome == fencing.OutcomeOff {
			d.times.offReading[cmd.Fence] = d.now
		}
	case state.Revoke:
		d.times.revoke[cmd.Group] = d.now
	case state.MonitorFailed:
		d.times.revoke[cmd.Group] = d.now
		d.times.failure[e.Index] = d.now
	case state.StartFailed:
		d.times.failure[e.Index] = d.now
	case state.Grant:
		d.times.grant[cmd.To.Node] = d.now
	}
}

// mayStartExpiry reports whether a command may have begun something that ends by itself.
func mayStartExpiry(cmd state.Command) bool {
	switch cmd.(type) {
	case state.NodeMode, state.NodeMaintenance, state.Move, state.GroupManage, state.GroupBan, state.MonitorFailed,
		state.StartFailed, state.FenceIntent, state.NodeUp, state.Raise, state.Released, state.FenceConfirm, state.Lapsed:
		return true
	}
	return false
}

// restartLeaseAges begins the age of an owner's lease anew where nobody was to touch what it has and that ends: its daemon
// may have been stopped for as long as that, and has had no time yet to renew.
func (d *leader) restartLeaseAges(before state.State, e Applied) {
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

// discountDelay takes the time out in which this process did not run.
func (d *leader) discountDelay(missed time.Duration, shift func(time.Duration) time.Duration) {
	d.leaseStamps.Late(d.now, missed)
	for k, at := range d.times.grant {
		d.times.grant[k] = shift(at)
	}
	for k, at := range d.times.revoke {
		d.times.revoke[k] = shift(at)
	}
	d.settledAt, d.startedAt = shift(d.settledAt), shift(d.startedAt)
}

// facts gathers what the planner needs, as values.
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
		Vote:       d.witness.standing(),
		Diverged:   d.checksums.divergedNodes(),
	}
	for i := range d.st.Nodes {
		f.Nodes = append(f.Nodes, d.nodeFact(&d.st.Nodes[i]))
	}
	f.Reach = d.connectivity.facts(f.Settled, func(gen uint64) time.Duration { return ageOrStart(d.times.generation, gen, d.now) })
	f.Ahead = d.connectivity.pingLeads(f.Reach)
	d.connectivity.fillHealthyTime(f.Nodes, f.Reach)
	for i := range d.st.Fences {
		fe := &d.st.Fences[i]
		if !fe.Open() && len(fe.Attempts) == 0 {
			continue
		}
		ff := plan.FenceFact{
			ID:          fe.ID,
			SinceProof:  -1,
			SinceEnd:    -1,
			SinceTick:   -1,
			SinceIntent: ageOrStart(d.times.intent, fe.ID, d.now),
			Heard:       d.times.heardBoot[fe.ID],
			Expired:     d.expiredAttempts(fe),
			Overdue:     d.overdueAttempts(fe),
		}
		if fe.Open() && fe.Bound > 0 {
			ff.SinceTick = d.leaseStamps.Since(d.clock(), fe.Target.Node, fe.Target.Boot, fe.TickIndex)
		}
		if fe.Target.Node == d.opt.Self && d.inc.Gen != 0 {
			// Nobody hears itself: a new boot that leads is its own sign of life. Otherwise its groups
			// would wait for as long as it leads.
			ff.Heard = d.opt.Boot
		}
		for _, a := range fe.Attempts {
			if at, ok := d.attemptBeganAt[attemptKey{fe.ID, a.N}]; ok && fe.Open() {
				ff.Began = append(ff.Began, plan.AttemptFact{N: a.N, Age: d.now - at})
			}
			if a.End == 0 {
				continue
			}
			ff.SinceEnd = ageOrStart(d.times.lastEnd, fe.ID, d.now)
			if a.Report.Outcome == fencing.OutcomeOff {
				ff.SinceProof = ageOrStart(d.times.offReading, fe.ID, d.now)
			}
		}
		f.Fences = append(f.Fences, ff)
	}
	for _, x := range d.st.PendingExpiries() {
		f.Endings = append(f.Endings, plan.ExpiryAge{Entry: x.Entry, Age: ageOrStart(d.times.expiry, x.Entry, d.now)})
	}
	f.Doings, f.Unserved = d.currentActivities(), d.outageFacts()
	for i := range d.st.Nodes {
		if n := &d.st.Nodes[i]; d.expectsCleanupReport(n) {
			f.Nodes[i].Cleans = d.recentlyReleased(f.Unserved, n.Name)
		}
	}
	for i := range d.st.Groups {
		g := &d.st.Groups[i]
		if g.Phase == state.PhaseRevoked {
			f.Revokes = append(f.Revokes, plan.RevokeFact{Group: g.Name, Age: ageOrStart(d.times.revoke, g.Name, d.now)})
		}
		if g.LapseAt != 0 {
			f.Lapses = append(f.Lapses, plan.LapseFact{Group: g.Name,
				Age: d.leaseStamps.Since(d.clock(), g.Owner.Node, g.Owner.Boot, g.LapseAt)})
		}
		for _, fl := range g.Failures {
			if fl.ExcludesNode() {
				f.Failures = append(f.Failures, plan.FailureFact{Entry: fl.Index, Age: ageOrStart(d.times.failure, fl.Index, d.now)})
			}
		}
	}
	return f
}

func (d *leader) nodeFact(n *state.Node) plan.NodeFact {
	p := d.peers.view(n.Name)
	f := plan.NodeFact{
		Name:    n.Name,
		Ever:    p.Ever,
		Silent:  p.Silent,
		Age:     p.Quiet,
		Boot:    p.Beat.Boot,
		Refused: d.peers.isRefusing(n.Name),
		TickAge: -1,
		Voter:   d.isVoter(n.Name),
		Leaving: d.peers.isLeaving(n.Name),
		Cleans:  d.groupsInCleanup(n.Name),
		Cleanup: d.blockedCleanupOf(n.Name),
	}
	disk := d.peers.diskOf(n.Name)
	f.DiskShort, f.DiskFull = disk.Short, disk.Full
	f.Others = d.peers.hasRecentOffPathBeat(n.Name)
	silentFor, abstaining, observers := d.peers.silentFor(n.Name), 0, 0
	for _, o := range d.st.Nodes {
		if o.Name == n.Name || o.Name == d.opt.Self || !d.isVoter(o.Name) || !d.peers.isReachable(o.Name) {
			continue
		}
		q := d.peers.view(o.Name)
		reportsSilent := slices.Contains(q.Beat.Silent, n.Name)
		counts := !reportsSilent || hasLinkTo(q.Beat, n.Name) // no link is no word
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
	// Of two nodes, the one that has the third vote has been heard by the store since the other fell silent.
	f.Agreed = f.Agreed || p.Silent && n.Name == d.partner() && d.witness.holds(d.vote)
	f.Alone = observers > 0 && abstaining == observers
	if p.Ever && !p.Silent {
		f.Lag, f.Still = d.peers.lag(n.Name)
	}
	f.Mute, f.Unmuted, f.Answers = d.peers.unresponsiveFor(n.Name), d.peers.hasRecentlyRecovered(n.Name), d.peers.isResponsive(n.Name)
	if age, ok := d.leaseStamps.Age(d.now, n.Name, n.Up.Boot); ok {
		f.TickAge = age
	}
	// An ownership begins without a tick: its own age bounds how old the newest one may seem.
	if at, ok := d.times.grant[n.Name]; ok && (f.TickAge < 0 || d.now-at < f.TickAge) {
		f.TickAge = d.now - at
	}
	return f
}
