package core

import (
	"fmt"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
)

// expiredAttempts lists the unsettled attempts of a fence whose commands can no longer take effect. For these,
// the deadline and the lifetime of a BMC session have both passed since the last time at which any leader can
// have permitted a command.
func (d *leader) expiredAttempts(f *state.Fence) []int {
	var out []int
	for _, a := range f.Attempts {
		if d.st.Unsettled(a) && d.hasExceeded(d.lastPermissionTime(f, a), a.Deadline+plan.BMCSessionLifetime) {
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
		if a.End == 0 && (executorFailed || d.hasExceeded(d.lastPermissionTime(f, a), a.Deadline+gateTimeout)) {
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
	last := max(d.times.attemptBeginTime(k, d.now), d.readyAt, d.permittedAt[k])
	if ended, ok := d.times.attemptEnd[k]; ok {
		last = min(last, ended)
	}
	if now, _ := d.uptime(f.Target.Node); a.EndedBy.Boot != "" && a.EndedBy.Boot == now.Boot {
		last = min(last, d.now-(now.Clock-a.EndedBy.Clock))
	}
	return last
}

// uptime returns the newest known reading of a machine's clock, and the index of the entry that the machine had
// applied before that reading.
func (d *leader) uptime(n ids.Node) (state.Uptime, uint64) {
	if n == d.opt.Self {
		return state.Uptime{Boot: d.opt.Boot, Clock: d.now}, d.st.Index
	}
	b := d.peers.view(n).Beat
	return state.Uptime{Boot: b.Boot, Clock: time.Duration(b.Seq)}, b.Applied
}

// proposeFenceWaits records in the log, on the target's own clock, when a machine began to wait for a power-off
// that may still arrive (rule 16). The times in entryTimes are lost with this process, so the wait would
// otherwise start over whenever the leader restarts.
func (d *leader) proposeFenceWaits() {
	for i := range d.st.Fences {
		f := &d.st.Fences[i]
		for _, a := range f.Attempts {
			if !a.MayStillPowerOff() {
				continue
			}
			if now, applied := d.uptime(f.Target.Node); applied >= a.End && now.Clock > 0 && d.st.NeedsFenceWait(f, a, now.Boot) {
				d.queue.propose(fmt.Sprintf("wait/%d/%d", f.ID, a.N), state.FenceWait{Fence: f.ID, N: a.N, Since: now}, false)
			}
		}
	}
}
