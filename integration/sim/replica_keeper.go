package sim

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// replicaCommitTimeout is how long a replica waits for a command to be committed.
const replicaCommitTimeout = 2 * time.Second

// replicaKeeper checks a process's replica and reports its status, as internal/daemon/replicas does.
// core.ReplicaPlan makes all of the decisions.
type replicaKeeper struct {
	p         *process
	busy      bool // A check is in progress.
	checkDue  bool // Another check has been requested.
	leaving   bool
	lastToken uint64
	waiting   map[uint64]func(ok bool)
	// pendingIncludes lists the additions to the in-sync set that may still be committed.
	pendingIncludes []state.ReplicaSet
}

func (k *replicaKeeper) plan() core.ReplicaPlan {
	st := k.p.raft.st
	facts := core.ReplicaFacts{Self: k.p.m.name, Silent: k.p.currentHeartbeat().Silent, Leaving: k.leaving}
	return core.PlanReplica(&st, dataResource, facts)
}

// wake schedules a check.
func (k *replicaKeeper) wake() {
	if !k.p.m.w.opt.Replicas || k.checkDue {
		return
	}
	if k.checkDue = true; !k.busy {
		k.p.after(k.p.m.w.randomDuration(time.Millisecond, 150*time.Millisecond), k.check)
	}
}

func (k *replicaKeeper) check() {
	m := k.p.m
	k.checkDue = false
	if n := k.p.raft.st.Node(m.name); n == nil || n.Session != k.p.session || m.db.hung {
		return
	}
	plan := k.plan()
	if !plan.Wanted {
		return
	}
	c, change := k.reconcile(plan)
	var steps []inSyncChange
	if change != nil {
		steps = append(steps, *change)
	}
	for _, cmd := range plan.LagReports(c) {
		if change == nil {
			steps = append(steps, inSyncChange{cmd, func() {}})
		}
	}
	if cmd, needed := plan.ConfirmedEntry(c, &k.p.raft.st); needed {
		steps = append(steps, inSyncChange{cmd, func() {}})
	}
	k.busy = true
	k.commitAll(steps, func() {
		cmd, changed := plan.ReportEntry(c, &k.p.raft.st)
		if !changed {
			k.finishCheck()
			return
		}
		k.commit(cmd, replicaCommitTimeout, func(bool) { k.finishCheck() })
	})
}

func (k *replicaKeeper) finishCheck() {
	again := k.checkDue
	if k.busy, k.checkDue = false, false; again {
		k.wake()
	}
}

// reconcile stops, demotes or maintains the replica, as the plan requires. It returns the replica's status and
// at most one change of the in-sync set.
func (k *replicaKeeper) reconcile(plan core.ReplicaPlan) (resources.ReplicaStatus, *inSyncChange) {
	m := k.p.m
	if plan.MustStop() && m.db.primary == nil {
		m.stopDatabase()
		return resources.ReplicaStatus{Is: state.CopyStopped}, nil
	}
	c, change := m.reconcileDatabase(plan)
	if !plan.MustDemote(c) {
		return c, change
	}
	if m.opFaults["stop "+string(dataGroup)]+m.opFaults["stop "+string(dataResource)] != "" {
		return resources.ReplicaStatus{Is: state.CopyFailed, Why: "it is a primary, and cannot be demoted", Primary: true}, nil
	}
	m.w.tracef("%s: demotes a primary that it does not own", m.name)
	m.stopBeingPrimary()
	return m.reconcileDatabase(plan)
}

// commitAll submits the changes in order, waits for the outcome of each, and then calls done.
func (k *replicaKeeper) commitAll(changes []inSyncChange, done func()) {
	if len(changes) == 0 {
		done()
		return
	}
	k.commit(changes[0].cmd, replicaCommitTimeout, func(ok bool) {
		if ok {
			changes[0].onCommit()
		}
		k.commitAll(changes[1:], done)
	})
}

// commit simulates driver.Driver.CommitReplicaCommand. It calls done with the outcome, or with false if there is none
// within the given time.
func (k *replicaKeeper) commit(cmd state.Command, within time.Duration, done func(ok bool)) {
	k.lastToken++
	token, after := k.lastToken, k.p.raft.st.Index
	k.waiting[token] = done
	if set, is := cmd.(state.ReplicaSet); is && set.Complete {
		k.pendingIncludes = k.plan().OpenIncludes(append(k.pendingIncludes, set))
	}
	k.p.after(0, func() { k.p.step(core.ReplicaRequest{Token: token, Cmd: cmd, After: after}) })
	k.p.after(within, func() {
		switch o := k.p.m.w.opt; {
		case k.waiting[token] == nil:
		case within > 0 && !o.Async && !o.DRBD: // A running synchronous primary keeps waiting for the node.
			k.p.step(core.ReplicaWithdrawn{Token: token})
		default:
			k.p.step(core.ReplicaAbandoned{Token: token})
		}
		k.completeRequest(token, false)
	})
}

// hasPendingInSyncAddition reports whether an addition of node n to the in-sync set may still be committed.
func (k *replicaKeeper) hasPendingInSyncAddition(n ids.Node) bool {
	return slices.ContainsFunc(k.plan().OpenIncludes(k.pendingIncludes), func(cmd state.ReplicaSet) bool { return cmd.Node == n })
}

func (k *replicaKeeper) completeRequest(token uint64, ok bool) {
	if done := k.waiting[token]; done != nil {
		delete(k.waiting, token)
		k.p.after(0, func() { done(ok) })
	}
}

// stopForShutdown stops the replica at the end of a clean shutdown.
func (k *replicaKeeper) stopForShutdown() {
	if k.leaving = true; k.p.m.w.opt.Replicas && k.p.m.db.primary == nil && k.plan().MustStop() {
		k.p.m.stopDatabase()
	}
}
