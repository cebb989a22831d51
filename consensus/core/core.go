// Package core is one node's whole decision making: the life of the node, the owner of groups, the executor of power
// commands and the leader, each a pure machine. Step takes an event and the time and returns what is to be done; the
// driver and the simulator carry the same actions out. It reads no clock, starts no goroutine and does no I/O.
package core

import (
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
)

// Options is what a node knows of itself when its process starts.
type Options struct {
	Self    ids.Node
	Boot    ids.Boot
	Session uint64 // drawn at random by the process; never zero
	Start   uint64 // start counter of the state directory
	UUID    string // DMI product uuid; "" where unreadable
	Version string
	// Links are the addresses of the node file; none leaves what the log says.
	Links []state.LinkAddr
	// Timing is what was in force when the last process ended, zero where nobody knows: it counts until the log has been
	// read. By the default's, a slow machine would close one connection after another to nodes that are well, and stop
	// what runs after half its lease.
	Timing state.Timing
	// Now is the time at which the process started; the lease of what the record names counts from it.
	Now time.Duration
	// Away is how long before that the last process was known to run; 0 where that is not known.
	Away time.Duration
	// Record is what the last process on this boot may have left running. HasRecord is false where
	// there is none: then everything configured is stopped, verified, before the node announces itself.
	Record    []RunEntry
	HasRecord bool
	// WatchdogOpen: the process began with the watchdog's descriptor open, inherited from the process before it
	// (a reload in place, or kept by the service manager). It counts as armed, and as fed up to Now.
	WatchdogOpen bool
	// Held is the newest Hold of this boot, and Stored the end of the log when it was opened.
	Held   Hold
	Stored uint64
	// Inspects says that the caller delivers Inspected events while this node leads. A failback then waits for one.
	Inspects bool
}

// Core is one node. It is not safe for concurrent use.
type Core struct {
	*shared
	peers        *peers
	reports      *reportQueue
	lifecycle    *lifecycle
	owner        *owner
	exec         *executor
	lead         *leader
	connectivity *connectivityTracker
	witness      *witnessVoter
	replicas     *replicaRequests
	checksums    *checksums

	delayAccountedUntil time.Duration // up to here the own lateness is taken into account
}

// New returns the core of a process that has just started.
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
	c.exec = newExecutor(sh, c.peers, c.reports)
	c.witness = newWitnessVoter(sh, c.peers, c.connectivity, c.owner)
	c.checksums = &checksums{shared: sh, peers: c.peers, comparisons: map[ids.Node]*comparison{}}
	c.lead = newLeader(sh, c.peers, c.exec, c.connectivity, c.witness, c.checksums)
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

// SetStart sets Options.Start and Options.Stored, which are known only once the store is open.
func (c *Core) SetStart(n, stored uint64) { c.opt.Start, c.opt.Stored = n, stored }

// applyTiming takes over the timing of the state's configuration. While the log is being read, which has older ones, that
// is the one which was in force when the last process ended.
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

// SetRawClock gives the reading of CLOCK_MONOTONIC_RAW that belongs to the next Step. What waits for a proof of death
// goes by the slower of the two clocks. Without it the raw clock is taken to run like the other one.
func (c *Core) SetRawClock(raw time.Duration) { c.raw, c.hasRaw = max(c.raw, raw), true }

// Step takes one event at the given time and returns what is to be done about it. Time never runs
// backwards: an older reading counts as the newest one.
func (c *Core) Step(now time.Duration, ev Event) []Action {
	c.now = max(c.now, now)
	if !c.hasRaw {
		c.raw = c.now
	}
	c.actions = nil
	c.owner.beginStep(c.wakeDelay())
	c.resetWake()
	if c.resetting {
		return c.denyAfterReset(ev)
	}
	if c.lifecycle.resetIfLeaseEndedInSuspend() || c.lifecycle.resetIfWatchdogMissed(c.now) {
		return append(c.actions, c.denyAfterReset(ev)...)
	}
	_, c.inHeartbeatStep = ev.(Beat)
	switch e := ev.(type) {
	case Applied:
		c.handleApplied(e)
	case Restored:
		c.handleRestored(e.State)
	case Received:
		c.handleMessage(e)
	case Beat:
		if c.peers.handleBeat(e) {
			c.lead.recordHeardBoot(e.Beat.From, e.Beat.Boot)
		}
	case RunDone:
		c.owner.handleRunDone(e)
	case Proposed:
		c.lead.queue.handleProposed(e)
	case Leadership:
		c.handleLeadership(e)
	default:
		c.handleOtherEvent(ev)
	}
	c.stepComponents()
	c.owner.fillRecord()
	out := c.actions
	c.actions = nil
	return out
}

// denyAfterReset answers the one question that must not stay open on a boot that is about to be reset, with no.
func (c *Core) denyAfterReset(ev Event) []Action {
	if g, ok := ev.(GateAsked); ok {
		return []Action{GateAnswer{Token: g.Token}}
	}
	return nil
}

func (c *Core) handleOtherEvent(ev Event) {
	switch e := ev.(type) {
	case Carrier:
		c.peers.handleCarrier(e)
		if !e.Up {
			c.owner.scheduleHealthChecks()
		}
	case ProcessDelayed:
		c.handleDelay(e.By)
	case ConnectionRefused:
		c.peers.handleRefusal(e)
	case Servers:
		c.servers, c.vote = e.List, e.Vote
		c.lead.pruneStaleServers()
	case Consulted:
		if j, ok := c.witness.handleConsulted(e); ok {
			c.lead.handleConsulted(j, e)
		}
	case VoteChanged:
		c.lead.handleVoteChanged()
	case Overrule:
		c.witness.handleOverrule(e)
	case RaftUnresponsive:
		c.peers.setUnresponsive(e.Nodes)
	case RaftResponsive:
		c.peers.setResponsive(e.Nodes)
	case MembershipDone:
		c.lead.handleMembershipDone(e.Name)
	case Paths:
		c.peers.setPaths(e.Paths)
	case OffPath:
		c.peers.handleOffPath(e)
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
	case DiskSpace:
		c.handleDiskSpace(e)
	case StartBlockers:
		c.startBlockers = e
		c.requestReplan()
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
	case Shutdown:
		c.lifecycle.beginShutdown()
	case Tick:
	}
}

// stepComponents runs every loop once, in a fixed order.
func (c *Core) stepComponents() {
	c.peers.step()
	c.lifecycle.resetIfFenced()
	if c.resetting {
		return // nothing more is done on a boot that must die
	}
	c.lifecycle.step()
	c.checksums.step()
	c.owner.step()
	if c.resetting {
		return
	}
	c.exec.step()
	c.connectivity.step()
	c.witness.step()
	c.lead.step()
	c.replicas.step()
	c.lifecycle.sendReports(c.replicas.delaysReport)
}

func (c *Core) handleApplied(e Applied) {
	before := c.st
	c.st = e.State
	c.lead.recordEntry(e)
	c.lead.restartLeaseAges(before, e)
	if e.Result.OK() {
		c.owner.prepareFailover(e.Entry.Cmd, func() plan.Plan { return plan.Decide(c.st, c.lead.facts()) })
	}
	if _, ok := e.Entry.Cmd.(state.ConfigSet); ok && e.Result.OK() {
		c.applyTiming()
	}
	if n := c.st.Node(c.opt.Self); n != nil && n.Up.Boot == c.opt.Boot && n.Session == c.opt.Session {
		c.inc = n.Up
	}
	c.lead.markRemovedServer(e)
	c.owner.markDirty(e.Entry.Cmd)
	c.replicas.onApplied(e)
	c.checksums.onApplied(before.Index)
	c.lifecycle.checkLinksRefused(e)
	c.lifecycle.checkWatchdogRefused(e)
	if needsPrune(e.Entry.Cmd) {
		c.prune()
	}
	c.journalEntry(e)
	c.requestReplan()
}

func (c *Core) handleRestored(s state.State) {
	c.st = s
	c.checksums.onApplied(s.Index)
	c.owner.markAllDirty()
	c.applyTiming()
	if n := c.st.Node(c.opt.Self); n != nil && n.Up.Boot == c.opt.Boot && n.Session == c.opt.Session {
		c.inc = n.Up
	}
	c.prune()
	c.requestReplan()
}

// Heartbeat is what the next heartbeats carry, whoever they go to. Seq and Echo are the caller's.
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
	if c.st.FormatEnabled(8) {
		b.DiskShort, b.DiskFull = c.disk.Short, c.disk.Full
	}
	c.peers.fillHeartbeat(now, &b)
	return b
}

// handleLeadership takes in who leads. Whoever it is begins anew with each term.
func (c *Core) handleLeadership(e Leadership) {
	wasLeader := c.isLeader()
	c.lead.trackLeaderless(c.leader, e.Leader)
	c.leader = e.Leader
	if wasLeader && c.isLeader() && e.Term == c.term {
		return
	}
	c.term = e.Term
	c.lead.resetTerm()
	c.reports.resendAll()
	c.lifecycle.onLeaderChange()
}

// handleMessage takes in a message. Only admitted nodes are listened to.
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
	case m.Ask != nil:
		c.lead.handlePermissionRequest(e.From, *m.Ask)
	case m.Stand != nil:
		c.exec.handlePermissionReply(e.From, *m.Stand)
	case m.Reach != nil:
		c.connectivity.handleReport(e.From, *m.Reach)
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
	case len(m.Devices) > 0:
		c.exec.handleDeviceReport(e.From, m.Devices)
	}
}

// handleDelay takes in that this process did not run for a while (rule 20): what it did not hear, apply or read
// in that time counts against nobody. That time is taken out of every age that counts against somebody,
// and no more: to begin all of them anew would make a leader blind that is a little late time and again.
// Waits that protect, such as the drain or the life of a BMC session, go on by the clock.
func (c *Core) handleDelay(by time.Duration) {
	missed := c.now - max(c.now-by, c.delayAccountedUntil)
	shift := func(at time.Duration) time.Duration { return max(at, min(at+missed, c.now)) }
	c.peers.discountDelay(by, shift)
	if by > 0 && missed > 0 {
		c.delayAccountedUntil = c.now
		c.lead.discountDelay(missed, shift)
		c.connectivity.discountDelay(shift)
	}
	// Taken into account is every lateness; told is one that a heartbeat could be missed by.
	if limit := max(c.timing.Interval/2, 50*time.Millisecond); by > limit {
		c.journalSelf(0, reason.New(reason.LoopLate, "late", formatMillis(by), "limit", formatMillis(limit)))
	}
}
