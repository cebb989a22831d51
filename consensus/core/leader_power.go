package core

import (
	"fmt"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
)

// expiredAttempts lists the attempts of a fence whose deadline, counted from the last moment at which this
// leader or one before it can have said that they stand, and the life of a BMC session are over.
func (d *leader) expiredAttempts(f *state.Fence) []int {
	var out []int
	for _, a := range f.Attempts {
		if d.st.Unsettled(a) && d.hasExceeded(d.lastPermissionTime(f, a), a.Deadline+plan.BMCSessionLifetime) {
			out = append(out, a.N)
		}
	}
	return out
}

// overdueAttempts lists the open attempts whose deadline is over: another may be tried beside them, although
// they still bar the target's new boot from owning anything (rule 16).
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

// lastPermissionTime is the latest moment at which an executor can have acted on a leader's word that an attempt stands. It acts on
// none after it has reported the end, so that a new leader need not wait anew.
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

// uptime is the newest reading of a machine's clock, and the entry that it had applied before that.
func (d *leader) uptime(n ids.Node) (state.Uptime, uint64) {
	if n == d.opt.Self {
		return state.Uptime{Boot: d.opt.Boot, Clock: d.now}, d.st.Index
	}
	b := d.peers.view(n).Beat
	return state.Uptime{Boot: b.Boot, Clock: time.Duration(b.Seq)}, b.Applied
}

// proposeFenceWaits has the log keep from when a machine waits for a command that may be on its way to it. This process's marks
// end with it, and each restart of a leader would begin that wait anew.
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
