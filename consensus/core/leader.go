package core

import (
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/lease"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// stepDownInterval is the time between two requests to give up the leadership.
const stepDownInterval = 5 * time.Second

// termState is the part of the leader's state that is reset in every term.
type termState struct {
	// ready is true once this term's Barrier has completed.
	ready     bool
	electedAt time.Duration
	readyAt   time.Duration // when the Barrier completed
	settledAt time.Duration // readyAt, shifted by this process's delays since then
	// pause is the length of the latest delay of this process that endangered leases, and resumedAt its end.
	pause, resumedAt time.Duration
	decidedAt        time.Duration
	replanAt         time.Duration  // when to make a new plan even if nothing has happened
	bulkMove         bool           // the result of isBulkMove for the newest plan
	hasReleases      bool           // groups of a bulk move have been released since the last decision
	continuedAt      time.Duration  // when continueBulkMove last ran
	heldStarts       []queuedReport // see holdStart
	heldSince        time.Duration
	// staleServers holds the nodes that were removed but still have a Raft server. A machine that has since
	// joined under the same name has a different log.
	staleServers     map[ids.Node]bool
	stepDownAt       time.Duration // when stepDown last asked to give up the leadership
	candidate        ids.Node      // the node that should lead instead; see also candidateSince
	candidateSince   time.Duration
	bridgedPeer      ids.Node // a node that only another node has been hearing since bridgedSince
	bridgedSince     time.Duration
	transferredAt    time.Duration              // when a transfer to a better leader was last requested
	slowRoundsSince  time.Duration              // since when every round has been slow, or zero
	deafSince        time.Duration              // when the heartbeats of all followers had stopped, or zero
	noticedAt        map[ids.Node]time.Duration // when each node was last sent a Notice
	pendingRenewals  map[ids.Node]Renew         // renewals that are not part of a round yet
	activity         map[ids.Node]activityReport
	cleanups         map[ids.Node]cleanupReport
	blockedCleanups  map[ids.Node]blockedCleanup
	startingSince    map[ids.Node]time.Duration // when each node was first seen to be about to stop strays
	rounds           map[uint64]*leaseRound
	permissionChecks map[uint64]permissionCheck
	permittedAt      map[attemptKey]time.Duration // when each attempt was last given permission for a command
	attemptBeganAt   map[attemptKey]time.Duration // when this node began each attempt, in this term
	configChange     ids.Node                     // the node whose change of the Raft configuration is in progress
	notices          map[ids.Group]prepareNotice  // the switchovers for which the next owner was asked to prepare
	expiryNotices    map[Ready]ids.Node           // the same for failovers by address deadline
	revokeBudget     map[ids.Node]workBudget      // what the current decision may still revoke from each owner
	stopped          map[ids.Node]throughput      // the addresses that each owner has recently stopped
	replacement      voteReplacement
}

// leader makes the cluster's decisions while this node is the Raft leader. Every node keeps the inputs for
// these decisions up to date, because any node may become the leader.
type leader struct {
	*shared
	peers         *peers
	exec          *executor
	connectivity  *connectivityTracker
	clients       *clientChecks
	witness       *witnessVoter
	checksums     *checksums
	queue         *proposalQueue
	termState     // reset in every term
	times         entryTimes
	leaseStamps   lease.Stamps
	earlier       earlierRounds
	confirmation  confirmationTimer
	reportDecoder state.Decoder
	startedAt     time.Duration // when this process started, shifted by its delays
	// leaderSeenAt is when this node last knew of a leader. leaderless is how long it had no leader before the
	// current one became known.
	leaderSeenAt, leaderless time.Duration
	expiriesScannedAt        uint64 // the index of the state whose pending expiries were last given a time
	unansweredChecks         map[ids.Node]unansweredCheck
	slowYields               int // how often slow rounds have made this node step down since its last fast one

	plan          plan.Plan // the newest plan, which was made from planFacts
	planFacts     plan.Facts
	decisionCount uint64 // number of decisions that differed from their predecessor
	decision      Decision
}

func newLeader(s *shared, p *peers, x *executor, r *connectivityTracker, k *clientChecks, v *witnessVoter, c *checksums) *leader {
	d := &leader{shared: s, peers: p, exec: x, connectivity: r, clients: k, witness: v, checksums: c, times: newEntryTimes(), startedAt: s.now, leaderSeenAt: s.now}
	d.termState = newTermState() // A message can arrive before the first Leadership event.
	d.unansweredChecks = map[ids.Node]unansweredCheck{}
	d.queue = newProposalQueue(s, d.admitUnderRevokeBudget)
	return d
}

func newTermState() termState {
	return termState{
		pendingRenewals:  map[ids.Node]Renew{},
		activity:         map[ids.Node]activityReport{},
		cleanups:         map[ids.Node]cleanupReport{},
		blockedCleanups:  map[ids.Node]blockedCleanup{},
		startingSince:    map[ids.Node]time.Duration{},
		noticedAt:        map[ids.Node]time.Duration{},
		stopped:          map[ids.Node]throughput{},
		rounds:           map[uint64]*leaseRound{},
		permissionChecks: map[uint64]permissionCheck{},
		permittedAt:      map[attemptKey]time.Duration{},
		attemptBeganAt:   map[attemptKey]time.Duration{},
	}
}

// resetTerm discards the state of the previous term, so that none of its facts, proposals or verifications is
// trusted. If this node is the leader, it requests a Barrier, before which nothing is decided (rule 20).
func (d *leader) resetTerm() {
	d.termState = newTermState()
	d.electedAt = d.now
	d.queue.resetTerm()
	d.requestReplan()
	d.plan = plan.Plan{}
	d.connectivity.resetTerm()
	if d.isLeader() {
		d.emit(Barrier{d.term})
	}
}

// trackLeaderless measures the time without a leader when the known leader changes from previous to current.
// Either may be empty.
func (d *leader) trackLeaderless(previous, current ids.Node) {
	if previous != "" {
		d.leaderSeenAt = d.now
	}
	if current != previous {
		d.leaderless = d.now - d.leaderSeenAt
	}
}

// handleBarrierDone makes the leader ready, or retries the Barrier if it has failed.
func (d *leader) handleBarrierDone(e BarrierDone) {
	if !d.isLeader() || e.Term != d.term || d.ready {
		return
	}
	if !e.OK {
		d.emit(Barrier{e.Term})
		return
	}
	d.ready, d.readyAt, d.settledAt = true, d.now, max(d.now, d.settledAt)
	d.recordCommitLatency(d.now - d.electedAt)
	d.leaseStamps.RecordLeadership(d.clock())
	d.concludeEarlierRounds()
	d.requestReplan()
	d.markStaleServers()
}

// isReady reports whether this node is the leader and has applied every entry that was committed before its
// term.
func (d *leader) isReady() bool { return d.isLeader() && d.ready }

// step grants leases, proposes queued entries and makes a new decision if one is due.
func (d *leader) step() {
	if !d.isLeader() || !d.ready {
		return
	}
	d.grantLeases()
	d.releaseHeldStarts()
	d.queue.flush()
	if (d.needsReplan || d.reachedOrWakeAt(d.replanAt)) && d.elapsedOrWake(d.decidedAt, d.minDecisionGap()) {
		d.clearReplanFlag()
		d.replanAt = d.earliestWakeOf(d.decide)
		d.replanAt = min(d.replanAt, d.now+d.planLifetime())
		d.reachedOrWakeAt(d.replanAt)
	}
	if d.hasReleases && !d.needsReplan && !d.queue.isThrottled() && d.elapsedOrWake(d.continuedAt, gapPerGroup*time.Duration(len(d.st.Groups))) {
		d.replanAt = min(d.replanAt, d.earliestWakeOf(d.continueBulkMove))
	}
	d.proposeFollowUps()
}

// decide reconciles the Raft configuration, makes a new plan and acts on it.
func (d *leader) decide() {
	d.decidedAt, d.revokeBudget, d.hasReleases = d.now, map[ids.Node]workBudget{}, false
	d.syncVoteRecord()
	d.reconcileMembership()
	d.planFacts = d.facts()
	d.plan = plan.Decide(d.st, d.planFacts)
	d.bulkMove = d.isBulkMove()
	d.limitForOverload()
	d.recordDecision()
	d.queue.proposeOps(d.delayRevokesForPrepare(d.plan))
	d.prepareExpiringGroups()
	d.probeReplication()
	d.sendNotices()
	d.proposePowerOffWaitStarts()
	d.proposeConfirmationWait()
	if d.plan.Yield {
		d.stepDown("")
	} else if !d.stepDownIfDrained() && !d.stepDownIfDistant() && !d.stepDownIfDeaf() {
		d.maybeTransferLeadership()
	}
}

// These constants limit how often the leader decides in a large cluster. A decision takes a few microseconds
// per group and a fraction of a microsecond per resource, and every log entry triggers one. Decisions are
// therefore spaced by gapPerGroup for each group beyond fewGroups, or by gapPerResource for each resource
// beyond fewResources, whichever gives the longer gap. The gap is four times as long while a batch of entries
// is in flight. No change is missed, because the next event or Tick makes the deferred decision.
const (
	fewGroups      = 16
	fewResources   = 100
	gapPerGroup    = 20 * time.Microsecond
	gapPerResource = 2 * time.Microsecond
)

// minDecisionGap returns the minimum time between two decisions.
func (d *leader) minDecisionGap() time.Duration {
	if d.queue.isThrottled() {
		return min(d.commitLatency, bulkReplanInterval)
	}
	resources := 0
	for i := range d.st.Config.Groups {
		resources += len(d.st.Config.Groups[i].Resources)
	}
	gap := max(gapPerGroup*time.Duration(max(0, len(d.st.Groups)-fewGroups)),
		gapPerResource*time.Duration(max(0, resources-fewResources)))
	if d.queue.isAtGroupEntryLimit() {
		gap *= 4
	}
	return gap
}

// Decision is one plan that this node made as the leader, together with its inputs. Its contents are never
// modified afterward.
type Decision struct {
	Term  uint64
	State state.State
	Facts plan.Facts
	Plan  plan.Plan
	// Refused describes an entry that the leader has since refused to write, and the reason. It is zero if
	// there is none.
	Refused reason.Reason
}

// recordDecision stores the current plan as a Decision if it differs from the previous one in more than its
// numbers. A leader decides many times per second, nearly always with the same result.
func (d *leader) recordDecision() {
	if d.decisionCount != 0 && d.decision.Term == d.term && d.decision.Plan.Equivalent(d.plan) {
		return
	}
	d.decisionCount++
	d.decision = Decision{Term: d.term, State: d.st, Facts: d.planFacts, Plan: d.plan}
}

func (d *leader) latestDecision() (uint64, Decision) { return d.decisionCount, d.decision }

// planAndFacts returns the newest plan and the facts from which it was made. If that plan has been in effect
// for a while because nothing has happened, it returns the current facts instead and sets stale. See
// View.WithCurrentPlan.
func (d *leader) planAndFacts() (p plan.Plan, f plan.Facts, stale bool) {
	if !d.isReady() {
		return p, f, false // What a former leader last knew can be arbitrarily old.
	}
	if d.decidedAt == 0 || d.now-d.decidedAt < busyReplanInterval {
		return d.plan, d.planFacts, false
	}
	return d.plan, d.facts(), true
}

// leaseAges returns, for each node, the age of the newest lease that this process granted to its current boot.
func (d *leader) leaseAges() map[ids.Node]time.Duration {
	out := map[ids.Node]time.Duration{}
	for _, n := range d.st.Nodes {
		if age, ok := d.leaseStamps.LeaseAge(d.now, n.Name, n.Up.Boot); ok {
			out[n.Name] = age
		}
	}
	return out
}

// stepDown asks Raft to transfer the leadership to the given node, or to any if to is "", at most once per
// stepDownInterval. The request must be repeated because a transfer may fail, and the group that depends on it
// would then wait forever.
func (d *leader) stepDown(to ids.Node) {
	if d.stepDownAt != 0 && !d.elapsedOrWake(d.stepDownAt, stepDownInterval) {
		return
	}
	d.stepDownAt = d.now
	d.emit(StepDown{To: to})
}

// probeReplication proposes an entry that changes nothing, if a group is waiting for a node to show that it
// stores the log and there is no new entry with which the node could show that.
func (d *leader) probeReplication() {
	for _, g := range d.plan.Groups {
		if g.Reason.Code != reason.WaitsForLog {
			continue
		}
		n := ids.Node(g.Reason.Get("node"))
		if lag, _ := d.peers.lag(n); lag == 0 && !d.peers.awaitsFirstAnswer(n) { // A first answer needs no entry.
			d.queue.propose("try", state.LeaseTick{}, true)
			return
		}
	}
}

// handleReport proposes the command in a node's report. It accepts only commands in which the sender reports on
// itself.
func (d *leader) handleReport(from ids.Node, b []byte) {
	if !d.isLeader() || !d.ready {
		return
	}
	e, err := d.reportDecoder.Decode(b)
	if err != nil {
		return
	}
	if d.st.Reporter(e.Cmd) != from || d.st.IsRedundantReport(e.Cmd) {
		return // A node may report only on itself, and only what is new.
	}
	if isStopOfUnannouncedProcess(e.Cmd) {
		return // The log would refuse every repetition until the sender has announced itself.
	}
	if from != d.opt.Self && d.witness.hasUnrecordedOverrule() {
		return // An overruled node must learn of the overrule before it applies its announcement. It will resend the report.
	}
	_, started := e.Cmd.(state.Started)
	notify := !started
	key := "report/" + string(from) + "/" + reportKey(e.Cmd, b)
	if started && d.holdStart(key, e.Cmd) {
		return
	}
	if state.IsPerGroup(e.Cmd) {
		d.measureStop(e.Cmd)
		d.queue.enqueueReport(key, e.Cmd, notify)
		return
	}
	d.queue.propose(key, e.Cmd, notify)
}

func isStopOfUnannouncedProcess(cmd state.Command) bool {
	switch cmd := cmd.(type) {
	case state.Released:
		return cmd.Inc.Gen == 0
	case state.StopFailed:
		return cmd.Inc.Gen == 0
	}
	return false
}

// reportKey returns a key that is equal for all repetitions of a report. Some reports contain the time
// since an event, which changes with each repetition, so that part is left out.
func reportKey(cmd state.Command, entry []byte) string {
	switch cmd := cmd.(type) {
	case state.NodeUp:
		cmd.Away = 0
		entry, _ = state.Encode(state.Entry{Cmd: cmd}) // The command was just decoded, so it can be encoded.
	case state.Released:
		cmd.Why.Args, cmd.Down = nil, 0
		entry, _ = state.Encode(state.Entry{Cmd: cmd})
	case state.StopFailed:
		cmd.Down = 0
		entry, _ = state.Encode(state.Entry{Cmd: cmd})
	}
	return string(entry)
}

// admitUnderRevokeBudget reports whether cmd may be proposed now, and if it is a Revoke, counts it against the owner's
// budget. Other commands are always admitted.
//
// Stops load an owner as much as starts do. The deadline of a stop runs from the Revoke, however, so the leader
// has to pace them and not the owner. The budget shrinks as the owner's renewals become overdue.
func (d *leader) admitUnderRevokeBudget(cmd state.Command) bool {
	r, ok := cmd.(state.Revoke)
	g := d.st.Group(r.Group)
	if !ok || g == nil || g.Epoch == 0 {
		return true
	}
	n := g.Owner.Node
	free, ok := d.revokeBudget[n]
	if !ok {
		late := time.Duration(0)
		if age, ok := d.leaseStamps.LeaseAge(d.now, n, g.Owner.Boot); ok {
			late = age - d.timing.Renew
		}
		free = newWorkBudget(d.now, d.timing.Renew, late, new(d.stopped[n]))
		for i := range d.st.Groups {
			o := &d.st.Groups[i]
			if o.Owner.Node == n && o.Phase != state.PhaseRevoked && d.queue.isInFlight("revoke/"+string(o.Name)) {
				free.charge(o.Held)
			}
			if t, ok := d.times.order[o.Name]; ok && o.Phase == state.PhaseRevoked && o.Owner.Node == n &&
				!d.queue.hasReportedRelease(o) && !d.elapsedOrWake(t.since, d.timing.Renew) {
				free.charge(o.Held) // Only recent stops count. A longer one is waiting for its own resources.
			}
		}
	}
	admitted := free.admit(g.Held)
	d.revokeBudget[n] = free
	return admitted
}

// measureStop counts the first report of a release toward the owner's throughput, like owner.measureStart.
func (d *leader) measureStop(cmd state.Command) {
	r, _ := cmd.(state.Released)
	g := d.st.Group(r.Group)
	if g == nil || g.Epoch != r.Epoch || g.Phase != state.PhaseRevoked || d.queue.hasReportedRelease(g) {
		return
	}
	t := d.stopped[g.Owner.Node]
	t.add(d.times.order[g.Name].since, d.now, d.timing.Renew, countPlainAddresses(g.Held))
	d.stopped[g.Owner.Node] = t
}
