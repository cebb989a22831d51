package core

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/lease"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
)

// stepDownInterval is the pause between two offers to hand the leadership over.
const stepDownInterval = 5 * time.Second

// termState is the leader's volatile side. It is made anew with every term.
type termState struct {
	ready            bool
	readyAt          time.Duration // first applied entry of the term: the Barrier
	settledAt        time.Duration // announceReadyAt, moved by the own lateness since
	decidedAt        time.Duration
	replanAt         time.Duration     // when it decides again although nothing has happened
	staleServers     map[ids.Node]bool // removed, and still a server: a machine that joined under the name since has another log
	stepDownAt       time.Duration     // when the leadership was last offered to others
	candidate        ids.Node          // who should lead instead, and since when
	candidateSince   time.Duration
	transferredAt    time.Duration      // when it was last handed to such a node
	pendingRenewals  map[ids.Node]Renew // asked for, and no round or tick for them yet
	activity         map[ids.Node]activityReport
	cleanups         map[ids.Node]cleanupReport
	blockedCleanups  map[ids.Node]blockedCleanup
	startingSince    map[ids.Node]time.Duration // when a node was first seen about to clean up
	rounds           map[uint64]*leaseRound
	permissionChecks map[uint64]permissionCheck
	permittedAt      map[attemptKey]time.Duration // when an attempt was last told that it stands
	attemptBeganAt   map[attemptKey]time.Duration // when this node began it, in this term
	configChange     ids.Node                     // whose change of raft's configuration is under way
	notices          map[ids.Group]prepareNotice  // who was told to make ready for what
	revokeBudget     map[ids.Node]int             // how many groups each owner may still be asked to stop by this decision
	replacement      voteReplacement
}

// leader decides for all, while it leads. What it needs for that every node keeps up to date: it may come to lead.
type leader struct {
	*shared
	peers        *peers
	exec         *executor
	connectivity *connectivityTracker
	witness      *witnessVoter
	checksums    *checksums
	queue        *proposalQueue
	termState    // made anew with every term
	times        entryTimes
	leaseStamps  lease.Stamps
	startedAt    time.Duration // when this process started, moved by its own lateness
	// leaderSeenAt is when this node last knew of a leader, and leaderless how long it took until the current one was known.
	leaderSeenAt, leaderless time.Duration

	plan          plan.Plan // the newest, with the facts that it was made from
	planFacts     plan.Facts
	decisionCount uint64 // how many decisions said something new, and the newest of them
	decision      Decision
}

func newLeader(s *shared, p *peers, x *executor, r *connectivityTracker, v *witnessVoter, c *checksums) *leader {
	d := &leader{shared: s, peers: p, exec: x, connectivity: r, witness: v, checksums: c, times: newEntryTimes(), startedAt: s.now, leaderSeenAt: s.now}
	d.queue = newProposalQueue(s, d.admitRevoke)
	return d
}

// resetTerm begins a term with nothing: no fact, no proposal and no verification of an earlier one is believed, and nothing
// is decided before the Barrier (rule 20).
func (d *leader) resetTerm() {
	d.termState = termState{
		pendingRenewals:  map[ids.Node]Renew{},
		activity:         map[ids.Node]activityReport{},
		cleanups:         map[ids.Node]cleanupReport{},
		blockedCleanups:  map[ids.Node]blockedCleanup{},
		startingSince:    map[ids.Node]time.Duration{},
		rounds:           map[uint64]*leaseRound{},
		permissionChecks: map[uint64]permissionCheck{},
		permittedAt:      map[attemptKey]time.Duration{},
		attemptBeganAt:   map[attemptKey]time.Duration{},
	}
	d.queue.resetTerm()
	d.requestReplan()
	d.plan = plan.Plan{}
	d.connectivity.resetTerm()
	if d.isLeader() {
		d.emit(Barrier{d.term})
	}
}

// trackLeaderless measures the time without a leader, given the leader that was known until now and the one that is known from now on.
func (d *leader) trackLeaderless(previous, current ids.Node) {
	if previous != "" {
		d.leaderSeenAt = d.now
	}
	if current != previous {
		d.leaderless = d.now - d.leaderSeenAt
	}
}

func (d *leader) handleBarrierDone(e BarrierDone) {
	if !d.isLeader() || e.Term != d.term || d.ready {
		return
	}
	if !e.OK {
		d.emit(Barrier{e.Term})
		return
	}
	d.ready, d.readyAt, d.settledAt = true, d.now, max(d.now, d.settledAt)
	d.leaseStamps.Lead(d.clock())
	d.requestReplan()
	d.findStaleServers()
}

// isReady reports whether this node leads, and has applied all that was committed before its term.
func (d *leader) isReady() bool { return d.isLeader() && d.ready }

// step is what a leader does: grant ticks, shape the cluster, decide.
func (d *leader) step() {
	if !d.isLeader() || !d.ready {
		return
	}
	d.grantLeases()
	d.queue.flush()
	if (d.needsReplan || d.hasReached(d.replanAt)) && d.hasElapsed(d.decidedAt, d.minDecisionGap()) {
		d.clearReplanFlag()
		d.replanAt = d.earliestWakeOf(d.decide)
		d.replanAt = min(d.replanAt, d.now+d.planLifetime())
		d.hasReached(d.replanAt)
	}
	d.proposeFollowUps()
}

// decide makes a new plan, and does what it says.
func (d *leader) decide() {
	d.decidedAt, d.revokeBudget = d.now, map[ids.Node]int{}
	d.recordVote()
	d.reconcileMembership()
	d.planFacts = d.facts()
	d.plan = plan.Decide(d.st, d.planFacts)
	d.recordDecision()
	d.queue.proposeOps(d.delayRevokesForPrepare(d.plan))
	d.probeReplication()
	d.proposeFenceWaits()
	if d.plan.Yield {
		d.stepDown()
		return
	}
	d.maybeTransferLeadership()
}

// Deciding takes a few microseconds for each group, and part of one for each resource, and something happens after
// every entry. So beyond fewGroups and fewResources a decision keeps some distance from the one before, by
// gapPerGroup and gapPerResource for each, and four times that while a row of entries is on its way anyway;
// nothing is lost by it, since the next event or tick decides.
const (
	fewGroups      = 16
	fewResources   = 100
	gapPerGroup    = 20 * time.Microsecond
	gapPerResource = 2 * time.Microsecond
)

// minDecisionGap is the least time between two decisions.
func (d *leader) minDecisionGap() time.Duration {
	resources := 0
	for i := range d.st.Config.Groups {
		resources += len(d.st.Config.Groups[i].Resources)
	}
	gap := max(gapPerGroup*time.Duration(max(0, len(d.st.Groups)-fewGroups)),
		gapPerResource*time.Duration(max(0, resources-fewResources)))
	if d.queue.isBusy() {
		gap *= 4
	}
	return gap
}

// Decision is one decision of this node as the leader, with what it was made from. All of it are values
// that nobody changes any more.
type Decision struct {
	Term  uint64
	State state.State
	Facts plan.Facts
	Plan  plan.Plan
	// Refused is an entry that the leader did not write since, and why not; zero for none.
	Refused reason.Reason
}

// recordDecision counts a decision that differs from the one before in more than numbers. A leader decides many times
// a second, and nearly always the same.
func (d *leader) recordDecision() {
	if d.decisionCount != 0 && d.decision.Term == d.term && d.decision.Plan.Equivalent(d.plan) {
		return
	}
	d.decisionCount++
	d.decision = Decision{Term: d.term, State: d.st, Facts: d.planFacts, Plan: d.plan}
}

func (d *leader) latestDecision() (uint64, Decision) { return d.decisionCount, d.decision }

// planAndFacts is the newest decision and what it was made from. Of one that has stood for a while, since nothing happens, the
// facts are those of today, and aged says that the decision is not: see View.WithCurrentPlan.
func (d *leader) planAndFacts() (p plan.Plan, f plan.Facts, stale bool) {
	if !d.isReady() || d.decidedAt == 0 || d.now-d.decidedAt < busyReplanInterval {
		return d.plan, d.planFacts, false
	}
	return d.plan, d.facts(), true
}

// leaseAges is the age of the newest lease of each node's boot that this process granted.
func (d *leader) leaseAges() map[ids.Node]time.Duration {
	out := map[ids.Node]time.Duration{}
	for _, n := range d.st.Nodes {
		if age, ok := d.leaseStamps.Age(d.now, n.Name, n.Up.Boot); ok {
			out[n.Name] = age
		}
	}
	return out
}

// stepDown asks for the leadership to be handed over, and asks again: a transfer may fail, and the group
// that waits for it would wait for ever.
func (d *leader) stepDown() {
	if d.stepDownAt != 0 && !d.hasElapsed(d.stepDownAt, stepDownInterval) {
		return
	}
	d.stepDownAt = d.now
	d.emit(StepDown{})
}

// probeReplication writes an entry that changes nothing where a group waits for a node to show that it stores the log, and the log
// has nothing that the node could show it by.
func (d *leader) probeReplication() {
	for _, g := range d.plan.Groups {
		if g.Reason.Code != reason.WaitsForLog {
			continue
		}
		if lag, _ := d.peers.lag(ids.Node(g.Reason.Get("node"))); lag == 0 {
			d.queue.propose("try", state.LeaseTick{}, true)
			return
		}
	}
}

// handleReport proposes what a node says of itself. Only such commands are taken.
func (d *leader) handleReport(from ids.Node, b []byte) {
	if !d.isLeader() || !d.ready {
		return
	}
	e, err := state.Decode(b)
	if err != nil {
		return
	}
	if d.st.Reporter(e.Cmd) != from || d.st.IsRedundantReport(e.Cmd) {
		return // a node speaks for itself only
	}
	if from != d.opt.Self && d.witness.hasUnrecordedOverrule() {
		return // An overruled node must learn of the overrule before its announcement, which it repeats.
	}
	_, started := e.Cmd.(state.Started)
	notify := !started
	key := "report/" + string(from) + "/" + reportKey(e.Cmd, b)
	if state.IsPerGroup(e.Cmd) {
		d.queue.enqueueReport(key, e.Cmd, notify)
		return
	}
	d.queue.propose(key, e.Cmd, notify)
}

// reportKey is the same for each repetition of a report. Two kinds tell how long ago something was, so that their bytes
// are not.
func reportKey(cmd state.Command, entry []byte) string {
	switch cmd := cmd.(type) {
	case state.NodeUp:
		cmd.Away = 0
		entry, _ = state.Encode(state.Entry{Cmd: cmd}) // it was decoded
	case state.Released:
		cmd.Why.Args = nil
		entry, _ = state.Encode(state.Entry{Cmd: cmd})
	}
	return string(entry)
}

type permissionCheck struct {
	from    ids.Node
	request PermissionRequest
}

// handlePermissionRequest answers an executor only after raft has confirmed, by a round begun now, that this node
// still leads (rule 15).
func (d *leader) handlePermissionRequest(from ids.Node, a PermissionRequest) {
	if !d.isLeader() || !d.ready || !d.isAttemptValid(from, a) {
		d.emit(Send{from, Message{Stand: &PermissionReply{Nonce: a.Nonce}}})
		return
	}
	if len(d.permissionChecks) > 64 {
		return
	}
	n := d.nextID()
	d.permissionChecks[n] = permissionCheck{from, a}
	d.emit(Verify{Nonce: n})
}

// isAttemptValid reports whether that attempt is open, of that executor, and not given up; and, to switch off,
// whether its fence is open still and has that device: once another proof has closed it, the shot would hit a new boot.
func (d *leader) isAttemptValid(from ids.Node, a PermissionRequest) bool {
	f := d.st.Fence(a.Fence)
	if f == nil {
		return false
	}
	for _, t := range f.Attempts {
		if t.N == a.N {
			return t.End == 0 && t.Executor == from && !slices.Contains(d.expiredAttempts(f), t.N) &&
				(t.Op != fencing.OpOff || f.Open() && !t.Former && !plan.QuorumDependsOn(d.st, d.facts(), f.Target.Node))
		}
	}
	return false
}

func (d *leader) handleVerified(e Verified) {
	q, ok := d.permissionChecks[e.Nonce]
	if !ok {
		d.finishLeaseRound(e)
		d.handlePartnerVerified(e)
		return
	}
	delete(d.permissionChecks, e.Nonce)
	permitted := e.OK && d.isLeader() && d.isAttemptValid(q.from, q.request)
	if permitted {
		d.permittedAt[attemptKey{q.request.Fence, q.request.N}] = d.now
	}
	d.emit(Send{q.from, Message{Stand: &PermissionReply{Nonce: q.request.Nonce, OK: permitted}}})
}

// admitRevoke reports whether the owner of a group may be asked now to stop one more, and counts it. Stops cost an owner
// what starts do; but a stop has a deadline from when it is asked for, so it is the leader that waits. The longer the
// owner's renewals are overdue, the fewer.
func (d *leader) admitRevoke(cmd state.Command) bool {
	r, ok := cmd.(state.Revoke)
	g := d.st.Group(r.Group)
	if !ok || g == nil || g.Epoch == 0 {
		return true
	}
	n := g.Owner.Node
	free, ok := d.revokeBudget[n]
	if !ok {
		late := time.Duration(0)
		if age, ok := d.leaseStamps.Age(d.now, n, g.Owner.Boot); ok {
			late = age - d.timing.Renew
		}
		free = concurrencyLimit(d.timing.Renew, late)
		for i := range d.st.Groups {
			o := &d.st.Groups[i]
			if at, ok := d.times.revoke[o.Name]; ok && o.Phase == state.PhaseRevoked && o.Owner.Node == n &&
				!d.queue.hasReportedRelease(o) && !d.hasElapsed(at, d.timing.Renew) {
				free-- // one that takes longer is busy with itself
			}
		}
	}
	d.revokeBudget[n] = free - 1
	return free > 0
}
