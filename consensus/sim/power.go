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

// bmc is the fence device of one machine. It lives while its cord does.
type bmc struct {
	m               *machine
	guid            string        // what it calls itself
	wiredTo         *machine      // which machine it really switches; nil is its own
	latency         time.Duration // of one answer
	effectDelay     time.Duration // between a command's answer and its effect
	dead            bool
	lieMode         string            // "": honest; "ok": it answers and does nothing; "off": its status lies too
	falselyOff      bool              // it claims to be off although it is not
	stale           bool              // the same, since it has been restarted: until its machine is switched, or it has looked
	refusesWhenOff  bool              // it refuses to switch off what it shows as off, as Dell's do
	foundOn         map[uint64]bool   // fences whose command found the machine on
	unreachableFrom map[ids.Node]bool // nodes that cannot reach it
	outlet          int               // it switches one of two power supplies; 0: the machine whole
	outletOff       bool              // that outlet is off
	virtual         bool              // it is a hypervisor's, and its machine may be on another one by now
	migrated        bool              // it is
}

// bmcSessionLifetime is how long a session of a BMC outlives its last packet (IPMI 2.0 section 6.12.15).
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

func (b *bmc) reportsOn() bool {
	if b.outlet != 0 {
		return !b.outletOff
	}
	if b.isVMAbsent() {
		return false
	}
	t := b.target()
	return (t.isOn() || t.isWritingImage() || t.power == resetting && t.w.now >= t.powerDipEnd) && !b.falselyOff && !b.stale
}

// attemptID names one attempt.
type attemptID struct {
	fence uint64
	n     int
}

// attempt is one power attempt as the driver runs it: log in, read the identity, read the power, ask
// the gate, send, read back twice.
type attempt struct {
	p                 *process
	a                 core.Power
	b                 *bmc
	startedAt         time.Duration // own clock
	requestSeq        int           // the question under way
	token             uint64
	permissionAskedAt time.Duration // virtual time of the gate's question
	lastAnswerAt      time.Duration // virtual time of the session's last answer
	offReadings       int
	commandSentAt     time.Duration // own clock, of the newest command that the BMC took
	agreed            bool          // it refused the command, because the machine is off
	was               bool          // it read off before any command
	done              bool
	report            fencing.Report
}

// startPowerAttempt begins an attempt.
func (p *process) startPowerAttempt(a core.Power) {
	w := p.m.w
	at := &attempt{p: p, a: a, b: w.deviceFor(a), startedAt: p.m.clock()}
	at.report = fencing.Report{Op: a.Op, Identity: fencing.IdentityUnproven}
	p.attempts[attemptID{a.Fence, a.N}] = at
	p.after(a.Deadline+loginTime, at.expire) // from the leader's word on it has its deadline
	at.request(func() {}, at.login)
}

// loginTime is what an attempt has beside its deadline, for the login (consensus/driver).
const loginTime = 5 * time.Second

func (at *attempt) expire() { at.finish(fencing.OutcomeExpired, "the deadline came first") }

// request is one question to the BMC; without an answer within four seconds the attempt has failed.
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
			at.p.deliver(func() {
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
			at.finish(fencing.OutcomeFailed, "the BMC does not answer")
		}
	})
}

// login judges the identity; to another machine nothing is ever sent.
func (at *attempt) login() {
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

// settleTime is how long a machine is given to go off whose status said so before the command (fencing/ipmi).
const settleTime = 4500 * time.Millisecond

// readPower reads the power state: first to see what it was before any command, then until it is proven.
func (at *attempt) readPower(first bool) {
	on := false
	at.request(func() { on = at.b.reportsOn() }, func() {
		off := at.a.Op == fencing.OpOff
		if on {
			at.offReadings = 0
			at.report.OffReadings = 0
			at.report.AlreadyOff = false
			at.was = false
		}
		switch {
		case on && !off:
			at.finish(fencing.OutcomeOn, "on")
		case first:
			at.was = off && !on
			if at.was && at.b.virtual {
				at.finish(fencing.OutcomeFailed, "off before any command: it may be suspended, or run on another host")
				return
			}
			if !at.knows() && !at.a.Ran {
				at.p.after(time.Second, func() { at.readPower(true) }) // the machine may be booting
				return
			}
			back, ok := at.p.lastNoAnswer[at.b]
			at.report.AlreadyOff = at.was && (at.knows() || !ok || at.p.m.clock()-back >= awakeFor)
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

// isOffUncertain reports whether an "off" says nothing yet: it was there before the command, the BMC was not seen on lately,
// and the machine has not had the time to go off since.
func (at *attempt) isOffUncertain() bool {
	p, now := at.p, at.p.m.clock()
	seen, ok := p.lastSeenOn[at.b]
	return at.was && !at.agreed && !(ok && now-seen < seenOnValidity) &&
		(at.commandSentAt == 0 || now-at.commandSentAt < settleTime)
}

// knows reports whether a BMC that refuses to switch off what it calls off has looked: it was not restarted lately.
func (at *attempt) knows() bool {
	p := at.p
	seen, ok := p.lastSeenOn[at.b]
	since, awake := p.answeringSince[at.b]
	return !at.was || ok && p.m.clock()-seen < seenOnValidity || awake && p.m.clock()-since >= awakeFor
}

// awakeFor is for how long a BMC has answered that knows its machine's state.
const awakeFor = 90 * time.Second

// seenOnValidity is for how long a BMC that was seen on is known to follow its machine: it takes longer to restart.
const seenOnValidity = 30 * time.Second

// requestPermission asks the core immediately before the command.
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

func (p *process) handlePermission(a core.GateAnswer) {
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

// sortedAttempts is in order of fence and number.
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

// sendCommand sends the power command. It takes effect even if the sender dies meanwhile, as long as the
// BMC's session lives.
func (at *attempt) sendCommand() {
	if at.done {
		return
	}
	w, b, session := at.p.m.w, at.b, at.lastAnswerAt
	at.report.Sent++
	w.tracef("%s sends power %s to the BMC of %s (fence %d, attempt %d)", at.p.m.name, at.a.Op, at.a.Node, at.a.Fence, at.a.N)
	if at.a.Op == fencing.OpOff && !at.was {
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
			act = w.randomDuration(0, 4*time.Second) // as long as its power button has to be held
		}
		w.after(act, func() { at.applyCommand(session) })
	}, func() {
		if agreed && !at.knows() {
			at.finish(fencing.OutcomeFailed, "it refuses to switch off what it calls off, and may not know better")
			return
		}
		at.agreed, at.commandSentAt = agreed, at.p.m.clock()
		at.readPower(false)
	})
}

// applyCommand is the command's effect.
func (at *attempt) applyCommand(session time.Duration) {
	w, b := at.p.m.w, at.b
	if !b.isReachableFrom(at.p.m) || w.now-session > bmcSessionLifetime || b.isVMAbsent() {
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
	}
	w.checkPowerOff(at, target)
	target.powerOff(fmt.Sprintf("its BMC received the command from %s", at.p.m.name))
}

// hasLostPowerOffResult reports whether nobody knows what a command of a fence did, since who sent it was restarted: by the log it may
// have switched the machine off.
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

// isRestoringPowerWithoutQuorum is hasLostPowerOffResult for a node without a majority that gives power back (rule 15): its log has a power-off that
// began, and no leader is left to write how that ended. The fence must in truth be open: then nobody has taken over.
func (w *World) isRestoringPowerWithoutQuorum(at *attempt) bool {
	f, truth := at.p.raft.st.Fence(at.a.Fence), w.ledger.head.Fence(at.a.Fence)
	return at.a.N == 0 && f != nil && truth != nil && truth.Open() &&
		slices.ContainsFunc(f.Attempts, func(a state.Attempt) bool { return a.Op == fencing.OpOff && a.End == 0 })
}

// finish reports, once.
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

// deviceRecheckDelay is when a device is checked again that has failed.
const deviceRecheckDelay = 5 * time.Second

// checkDevices looks at every fence device that this node may have to use.
func (p *process) checkDevices() {
	for _, o := range p.m.w.machines {
		for _, b := range o.fenceDevices() {
			if o != p.m {
				p.checkDevice(b)
			}
		}
	}
}

func (p *process) checkDevice(b *bmc) {
	o := b.m
	f := plan.DeviceFact{Executor: p.m.name, Node: o.name, Device: b.id(), OK: b.isReachableFrom(p.m)}
	if !f.OK {
		f.Detail, f.NoAnswer = "no answer", true
		delete(p.lastSeenOn, b)
		delete(p.answeringSince, b)
		p.lastNoAnswer[b] = p.m.clock()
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
				p.checkDevice(b)
			}
		})
	}
	p.step(core.DeviceChecked{Fact: f})
}

const deviceID = "ipmi-1"
