package sim

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// answers200 reports whether a load balancer that checked the group on this machine now would get 200. A paused process
// counts too, because its health endpoint may be the first part of it to run again.
func (m *machine) answers200(g ids.Group) bool {
	return m.isOn() && m.proc != nil && m.proc.serving != nil && m.proc.serving.Group(g).Serves(m.clock())
}

// publishServing gives the process's health endpoint the result of the latest step, as the driver does. The load
// balancers check it once a second.
func (p *process) publishServing() {
	if s := p.core.Serving(); s != p.serving {
		p.serving = s
		p.m.w.checkAnswers(p.m)
	}
	if w := p.m.w; w.opt.Balancers && w.now >= p.nextBalancerCheck {
		p.nextBalancerCheck = w.now + time.Second
		for _, g := range p.serving.Groups {
			if g.IsWithheld(p.m.clock()) {
				p.after(0, func() { p.step(core.BalancerRefused{Group: g.Name}) })
			}
		}
	}
}

// checkAnswers checks that the committed log assigns to the machine every group for which it answers 200, and that no other
// machine gives the same answer (rule 27). The passing of time only turns 200 into 503, so it is enough to call
// checkAnswers when a process publishes something and when an entry is committed.
func (w *World) checkAnswers(m *machine) {
	if m.proc == nil || m.proc.serving == nil {
		return
	}
	for _, served := range m.proc.serving.Groups {
		name := served.Name
		if !m.answers200(name) {
			continue
		}
		if g := w.ledger.head.Group(name); g == nil || g.Owner.Node != m.name || g.Owner.Boot != m.boot {
			w.violationf("rule 27: %s answers 200 for %s, but the Raft log does not assign it to that node", m.name, name)
		}
		for _, o := range w.machines {
			if o != m && o.answers200(name) {
				w.violationf("rule 27: %s and %s both answer 200 for %s", m.name, o.name, name)
			}
		}
	}
}

// checkAnswerBeforeStop checks that a node no longer answers 200 for a group when it stops one of the group's resources,
// unless the group is meant to run without that resource.
func (w *World) checkAnswerBeforeStop(p *process, a core.Run) {
	name := a.Request.Group
	if a.Request.Op != resources.OpStop || !p.m.answers200(name) {
		return
	}
	needed := func(r state.ResourceConfig) bool { return r.ID == a.Request.Resource }
	if g := p.raft.st.Group(name); g != nil && slices.ContainsFunc(g.Held, needed) && g.FindAdded(a.Request.Resource) == nil &&
		len(g.Dropped) == 0 {
		w.violationf("rule 27: %s stops %s while it answers 200 for %s", p.m.name, a.Request.Resource, name)
	}
}
