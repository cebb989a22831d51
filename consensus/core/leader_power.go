package core

import (
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
)

// expiredAttempts lists the unsettled attempts of a fence whose commands can no longer take effect. For these,
// the deadline and the lifetime of a BMC session have both passed since the last time at which any leader can
// have permitted a command.
func (d *leader) expiredAttempts(f *state.Fence) []int {
	var out []int
	for _, a := range f.Attempts {
		if d.st.IsAttemptUnsettled(a) && d.exceededOrWake(d.lastPermissionTime(f, a), a.Deadline+plan.BMCSessionLifetime) {
			out = append(out, a.N)
		}
	}
	return out
}

// overdueAttempts lists the open attempts whose deadline has passed or whose executor has failed. Another
// attempt may begin alongside them, but they still prevent grants to the target's new boot (rule 16).
func (d *leader) overdueAttempts(f *state.Fence) []int {
	var out []int
	for _, a := range f.Attempts {
		p := d.peers.view(a.Executor)
		executorFailed := a.Executor != d.opt.Self && p.Ever && !d.peers.isReplicating(a.Executor)
		if a.End == 0 && (executorFailed || d.exceededOrWake(d.lastPermissionTime(f, a), a.Deadline+gateTimeout)) {
			out = append(out, a.N)
		}
	}
	return out
}

// lastPermissionTime returns the latest time at which the executor of an attempt can have acted on a leader's
// permission. An executor sends no command after it has reported the end of the attempt, so a new leader need
// not restart the wait for an attempt that has ended.
func (d *leader) lastPermissionTime(f *state.Fence, a state.Attempt) time.Duration {
	k := attemptKey{f.ID, a.N}
	last := max(d.times.ensureAttemptBeginTime(k, d.now), d.readyAt, d.permittedAt[k])
	if ended, ok := d.times.attemptEnd[k]; ok {
		last = min(last, ended)
	}
	if now, _ := d.latestUptimeReading(f.Target.Node); a.EndedBy.Boot != "" && a.EndedBy.Boot == now.Boot {
		last = min(last, d.now-(now.Clock-a.EndedBy.Clock))
	}
	return last
}

// latestUptimeReading returns the newest known reading of a machine's clock, and the index of the entry that the machine had
// applied before that reading.
func (d *leader) latestUptimeReading(n ids.Node) (state.Uptime, uint64) {
	if n == d.opt.Self {
		return state.Uptime{Boot: d.opt.Boot, Clock: d.now}, d.st.Index
	}
	b := d.peers.view(n).Beat
	return state.Uptime{Boot: b.Boot, Clock: time.Duration(b.Seq)}, b.Applied
}

// proposePowerOffWaitStarts records in the log, on the target's own clock, when a machine began to wait for a power-off
// that may still arrive (rule 16). The times in entryTimes are lost with this process, so the wait would
// otherwise start over whenever the leader restarts.
func (d *leader) proposePowerOffWaitStarts() {
	for i := range d.st.Fences {
		f := &d.st.Fences[i]
		for _, a := range f.Attempts {
			if !a.MayStillPowerOff() {
				continue
			}
			if now, applied := d.latestUptimeReading(f.Target.Node); applied >= a.End && now.Clock > 0 && d.st.NeedsFenceWait(f, a, now.Boot) {
				d.queue.propose(fmt.Sprintf("wait/%d/%d", f.ID, a.N), state.FenceWait{Fence: f.ID, N: a.N, Since: now}, false)
			}
		}
	}
}

// permissionCheck is an executor's PermissionRequest that is waiting for a round.
type permissionCheck struct {
	from    ids.Node
	request PermissionRequest
}

// handlePermissionRequest refuses an invalid request immediately. For a valid one it begins a round, because
// permission may be given only after Raft has confirmed that this node is still the leader (rule 15).
func (d *leader) handlePermissionRequest(from ids.Node, a PermissionRequest) {
	if !d.isLeader() || !d.ready || !d.isAttemptValid(from, a) {
		d.emit(Send{from, Message{Stand: &PermissionReply{Nonce: a.Nonce}}})
		return
	}
	if len(d.permissionChecks) > 64 {
		return
	}
	n := d.nextID()
	d.permissionChecks[n] = permissionCheck{from, a}
	d.emit(Verify{Nonce: n})
}

// isAttemptValid reports whether the requested attempt is open, belongs to the executor from and has not
// expired. For a power-off, the fence must also still be open and still have the attempt's device, and the
// leader must not need the target for quorum. Once another proof has closed the fence, a power-off could hit a
// new boot.
func (d *leader) isAttemptValid(from ids.Node, a PermissionRequest) bool {
	f := d.st.Fence(a.Fence)
	if f == nil {
		return false
	}
	for _, t := range f.Attempts {
		if t.N == a.N {
			return t.End == 0 && t.Executor == from && !slices.Contains(d.expiredAttempts(f), t.N) &&
				(t.Op != fencing.OpOff || f.IsOpen() && !t.Former && !plan.QuorumDependsOn(d.st, d.facts(), f.Target.Node))
		}
	}
	return false
}

// handleVerified processes the end of a round. If the round was begun for a PermissionRequest, it validates the
// attempt again and replies to the executor.
func (d *leader) handleVerified(e Verified) {
	q, ok := d.permissionChecks[e.Nonce]
	if !ok {
		d.finishLeaseRound(e)
		d.handlePartnerVerified(e)
		return
	}
	delete(d.permissionChecks, e.Nonce)
	permitted := e.OK && d.isLeader() && d.isAttemptValid(q.from, q.request)
	if permitted {
		d.permittedAt[attemptKey{q.request.Fence, q.request.N}] = d.now
	}
	d.emit(Send{q.from, Message{Stand: &PermissionReply{Nonce: q.request.Nonce, OK: permitted}}})
}
