// Package core makes all decisions of one picket node, as a deterministic state machine.
//
// [Core.Step] takes the current time and an [ChangeReason], and returns a list of [Action] values for the caller to
// perform. The package reads no clock, starts no goroutine and does no I/O, so the production driver and the
// simulator run exactly the same logic.
//
// A Core consists of components that manage the node's lifecycle, run its resource groups under a lease,
// execute power commands, claim the witness vote of a two-node cluster, and make the cluster's decisions while
// the node is the leader. DESIGN.md describes how they fit together. Comments use the terms and the numbered
// safety rules of consensus/DESIGN.md.
package core

import (
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
)

// Options holds what a node knows about itself when its process starts.
type Options struct {
	Self    ids.Node
	Boot    ids.Boot
	Session uint64 // random ID that the process chooses; never zero
	Start   uint64 // start counter of the state directory
	UUID    string // DMI product UUID, or "" if it cannot be read
	Version string
	// Links lists the addresses from the node configuration. If it is empty, the addresses in the Raft log are
	// left unchanged.
	Links []state.LinkAddr
	// Timing is the timing that applied when the previous process ended, or zero if it is unknown. It applies
	// until the log has been replayed. With the default timing instead, a slow machine would repeatedly close
	// its connections to healthy nodes, and would stop its running groups after half of their lease.
	Timing state.Timing
	// Now is the time at which the process started. The lease of the groups in Record counts from it.
	Now time.Duration
	// Away is how long before Now the previous process was last known to be running, or 0 if that is unknown.
	Away time.Duration
	// Record lists the groups that the previous process of this boot may have left running. HasRecord is false
	// if no record exists. The node then stops every configured group, and verifies the stops, before it
	// announces itself (rule 5).
	Record    []RunEntry
	HasRecord bool
	// WatchdogOpen is true if the process inherited an open watchdog descriptor from its predecessor, either
	// through an in-place reload or from the service manager. The watchdog then counts as armed, and as fed
	// until Now.
	WatchdogOpen bool
	// Held is the newest Hold action of this boot. Stored is the last index of the Raft log when the store was
	// opened.
	Held   Hold
	Stored uint64
	// Inspects is true if the caller delivers Inspected events while this node is the leader. A failback then
	// waits for such an event.
	Inspects bool
	// FiltersAddresses is true if the caller performs EnableAddressFilter and SetAddressDeadlines.
	// InheritsAddressFilter is true if an earlier process of this boot has left the filter installed.
	FiltersAddresses, InheritsAddressFilter bool
	// InheritedServiceDeadlines lists the resources whose service deadlines an earlier process of this boot has not lifted.
	InheritedServiceDeadlines []ids.Resource
}

// Core is the state machine of one node. It is not safe for concurrent use.
type Core struct {
	*shared
	// leaderNoticedAt is the time of the latest Notice if only that has told this node who leads, and otherwise 0.
	leaderNoticedAt time.Duration

	peers        *peers
	reports      *reportQueue
	lifecycle    *lifecycle
	owner        *owner
	isolation    *isolation
	exec         *executor
	lead         *leader
	connectivity *connectivityTracker
	clients      *clientChecks
	witness      *witnessVoter
	replicas     *replicaRequests
	checksums    *checksums

	delayAccountedUntil time.Duration // end of the last process delay that was discounted
}

// New returns the Core of a process that has just started.
func New(o Options) *Core {
	t, _ := state.Profile("default")
	sh := &shared{opt: o, now: o.Now, timing: t}
	if o.Inspects {
		sh.inspection = &plan.Inspection{}
	}
	c := &Core{shared: sh, peers: newPeers(sh), reports: newReportQueue(sh), delayAccountedUntil: o.Now}
	c.replicas = &replicaRequests{shared: sh, reports: c.reports}
	c.connectivity = newConnectivityTracker(sh, c.peers)
	c.owner = newOwner(sh, c.reports)
	c.isolation = &isolation{shared: sh, peers: c.peers, owner: c.owner}
	c.clients = &clientChecks{shared: sh, owner: c.owner, latest: map[ids.Node]clientCheckReport{}}
	c.exec = newExecutor(sh, c.peers, c.reports)
	c.witness = newWitnessVoter(sh, c.peers, c.connectivity, c.owner)
	c.checksums = &checksums{shared: sh, peers: c.peers, comparisons: map[ids.Node]*comparison{}}
	c.lead = newLeader(sh, c.peers, c.exec, c.connectivity, c.clients, c.witness, c.checksums)
	c.lifecycle = &lifecycle{
		shared:      sh,
		peers:       c.peers,
		reports:     c.reports,
		owner:       c.owner,
		exec:        c.exec,
		lead:        c.lead,
		witness:     c.witness,
		links:       o.Links,
		applyTiming: c.applyTiming,
	}
	c.inc = ids.Incarnation{Node: o.Self, Boot: o.Boot}
	c.applyTiming()
	return c
}

// SetStartCounterAndIndex sets Options.Start and Options.Stored, which are known only after the Raft store has been opened.
func (c *Core) SetStartCounterAndIndex(n, stored uint64) { c.opt.Start, c.opt.Stored = n, stored }

// applyTiming passes the timing settings of the cluster configuration to the components. While the log is being
// replayed, the state goes through outdated configurations, so Options.Timing is used instead if it is set.
func (c *Core) applyTiming() {
	switch {
	case c.stage == lifeCatchUp && c.opt.Timing.Interval != 0:
		c.timing = c.opt.Timing
	case c.st.Revision != 0:
		c.timing = c.st.Config.Timing
	}
	c.peers.applyTiming()
	c.owner.applyTiming()
}

// SetRawClock supplies the reading of CLOCK_MONOTONIC_RAW for the next call of Step. Waits that serve as proof
// of fencing use the slower of the two clocks. If SetRawClock is never called, the raw clock is assumed to
// equal the time that is passed to Step.
func (c *Core) SetRawClock(raw time.Duration) { c.raw, c.hasRaw = max(c.raw, raw), true }

// Step processes one event at time now and returns the actions that the caller must perform, in order. Time
// never runs backward: if now is earlier than in a previous call, the previous time is used.
func (c *Core) Step(now time.Duration, ev Event) []Action {
	c.now = max(c.now, now)
	if !c.hasRaw {
		c.raw = c.now
	}
	c.actions = nil
	c.owner.beginStep(c.wakeLateness())
	c.resetWake()
	if c.resetting {
		return c.denyAfterReset(ev)
	}
	if c.lifecycle.resetIfLeaseEndedInSuspend() || c.lifecycle.resetIfWatchdogMissed(c.now) {
		return append(c.actions, c.denyAfterReset(ev)...)
	}
	c.inHeartbeatStep = false
	c.handleEvent(ev)
	c.stepComponents()
	c.owner.fillRecordAction()
	out := c.actions
	c.actions = nil
	return out
}

// handleEvent passes an event to the components that it concerns.
func (c *Core) handleEvent(ev Event) {
	switch e := ev.(type) {
	case Batch:
		for _, x := range e {
			c.handleEvent(x)
		}
	case AppliedBatch:
		c.checksums.onBatch(e.checksums)
		for i := range e.Entries {
			c.handleApplied(e.At(i))
		}
	case Applied:
		c.handleApplied(e)
	case Restored:
		c.handleRestored(e.State)
	case Received:
		c.handleMessage(e)
	case Beat:
		c.inHeartbeatStep = true
		if c.peers.handleBeat(e) {
			c.lead.recordHeardBoot(e.Beat.From, e.Beat.Boot)
		}
	case RunDone:
		c.owner.handleRunDone(e)
	case Proposed:
		c.lead.handleProposed(e)
	case Leadership:
		c.leaderNoticedAt = 0
		c.handleLeadership(e)
	default:
		c.handleOtherEvent(ev)
	}
}

// denyAfterReset handles an event on a boot that is about to be reset. It denies a GateAsked, which must not
// remain unanswered, and ignores every other event.
func (c *Core) denyAfterReset(ev Event) []Action {
	if g, ok := ev.(GateAsked); ok {
		return []Action{GateAnswer{Token: g.Token}}
	}
	return nil
}

// handleOtherEvent dispatches the events that handleEvent does not handle directly.
func (c *Core) handleOtherEvent(ev Event) {
	switch e := ev.(type) {
	case Carrier:
		c.peers.handleCarrier(e)
		if !e.Up {
			c.owner.expediteHealthChecks()
		}
	case ProcessDelayed:
		c.handleProcessPause(e.By)
	case ConnectionRefused:
		c.peers.handleRefusal(e)
	case Servers:
		c.servers, c.vote = e.List, e.Vote
		c.lead.pruneStaleServers()
		c.lead.recordConfigurationChange()
	case EarlierRounds:
		c.lead.sendEarlierRounds(e)
	case AddressFilterState:
		c.owner.deadline.handleFilterState(e)
	case SuspendAddressDeadline:
		c.owner.deadline.suspend(e.For)
	case Consulted:
		if j, ok := c.witness.handleStoreJobResult(e); ok {
			c.lead.handleStoreJobResult(j, e)
		}
	case VoteChanged:
		c.lead.handleVoteChanged()
	case Overrule:
		c.witness.handleOverrule(e)
	case RaftUnresponsive:
		c.peers.setUnresponsive(e.Nodes)
	case RaftUncommitted:
		c.peers.setUncommitted(e.Index)
	case RaftResponsive:
		c.peers.setResponsive(e.Nodes)
	case RaftAnswered:
		c.peers.setAnswered(e)
	case MembershipDone:
		c.lead.handleMembershipDone(e.Name)
	case Paths:
		c.peers.setPaths(e.Paths)
	case RoutedPaths:
		c.peers.setRoutedPaths(e)
	case OffPath:
		c.peers.handleOffPathBeat(e)
	case BarrierDone:
		c.lead.handleBarrierDone(e)
	case Verified:
		c.lead.handleVerified(e)
	case GateAsked:
		c.exec.handleGateAsked(e)
	case PowerDone:
		c.exec.handlePowerDone(e)
	case DeviceChecked:
		c.exec.handleDeviceChecked(e.Fact)
	case WatchdogFacts:
		c.owner.watchdog.handleFacts(e)
	case WatchdogReady:
		c.owner.watchdog.handleReady(e)
	case SetLinks:
		c.lifecycle.setLinks(e.Links)
	case Connectivity:
		c.connectivity.setLocal(e)
	case ServiceProbed:
		c.clients.handleProbed(e)
	case BalancerRefused:
		c.owner.handleBalancerRefused(e)
	case DiskSpace:
		c.handleDiskSpace(e)
	case StartBlockers:
		c.setStartBlockers(e)
	case Inspected:
		c.inspection = (*plan.Inspection)(&e)
		c.requestReplan()
	case DiskFound:
		c.owner.disks.handleDiskFound(e)
	case DisksIdentified:
		c.owner.disks.handleDisksIdentified(e)
	case ReplicaRequest:
		c.replicas.add(e)
	case ReplicaAbandoned:
		c.replicas.abandon(e.Token)
	case ReplicaWithdrawn:
		c.replicas.withdraw(e.Token)
	case Shutdown:
		c.lifecycle.beginShutdown()
	case Tick:
	}
}

// stepComponents steps every component once. The order is part of the behavior.
func (c *Core) stepComponents() {
	c.peers.step()
	c.forgetNoticedLeader()
	c.lifecycle.resetIfFenced()
	if c.resetting || c.lifecycle.resetIfDiskSuspended() {
		return // A boot that is being reset does nothing more.
	}
	c.lifecycle.step()
	c.checksums.step()
	c.owner.step()
	if c.resetting {
		return
	}
	c.isolation.step()
	c.exec.step()
	c.connectivity.step()
	c.clients.step()
	c.witness.step()
	c.lead.step()
	c.replicas.step()
	c.lifecycle.sendReports(c.replicas.delaysReport)
}

// handleApplied adopts the state that results from a log entry and notifies the components of the entry.
func (c *Core) handleApplied(e Applied) {
	before := c.st
	c.st = e.State
	c.recordCommand(e.Index)
	c.lead.recordAppliedEntry(e)
	c.lead.trackConfirmation()
	c.lead.resetLeaseAgesIfManagedAgain(before, e)
	if e.Result.OK() {
		c.owner.prepareFailover(e.Entry.Cmd, func() plan.Plan { return plan.Decide(c.st, c.lead.facts()) })
	}
	if state.ReplacesConfig(e.Entry.Cmd) && e.Result.OK() {
		c.applyTiming()
	}
	if n := c.st.Node(c.opt.Self); n != nil && n.Up.Boot == c.opt.Boot && n.Session == c.opt.Session {
		c.inc = n.Up
	}
	c.lead.markRemovedServer(e)
	c.owner.markAffectedGroupsDirty(e.Entry.Cmd)
	c.owner.recordDiskReleases(&before)
	c.clients.syncProbes()
	c.replicas.onApplied(e)
	c.checksums.onApplied(before.Index)
	c.checksums.noteIfSkipped(e)
	c.lifecycle.noteIfLinksRefused(e)
	c.lifecycle.noteIfWatchdogRefused(e)
	if needsPrune(e.Entry.Cmd) {
		c.prune()
	}
	c.journalAppliedEntry(e)
	c.lead.scheduleDecision(e)
}

// handleRestored replaces the state with that of a snapshot.
func (c *Core) handleRestored(s state.State) {
	c.st, c.recentCommands = s, []uint64{s.Index}
	c.checksums.onApplied(s.Index)
	c.lead.trackConfirmation()
	c.owner.markAllDirty()
	c.owner.recordSnapshot()
	c.clients.syncProbes()
	c.applyTiming()
	if n := c.st.Node(c.opt.Self); n != nil && n.Up.Boot == c.opt.Boot && n.Session == c.opt.Session {
		c.inc = n.Up
	}
	c.prune()
	c.requestReplan()
}

// Heartbeat returns the contents of this node's next heartbeats, which are the same for all recipients. The
// caller fills in Seq and Echo.
func (c *Core) Heartbeat(now time.Duration) heartbeat.Beat {
	now = max(now, c.now)
	b := heartbeat.Beat{
		From:      c.opt.Self,
		Boot:      c.opt.Boot,
		Start:     c.opt.Start,
		Gen:       c.inc.Gen,
		Session:   c.opt.Session,
		Applied:   c.st.Index,
		LastIndex: c.st.Index,
		Leaving:   c.stage >= lifeLeaving,
	}
	b.DiskShort, b.DiskFull = c.disk.Short, c.disk.Full
	c.peers.fillHeartbeat(now, &b)
	return b
}

// handleLeadership records a change of the leader or the term. Unless this node remains the leader of the same
// term, it discards the per-term leader state and has all pending reports resent.
func (c *Core) handleLeadership(e Leadership) {
	wasLeader := c.isLeader()
	c.lead.trackLeaderless(c.leader, e.Leader)
	c.leader = e.Leader
	if wasLeader && c.isLeader() && e.Term == c.term {
		return
	}
	c.term = e.Term
	c.lead.resetTerm()
	c.reports.markAllDue()
	c.lifecycle.onLeaderChange()
}

// handleMessage dispatches a message from a node. It ignores messages from nodes that have not been admitted.
func (c *Core) handleMessage(e Received) {
	if c.st.Node(e.From) == nil {
		return
	}
	switch m := e.Msg; {
	case m.Report != nil:
		c.lead.handleReport(e.From, m.Report.Entry)
	case m.Renew != nil:
		c.lead.handleRenewal(e.From, *m.Renew)
	case m.Renewed != nil:
		c.owner.handleRenewed(*m.Renewed)
	case m.EarlierRounds != nil:
		c.lead.handleEarlierRounds(e.From, *m.EarlierRounds)
	case m.Ask != nil:
		c.lead.handlePermissionRequest(e.From, *m.Ask)
	case m.Stand != nil:
		c.exec.handlePermissionReply(e.From, *m.Stand)
	case m.Reach != nil:
		c.connectivity.handleReport(e.From, *m.Reach)
	case m.ClientCheck != nil:
		c.clients.handleReport(e.From, *m.ClientCheck)
	case m.Ready != nil:
		c.owner.prepareSwitchover(*m.Ready)
	case m.Vote != nil:
		c.witness.handleReport(e.From, *m.Vote)
	case m.Checksum != nil:
		c.checksums.handleChecksum(e.From, *m.Checksum)
	case len(m.Cleans) > 0:
		c.lead.handleCleanupReport(e.From, m.Cleans)
	case m.Cleanup != nil:
		c.lead.handleBlockedCleanup(e.From, m.Cleanup)
	case m.Unanswered > 0:
		c.lead.handleUnansweredCheck(e.From, m.Unanswered)
	case m.Poll != nil:
		c.handlePoll(e.From, *m.Poll)
	case m.Notice != nil:
		c.handleNotice(e.From, *m.Notice)
	case len(m.Devices) > 0:
		c.exec.handleDeviceReport(e.From, m.Devices)
	}
}

// handleProcessPause accounts for a period in which this process did not run. Heartbeats, entries and messages that it
// missed during that period must not count against any node (rule 20).
//
// The period is subtracted from every age that counts against a node. The ages are not restarted, because a
// leader that is repeatedly a little late would then never detect a failure. Protective waits, such as the
// drain time or the lifetime of a BMC session, are not adjusted.
func (c *Core) handleProcessPause(by time.Duration) {
	missed := c.now - max(c.now-by, c.delayAccountedUntil)
	shift := func(at time.Duration) time.Duration { return max(at, min(at+missed, c.now)) }
	c.peers.discountProcessPause(by, shift)
	if by > 0 && missed > 0 {
		c.delayAccountedUntil = c.now
		c.lead.discountProcessPause(missed, shift)
		c.connectivity.discountProcessPause(shift)
		c.clients.discountProcessPause(by, shift)
	}
	// Every delay is discounted, but only one that is long enough to miss a heartbeat is logged.
	if limit := max(c.timing.Interval/2, 50*time.Millisecond); by > limit {
		c.journalSelf(0, reason.New(reason.LoopLate, "late", formatMillis(by), "limit", formatMillis(limit)))
	}
}

// Batch delivers several events in one step. They are handled in order, and the components are then stepped once, so
// that the cost of looking at every group is not paid for each event. The events must all be of one of the types
// Beat, Proposed, Received and RunDone.
type Batch []Event

// AppliedBatch is like Batch for consecutive log entries of one term. It stands for one Applied event for each entry, and all of
// these hold the state after the last entry.
type AppliedBatch struct {
	Index, Term uint64 // Index is that of the first entry
	Entries     []state.Entry
	Results     []state.Result
	State       state.State
	// checksums holds the checksums that are due within the batch. Every node divides the log differently, and the states in
	// between no longer exist.
	checksums []Checksum
}

func (Batch) event()        {}
func (AppliedBatch) event() {}

// ApplyEntries applies the first entries of a nonempty list with state.ApplyBatch, and returns the event for those that it
// has applied. They were created in the given term, and their log indexes begin at index.
func ApplyEntries(s state.State, index, term uint64, entries []state.Entry) AppliedBatch {
	b, before := AppliedBatch{Index: index, Term: term}, s.Index
	b.State, b.Results = state.ApplyBatch(s, index, entries, func(s *state.State) {
		if isChecksumDue(before, s.Index) {
			b.checksums = append(b.checksums, checksumOf(s))
		}
		before = s.Index
	})
	b.Entries = entries[:len(b.Results)]
	return b
}

// SkipEntry returns the event for a committed entry that is refused for the given reason although state.Apply would accept it.
func SkipEntry(s state.State, index, term uint64, e state.Entry, why reason.Reason) AppliedBatch {
	b := AppliedBatch{Index: index, Term: term, Entries: []state.Entry{e}, Results: []state.Result{{Refused: why}}, State: s}
	b.State.Index = index
	if isChecksumDue(s.Index, index) {
		b.checksums = []Checksum{checksumOf(&b.State)}
	}
	return b
}

// At returns the event for the entry at position i of the batch.
func (b *AppliedBatch) At(i int) Applied {
	return Applied{Index: b.Index + uint64(i), Term: b.Term, Entry: b.Entries[i], Result: b.Results[i], State: b.State}
}

// BatchOf returns an event that delivers all of the given events in one step.
func BatchOf[E Event](events []E) Event {
	if len(events) == 1 {
		return events[0]
	}
	b := make(Batch, len(events))
	for i, e := range events {
		b[i] = e
	}
	return b
}

// MayBundle reports whether the message may travel together with others to the same node, which receives them as a
// Batch. That applies to the messages of which there is one for each group.
func (m Message) MayBundle() bool { return m.Report != nil || m.Ready != nil }
