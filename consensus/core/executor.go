package core

import (
	"cmp"
	"fmt"
	"sort"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
)

// attemptKey identifies attempt number n of a fence.
type attemptKey struct {
	fence uint64
	n     int
}

// attempt is the state of one power attempt that this process executes.
type attempt struct {
	deadline time.Duration
	// deadline on this node's clock, counted from the first permission request; 0 until that is answered
	expiresAt    time.Duration
	done         bool
	hadNoEffect  bool // ended without a command, or confirmed a machine that was already off
	target       targetState
	heartbeatAge time.Duration // maximum age of the target's newest heartbeat when the attempt began
	beganAt      time.Duration
	readAt       time.Duration // when the first gate was asked, which follows the first reading of the power status
	// targetReturned is true if an unreachable target sent a heartbeat during the attempt, less than minHibernateTime before the
	// power command.
	targetReturned bool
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

	// targetAlive means that the target was still sending heartbeats, or that its own reset explains their end.
	targetAlive
)

// minHibernateTime is a lower bound on the time from a machine's last heartbeat until it has written its memory
// to disk and powered off.
const minHibernateTime = 3 * time.Second

// timeToHibernate returns how soon node n could be hibernating with data. A node without data may always be woken.
func (x *executor) timeToHibernate(n ids.Node, heartbeatAge time.Duration) time.Duration {
	if !x.st.MayHoldData(n) {
		return 24 * time.Hour
	}
	return minHibernateTime - heartbeatAge
}

// assumedLoginTime is the duration of an unremarkable login to a fence device. It is used before the actual
// duration is known.
const assumedLoginTime = 500 * time.Millisecond

// targetWasResetting reports whether a machine that read as off before any command was merely resetting itself, as a
// boot that is marked for fencing does. Many boards cut the power during a reset, and the power-off command
// then keeps the machine off. The machine was running a moment earlier, so it cannot be hibernating.
func (a *attempt) targetWasResetting(r fencing.Report) bool {
	return r.Sent > 0 && (a.targetReturned || a.target == targetAlive && a.targetWasRecentlyAlive(max(r.Login, a.readAt-a.beganAt)))
}

// noteReturnOfTarget sets targetReturned. A network repair can bring back a node and its fence device together, and the node then
// resets itself just before the device is read.
func (x *executor) noteReturnOfTarget(k attemptKey) {
	a, f := x.attempts[k], x.st.Fence(k.fence)
	if f == nil || a.target != targetSilent {
		return
	}
	peer := x.peers.view(f.Target.Node)
	if peer.Beat.Boot == f.Target.Boot && peer.Age < x.now-a.beganAt && x.peers.maxHeartbeatAge(peer) < minHibernateTime {
		a.targetReturned = true
	}
}

// expectsSelfReset reports whether f was opened for a boot that could still learn of it. Such a boot resets itself at once, so it may
// count as unreachable by the time an attempt begins, for example after an election.
func expectsSelfReset(f *state.Fence) bool {
	isRequested := f.Operator != "" && f.Drill == ""
	return isRequested || f.IsForGroupFailure()
}

// targetWasRecentlyAlive reports whether the target sent a heartbeat less than minHibernateTime before a reading of its
// power status that took place the given time into the attempt.
func (a *attempt) targetWasRecentlyAlive(elapsed time.Duration) bool {
	return a.target != targetUnknown && a.heartbeatAge+elapsed < minHibernateTime
}

// gate is a power command that is waiting for the leader's permission.
type gate struct {
	token   uint64
	leader  ids.Node // the leader that was asked; replies from other nodes are ignored
	key     attemptKey
	askedAt time.Duration // taken before the request was sent; the attempt's deadline counts from it
}

// executor runs the power attempts that the log assigns to this node, and collects the results of fence device
// checks.
type executor struct {
	*shared
	peers         *peers
	reports       *reportQueue
	attempts      map[attemptKey]*attempt
	gates         map[uint64]gate // by nonce of the permission request
	devices       map[string]plan.DeviceFact
	restore       powerRestoreState
	devicesSentAt time.Duration
	devicesSentTo ids.Node // the leader to which the device facts were last sent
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

// gateTimeout is how long a power command waits for the leader's permission.
const gateTimeout = 2 * time.Second

// step begins every open attempt that is assigned to this node and has not been begun yet. It also denies the
// gates whose permission requests have timed out, sends device facts and restores power if necessary.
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
				// An earlier process of this node may have sent the command, which can take effect until its
				// BMC session ends. The report therefore counts the command as sent.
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
			} else if peer.Silent && !expectsSelfReset(f) {
				target = targetSilent
			}
			x.attempts[k] = &attempt{deadline: a.Deadline, target: target, heartbeatAge: x.peers.maxHeartbeatAge(peer), beganAt: x.now}
			if dev == nil {
				r := fencing.Report{Op: a.Op, Outcome: fencing.OutcomeFailed, Identity: fencing.IdentityUnproven}
				r.Detail = "the fence device was reconfigured before it was used"
				x.handlePowerDone(PowerDone{Fence: f.ID, N: a.N, Report: r})
				continue
			}
			x.emit(Power{
				Fence:         f.ID,
				N:             a.N,
				Node:          f.Target.Node,
				Device:        *dev,
				Op:            a.Op,
				UUID:          f.UUID,
				Deadline:      a.Deadline,
				Ran:           x.attempts[k].targetWasRecentlyAlive(assumedLoginTime),
				HibernationIn: x.timeToHibernate(f.Target.Node, x.attempts[k].heartbeatAge),
			})
		}
	}
	for _, n := range x.gateNonces() {
		if g := x.gates[n]; x.elapsedOrWake(g.askedAt, gateTimeout) {
			delete(x.gates, n)
			x.emit(GateAnswer{Token: g.token})
		}
	}
	x.sendDeviceFactsIfDue()
	x.powerOnPeersIfLeaderless()
}

// gateNonces returns the nonces of the pending gates in ascending order, which keeps the actions deterministic.
func (x *executor) gateNonces() []uint64 {
	var out []uint64
	for n := range x.gates {
		out = append(out, n)
	}
	sort.Slice(out, func(i, j int) bool { return out[i] < out[j] })
	return out
}

// handleGateAsked asks the leader whether the attempt is still valid. It denies the command if no leader is
// known. A power-on by powerOnPeersIfLeaderless is the exception, and is allowed only while no leader is known.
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
	x.attempts[k].readAt = cmp.Or(x.attempts[k].readAt, x.now)
	x.noteReturnOfTarget(k)
	n := x.nextID()
	x.gates[n] = gate{token: e.Token, leader: x.leader, key: k, askedAt: x.now}
	x.emit(Send{x.leader, Message{Ask: &PermissionRequest{Fence: e.Fence, N: e.N, Nonce: n}}})
}

// handlePermissionReply answers the gate that was waiting for the leader's reply.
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
		// A command that is resent needs a new permission, but gets only the remaining time. An attempt has a
		// single deadline, so that a fence device that acknowledges commands without acting on them cannot
		// delay the next device for longer.
		a.expiresAt = g.askedAt + a.deadline
	}
	x.emit(GateAnswer{Token: g.token, OK: s.OK && !a.done && x.now < a.expiresAt, Until: a.expiresAt})
}

// endReportKey returns the key of the report that the attempt has ended.
func (k attemptKey) endReportKey() string { return fmt.Sprintf("end/%d/%d", k.fence, k.n) }

func (x *executor) reportEnd(k attemptKey, r fencing.Report) {
	x.reports.enqueue(k.endReportKey(), state.FenceEnd{Fence: k.fence, N: k.n, Report: r})
}

// handlePowerDone reports the result of an attempt to the leader.
func (x *executor) handlePowerDone(e PowerDone) {
	k := attemptKey{e.Fence, e.N}
	if k == x.restore.inProgress {
		x.restore.inProgress = attemptKey{}
		x.logFailedPowerOn(e)
		return
	}
	a := x.attempts[k]
	if a == nil || a.done {
		return
	}
	a.done = true
	if e.Report.Check() != nil { // A report that violates the contract of package fencing is not evidence.
		e.Report = fencing.Report{
			Op:       fencing.OpOff,
			Outcome:  fencing.OutcomeFailed,
			Identity: fencing.IdentityUnproven,
			Detail:   "the fence device returned an invalid report",
		}
	}
	if a.targetWasResetting(e.Report) {
		e.Report.AlreadyOff = false
	}
	a.hadNoEffect = e.Report.Sent == 0 || e.Report.Outcome == fencing.OutcomeOff && e.Report.AlreadyOff
	x.reportEnd(k, e.Report)
}

// maxDevices limits the number of fence device facts that a node accepts from its peers.
const maxDevices = state.MaxNodes * state.MaxNodes * 4

// deviceReportInterval is how often a node resends its device facts to the leader. It also sends them
// immediately after a check and after an election.
const deviceReportInterval = 20 * time.Second

// handleDeviceChecked stores the result of this node's own check of a fence device, and makes a report to the
// leader due.
func (x *executor) handleDeviceChecked(d plan.DeviceFact) {
	d.Executor = x.opt.Self
	x.storeDeviceFact(d)
	x.devicesSentAt = x.now - deviceReportInterval
	x.requestReplan()
}

// handleDeviceReport stores the results of another node's fence device checks. A node may report only its own
// checks.
func (x *executor) handleDeviceReport(from ids.Node, list []plan.DeviceFact) {
	for _, d := range list {
		if d.Executor == from && len(x.devices) < maxDevices {
			x.storeDeviceFact(d)
		}
	}
}

// storeDeviceFact stores a device fact. The stored Age field holds the time of the check, which deviceFacts converts
// back to an age.
func (x *executor) storeDeviceFact(d plan.DeviceFact) {
	d.Age = x.now - d.Age
	x.devices[string(d.Executor)+"/"+string(d.Node)+"/"+d.Device] = d
	x.requestReplan()
}

// sendDeviceFactsIfDue sends the results of this node's fence device checks to the leader if a report is due.
func (x *executor) sendDeviceFactsIfDue() {
	if x.leader == "" || x.leader == x.opt.Self || x.leader == x.devicesSentTo && !x.elapsedOrWake(x.devicesSentAt, deviceReportInterval) {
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

// deviceFacts returns all known device facts with their current ages, in a deterministic order.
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

// hasUncommittedAttempt reports whether this node is executing a power attempt, or has finished one whose result is not in the
// log yet.
func (x *executor) hasUncommittedAttempt() bool {
	for k, a := range x.attempts {
		if !a.done && x.st.Fence(k.fence) != nil || x.reports.pendingCmd(k.endReportKey()) != nil {
			return true
		}
	}
	return false
}
