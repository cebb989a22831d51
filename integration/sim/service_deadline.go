package sim

import (
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/lease"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// isSilenced reports whether r is a service whose deadline has passed.
func (m *machine) isSilenced(r ids.Resource) bool {
	at, ok := m.serviceFilters[r]
	return ok && at <= m.clock()
}

func (p *process) setServiceDeadline(a core.SetServiceDeadline) {
	p.serviceDeadlines[a.Resource] = a.At
	if _, attached := p.m.serviceFilters[a.Resource]; attached {
		p.m.serviceFilters[a.Resource] = a.At
	}
	if a.Lift {
		delete(p.serviceDeadlines, a.Resource)
		delete(p.m.serviceFilters, a.Resource)
	}
	p.m.w.checkServiceDeadlines(p.m)
}

// attachServiceFilter is the first step of a start. It sometimes fails, and the service then runs without a deadline.
func (p *process) attachServiceFilter(a core.Run) {
	if _, attached := p.m.serviceFilters[a.Resource.ID]; attached && a.Request.Op == resources.OpStop && a.Request.Right != resources.RightOwner {
		p.m.w.violationf("rule 33: %s treats %s, which has a deadline, as someone else's service", p.m.name, a.Resource.ID)
	}
	if a.Request.Op != resources.OpStart || !a.Resource.HasServiceDeadline() {
		return
	}
	at, ok := p.serviceDeadlines[a.Resource.ID]
	if !ok {
		p.m.w.violationf("rule 33: %s starts %s without a deadline", p.m.name, a.Resource.ID)
	}
	if !p.m.w.chance(15) {
		p.m.serviceFilters[a.Resource.ID] = at
	}
	if _, attached := p.m.serviceFilters[a.Resource.ID]; !attached {
		p.m.w.hasEscaped[a.Request.Epoch] = true
	}
}

// checkNoKnownEscape checks an ownership that has lapsed. A service with data must not be left on the network if its owner has said so.
func (w *World) checkNoKnownEscape(m *machine, old *state.State, g *state.Group) {
	hasData := slices.ContainsFunc(g.Held, func(r state.ResourceConfig) bool { return r.ReservesDisk() || r.ID == drbdMount })
	for _, r := range g.Held {
		_, attached := m.serviceFilters[r.ID]
		servesData := r.ID == dataResource && m.db.primary != nil || r.MayRunTwice && hasData && m.running[r.ID] != nil
		isKnown := g.Coverage.At > g.HeldAt && strings.Contains(g.Coverage.Gap, string(r.ID))
		if servesData && r.HasServiceDeadline() && !r.MayEscape && !attached && isKnown && old.Has(state.RuleUncoveredNeedsFencing) {
			w.violationf("rule 33: %s fails over although %s is known to serve its data on %s", g.Name, r.ID, m.name)
		}
	}
}

// coverageAfter returns the coverage that an operation with the given error reports.
func (m *machine) coverageAfter(a core.Run, err string) resources.Coverage {
	c := resources.Coverage{Checked: a.Resource.HasServiceDeadline() && a.Request.Op != resources.OpStop && !a.Request.Unstarted && err == ""}
	if _, attached := m.serviceFilters[a.Resource.ID]; c.Checked && !attached {
		c.Gap = "eBPF is not permitted"
	}
	return c
}

// checkServiceDeadlines checks that the services which the log records as silenced cannot use the network, and that those which it
// records as covered would lose the network in time if the daemon froze now.
func (w *World) checkServiceDeadlines(m *machine) {
	if !m.isOn() {
		return
	}
	s := &w.ledger.head
	for _, f := range s.FormerOwners {
		for _, r := range f.StillRunning {
			if run := m.running[r]; f.Silenced && run != nil && run.epoch == f.Epoch && run.disk == 0 && run.volumeDisks == nil && !m.isSilenced(r) {
				w.violationf("rule 33: %s counts as silenced on %s, but can use the network", r, m.name)
			}
		}
	}
	for i := range s.Groups {
		g := &s.Groups[i]
		if g.IsExposed() && !w.hasEscaped[g.Epoch] {
			w.violationf("rule 33: %s needs fencing, although none of its services has escaped", g.Name)
		}
		if g.Owner.Boot != m.boot || g.LapseAt != 0 || !g.VerifiedCoverage().Covered {
			continue
		}
		for _, r := range g.Held {
			at, attached := m.serviceFilters[r.ID]
			span := lease.EnforcedDeadline(r.NetworkLife+time.Second, s.Node(m.name).AddressDeadline.After)
			if r.IsService() && m.running[r.ID] != nil && (!attached || at > m.clock()+span) {
				w.violationf("rule 33: %s counts as covered on %s, but has no deadline within %v", r.ID, m.name, span)
			}
		}
	}
}

// checkNoServiceIsSilenced checks a cluster that has recovered. A filter that is left over would cut a standby off.
func (w *World) checkNoServiceIsSilenced() {
	for _, m := range w.machines {
		for r := range m.serviceFilters {
			if m.isOn() && m.isSilenced(r) {
				w.violationf("NOT ALIVE: %s is still silenced on %s", r, m.name)
			}
		}
	}
}
