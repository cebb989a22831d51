package core

import (
	"time"

	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/fencing"
)

// A node that is left without a majority starts nothing and fences nobody. But where a fence took the power of another
// node, and who was to give it back is gone, too, nobody else can: this node switches it on, and with it there is a
// majority again. In a cluster of three that crosses no fence of others: without these two nodes there is no majority
// anywhere. A machine that runs notices nothing.

// powerRestoreInterval is the time between two tries.
const powerRestoreInterval = 30 * time.Second

// powerRestoreState is how far that is.
type powerRestoreState struct {
	leaderSeenAt time.Duration // when this node last knew a leader
	startedAt    time.Duration // when the newest try began
	tries        int
	inProgress   attemptKey // the one under way; the zero value for none
}

// restorePower switches on, one after the other, what fences may have switched off.
func (x *executor) restorePower() {
	g := &x.restore
	if x.leader != "" || x.inc.Gen == 0 || x.resetting || len(x.servers) > 3 {
		*g = powerRestoreState{leaderSeenAt: x.now}
		return
	}
	if g.inProgress.fence != 0 || !x.hasElapsed(g.leaderSeenAt, x.timing.InitialDead) || g.tries > 0 && !x.hasElapsed(g.startedAt, powerRestoreInterval) {
		return
	}
	var off []Power
	for i := range x.st.Nodes {
		n := &x.st.Nodes[i]
		if n.Name == x.opt.Self || n.Left || n.Maintenance || x.peers.isReachable(n.Name) || !x.isVoter(n.Name) {
			continue
		}
		if fe, dev := plan.PowerToRestore(&x.st, n.Name); fe != nil {
			off = append(off, Power{
				Fence:    fe.ID,
				Node:     n.Name,
				Device:   *dev,
				Op:       fencing.OpOn,
				UUID:     fe.UUID,
				Deadline: plan.AttemptDeadline,
			})
		}
	}
	if len(off) == 0 {
		return
	}
	p := off[g.tries%len(off)]
	g.startedAt, g.inProgress = x.now, attemptKey{p.Fence, p.N}
	g.tries++
	x.journalWithLine("fence", 0, reason.New(reason.PowerGivenBack, "node", string(p.Node), "device", p.Device.ID), string(p.Node), "", "")
	x.emit(p)
}

// reportFailedPowerOn logs an attempt of giveBack that failed. Without quorum, no Raft log entry reports it.
func (x *executor) reportFailedPowerOn(e PowerDone) {
	if f := x.st.Fence(e.Fence); f != nil && e.Report.Outcome != fencing.OutcomeOn {
		node := string(f.Target.Node)
		x.journalWithLine("fence", 0, reason.New(reason.FenceAttemptFailed), node, "failed to power "+node+" on: "+e.Report.Detail, "")
	}
}
