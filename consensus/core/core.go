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
	peers     *peers
	reports   *reports
	life      *life
	owner     *owner
	exec      *executor
	lead      *leader
	reach     *reach
	voter     *voter
	replicas  *replicaRequests
	checksums *checksums

	lost time.Duration // up to here the own lateness is taken into account
}

// New returns the core of a process that has just started.
func New(o Options) *Core {
	t, _ := state.Profile("default")
	sh := &shared{opt: o, now: o.Now, timing: t}
	if o.Inspects {
		sh.inspection = &plan.Inspection{}
	}
	c := &Core{shared: sh, peers: newPeers(sh), reports: newReports(sh), lost: o.Now}
	c.replicas = &replicaRequests{shared: sh, reports: c.reports}
	c.reach = newReach(sh, c.peers)
	c.owner = newOwner(sh, c.reports)
	c.exec = newExecutor(sh, c.peers, c.reports)
	c.voter = newVoter(sh, c.peers, c.reach, c.owner)
	c.checksums = &checksums{shared: sh, peers: c.peers, comparisons: map[ids.Node]*comparison{}}
	c.lead = newLeader(sh, c.peers, c.exec, c.reach, c.voter, c.checksums)
	c.life = &life{
		shared:    sh,
		peers:     c.peers,
		reports:   c.reports,
		owner:     c.owner,
		exec:      c.exec,
		lead:      c.lead,
		voter:     c.voter,
		links:     o.Links,
		configure: c.configure,
	}
	c.inc = ids.Incarnation{Node: o.Self, Boot: o.Boot}
	c.configure()
	return c
}

// SetStart sets Options.Start and Options.Stored, which are known only once the store is open.
func (c *Core) SetStart(n, stored uint64) { c.opt.Start, c.opt.Stored = n, stored }

// configure takes over the timing of the state's configuration. While the log is being read, which has older ones, that
// is the one which was in force when the last process ended.
func (c *Core) configure() {
	switch {
	case c.stage == lifeCatchUp && c.opt.Timing.Interval != 0:
		c.timing = c.opt.Timing
	case c.st.Revision != 0:
		c.timing = c.st.Config.Timing
	}
	c.peers.configure()
	c.owner.configure()
}

// SetRaw gives the reading of CLOCK_MONOTONIC_RAW that belongs to the next Step. What waits for a proof of death
// goes by the slower of the two clocks. Without it the raw clock is taken to run like the other one.
func (c *Core) SetRaw(raw time.Duration) { c.raw, c.rawSet = max(c.raw, raw), true }

// Step takes one event at the given time and returns what is to be done about it. Time never runs
// backwards: an older reading counts as the newest one.
func (c *Core) Step(now time.Duration, ev Event) []Action {
	c.now = max(c.now, now)
	if !c.rawSet {
		c.raw = c.now
	}
	c.out = nil
	c.owner.begin(c.overslept())
	c.sleep()
	if c.reset {
		return c.dead(ev)
	}
	if c.life.sleptOver() || c.life.asleep(c.now) {
		return append(c.out, c.dead(ev)...)
	}
	_, c.beat = ev.(Beat)
	switch e := ev.(type) {
	case Applied:
		c.applied(e)
	case Restored:
		c.restored(e.State)
	case Received:
		c.received(e)
	case Beat:
		if c.peers.beat(e) {
			c.lead.heardBoot(e.Beat.From, e.Beat.Boot)
		}
	case Ran:
		c.owner.ran(e)
	case Proposed:
		c.lead.queue.proposed(e)
	case Leadership:
		c.leadership(e)
	default:
		c.stepOther(ev)
	}
	c.drive()
	c.owner.writeRecord()
	out := c.out
	c.out = nil
	return out
}

// dead answers the one question that must not stay open on a boot that is about to be reset, with no.
func (c *Core) dead(ev Event) []Action {
	if g, ok := ev.(GateAsked); ok {
		return []Action{GateAnswer{Token: g.Token}}
	}
	return nil
}

func (c *Core) stepOther(ev Event) {
	switch e := ev.(type) {
	case Carrier:
		c.peers.carrier(e)
		if !e.Up {
			c.owner.checkSoon()
		}
	case Late:
		c.late(e.By)
	case Refused:
		c.peers.refusal(e)
	case Servers:
		c.servers, c.vote = e.List, e.Vote
		c.lead.served()
	case Consulted:
		if j, ok := c.voter.consulted(e); ok {
			c.lead.consulted(j, e)
		}
	case VoteChanged:
		c.lead.voteChanged()
	case Word:
		c.voter.word(e)
	case Mute:
		c.peers.setMute(e.Nodes)
	case Answering:
		c.peers.setAnswering(e.Nodes)
	case MembershipDone:
		c.lead.memberDone(e.Name)
	case Paths:
		c.peers.setPaths(e.Paths)
	case OffPath:
		c.peers.offPath(e)
	case BarrierDone:
		c.lead.barrierDone(e)
	case Verified:
		c.lead.verified(e)
	case GateAsked:
		c.exec.gateAsked(e)
	case PowerDone:
		c.exec.powerDone(e)
	case DeviceChecked:
		c.exec.deviceChecked(e.Fact)
	case WatchdogFacts:
		c.owner.dog.learn(e)
	case WatchdogReady:
		c.owner.dog.answer(e)
	case SetLinks:
		c.life.setLinks(e.Links)
	case Reach:
		c.reach.see(e)
	case Disk:
		c.roomChanged(e)
	case Examined:
		c.examined = e
		c.changed()
	case Inspected:
		c.inspection = (*plan.Inspection)(&e)
		c.changed()
	case DiskFound:
		c.owner.disks.found(e)
	case DisksSeen:
		c.owner.disks.seen(e)
	case ReplicaRequest:
		c.replicas.add(e)
	case ReplicaAbandoned:
		c.replicas.abandon(e.Token)
	case Shutdown:
		c.life.shutdown()
	case Tick:
	}
}

// drive runs every loop once, in a fixed order.
func (c *Core) drive() {
	c.peers.step()
	c.life.condemned()
	if c.reset {
		return // nothing more is done on a boot that must die
	}
	c.life.step()
	c.checksums.step()
	c.owner.step()
	if c.reset {
		return
	}
	c.exec.step()
	c.reach.step()
	c.voter.step()
	c.lead.step()
	c.replicas.step()
	c.life.report(c.replicas.delays)
}

func (c *Core) applied(e Applied) {
	before := c.st
	c.st = e.State
	c.lead.mark(e)
	c.lead.resumeLeases(before, e)
	if e.Result.OK() {
		c.owner.prepareAhead(e.Entry.Cmd, func() plan.Plan { return plan.Decide(c.st, c.lead.facts()) })
	}
	if _, ok := e.Entry.Cmd.(state.ConfigSet); ok && e.Result.OK() {
		c.configure()
	}
	if n := c.st.Node(c.opt.Self); n != nil && n.Up.Boot == c.opt.Boot && n.Session == c.opt.Session {
		c.inc = n.Up
	}
	c.lead.removed(e)
	c.owner.touched(e.Entry.Cmd)
	c.replicas.applied(e)
	c.checksums.applied(before.Index)
	c.life.linksRefused(e)
	c.life.watchdogRefused(e)
	if prunes(e.Entry.Cmd) {
		c.prune()
	}
	c.explain(e)
	c.changed()
}

func (c *Core) restored(s state.State) {
	c.st = s
	c.checksums.applied(s.Index)
	c.owner.lookAtAll()
	c.configure()
	if n := c.st.Node(c.opt.Self); n != nil && n.Up.Boot == c.opt.Boot && n.Session == c.opt.Session {
		c.inc = n.Up
	}
	c.prune()
	c.changed()
}

// Report is what the next heartbeats carry, whoever they go to. Seq and Echo are the caller's.
func (c *Core) Report(now time.Duration) heartbeat.Beat {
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
	c.peers.report(now, &b)
	return b
}

// leadership takes in who leads. Whoever it is begins anew with each term.
func (c *Core) leadership(e Leadership) {
	led := c.leads()
	c.lead.noteLeader(c.leader, e.Leader)
	c.leader = e.Leader
	if led && c.leads() && e.Term == c.term {
		return
	}
	c.term = e.Term
	c.lead.begin()
	c.reports.anew()
	c.life.newLeader()
}

// received takes in a message. Only admitted nodes are listened to.
func (c *Core) received(e Received) {
	if c.st.Node(e.From) == nil {
		return
	}
	switch m := e.Msg; {
	case m.Report != nil:
		c.lead.takeReport(e.From, m.Report.Entry)
	case m.Renew != nil:
		c.lead.takeRenewal(e.From, *m.Renew)
	case m.Renewed != nil:
		c.owner.renewed(*m.Renewed)
	case m.Ask != nil:
		c.lead.takeAsk(e.From, *m.Ask)
	case m.Stand != nil:
		c.exec.takeStand(e.From, *m.Stand)
	case m.Reach != nil:
		c.reach.hear(e.From, *m.Reach)
	case m.Ready != nil:
		c.owner.makeReady(*m.Ready)
	case m.Vote != nil:
		c.voter.hear(e.From, *m.Vote)
	case m.Checksum != nil:
		c.checksums.hear(e.From, *m.Checksum)
	case len(m.Cleans) > 0:
		c.lead.takeCleans(e.From, m.Cleans)
	case m.Cleanup != nil:
		c.lead.takeBlockedCleanup(e.From, m.Cleanup)
	case len(m.Devices) > 0:
		c.exec.hearDevices(e.From, m.Devices)
	}
}

// late takes in that this process did not run for a while (rule 20): what it did not hear, apply or read
// in that time counts against nobody. That time is taken out of every age that counts against somebody,
// and no more: to begin all of them anew would make a leader blind that is a little late time and again.
// Waits that protect, such as the drain or the life of a BMC session, go on by the clock.
func (c *Core) late(by time.Duration) {
	lost := c.now - max(c.now-by, c.lost)
	move := func(at time.Duration) time.Duration { return max(at, min(at+lost, c.now)) }
	c.peers.late(by, move)
	if by > 0 && lost > 0 {
		c.lost = c.now
		c.lead.late(lost, move)
		c.reach.late(move)
	}
	// Taken into account is every lateness; told is one that a heartbeat could be missed by.
	if limit := max(c.timing.Interval/2, 50*time.Millisecond); by > limit {
		c.tellOfSelf(0, reason.New(reason.LoopLate, "late", ms(by), "limit", ms(limit)))
	}
}
