package sim

import (
	"cmp"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// drainCommand simulates one run of "picket node drain" on a machine, together with the leader's part in package
// operate.
type drainCommand struct {
	// m is the machine to drain, and host is the one on which the command runs.
	m, host *machine
	request plan.DrainRequest
	// deadline is when the command disappears without withdrawing its request.
	deadline time.Duration
	// lastObstacle is the reason for waiting that the trace has shown last.
	lastObstacle reason.Code
	// done is called once, with whether the command succeeded.
	done func(drained bool)
}

// runDrainCommand starts a command on m that drains m.
func (m *machine) runDrainCommand(timeout time.Duration, done func(drained bool)) {
	m.runDrainCommandOn(m, timeout, done)
}

// runDrainCommandOn starts a command on host that drains m.
func (m *machine) runDrainCommandOn(host *machine, timeout time.Duration, done func(drained bool)) {
	c := &drainCommand{m: m, host: host, deadline: m.w.now + timeout, done: done}
	c.request.Node, c.request.Operator = m.name, "root"
	m.w.after(0, c.send)
}

// send sends the request to the node that the host believes to be the leader, which may have been deposed.
func (c *drainCommand) send() {
	w := c.m.w
	if w.now > c.deadline {
		c.done(false)
		return
	}
	answered := false
	answer := func(d plan.DrainDecision, entry uint64) {
		if answered {
			return
		}
		if why := cmp.Or(d.Refused.Code, d.Waiting.Code); why != c.lastObstacle && why != "" {
			c.lastObstacle = why
			w.tracef("operator: the drain of %s waits: %s%s", c.m.name, d.Refused, d.Waiting)
		}
		switch answered = true; {
		case d.Refused.Code == reason.DrainEnded || d.Refused.Code == reason.DrainSuspended:
			w.submitOperatorCommand(state.NodeDrain{Node: c.m.name, Step: state.DrainCancel, Entry: c.request.Entry, Operator: "root"})
			c.done(false)
		case d.ReliesOnSurvivors() && (d.Cmd == nil || d.Cmd.Step == state.DrainComplete):
			c.done(true)
		default:
			c.request.Entry = max(c.request.Entry, entry)
			w.after(w.randomDuration(30*time.Millisecond, 500*time.Millisecond), c.send)
		}
	}
	unanswered := func() { answer(plan.DrainDecision{Refused: reason.New(reason.NoLeader)}, 0) }
	w.after(5*time.Second, unanswered)
	if c.host.proc != nil {
		if l := w.machine(c.host.proc.core.ViewWithCachedPlan().Leader); l != nil && l.proc != nil {
			p := l.proc
			p.runOrQueue(func() { p.serveDrainRequest(c.request, 0, w.now+2*time.Second, answer, unanswered) })
			return
		}
	}
	unanswered()
}

// serveDrainRequest decides on a request as operate.runDrain does. It calls answer with the decision and the entry
// of the node's drain, or else fail.
func (p *process) serveDrainRequest(q plan.DrainRequest, probe uint64, deadline time.Duration, answer func(plan.DrainDecision, uint64), fail func()) {
	v := p.core.View()
	if !v.Leading || v.Facts.Self == "" || v.State.Index < max(probe, q.Entry) {
		fail()
		return
	}
	commit := func(cmd state.Command, then func()) {
		p.raft.propose(cmd, func(ok, _ bool) {
			if p.raft.replicate(); ok {
				p.after(time.Millisecond, then)
			} else {
				fail()
			}
		})
	}
	switch d := v.DecideDrain(q, probe); {
	case probe == 0 && d.ReliesOnSurvivors():
		commit(core.LivenessProbe, func() { p.serveDrainRequest(q, p.raft.st.Index, deadline, answer, fail) })
	case probe != 0 && p.m.w.now < deadline && (d.Refused.Code == reason.UnsafeUnconfirmed || d.Waiting.Code == reason.UnsafeUnconfirmed):
		p.after(10*time.Millisecond, func() { p.serveDrainRequest(q, probe, deadline, answer, fail) })
	case !d.Refused.IsZero():
		answer(d, 0)
	case d.Cmd == nil:
		answer(d, v.State.Drain.Entry)
	default:
		commit(*d.Cmd, func() {
			if lock := p.raft.st.Drain; lock.Node == q.Node && (d.Cmd.Step != state.DrainComplete || lock.IsCompleted()) {
				answer(d, lock.Entry)
			} else {
				fail() // The state machine has refused the entry.
			}
		})
	}
}
