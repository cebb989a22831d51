package sim

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// commitTime is how long a replica waits for a log entry.
const commitTime = 2 * time.Second

// keeper checks a process's replica and reports it, as cmd/picket/replicas does. All decisions are those of
// core.ReplicaPlan.
type keeper struct {
	p       *process
	busy    bool // A check is in progress.
	woken   bool // Another one is due.
	leaving bool
	tokens  uint64
	waiting map[uint64]func(ok bool)
	// unsettled lists the Includes that may still be committed.
	unsettled []state.ReplicaSet
}

func (k *keeper) plan() core.ReplicaPlan {
	st := k.p.raft.st
	facts := core.ReplicaFacts{Self: k.p.m.name, Silent: k.p.report().Silent, Leaving: k.leaving}
	return core.PlanReplica(&st, dataResource, facts)
}

// wake schedules a check.
func (k *keeper) wake() {
	if !k.p.m.w.opt.Replicas || k.woken {
		return
	}
	if k.woken = true; !k.busy {
		k.p.later(k.p.m.w.between(time.Millisecond, 150*time.Millisecond), k.check)
	}
}

func (k *keeper) check() {
	m := k.p.m
	k.woken = false
	if n := k.p.raft.st.Node(m.name); n == nil || n.Session != k.p.session || m.db.hung {
		return
	}
	plan := k.plan()
	if !plan.Wanted {
		return
	}
	c, change := k.tend(plan)
	var steps []setChange
	if change != nil {
		steps = append(steps, *change)
	}
	for _, cmd := range plan.LagReports(c) {
		if change == nil {
			steps = append(steps, setChange{cmd, func() {}})
		}
	}
	k.busy = true
	k.commitAll(steps, func() {
		cmd, changed := plan.Report(c, &k.p.raft.st)
		if !changed {
			k.finish()
			return
		}
		k.commit(cmd, commitTime, func(bool) { k.finish() })
	})
}

func (k *keeper) finish() {
	again := k.woken
	if k.busy, k.woken = false, false; again {
		k.wake()
	}
}

// tend does what is due with the replica.
func (k *keeper) tend(plan core.ReplicaPlan) (resources.ReplicaStatus, *setChange) {
	m := k.p.m
	if plan.MustStop() && m.db.primary == nil {
		m.stopDatabase()
		return resources.ReplicaStatus{Is: state.CopyStopped}, nil
	}
	c, change := m.tendDatabase(plan)
	if !plan.MustDemote(c) {
		return c, change
	}
	if m.faulty["stop "+string(dataGroup)] != "" {
		return resources.ReplicaStatus{Is: state.CopyFailed, Why: "it is a primary, and cannot be demoted", Primary: true}, nil
	}
	m.w.say("%s: demotes a primary that it does not own", m.name)
	m.endPrimary()
	return m.tendDatabase(plan)
}

// commitAll commits changes one after the other.
func (k *keeper) commitAll(changes []setChange, done func()) {
	if len(changes) == 0 {
		done()
		return
	}
	k.commit(changes[0].cmd, commitTime, func(ok bool) {
		if ok {
			changes[0].then()
		}
		k.commitAll(changes[1:], done)
	})
}

// commit is driver.CommitReplica.
func (k *keeper) commit(cmd state.Command, within time.Duration, done func(ok bool)) {
	k.tokens++
	token, after := k.tokens, k.p.raft.st.Index
	k.waiting[token] = done
	if set, is := cmd.(state.ReplicaSet); is && set.Complete {
		k.unsettled = k.plan().OpenIncludes(append(k.unsettled, set))
	}
	k.p.later(0, func() { k.p.step(core.ReplicaRequest{Token: token, Cmd: cmd, After: after}) })
	k.p.later(within, func() {
		if k.waiting[token] != nil {
			k.p.step(core.ReplicaAbandoned{Token: token})
			k.answer(token, false)
		}
	})
}

// isIncluding reports whether an Include of a node may still be committed.
func (k *keeper) isIncluding(n ids.Node) bool {
	return slices.ContainsFunc(k.plan().OpenIncludes(k.unsettled), func(cmd state.ReplicaSet) bool { return cmd.Node == n })
}

func (k *keeper) answer(token uint64, ok bool) {
	if done := k.waiting[token]; done != nil {
		delete(k.waiting, token)
		k.p.later(0, func() { done(ok) })
	}
}

// leave stops the replica at the end of a clean shutdown.
func (k *keeper) leave() {
	if k.leaving = true; k.p.m.w.opt.Replicas && k.p.m.db.primary == nil && k.plan().MustStop() {
		k.p.m.stopDatabase()
	}
}

// reportByCall is the remote call by which replicas reach the leader before log format 9.
func (p *process) reportByCall(a core.ReportByCall) {
	w := p.m.w
	e, err := state.Decode(a.Entry)
	if err != nil {
		w.violation("%s sends a message that cannot be decoded: %v", p.m.name, err)
		return
	}
	w.stats.Calls++
	w.tcp(p.m, w.machine(a.To), func(q *process) {
		q.write(func() {
			q.raft.propose(e.Cmd, func(bool, bool) {
				if q.raft.role == leading {
					q.raft.replicate()
				}
			})
		})
	})
}
