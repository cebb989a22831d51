package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
)

// bmc is a simulated fence device: a BMC, a hypervisor or a PDU outlet. It works only while its machine is
// plugged in.
type bmc struct {
	m           *machine
	guid        string        // identity that the device reports
	wiredTo     *machine      // machine that the device really switches, or nil for m
	latency     time.Duration // round-trip time of one request
	effectDelay time.Duration // time from accepting a command to its effect
	dead        bool
	// "ok" acknowledges commands but ignores them, "off" also reports off afterward, and "" is honest
	lieMode         string
	falselyOff      bool            // reports off because of the lie mode "off"
	stale           bool            // reports off after a restart, until it executes a command or detects the real state
	refusesWhenOff  bool            // refuses a power-off while it reports off, as Dell's BMCs do
	foundOn         map[uint64]bool // fences whose power-off command found the machine on
	unreachableFrom map[ids.Node]bool
	outlet          int // power supply that it switches (1 or 2), or 0 for the whole machine
	outletOff       bool
	virtual         bool // whether the device is a hypervisor
	migrated        bool // whether the virtual machine has moved to another host
}

// bmcSessionLifetime is how long a BMC session outlives its last packet (IPMI 2.0, section 6.12.15).
const bmcSessionLifetime = 60 * time.Second

func (b *bmc) target() *machine {
	if b.wiredTo != nil {
		return b.wiredTo
	}
	return b.m
}

func (b *bmc) isReachableFrom(from *machine) bool {
	return !b.dead && b.m.pluggedIn && !b.unreachableFrom[from.name]
}

// reportsOn returns the power state that the device reports, which may be wrong.
func (b *bmc) reportsOn() bool {
	if b.outlet != 0 {
		return !b.outletOff
	}
	if b.isVMFalselyOff() {
		return false
	}
	t := b.target()
	return (t.isOn() || t.isWritingImage() || t.power == resetting && t.w.now >= t.powerDipEnd) && !b.falselyOff && !b.stale
}

// attemptID identifies one attempt of a fence.
type attemptID struct {
	fence uint64
	n     int
}

// attempt simulates one power attempt as the driver runs it. The attempt logs in, verifies the identity, reads
// the power state, requests the leader's permission, sends the command, and reads the state back, twice for a
// power-off.
type attempt struct {
	p                   *process
	a                   core.Power
	b                   *bmc
	startedAt           time.Duration // on the machine's clock
	requestSeq          int           // number of the outstanding request
	token               uint64
	permissionAskedAt   time.Duration // in virtual time
	lastAnswerAt        time.Duration // the session's last answer, in virtual time
	offReadings         int
	commandSentAt       time.Duration // when the device answered the newest command, on the machine's clock
	refusedAsAlreadyOff bool          // whether the device refused the command because the machine is already off
	offBeforeCommand    bool          // whether the device has reported off since before any command
	done                bool
	report              fencing.Report
}

// startPowerAttempt begins the attempt that the core has requested.
func (p *process) startPowerAttempt(a core.Power) {
	w := p.m.w
	at := &attempt{p: p, a: a, b: w.deviceReachedBy(a), startedAt: p.m.clock()}
	at.report = fencing.Report{Op: a.Op, Identity: fencing.IdentityUnproven}
	p.attempts[attemptID{a.Fence, a.N}] = at
	p.after(a.Deadline+loginTime, at.expire) // The leader's permission sets the final deadline.
	at.request(func() {}, at.verifyDeviceIdentity)
}

// loginTime is the time that consensus/driver allows for the login, in addition to the attempt's deadline.
const loginTime = 5 * time.Second

func (at *attempt) expire() { at.finish(fencing.OutcomeExpired, "the deadline came first") }

// request simulates one request to the device. It calls do when the request arrives there, and then when the
// answer arrives at the process. The attempt fails if there is no answer within four seconds.
func (at *attempt) request(do func(), then func()) {
	at.requestSeq++
	n, w, b := at.requestSeq, at.p.m.w, at.b
	half := b.latency/2 + w.randomDuration(0, 5*time.Millisecond)
	from := at.p.m
	w.after(half, func() {
		if !b.isReachableFrom(from) {
			return
		}
		do()
		w.after(half, func() {
			at.p.runOrQueue(func() {
				if at.done || at.requestSeq != n || !b.isReachableFrom(from) {
					return
				}
				at.lastAnswerAt = w.now
				then()
			})
		})
	})
	at.p.after(4*time.Second, func() {
		if !at.done && at.requestSeq == n {
			at.p.lastNoAnswer[at.b] = at.p.m.clock()
			at.finish(fencing.OutcomeFailed, "the BMC does not answer")
		}
	})
}

// verifyDeviceIdentity verifies the device's identity. No command is ever sent to the device of another machine.
func (at *attempt) verifyDeviceIdentity() {
	at.report.Login = at.p.m.clock() - at.startedAt
	at.report.GUID = at.b.guid
	trusted := at.a.Device.Trusted()
	switch {
	case fencing.MatchUUID(at.b.guid, at.a.UUID):
		at.report.Identity = fencing.IdentityMatched
	case trusted:
		at.report.Identity = fencing.IdentityTrusted
	case at.b.guid == "" || at.a.UUID == "":
		at.report.Identity = fencing.IdentityUnproven
	default:
		at.report.Identity = fencing.IdentityMismatch
		at.finish(fencing.OutcomeRefused, "the BMC belongs to another machine")
		return
	}
	at.readPower(true)
}

// settleTime is how long a machine is given to power off after a command, if its device already reported off
// before the command (see fencing/ipmi).
const settleTime = 4500 * time.Millisecond

// readPower reads the power state. With first set, it records the state before any command and then requests
// permission to send one. Otherwise it polls until the requested state is confirmed.
func (at *attempt) readPower(first bool) {
	on := false
	at.request(func() { on = at.b.reportsOn() }, func() {
		off := at.a.Op == fencing.OpOff
		if on {
			at.offReadings = 0
			at.report.OffReadings = 0
			at.report.AlreadyOff = false
			at.offBeforeCommand = false
		}
		switch {
		case on && !off:
			at.finish(fencing.OutcomeOn, "on")
		case first:
			at.offBeforeCommand = off && !on
			if at.offBeforeCommand && at.b.virtual {
				at.finish(fencing.OutcomeFailed, "off before any command: it may be suspended, or run on another host")
				return
			}
			if !at.deviceKnowsPowerState() && !at.a.Ran {
				at.p.after(time.Second, func() { at.readPower(true) }) // The machine may be booting.
				return
			}
			back, ok := at.p.lastNoAnswer[at.b]
			at.report.AlreadyOff = at.offBeforeCommand && (at.deviceKnowsPowerState() && at.p.lastSeenOn[at.b] >= back || !ok || at.p.m.clock()-back >= minAnsweringTime)
			if at.offBeforeCommand && at.p.m.clock()-at.startedAt >= at.a.HibernationIn {
				at.report.AlreadyOff = true
			}
			at.requestPermission()
		case on || !off:
			at.p.after(200*time.Millisecond, func() { at.readPower(at.report.Sent == 0) })
		case at.isOffUncertain():
			at.p.after(200*time.Millisecond, func() { at.readPower(false) })
		default:
			at.offReadings++
			at.report.OffReadings = at.offReadings
			if at.offReadings >= fencing.NeedOffReadings {
				at.finish(fencing.OutcomeOff, "read off twice")
				return
			}
			at.p.after(100*time.Millisecond, func() { at.readPower(false) })
		}
	})
}

// isOffUncertain reports whether an off reading proves nothing yet. That is the case if the device reported off
// before the command, has not reported on recently, and settleTime has not passed since the command. A device
// that refused the command because the machine is off is exempt.
func (at *attempt) isOffUncertain() bool {
	p, now := at.p, at.p.m.clock()
	seen, ok := p.lastSeenOn[at.b]
	return at.offBeforeCommand && !at.refusedAsAlreadyOff && !(ok && now-seen < seenOnValidity) &&
		(at.commandSentAt == 0 || now-at.commandSentAt < settleTime)
}

// deviceKnowsPowerState reports whether the device can be assumed to know its machine's real power state. A device that
// reported off before any command might have just restarted, so it must have reported on within seenOnValidity,
// or have answered every check for minAnsweringTime.
func (at *attempt) deviceKnowsPowerState() bool {
	p := at.p
	seen, ok := p.lastSeenOn[at.b]
	since, awake := p.answeringSince[at.b]
	return !at.offBeforeCommand || ok && p.m.clock()-seen < seenOnValidity || awake && p.m.clock()-since >= minAnsweringTime
}

// minAnsweringTime is how long a device must have answered every check before it is assumed to know its machine's power
// state.
const minAnsweringTime = 90 * time.Second

// seenOnValidity is how long after an on reading a device is known to track its machine's power state. A
// restart of the device takes longer than that.
const seenOnValidity = 30 * time.Second

// requestPermission asks the core for the leader's permission, immediately before the command is sent.
func (at *attempt) requestPermission() {
	if at.done {
		return
	}
	p := at.p
	p.lastToken++
	at.token, at.permissionAskedAt = p.lastToken, p.m.w.now
	at.requestSeq++
	p.step(core.GateAsked{Fence: at.a.Fence, N: at.a.N, Token: at.token})
}

func (p *process) handlePowerPermission(a core.GateAnswer) {
	for _, at := range p.sortedAttempts() {
		if at.token != a.Token || at.done {
			continue
		}
		switch {
		case !a.OK:
			at.finish(fencing.OutcomeRefused, "the leader does not confirm the attempt")
		case p.m.clock() >= a.Until:
			at.finish(fencing.OutcomeExpired, "the answer came too late")
		default:
			p.after(a.Until-p.m.clock(), at.expire)
			p.m.w.checkPowerPermission(p, at)
			p.after(p.m.w.randomDuration(0, time.Millisecond), at.sendCommand)
		}
		return
	}
}

// sortedAttempts returns the process's attempts, sorted by fence and attempt number.
func (p *process) sortedAttempts() []*attempt {
	var out []*attempt
	for _, at := range p.attempts {
		i := len(out)
		for i > 0 && (out[i-1].a.Fence > at.a.Fence || (out[i-1].a.Fence == at.a.Fence && out[i-1].a.N > at.a.N)) {
			i--
		}
		out = append(out[:i], append([]*attempt{at}, out[i:]...)...)
	}
	return out
}

// sendCommand sends the power command. The command takes effect even if the sender dies in the meantime,
// provided that the BMC session has not expired.
func (at *attempt) sendCommand() {
	if at.done {
		return
	}
	w, b, session := at.p.m.w, at.b, at.lastAnswerAt
	at.report.Sent++
	w.tracef("%s sends power %s to the BMC of %s (fence %d, attempt %d)", at.p.m.name, at.a.Op, at.a.Node, at.a.Fence, at.a.N)
	if at.a.Op == fencing.OpOff && !at.offBeforeCommand {
		b.foundOn[at.a.Fence] = true
	}
	agreed := false
	at.request(func() {
		agreed = b.refusesWhenOff && at.a.Op == fencing.OpOff && !b.reportsOn()
		if agreed || w.now-session > bmcSessionLifetime {
			return
		}
		if b.lieMode != "" {
			b.falselyOff = b.lieMode == "off" && at.a.Op == fencing.OpOff
			return
		}
		act := b.effectDelay
		if b.stale {
			act = w.randomDuration(0, 4*time.Second) // The BMC has to hold the power button down.
		}
		w.after(act, func() { at.applyCommand(session) })
	}, func() {
		if agreed && !at.deviceKnowsPowerState() {
			at.finish(fencing.OutcomeFailed, "it refuses to switch off what it calls off, and may not know better")
			return
		}
		at.refusedAsAlreadyOff, at.commandSentAt = agreed, at.p.m.clock()
		at.readPower(false)
	})
}

// applyCommand makes the power command take effect, and checks the result. session is the time of the session's
// last answer before the command.
func (at *attempt) applyCommand(session time.Duration) {
	w, b := at.p.m.w, at.b
	if !b.isReachableFrom(at.p.m) || w.now-session > bmcSessionLifetime || b.isVMFalselyOff() {
		return
	}
	target := b.target()
	if b.stale && target.isOn() && at.a.Op == fencing.OpOff {
		w.stats.Unseen++
	}
	b.stale = false
	if b.outlet != 0 && !b.switchOutlet(at) {
		return
	}
	if at.a.Op == fencing.OpOn {
		if target.power == hibernated && !b.foundOn[at.a.Fence] && !w.hasLostPowerOffResult(at.a.Fence) && !w.isRestoringPowerWithoutQuorum(at) {
			w.violationf("%s wakes %s from its image, and no command of fence %d switched it off", at.p.m.name, target.name,
				at.a.Fence)
		}
		if !target.isOn() && target.power != resetting {
			target.powerOn(w.randomDuration(4*time.Second, 10*time.Second))
		}
		return
	}
	if target.isOn() {
		b.foundOn[at.a.Fence] = true
		target.bootsCutByDevice = append(target.bootsCutByDevice, target.boot)
	}
	w.checkPowerOff(at, target)
	target.powerOff(fmt.Sprintf("its BMC received the command from %s", at.p.m.name))
}

// hasLostPowerOffResult reports whether a fence sent a power-off whose result is unknown, for example because
// the sender was restarted. According to the log, that command may have powered the machine off.
func (w *World) hasLostPowerOffResult(fence uint64) bool {
	for _, f := range w.ledger.head.Fences {
		for _, a := range f.Attempts {
			if f.ID == fence && a.Op == fencing.OpOff && a.Report != nil && a.Report.Outcome == fencing.OutcomeExpired && a.Report.Sent > 0 {
				return true
			}
		}
	}
	return false
}

// isRestoringPowerWithoutQuorum is the counterpart of hasLostPowerOffResult for a node that restores power
// without quorum (rule 15). The node's log contains a power-off that has begun, and no leader is left to record
// its result. The fence must still be open in the committed log, which guarantees that no failover has
// happened.
func (w *World) isRestoringPowerWithoutQuorum(at *attempt) bool {
	f, truth := at.p.raft.st.Fence(at.a.Fence), w.ledger.head.Fence(at.a.Fence)
	return at.a.N == 0 && f != nil && truth != nil && truth.IsOpen() &&
		slices.ContainsFunc(f.Attempts, func(a state.Attempt) bool { return a.Op == fencing.OpOff && a.End == 0 })
}

// finish reports the attempt's outcome to the core. Later calls have no effect.
func (at *attempt) finish(o fencing.Outcome, detail string) {
	if at.done {
		return
	}
	at.done = true
	at.report.Outcome, at.report.Detail, at.report.Took = o, detail, at.p.m.clock()-at.startedAt
	if o != fencing.OutcomeOff {
		at.report.OffReadings = 0
	}
	at.p.step(core.PowerDone{Fence: at.a.Fence, N: at.a.N, Report: at.report})
}

// deviceRecheckDelay is the time after which a fence device that failed its check is checked again.
const deviceRecheckDelay = 5 * time.Second

// checkFenceDevices checks the fence devices of all other machines and reports the results to the core.
func (p *process) checkFenceDevices() {
	for _, o := range p.m.w.machines {
		for _, b := range o.fenceDevices() {
			if o != p.m {
				p.checkFenceDevice(b)
			}
		}
	}
}

func (p *process) checkFenceDevice(b *bmc) {
	o := b.m
	f := plan.DeviceFact{Executor: p.m.name, Node: o.name, Device: b.id(), OK: b.isReachableFrom(p.m)}
	if !f.OK {
		f.Detail, f.NoAnswer = "no answer", true
		delete(p.lastSeenOn, b)
		delete(p.answeringSince, b)
		p.lastNoAnswer[b] = p.m.clock()
	} else if b.guid == "" {
		s := &p.raft.st
		n, nc := s.Node(o.name), s.Config.Node(o.name)
		f.NoUUID, f.OK = true, n != nil && nc != nil && nc.Device(b.id()) != nil && s.IsDrilled(n, *nc.Device(b.id()))
	} else if !fencing.MatchUUID(b.guid, o.uuid) {
		f.OK, f.Identity, f.Detail = false, string(fencing.IdentityMismatch), "it belongs to another machine"
	}
	if _, ok := p.answeringSince[b]; f.OK && !ok {
		p.answeringSince[b] = p.m.clock()
	}
	if f.OK && b.reportsOn() {
		p.lastSeenOn[b] = p.m.clock()
	}
	p.deviceOK[b] = f.OK
	if !f.OK && !p.recheckPending[b] {
		p.recheckPending[b] = true
		p.after(deviceRecheckDelay, func() {
			p.recheckPending[b] = false
			if !p.deviceOK[b] {
				p.checkFenceDevice(b)
			}
		})
	}
	p.step(core.DeviceChecked{Fact: f})
}

const deviceID = "ipmi-1"

// mustSpareFromLatePowerOff reports whether m is not marked for fencing and owns a group that rule 16 protects. The
// only other groups are those whose resources are addresses or are declared to hold no data.
func (w *World) mustSpareFromLatePowerOff(m *machine) bool {
	s := &w.ledger.head
	hasData := func(r state.ResourceConfig) bool { return r.IP == nil && !r.MayRunTwice }
	return !s.IsMarkedForFencing(m.name, m.boot) && slices.ContainsFunc(s.OwnedGroups(m.name, m.boot), func(g ids.Group) bool {
		return slices.ContainsFunc(s.Group(g).Held, hasData)
	})
}

// clearDeviceFaults makes b a fast and honest fence device of the machine. The state of its outlet is
// preserved.
func (m *machine) clearDeviceFaults(b *bmc) {
	tried := b.foundOn
	if tried == nil {
		tried = map[uint64]bool{}
	}
	*b = bmc{m: m, guid: m.uuid, latency: 20 * time.Millisecond, foundOn: tried, outlet: b.outlet, outletOff: b.outletOff, virtual: b.virtual}
}

// fenceDevices returns the machine's BMC or, with Options.Outlets, its two outlets.
func (m *machine) fenceDevices() []*bmc {
	if m.secondOutlet.outlet == 0 {
		return []*bmc{&m.bmc}
	}
	return []*bmc{&m.bmc, &m.secondOutlet}
}

func (b *bmc) id() string {
	if b.outlet == 2 {
		return "ipmi-2"
	}
	return deviceID
}

// secondOutletConfig derives the configuration of a machine's second outlet from that of the first.
func secondOutletConfig(d state.FenceDevice) state.FenceDevice {
	o := *d.IPMI
	o.Host += "-2"
	d.ID, d.IPMI = "ipmi-2", &o
	return d
}

// areOutletsOff reports whether the machine has two power supplies and both of their outlets are off.
func (m *machine) areOutletsOff() bool {
	return m.secondOutlet.outlet != 0 && m.bmc.outletOff && m.secondOutlet.outletOff
}

// switchOutlet applies the attempt's command to the outlet. It reports whether the machine is affected, which
// is the case if the last outlet goes off or the first comes on.
func (b *bmc) switchOutlet(at *attempt) bool {
	was := b.m.areOutletsOff()
	b.outletOff = at.a.Op == fencing.OpOff
	b.m.w.tracef("outlet %d of %s is switched %s", b.outlet, b.m.name, at.a.Op)
	return was != b.m.areOutletsOff()
}
