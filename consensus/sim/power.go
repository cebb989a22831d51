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
	m       *machine
	guid    string        // what it calls itself
	wires   *machine      // which machine it really switches; nil is its own
	latency time.Duration // of one answer
	act     time.Duration // between a command's answer and its effect
	dead    bool
	lies    string            // "": honest; "ok": it answers and does nothing; "off": its status lies too
	claims  bool              // it claims to be off although it is not
	stale   bool              // the same, since it has been restarted: until its machine is switched, or it has looked
	refuses bool              // it refuses to switch off what it shows as off, as Dell's do
	tried   map[uint64]bool   // fences whose command found the machine on
	cut     map[ids.Node]bool // nodes that cannot reach it
	outlet  int               // it switches one of two power supplies; 0: the machine whole
	dark    bool              // that outlet is off
	virtual bool              // it is a hypervisor's, and its machine may be on another one by now
	moved   bool              // it is
}

// sessionLife is how long a session of a BMC outlives its last packet (IPMI 2.0 section 6.12.15).
const sessionLife = 60 * time.Second

func (b *bmc) target() *machine {
	if b.wires != nil {
		return b.wires
	}
	return b.m
}

func (b *bmc) reach(from *machine) bool { return !b.dead && b.m.cord && !b.cut[from.name] }

func (b *bmc) isOn() bool {
	if b.outlet != 0 {
		return !b.dark
	}
	if b.away() {
		return false
	}
	t := b.target()
	return (t.isOn() || t.writing() || t.power == resetting && t.w.now >= t.dark) && !b.claims && !b.stale
}

// attemptID names one attempt.
type attemptID struct {
	fence uint64
	n     int
}

// attempt is one power attempt as the driver runs it: log in, read the identity, read the power, ask
// the gate, send, read back twice.
type attempt struct {
	p      *process
	a      core.Power
	b      *bmc
	begun  time.Duration // own clock
	turn   int           // the question under way
	token  uint64
	asked  time.Duration // virtual time of the gate's question
	last   time.Duration // virtual time of the session's last answer
	offs   int
	sent   time.Duration // own clock, of the newest command that the BMC took
	agreed bool          // it refused the command, because the machine is off
	was    bool          // it read off before any command
	done   bool
	report fencing.Report
}

// power begins an attempt.
func (p *process) power(a core.Power) {
	w := p.m.w
	at := &attempt{p: p, a: a, b: w.bmcOf(a), begun: p.m.clock()}
	at.report = fencing.Report{Op: a.Op, Identity: fencing.IdentityUnproven}
	p.attempts[attemptID{a.Fence, a.N}] = at
	p.later(a.Deadline+loginTime, at.expire) // from the leader's word on it has its deadline
	at.ask(func() {}, at.login)
}

// loginTime is what an attempt has beside its deadline, for the login (consensus/driver).
const loginTime = 5 * time.Second

func (at *attempt) expire() { at.finish(fencing.OutcomeExpired, "the deadline came first") }

// ask is one question to the BMC; without an answer within four seconds the attempt has failed.
func (at *attempt) ask(do func(), then func()) {
	at.turn++
	n, w, b := at.turn, at.p.m.w, at.b
	half := b.latency/2 + w.between(0, 5*time.Millisecond)
	from := at.p.m
	w.after(half, func() {
		if !b.reach(from) {
			return
		}
		do()
		w.after(half, func() {
			at.p.deliver(func() {
				if at.done || at.turn != n || !b.reach(from) {
					return
				}
				at.last = w.now
				then()
			})
		})
	})
	at.p.later(4*time.Second, func() {
		if !at.done && at.turn == n {
			at.finish(fencing.OutcomeFailed, "the BMC does not answer")
		}
	})
}

// login judges the identity; to another machine nothing is ever sent.
func (at *attempt) login() {
	at.report.Login = at.p.m.clock() - at.begun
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
	at.read(true)
}

// settleTime is how long a machine is given to go off whose status said so before the command (fencing/ipmi).
const settleTime = 4500 * time.Millisecond

// read reads the power state: first to see what it was before any command, then until it is proven.
func (at *attempt) read(first bool) {
	on := false
	at.ask(func() { on = at.b.isOn() }, func() {
		off := at.a.Op == fencing.OpOff
		if on {
			at.offs = 0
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
				at.p.later(time.Second, func() { at.read(true) }) // the machine may be booting
				return
			}
			back, ok := at.p.gone[at.b]
			at.report.AlreadyOff = at.was && (at.knows() || !ok || at.p.m.clock()-back >= awakeFor)
			at.gate()
		case on || !off:
			at.p.later(200*time.Millisecond, func() { at.read(at.report.Sent == 0) })
		case at.doubted():
			at.p.later(200*time.Millisecond, func() { at.read(false) })
		default:
			at.offs++
			at.report.OffReadings = at.offs
			if at.offs >= fencing.NeedOffReadings {
				at.finish(fencing.OutcomeOff, "read off twice")
				return
			}
			at.p.later(100*time.Millisecond, func() { at.read(false) })
		}
	})
}

// doubted reports whether an "off" says nothing yet: it was there before the command, the BMC was not seen on lately,
// and the machine has not had the time to go off since.
func (at *attempt) doubted() bool {
	p, now := at.p, at.p.m.clock()
	seen, ok := p.seenOn[at.b]
	return at.was && !at.agreed && !(ok && now-seen < seenFor) &&
		(at.sent == 0 || now-at.sent < settleTime)
}

// knows reports whether a BMC that refuses to switch off what it calls off has looked: it was not restarted lately.
func (at *attempt) knows() bool {
	p := at.p
	seen, ok := p.seenOn[at.b]
	since, awake := p.awake[at.b]
	return !at.was || ok && p.m.clock()-seen < seenFor || awake && p.m.clock()-since >= awakeFor
}

// awakeFor is for how long a BMC has answered that knows its machine's state.
const awakeFor = 90 * time.Second

// seenFor is for how long a BMC that was seen on is known to follow its machine: it takes longer to restart.
const seenFor = 30 * time.Second

// gate asks the core immediately before the command.
func (at *attempt) gate() {
	if at.done {
		return
	}
	p := at.p
	p.tokens++
	at.token, at.asked = p.tokens, p.m.w.now
	at.turn++
	p.step(core.GateAsked{Fence: at.a.Fence, N: at.a.N, Token: at.token})
}

func (p *process) gateAnswer(a core.GateAnswer) {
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
			p.later(a.Until-p.m.clock(), at.expire)
			p.m.w.checkGate(p, at)
			p.later(p.m.w.between(0, time.Millisecond), at.command)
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

// command sends the power command. It takes effect even if the sender dies meanwhile, as long as the
// BMC's session lives.
func (at *attempt) command() {
	if at.done {
		return
	}
	w, b, session := at.p.m.w, at.b, at.last
	at.report.Sent++
	w.say("%s sends power %s to the BMC of %s (fence %d, attempt %d)", at.p.m.name, at.a.Op, at.a.Node, at.a.Fence, at.a.N)
	if at.a.Op == fencing.OpOff && !at.was {
		b.tried[at.a.Fence] = true
	}
	agreed := false
	at.ask(func() {
		agreed = b.refuses && at.a.Op == fencing.OpOff && !b.isOn()
		if agreed || w.now-session > sessionLife {
			return
		}
		if b.lies != "" {
			b.claims = b.lies == "off" && at.a.Op == fencing.OpOff
			return
		}
		act := b.act
		if b.stale {
			act = w.between(0, 4*time.Second) // as long as its power button has to be held
		}
		w.after(act, func() { at.strike(session) })
	}, func() {
		if agreed && !at.knows() {
			at.finish(fencing.OutcomeFailed, "it refuses to switch off what it calls off, and may not know better")
			return
		}
		at.agreed, at.sent = agreed, at.p.m.clock()
		at.read(false)
	})
}

// strike is the command's effect.
func (at *attempt) strike(session time.Duration) {
	w, b := at.p.m.w, at.b
	if !b.reach(at.p.m) || w.now-session > sessionLife || b.away() {
		return
	}
	t := b.target()
	if b.stale && t.isOn() && at.a.Op == fencing.OpOff {
		w.stats.Unseen++
	}
	b.stale = false
	if b.outlet != 0 && !b.switched(at) {
		return
	}
	if at.a.Op == fencing.OpOn {
		if t.power == hibernated && !b.tried[at.a.Fence] && !w.lostWord(at.a.Fence) && !w.givesBackUnheard(at) {
			w.violation("%s wakes %s from its image, and no command of fence %d switched it off", at.p.m.name, t.name,
				at.a.Fence)
		}
		if !t.isOn() && t.power != resetting {
			t.powerOn(w.between(4*time.Second, 10*time.Second))
		}
		return
	}
	if t.isOn() {
		b.tried[at.a.Fence] = true
	}
	w.checkShot(at, t)
	t.powerOff(fmt.Sprintf("its BMC received the command from %s", at.p.m.name))
}

// lostWord reports whether nobody knows what a command of a fence did, since who sent it was restarted: by the log it may
// have switched the machine off.
func (w *World) lostWord(fence uint64) bool {
	for _, f := range w.ledger.head.Fences {
		for _, a := range f.Attempts {
			if f.ID == fence && a.Op == fencing.OpOff && a.Report != nil && a.Report.Outcome == fencing.OutcomeExpired && a.Report.Sent > 0 {
				return true
			}
		}
	}
	return false
}

// givesBackUnheard is lostWord for a node without a majority that gives power back (rule 15): its log has a power-off that
// began, and no leader is left to write how that ended. The fence must in truth be open: then nobody has taken over.
func (w *World) givesBackUnheard(at *attempt) bool {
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
	at.report.Outcome, at.report.Detail, at.report.Took = o, detail, at.p.m.clock()-at.begun
	if o != fencing.OutcomeOff {
		at.report.OffReadings = 0
	}
	at.p.step(core.PowerDone{Fence: at.a.Fence, N: at.a.N, Report: at.report})
}

// checkFailed is when a device is checked again that has failed.
const checkFailed = 5 * time.Second

// checkDevices looks at every fence device that this node may have to use.
func (p *process) checkDevices() {
	for _, o := range p.m.w.machines {
		for _, b := range o.devices() {
			if o != p.m {
				p.checkDevice(b)
			}
		}
	}
}

func (p *process) checkDevice(b *bmc) {
	o := b.m
	f := plan.DeviceFact{Executor: p.m.name, Node: o.name, Device: b.id(), OK: b.reach(p.m)}
	if !f.OK {
		f.Detail, f.NoAnswer = "no answer", true
		delete(p.seenOn, b)
		delete(p.awake, b)
		p.gone[b] = p.m.clock()
	} else if !fencing.MatchUUID(b.guid, o.uuid) {
		f.OK, f.Identity, f.Detail = false, string(fencing.IdentityMismatch), "it belongs to another machine"
	}
	if _, ok := p.awake[b]; f.OK && !ok {
		p.awake[b] = p.m.clock()
	}
	if f.OK && b.isOn() {
		p.seenOn[b] = p.m.clock()
	}
	p.found[b] = f.OK
	if !f.OK && !p.again[b] {
		p.again[b] = true
		p.later(checkFailed, func() {
			p.again[b] = false
			if !p.found[b] {
				p.checkDevice(b)
			}
		})
	}
	p.step(core.DeviceChecked{Fact: f})
}

const deviceID = "ipmi-1"
