package sim

import (
	"maps"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/heartbeat"
)

// process is one run of the daemon on a machine. It takes the place of consensus/driver around a real
// core.Core.
type process struct {
	results []core.RunDone // see deliverResult

	m              *machine
	core           *core.Core
	raft           *raftServer
	keeper         *replicaKeeper
	session        uint64
	replayFilter   *heartbeat.ReplayFilter // filters incoming heartbeats, as the daemon's sockets do
	isOutdated     bool                    // see Options.SkippedFormat
	dead           bool
	terminating    bool
	stall          coreStall
	log            logOutput
	paused         bool
	pausedAt       time.Duration // virtual time at which the process was paused or frozen
	inbox          []func()
	heartbeatPaths []heartbeatPath
	refused        map[ids.Node]bool
	attempts       map[attemptID]*attempt
	deviceOK       map[*bmc]bool          // whether each fence device passed its latest check
	recheckPending map[*bmc]bool          // devices that failed a check and are scheduled for another
	lastSeenOn     map[*bmc]time.Duration // when each device last reported on (machine's clock); cleared by a failed check
	answeringSince map[*bmc]time.Duration // since when each device has answered every check
	lastNoAnswer   map[*bmc]time.Duration // when each device last failed to answer
	lastToken      uint64
	filter         core.AddressFilterState
	// serviceDeadlines holds the deadlines that the core has set, with or without a filter.
	serviceDeadlines  map[ids.Resource]time.Duration
	silenced          []core.Primary // the primaries that it has cut off from their clients
	ops               map[opID]*operation
	claims            map[uint64]*pendingClaim
	audit             processAudit
	serving           *core.Serving // what the health endpoint answers from; nil before the first step
	nextBalancerCheck time.Duration
	watchdog          *watchdogLoop
	startedAt         time.Duration // virtual time
	runningSince      time.Duration // virtual time since which the process has run without interruption
	wakeAt            time.Duration // when the core is next woken (machine's clock), or 0
	inspections       int           // number of calls of inspect
}

type heartbeatPath struct {
	peer ids.Node
	nic  int
}

// inboxLimit is the number of events that the socket buffers hold while the process is not reading.
const inboxLimit = 4096

// killDaemon ends the daemon, as SIGKILL does. The resources that it started keep running.
func (m *machine) killDaemon() {
	if m.proc != nil && m.power != hibernated {
		m.proc.dead = true
		m.proc = nil
		m.watchdog.closeOnExit()
		m.schedulePeerProbes()
	}
}

// schedulePeerProbes makes the other daemons probe their peers soon, because real connections break as soon as
// a daemon exits and are reestablished as soon as it is back.
func (m *machine) schedulePeerProbes() {
	for _, o := range m.w.machines {
		m.w.after(m.w.randomDuration(5*time.Millisecond, 60*time.Millisecond), func() {
			if p := o.proc; p != nil && o != m {
				p.runOrQueue(p.probePeers)
			}
		})
	}
}

// startDaemon starts a new process from the machine's disk and its /run state. It retries later if the previous
// process is still shutting down or the disk cannot be written.
func (m *machine) startDaemon() {
	if m.isOn() && m.proc != nil && m.proc.terminating {
		m.afterInBoot(startRetryDelay, m.startDaemon)
	}
	if !m.isOn() || m.proc != nil || m.forked {
		return
	}
	w := m.w
	if m.diskFaults.unwritable || m.diskFaults.writeTime == hungWriteTime {
		w.tracef("%s: picket does not start: it cannot write to its disk", m.name)
		m.afterInBoot(startRetryDelay, m.startDaemon)
		return
	}
	m.startCounter++
	p := &process{
		m:              m,
		isOutdated:     m.hasOutdatedProgram,
		session:        w.rng.Uint64()>>8 | 1,
		refused:        map[ids.Node]bool{},
		attempts:       map[attemptID]*attempt{},
		deviceOK:       map[*bmc]bool{},
		recheckPending: map[*bmc]bool{},
		lastSeenOn:     map[*bmc]time.Duration{},
		answeringSince: map[*bmc]time.Duration{},
		lastNoAnswer:   map[*bmc]time.Duration{},
		ops:            map[opID]*operation{},
		claims:         map[uint64]*pendingClaim{},
		startedAt:      w.now,
		runningSince:   w.now,
	}
	m.proc = p
	p.replayFilter = heartbeat.NewReplayFilter(p.session, w.timing().Interval, w.timing().Dead)
	p.watchdog = newWatchdogLoop(p)
	p.core = core.New(
		core.Options{
			Inspects:     m.w.opt.Inspects,
			Self:         m.name,
			Boot:         m.boot,
			Session:      p.session,
			Start:        m.startCounter,
			UUID:         m.readUUID(),
			Version:      w.daemonVersion(m),
			Now:          m.clock(),
			Record:       m.runRecord,
			HasRecord:    m.hasRunRecord,
			Held:         m.heldVotes,
			Stored:       m.disk.snapIndex + uint64(len(m.disk.log)),
			WatchdogOpen: p.watchdog.inheritsDescriptor(),

			FiltersAddresses:          w.opt.Deadline,
			InheritsAddressFilter:     m.addrs.blocks != nil,
			InheritedServiceDeadlines: slices.Sorted(maps.Keys(m.serviceFilters)),
		},
	)
	p.inheritAddresses()
	p.serviceDeadlines = map[ids.Resource]time.Duration{}
	p.audit = processAudit{startedAt: m.clock(), renewalSentAt: map[uint64]time.Duration{}}
	w.tracef("%s starts picket (record: %t, %d groups)", m.name, m.hasRunRecord, len(m.runRecord))
	p.raft = newRaftServer(p)
	p.keeper = &replicaKeeper{p: p, waiting: map[uint64]func(bool){}}
	p.runOrQueue(func() {
		p.reportHeartbeatPaths()
		p.raft.start()
		p.checkFenceDevices()
		if m.diskFaults.space.Short {
			p.step(m.diskFaults.space)
		}
	})
	p.watchdog.start()
	m.schedulePeerProbes()
	p.every(inspectInterval, p.runPeriodicChecks)
	p.every(w.timing().Interval, p.sendHeartbeats)
	p.every(250*time.Millisecond, p.probePeers)
	p.every(10*time.Second, p.checkFenceDevices)
	p.every(50*time.Millisecond, p.raft.tick)
	if w.opt.Replicas {
		p.every(time.Second, p.keeper.wake)
	}
}

// every calls do at intervals of d on the machine's clock, starting at a random phase, until the process ends.
// Calls are skipped while the process is paused.
func (p *process) every(d time.Duration, do func()) {
	first := p.m.w.randomDuration(0, d)
	var tick func()
	tick = func() {
		if p.dead {
			return
		}
		if !p.paused && !p.m.frozen {
			do()
		}
		if !p.dead {
			p.m.afterInBoot(d, tick)
		}
	}
	p.m.afterInBoot(first, tick)
}

// runOrQueue calls do in the process: immediately if the process is running, or when it resumes. The call is
// dropped if the process has ended or its inbox is full.
func (p *process) runOrQueue(do func()) {
	switch {
	case p.dead:
	case p.paused || p.m.frozen:
		if len(p.inbox) < inboxLimit {
			p.inbox = append(p.inbox, do)
		}
	default:
		do()
	}
}

// after delivers do to the process after d has passed on the machine's clock.
func (p *process) after(d time.Duration, do func()) {
	p.m.afterInBoot(d, func() { p.runOrQueue(do) })
}

// pause stops the process, as SIGSTOP does.
func (p *process) pause() {
	if !p.paused {
		p.paused, p.pausedAt = true, p.m.w.now
	}
}

// resume continues a paused process, as SIGCONT does. On a frozen machine, the process does not run until the
// machine thaws.
func (p *process) resume() {
	if p.dead || !p.paused {
		return
	}
	p.paused = false
	if p.m.frozen {
		return
	}
	p.catchUpAfterPause()
}

// catchUpAfterPause runs when a process continues after a pause. The watchdog loop goes first, which is the worst order
// for the watchdog bound. The core then learns how long it was delayed, and receives the queued events.
func (p *process) catchUpAfterPause() {
	p.watchdog.resume()
	p.runningSince = p.m.w.now
	p.step(core.ProcessDelayed{By: p.m.w.now - p.pausedAt})
	p.drainInbox()
}

func (p *process) drainInbox() {
	in := p.inbox
	p.inbox = nil
	for _, do := range in {
		p.runOrQueue(do)
	}
}

// step passes an event to the core and executes the resulting actions. The event is deferred while the process
// is paused, stalled or busy. step must not be called from within another step of the same process.
func (p *process) step(ev core.Event) {
	if p.dead || p.paused || p.m.frozen {
		p.runOrQueue(func() { p.step(ev) })
		return
	}
	if p.queueIfStalled(ev) {
		return
	}
	p.emitLogLine()
	if p.m.cpuQueue.isBusy(p.m.w) {
		p.m.cpuQueue.whenIdle(p, func() { p.step(ev) })
		return
	}
	if b, ok := ev.(core.Beat); ok { // Heartbeats are checked only now, because a busy process reads its sockets late.
		if v, _ := p.replayFilter.Check(p.m.clock(), b.Interface, b.Beat); v != heartbeat.Accepted {
			ev = core.Tick{} // A rejected heartbeat only wakes the process.
		}
	}
	w := p.m.w
	p.core.SetRawClock(p.m.rawClock())
	out := p.core.Step(p.m.clock(), ev)
	if len(out) > 0 {
		w.addToTraceHashf("%s %T %d", p.m.name, ev, len(out))
	}
	w.auditEvent(p, ev)
	p.publishServing()
	for _, a := range out {
		if p.dead {
			return
		}
		p.execute(a)
	}
	p.scheduleWake()
	if l, ok := ev.(core.Leadership); ok && w.opt.Deadline {
		p.raft.reportEarlierRounds(l.Term)
	}
}

// execute carries out one action of the core, as the driver does.
func (p *process) execute(a core.Action) {
	w := p.m.w
	switch a := a.(type) {
	case core.Propose:
		w.checkGranteeStoresLog(p, a.Cmd)
		p.afterDiskWrite(func() {
			p.raft.proposeWithFaults(a.Cmd, func(ok, known bool) { p.step(core.Proposed{ID: a.ID, OK: ok, Known: known}) })
		})
	case core.Barrier:
		p.whenDiskReady(func() { p.raft.barrier(a.Term) })
	case core.Verify:
		p.whenDiskReady(func() { p.raft.startQuorumRound(a) })
	case core.Send:
		p.send(a)
	case core.Membership:
		p.whenDiskReady(func() { p.raft.changeMembership(a) })
	case core.ChangeVote:
		p.whenDiskReady(func() { p.raft.replaceWitnessVote(a) })
	case core.Consult:
		p.startStoreJob(a)
	case core.Hold:
		p.setHeldVotes(a)
	case core.Record:
		p.m.runRecord, p.m.hasRunRecord = a.Entries, true
	case core.Run:
		p.runOp(a)
	case core.ProbeService:
		p.probeService(a)
	case core.Power:
		p.startPowerAttempt(a)
	case core.GateAnswer:
		p.handlePowerPermission(a)
	case core.DiskAnswer:
		p.handleDiskAnswer(a)
	case core.IdentifyDisks:
		p.identifyDisks(a)
	case core.ReplicaAnswer:
		p.keeper.completeRequest(a.Token, a.Refused.IsZero())
	case core.NotifyCommit:
		p.raft.replicate()
	case core.StepDown:
		p.whenDiskReady(func() { p.raft.transferLeadership(a.To) })
	case core.WatchdogHold:
		p.watchdog.enqueue(func(done func()) { p.watchdog.armForLeases(a, done) })
	case core.WatchdogFeed:
		p.watchdog.enqueue(func(done func()) { p.watchdog.feed(a.Sent, done) })
	case core.WatchdogRelax:
		if w.opt.Watchdog {
			p.watchdog.enqueue(p.watchdog.disarmOrFeedFreely)
		}
	case core.EnableAddressFilter:
		p.enableAddressFilter(a)
	case core.SetServiceDeadline:
		p.setServiceDeadline(a)
	case core.SilencePrimaries:
		p.silenced = a.Primaries
	case core.SetAddressDeadlines:
		p.setAddressDeadlines(a)
	case core.ExtendAddresses:
		p.extendAddresses(a)
	case core.SendHeartbeat:
		p.runOrQueue(p.sendHeartbeats)
	case core.SelfReset:
		w.flagForbiddenLeaseLoss(p, string(a.Why.Code))
		w.tracef("%s resets itself: %s", p.m.name, a.Why)
		p.m.selfResetBoot = p.m.boot
		p.m.reset("self-reset")
	case core.Exit:
		p.exit(a.Clean)
	case core.Journal:
		w.traceJournalLine(p, a)
	case core.LinkChanged:
		w.traceJournalLine(p, a.Told)
	}
}

// exit ends the process. As in the driver, a clean exit first lets the watchdog loop finish its queued tasks.
func (p *process) exit(clean bool) {
	end := func() {
		p.m.w.tracef("%s: picket exits (clean: %t)", p.m.name, clean)
		p.m.killDaemon()
	}
	if !clean {
		end()
		return
	}
	p.keeper.stopForShutdown()
	p.watchdog.enqueue(func(func()) { end() })
}
