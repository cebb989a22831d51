package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// machine is the hardware of one node, together with the contents of its disks.
type machine struct {
	hasOutdatedProgram bool // see Options.SkippedFormat

	w              *World
	index          int
	name           ids.Node
	role           state.Role
	uuid           string
	ppm            int64         // how much faster than real time its clock runs, in parts per million
	rawPPM         int64         // the same for its raw clock
	suspendedTotal time.Duration // time spent suspended in this boot, up to the last resume
	suspended      bool          // frozen by a suspend, during which the raw clock stops
	frozenAt       time.Duration // virtual time at which the machine was last frozen
	watchdog       watchdogDevice
	nics           []nic
	power          powerState
	resetCutsPower bool          // whether a reset briefly cuts the power
	powerDipEnd    time.Duration // virtual time at which that cut ends
	pluggedIn      bool          // whether the machine and its BMC have mains power
	frozen         bool          // whether the whole machine is paused, including its kernel
	deferredEvents []func()      // events that became due during hibernation
	boots          int
	boot           ids.Boot
	crashedBoots   []ids.Boot // see recordCrash
	// bootsCutByDevice lists the boots that a fence device has ended.
	bootsCutByDevice  []ids.Boot
	bootTime          time.Duration // virtual time at which this boot began
	clockAtBoot       time.Duration // arbitrary clock reading at bootTime
	powerCycle        int           // incremented by every power-off, which cancels the pending events
	savedByHypervisor bool          // whether the hypervisor has suspended the machine
	noAutostart       bool          // whether the daemon stays stopped after a boot

	running map[ids.Resource]*runningResource
	addrs   expiringAddresses
	// serviceFilters holds the deadline of each service whose cgroup has a filter.
	serviceFilters map[ids.Resource]time.Duration
	opFaults       map[string]string // fault mode by operation and group or resource, such as "start web": "fail"
	// failedOps counts the operations that a fault has made fail, by operation and by group or resource.
	failedOps map[failedOp]int
	// selfResetBoot is the latest boot that its own daemon has ended.
	selfResetBoot ids.Boot
	// advancingStops counts the operations that ran in the fault mode "advance".
	advancingStops int
	runRecord      []core.RunEntry // stored in /run, so a reboot clears it
	hasRunRecord   bool
	heldVotes      core.Hold // also stored in /run
	keptOff        bool      // whether an operator keeps the machine off
	startCounter   uint64    // start counter in the state directory
	disk           raftStorage
	diskFaults     diskFaults
	diskWaiters    []func()      // see whenDiskReady
	latency        time.Duration // added to every packet to or from the machine
	clientFaults   clientFaults
	cpuQueue       workQueue
	diskQueue      workQueue
	batchEnd       time.Duration // completion time of the newest batch of writes
	lastStoredAt   time.Duration // virtual time at which the log last stored an entry
	udp            udpFilter
	tcpBlocked     bool       // whether only heartbeats get through
	noPathTo       []ids.Node // peers to which the machine has no network path
	proc           *process
	bmc            bmc
	secondOutlet   bmc // outlet of the second power supply, with Options.Outlets

	db             database
	overruled      bool // An operator has overruled it, and it has not caught up since.
	keptUnplugged  bool // The operator keeps it unplugged because it was overruled.
	mustRejoin     bool // An overrule has discarded its admission, so its announcements are refused.
	forked         bool // Its daemon has found that its log has forked, and does not start again.
	reinstalling   bool
	rejoinAttempts int // The number of attempts to join it again.
}

// nic holds the faults of one network interface. The zero value is a working interface.
type nic struct {
	outCut, inCut, noCarrier bool
	loss                     int // percentage of lost packets
}

func newMachine(w *World, i int) *machine {
	m := &machine{
		hasOutdatedProgram: w.opt.SkippedFormat != 0,
		w:                  w,
		index:              i,
		name:               ids.Node(fmt.Sprintf("node%d", i+1)),
		role:               state.Member,
		pluggedIn:          true,
		uuid:               fmt.Sprintf("8f3a5c1e-0d2b-4e6f-9a7c-1b2d3e4f5a%02x", i+1),
		nics:               make([]nic, 2),
		running:            map[ids.Resource]*runningResource{},
		opFaults:           map[string]string{},
		addrs:              newExpiringAddresses(),

		serviceFilters: map[ids.Resource]time.Duration{},
		failedOps:      map[failedOp]int{},
	}
	if w.opt.Witness && i == 2 {
		m.role = state.Witness
	}
	m.ppm = w.rng.Int64N(4001) - 2000
	m.clockAtBoot = w.randomDuration(0, 1000*time.Hour)
	m.clearDeviceFaults(&m.bmc)
	m.bmc.virtual = w.opt.Virtual
	if w.opt.Outlets {
		m.bmc.outlet, m.secondOutlet.outlet = 1, 2
		m.clearDeviceFaults(&m.secondOutlet)
	}
	if w.opt.Watchdog || w.opt.Expiry {
		m.rawPPM = w.rng.Int64N(1801) - 900
	}
	m.watchdog = watchdogDevice{m: m, kind: w.opt.watchdogKind(), present: w.opt.Watchdog, soft: w.opt.Soft, heldByPID1: w.opt.Kept, nowayout: w.opt.NoWayOut}
	return m
}

// clock returns the machine's monotonic clock, which has its own origin and its own rate.
func (m *machine) clock() time.Duration {
	d := m.w.now - m.bootTime
	return m.clockAtBoot + d + time.Duration(int64(d)/1000*m.ppm/1000)
}

// afterInBoot calls do after d has passed on the machine's clock, unless the current boot ends first. If the
// machine is hibernated at that time, the call is deferred until it resumes.
func (m *machine) afterInBoot(d time.Duration, do func()) {
	cycle := m.powerCycle
	m.w.after(d-time.Duration(int64(d)/1000*m.ppm/1000), func() {
		switch {
		case m.powerCycle == cycle && m.isOn():
			do()
		case m.powerCycle == cycle && m.power == hibernated:
			m.deferredEvents = append(m.deferredEvents, do)
		}
	})
}

// powerOn boots or resumes the machine after a delay. It has no effect if by then the machine is running, has
// no power, is kept off by an operator, or has been powered off again.
func (m *machine) powerOn(delay time.Duration) {
	cycle := m.powerCycle
	m.w.after(delay, func() {
		if m.isOn() || m.keptOff || m.keptUnplugged || m.reinstalling || !m.pluggedIn || m.areOutletsOff() || m.powerCycle != cycle {
			return
		}
		if asleep := m.w.now - m.frozenAt; m.power == hibernated && asleep < minHibernationTime {
			m.powerOn(minHibernationTime - asleep)
			return
		}
		if m.power == hibernated {
			m.resumeFromImage()
			return
		}
		m.power, m.frozen = poweredOn, false
		m.boots++
		m.boot = ids.Boot(fmt.Sprintf("%s-boot-%d", m.name, m.boots))
		m.bootTime, m.clockAtBoot = m.w.now, m.w.randomDuration(0, 1000*time.Hour)
		m.runRecord, m.hasRunRecord, m.heldVotes = nil, false, core.Hold{}
		m.suspendedTotal, m.suspended = 0, false
		m.watchdog.resetForBoot()
		if m.w.opt.Watchdog {
			m.w.monitorWatchdogBound(m)
		}
		m.w.tracef("%s boots (%s)", m.name, m.boot)
		if !m.noAutostart {
			m.startDaemon()
		}
	})
}

// powerOff instantly ends everything that runs on the machine. The reason appears in the trace.
func (m *machine) powerOff(why string) {
	if m.power == resetting {
		m.power = poweredOff
		m.powerCycle++ // Cancel the pending boot.
		m.w.tracef("%s is powered off while it boots: %s", m.name, why)
	}
	if m.isWritingImage() {
		m.power = poweredOn
	}
	if !m.isOn() {
		return
	}
	m.w.tracef("%s dies: %s", m.name, why)
	m.watchdog.armed = false
	m.killDaemon()
	m.power, m.frozen, m.suspended = poweredOff, false, false
	m.powerCycle++
	m.watchdog.armed, m.watchdog.open = false, false
	m.stopDatabase()
	m.running, m.addrs = map[ids.Resource]*runningResource{}, newExpiringAddresses()
	clear(m.serviceFilters)
}

// recordCrash records that the simulator is about to end the current boot without a shutdown. Fencing that boot is
// justified even in a gentle world.
func (m *machine) recordCrash() { m.crashedBoots = append(m.crashedBoots, m.boot) }

// reset ends everything that runs on the machine and boots it again after a few seconds. The power stays on,
// except for a brief cut if resetCutsPower is set.
func (m *machine) reset(why string) {
	if !m.isOn() {
		return
	}
	m.powerOff(why)
	m.power = resetting
	if m.resetCutsPower {
		m.powerDipEnd = m.w.now + 2*time.Second
	}
	m.powerOn(m.w.randomDuration(3*time.Second, 8*time.Second))
}

// freeze pauses the whole machine. Its clocks keep running, as they do when the hypervisor itself is stopped.
func (m *machine) freeze() {
	m.frozen, m.frozenAt = true, m.w.now
	if m.proc != nil {
		m.proc.pausedAt = m.w.now
	}
}

// thaw ends a freeze or a suspend.
func (m *machine) thaw() {
	if !m.frozen || m.power == hibernated {
		return
	}
	m.frozen = false
	if m.suspended {
		m.suspended, m.suspendedTotal = false, m.suspendedTotal+m.w.now-m.frozenAt
	}
	m.watchdog.resumeAfterFreeze(m.frozenAt)
	if p := m.proc; p != nil && !p.paused {
		p.catchUpAfterPause()
	}
}

// suspend puts the machine to sleep for d. Nothing runs, CLOCK_BOOTTIME keeps counting, and the raw clock
// stops. A hardware watchdog keeps running, as it does with some firmware.
func (m *machine) suspend(d time.Duration) {
	if !m.isOn() || m.frozen {
		return
	}
	w := m.w
	w.tracef("fault: %s is suspended for %v", m.name, d)
	m.freeze()
	m.suspended = true
	w.after(d, m.thaw)
}

// rawClock returns the machine's CLOCK_MONOTONIC_RAW. Its rate error stays within the assumed bound even if the
// other clock is slewed, and it stops during a suspend.
func (m *machine) rawClock() time.Duration {
	d := m.w.now - m.bootTime - m.suspendedTotal
	return m.clockAtBoot/2 + d + time.Duration(int64(d)/1000*m.rawPPM/1000)
}

// isSick reports whether the machine's disk or network is worse than docs/timing.md allows.
func (m *machine) isSick() bool {
	t := m.w.timing()
	return m.diskFaults.unwritable || m.diskFaults.writeTime > t.DiskStall/2 || m.exceedsDiskStall() || m.tcpBlocked ||
		m.w.isTooDistant(m.latency) && len(voters(m.w.ledger.servers)) > 2 // Two nodes cannot tell which of them is slow.
}

func (w *World) isTooDistant(oneWay time.Duration) bool { return 2*oneWay > w.timing().RaftElection/8 }

func (w *World) hasSickMachine() bool {
	return slices.ContainsFunc(w.machines, func(m *machine) bool { return m.isSick() || w.isTooDistant(m.latency) })
}

// powerState is the stage of a machine's power cycle. Faults that stall a running machine, such as a freeze, are
// recorded separately.
type powerState uint8

const (
	// poweredOff means that the machine has no power and no memory image. powerOn boots it, which leads to poweredOn.
	poweredOff powerState = iota
	// poweredOn means that the machine has booted. powerOff leads to poweredOff, reset to resetting, and hibernate to
	// hibernated.
	poweredOn
	// resetting means that the machine is between a reset and its next boot: it has power, but nothing runs. The boot
	// leads to poweredOn, and powerOff to poweredOff.
	resetting
	// hibernated means that the machine's memory is saved on its disk. powerOn resumes the same boot, which leads to
	// poweredOn. powerOff leads to poweredOff while the image is still being written, and has no effect afterwards.
	hibernated
)

// isOn reports whether a machine has booted and has not been switched off, reset or hibernated since.
func (m *machine) isOn() bool { return m.power == poweredOn }

// isOff reports whether a machine has no power, and no memory image from which it could resume.
func (m *machine) isOff() bool { return m.power == poweredOff }

// This file injects service faults that stay within the configured tolerances. They must not cause a node to be
// fenced or a running resource to be restarted.

// injectTransientServiceFault either makes one health check time out, or moves a group and makes its stop fail
// for at most half of the stop timeout.
func (w *World) injectTransientServiceFault() {
	g := groupName(w.rng.IntN(w.opt.Groups))
	if w.chance(50) {
		m := w.randomMachine()
		w.tracef("fault: on %s, one monitor of %s has no answer", m.name, g)
		m.opFaults["monitor "+string(g)] = "once"
		return
	}
	owner := w.ledger.head.Group(g)
	if owner == nil || owner.Epoch == 0 {
		return
	}
	m, what := w.machine(owner.Owner.Node), "stop "+string(g)
	d := w.randomDuration(0, owner.HeldStop/2)
	w.tracef("fault: on %s, %s fails for %v", m.name, what, d)
	m.opFaults[what] = "fail"
	w.submitOperatorCommand(state.Move{Group: g, To: w.randomOtherMachine(m).name, Operator: "root"})
	w.after(d, func() { delete(m.opFaults, what) })
}

// consumeTimeoutFault reports whether an operation in the given fault mode times out. The mode "once" is cleared, so
// that the next health check succeeds.
func (m *machine) consumeTimeoutFault(mode string, group ids.Group) bool {
	if mode == "once" {
		delete(m.opFaults, "monitor "+string(group))
	}
	return mode == "once" || mode == "hang"
}

// flagSpuriousMonitorFailure reports a violation if a running resource is logged as failed in a gentle world, where
// only isolated health checks time out.
func (w *World) flagSpuriousMonitorFailure(index uint64, cmd state.MonitorFailed) {
	m := w.machine(cmd.Inc.Node)
	if w.gentle && m.isOn() && m.boot == cmd.Inc.Boot && m.running[cmd.Resource] != nil {
		w.violationf("[%d] %s failed on %s by the log, and runs: %s", index, cmd.Resource, cmd.Inc.Node, cmd.Why)
	}
}
