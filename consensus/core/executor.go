package core

import (
	"fmt"
	"sort"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
)

type attemptKey struct {
	fence uint64
	n     int
}

// attempt is one power attempt that this process executes.
type attempt struct {
	deadline     time.Duration
	expiresAt    time.Duration // the deadline on this node's clock, from the first question; 0 before that
	done         bool
	target       targetState
	heartbeatAge time.Duration // the age of the node's newest heartbeat when the attempt began
}

// targetState is what the heartbeats showed about the boot to be fenced when an attempt began. It is determined once
// and has no transitions.
type targetState int

const (
	// targetUnknown means that the node has sent no heartbeat, or that its newest one came from another boot. It is
	// also the state of an attempt that an earlier process began.
	targetUnknown targetState = iota

	// targetSilent means that the newest heartbeat came from the target, but that the node counted as unreachable.
	targetSilent

	// targetAlive means that the target was still sending heartbeats.
	targetAlive
)

// minHibernateTime is less than a machine takes from its last heartbeat until it is off with its memory on its disk.
const minHibernateTime = 3 * time.Second

// assumedLoginTime is what a login takes that is no news.
const assumedLoginTime = 500 * time.Millisecond

// wasResetting reports whether a machine that read off before any command was only resetting itself, as a condemned one does:
// many boards take the power away for that, and the command then keeps it off. It ran a moment before, so it does not
// hibernate.
func (a *attempt) wasResetting(r fencing.Report) bool {
	return a.target == targetAlive && r.Sent > 0 && a.ranRecently(r.Login)
}

// ranRecently reports whether the target was heard less than minHibernateTime before its fence device was logged in to.
func (a *attempt) ranRecently(login time.Duration) bool {
	return a.target != targetUnknown && a.heartbeatAge+login < minHibernateTime
}

// gate is one power command that waits for the leader's word.
type gate struct {
	token   uint64
	leader  ids.Node // the leader that was asked: only its word counts
	key     attemptKey
	askedAt time.Duration // before the question was sent: the attempt's deadline counts from here
}

// executor carries out the power attempts that name this node, and knows the fence devices.
type executor struct {
	*shared
	peers         *peers
	reports       *reportQueue
	attempts      map[attemptKey]*attempt
	gates         map[uint64]gate // nonce -> gate waiting for the leader's word
	devices       map[string]plan.DeviceFact
	restore       powerRestoreState
	devicesSentAt time.Duration
	devicesSentTo ids.Node // the leader that was told
}

func newExecutor(s *shared, p *peers, r *reportQueue) *executor {
	return &executor{
		shared:   s,
		peers:    p,
		reports:  r,
		attempts: map[attemptKey]*attempt{},
		gates:    map[uint64]gate{},
		devices:  map[string]plan.DeviceFact{},
	}
}

// gateTimeout bounds the wait for the leader's word.
const gateTimeout = 2 * time.Second

// step begins every attempt that names this node and that it has not begun, and gives up on
// questions that nobody answers.
func (x *executor) step() {
	for i := range x.st.Fences {
		f := &x.st.Fences[i]
		for _, a := range f.Attempts {
			k := attemptKey{f.ID, a.N}
			if a.Executor != x.opt.Self || a.End != 0 || x.attempts[k] != nil || x.leader == "" || x.inc.Gen == 0 {
				continue
			}
			dev := f.DeviceOf(&a)
			if (dev == nil && !a.Former) || f.Target.Node == x.opt.Self {
				continue
			}
			if a.Begin < x.inc.Gen {
				// An earlier process of this node may have sent the command: only the end of the BMC's
				// session says that it will not strike any more.
				x.attempts[k] = &attempt{done: true}
				x.reportEnd(k, fencing.Report{
					Op:       a.Op,
					Outcome:  fencing.OutcomeExpired,
					Identity: fencing.IdentityUnproven,
					Sent:     1,
					Detail:   "the daemon that ran the attempt was restarted",
				})
				continue
			}
			peer := x.peers.view(f.Target.Node)
			target := targetAlive
			if !peer.Ever || peer.Beat.Boot != f.Target.Boot {
				target = targetUnknown
			} else if peer.Silent {
				target = targetSilent
			}
			x.attempts[k] = &attempt{deadline: a.Deadline, target: target, heartbeatAge: peer.Age}
			if dev == nil {
				r := fencing.Report{Op: a.Op, Outcome: fencing.OutcomeFailed, Identity: fencing.IdentityUnproven}
				r.Detail = "the fence device was reconfigured before it was used"
				x.handlePowerDone(PowerDone{Fence: f.ID, N: a.N, Report: r})
				continue
			}
			x.emit(Power{
				Fence:    f.ID,
				N:        a.N,
				Node:     f.Target.Node,
				Device:   *dev,
				Op:       a.Op,
				UUID:     f.UUID,
				Deadline: a.Deadline,
				Ran:      x.attempts[k].ranRecently(assumedLoginTime),
			})
		}
	}
	for _, n := range x.gateNonces() {
		if g := x.gates[n]; x.hasElapsed(g.askedAt, gateTimeout) {
			delete(x.gates, n)
			x.emit(GateAnswer{Token: g.token})
		}
	}
	x.sendDevices()
	x.restorePower()
}

func (x *executor) gateNonces() []uint64 {
	var out []uint64
	for n := range x.gates {
		out = append(out, n)
	}
	sort.Slice(out, func(i, j int) bool { return out[i] < out[j] })
	return out
}

// handleGateAsked asks the leader, with a nonce, whether the attempt stands. No leader means no.
func (x *executor) handleGateAsked(e GateAsked) {
	k := attemptKey{e.Fence, e.N}
	if k == x.restore.inProgress {
		x.emit(GateAnswer{Token: e.Token, OK: x.leader == "", Until: x.now + plan.AttemptDeadline})
		return
	}
	if x.leader == "" || x.attempts[k] == nil || x.attempts[k].done || x.resetting {
		x.emit(GateAnswer{Token: e.Token})
		return
	}
	n := x.nextID()
	x.gates[n] = gate{token: e.Token, leader: x.leader, key: k, askedAt: x.now}
	x.emit(Send{x.leader, Message{Ask: &PermissionRequest{Fence: e.Fence, N: e.N, Nonce: n}}})
}

func (x *executor) handlePermissionReply(from ids.Node, s PermissionReply) {
	g, ok := x.gates[s.Nonce]
	if !ok || g.leader != from {
		return
	}
	delete(x.gates, s.Nonce)
	a := x.attempts[g.key]
	if a == nil {
		x.emit(GateAnswer{Token: g.token, Until: g.askedAt})
		return
	}
	if a.expiresAt == 0 {
		// A command that is sent again asks again, and has what is left: an attempt has one deadline, and
		// a fence device that says OK and does nothing must not hold the ladder for longer.
		a.expiresAt = g.askedAt + a.deadline
	}
	x.emit(GateAnswer{Token: g.token, OK: s.OK && !a.done && x.now < a.expiresAt, Until: a.expiresAt})
}

// endReportKey is the key of the report that an attempt has ended.
func (k attemptKey) endReportKey() string { return fmt.Sprintf("end/%d/%d", k.fence, k.n) }

func (x *executor) reportEnd(k attemptKey, r fencing.Report) {
	x.reports.enqueue(k.endReportKey(), state.FenceEnd{Fence: k.fence, N: k.n, Report: r})
}

func (x *executor) handlePowerDone(e PowerDone) {
	k := attemptKey{e.Fence, e.N}
	if k == x.restore.inProgress {
		x.restore.inProgress = attemptKey{}
		x.reportFailedPowerOn(e)
		return
	}
	a := x.attempts[k]
	if a == nil || a.done {
		return
	}
	a.done = true
	if e.Report.Check() != nil { // a device package that breaks its own contract proves nothing
		e.Report = fencing.Report{
			Op:       fencing.OpOff,
			Outcome:  fencing.OutcomeFailed,
			Identity: fencing.IdentityUnproven,
			Detail:   "the fence device returned an invalid report",
		}
	}
	if a.wasResetting(e.Report) {
		e.Report.AlreadyOff = false
	}
	x.reportEnd(k, e.Report)
}

// maxDevices bounds the facts kept of fence devices.
const maxDevices = state.MaxNodes * state.MaxNodes * 4

// deviceReportInterval is how often the own facts are repeated to the leader, which is told at once of a change, and after an
// election.
const deviceReportInterval = 20 * time.Second

func (x *executor) handleDeviceChecked(d plan.DeviceFact) {
	d.Executor = x.opt.Self
	x.putDevice(d)
	x.devicesSentAt = x.now - deviceReportInterval
	x.requestReplan()
}

// handleDeviceReport takes in what another node knows of the fence devices.
func (x *executor) handleDeviceReport(from ids.Node, list []plan.DeviceFact) {
	for _, d := range list {
		if d.Executor == from && len(x.devices) < maxDevices {
			x.putDevice(d)
		}
	}
}

// putDevice keeps a fact with Age as the moment it was learned; facts() turns that into an age.
func (x *executor) putDevice(d plan.DeviceFact) {
	d.Age = x.now - d.Age
	x.devices[string(d.Executor)+"/"+string(d.Node)+"/"+d.Device] = d
	x.requestReplan()
}

// sendDevices tells the leader what this node knows of the fence devices.
func (x *executor) sendDevices() {
	if x.leader == "" || x.leader == x.opt.Self || x.leader == x.devicesSentTo && !x.hasElapsed(x.devicesSentAt, deviceReportInterval) {
		return
	}
	x.devicesSentAt, x.devicesSentTo = x.now, x.leader
	var m Message
	for _, d := range x.deviceFacts() {
		if d.Executor == x.opt.Self {
			m.Devices = append(m.Devices, d)
		}
	}
	if len(m.Devices) > 0 {
		x.emit(Send{x.leader, m})
	}
}

func (x *executor) deviceFacts() []plan.DeviceFact {
	var keys []string
	for k := range x.devices {
		keys = append(keys, k)
	}
	sort.Strings(keys)
	var out []plan.DeviceFact
	for _, k := range keys {
		d := x.devices[k]
		d.Age = x.now - d.Age
		out = append(out, d)
	}
	return out
}

// isBusy reports whether this node executes a power command, or has not told the log yet how one ended.
func (x *executor) isBusy() bool {
	for k, a := range x.attempts {
		if !a.done && x.st.Fence(k.fence) != nil || x.reports.pendingCmd(k.endReportKey()) != nil {
			return true
		}
	}
	return false
}
