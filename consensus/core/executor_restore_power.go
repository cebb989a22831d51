package core

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
)

// A node without quorum starts nothing and sends no power command. This file implements the one exception (rule
// 15). If a fence has powered off a peer, and the node that should have powered it back on is down too, only
// the remaining node can restore the power, and with it the quorum. In a three-node cluster this cannot
// interfere with another fence, because no quorum can exist without these two nodes. A power-on has no effect
// on a machine that is running.

// powerRestoreInterval is the time between two attempts to restore power.
const powerRestoreInterval = 30 * time.Second

// powerRestoreState tracks attempts to power a fenced peer back on while there is no quorum.
type powerRestoreState struct {
	leaderSeenAt time.Duration // when this node last knew of a leader
	startedAt    time.Duration // when the newest attempt began
	tries        int
	inProgress   attemptKey // the attempt in progress, or the zero value
}

// powerOnPeersIfLeaderless powers on, one at a time, the peers that a fence may have powered off. It acts only after this
// node has been without a leader for Timing.InitialDead.
func (x *executor) powerOnPeersIfLeaderless() {
	g := &x.restore
	if x.leader != "" || x.inc.Gen == 0 || x.resetting || len(x.possibleVoters()) > 3 {
		*g = powerRestoreState{leaderSeenAt: x.now}
		return
	}
	if g.inProgress.fence != 0 || !x.elapsedOrWake(g.leaderSeenAt, x.timing.InitialDead) || g.tries > 0 && !x.elapsedOrWake(g.startedAt, powerRestoreInterval) {
		return
	}
	var off []Power
	known := x.withoutIneffectivePowerOffs()
	for i := range x.st.Nodes {
		n := &x.st.Nodes[i]
		leftAlone := n.Left || x.st.NodeRestrictions(n).Forbids(state.ActFence)
		if n.Name == x.opt.Self || leftAlone || x.peers.isReachable(n.Name) || !x.isVoter(n.Name) {
			continue
		}
		if fe, dev := plan.PowerToRestore(&known, n.Name); fe != nil {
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

// withoutIneffectivePowerOffs returns the state without the open power-off attempts that this process knows not to have
// switched anything off. The log cannot record their end without a leader, and they must not wake a hibernating peer.
func (x *executor) withoutIneffectivePowerOffs() state.State {
	s := x.st
	for i := range x.st.Fences {
		f := &x.st.Fences[i]
		isIneffective := func(a state.Attempt) bool {
			if a.Op != fencing.OpOff || a.End != 0 || a.Executor != x.opt.Self || a.Begin < x.inc.Gen {
				return false
			}
			// An attempt has sent nothing if it has not begun, or if no leader has answered a request for permission.
			own := x.attempts[attemptKey{f.ID, a.N}]
			return own == nil || own.hadNoEffect || !own.done && own.expiresAt == 0
		}
		if slices.ContainsFunc(f.Attempts, isIneffective) {
			s.Fences = slices.Clone(s.Fences)
			s.Fences[i].Attempts = slices.DeleteFunc(slices.Clone(f.Attempts), isIneffective)
		}
	}
	return s
}

// logFailedPowerOn logs a failed attempt of powerOnPeersIfLeaderless. Without quorum, no Raft log entry can report it.
func (x *executor) logFailedPowerOn(e PowerDone) {
	if f := x.st.Fence(e.Fence); f != nil && e.Report.Outcome != fencing.OutcomeOn {
		node := string(f.Target.Node)
		x.journalWithLine("fence", 0, reason.New(reason.FenceAttemptFailed), node, "failed to power "+node+" on: "+e.Report.Detail, "")
	}
}
