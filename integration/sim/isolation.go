package sim

import (
	"slices"

	"github.com/picket-ha/picket/consensus/core"
)

// isSilenced reports whether the daemon has cut the primary off from its clients.
func (p *primary) isSilenced() bool {
	return p.m.w.opt.Silences && p.m.proc != nil && slices.Contains(p.m.proc.silenced, core.Primary{Group: dataGroup, Resource: dataResource})
}

// checkIsolation checks a primary that answers its clients. If no packet reaches its machine from any other, and its daemon runs, it
// may do so only until the failure has been detected.
func (p *primary) checkIsolation() {
	w, m := p.m.w, p.m
	if !w.opt.Silences || p.byHand || m.proc == nil || m.proc.paused || m.mayHaveWitnessVote() {
		return
	}
	s, g := &m.proc.raft.st, m.proc.raft.st.Group(dataGroup)
	isReached := slices.ContainsFunc(w.machines, func(o *machine) bool { return o != m && (w.canSend(o, m, 0) || w.canSend(o, m, 1)) })
	if isReached || g == nil || s.IsUnmanaged(g) {
		return
	}
	if w.now-p.isolated.at > writeInterval {
		p.isolated.since = w.now
	}
	p.isolated.at = w.now
	t := w.timing()
	if lasted := w.now - max(p.isolated.since, m.proc.runningSince); lasted > max(t.Dead, t.Renew+t.Retry)+t.Interval {
		w.violationf("rule 34: the primary on %s answers its clients after %v of isolation", m.name, lasted)
	}
}

// mayHaveWitnessVote reports whether m is one of a pair, and can reach a witness store or has its claim in one.
func (m *machine) mayHaveWitnessVote() bool {
	for _, store := range m.w.stores {
		for _, claim := range store.claims {
			if claim.By == m.name {
				return true
			}
		}
	}
	return m.w.opt.Pair != "" && m.nics[0] == nic{loss: m.nics[0].loss}
}
