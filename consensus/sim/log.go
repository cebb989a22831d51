package sim

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// logFault keeps the log from a node that is heard as well as ever: TCP to it is blocked, or its disk hangs.
func (w *World) logFault() {
	w.stats.LogFaults++
	m, d := w.any(), w.long()
	if p := w.leader(); p != nil && p.m == m && w.chance(70) {
		m = w.other(m) // an idle follower is what nobody notices
	}
	if w.chance(60) { // somebody wants a group there, of all nodes
		g := groupName(w.rng.IntN(w.opt.Groups))
		w.after(w.between(0, d), func() { w.operate(state.Move{Group: g, To: m.name, Operator: "root"}) })
	}
	if w.chance(40) {
		w.hang(m, d)
		return
	}
	w.say("fault: TCP to %s is blocked for %v", m.name, d)
	m.noTCP = true
	w.after(d, func() { w.say("heal: TCP to %s", m.name); m.noTCP = false })
}

// hang lets every write to a disk wait.
func (w *World) hang(m *machine, d time.Duration) {
	w.say("fault: the disk of %s hangs for %v", m.name, d)
	m.platter.began, m.platter.end = w.now, max(m.platter.end, w.now+d)
}

// tellMute tells the core of a leader who has not answered it for as long as a silent node is waited for, as the
// driver does. A node whose disk hangs answers raft's heartbeats, which this model does not send beside entries.
func (s *server) tellMute() {
	w := s.p.m.w
	var mute, answering []ids.Node
	for _, c := range s.conf {
		if at := s.heard[c.Name]; s.role == leading && c.Name != s.p.m.name && at > s.led && w.now-at < w.timing().Dead/2 ||
			s.role != leading && s.vote.Epoch != 0 && c.Name == s.leader && w.now-s.contact < w.timing().Dead/2 {
			answering = append(answering, c.Name)
		}
		if s.role != leading || c.Name == s.p.m.name || w.now-s.heard[c.Name] <= w.timing().Dead {
			continue
		}
		if m := w.machine(c.Name); !m.stalled() || m.proc == nil || !w.stream(s.p.m, m) {
			mute = append(mute, c.Name)
		}
	}
	if !slices.Equal(answering, s.answering) {
		s.answering = answering
		s.p.step(core.RaftResponsive{Nodes: answering})
	}
	if !slices.Equal(mute, s.mute) {
		s.mute = mute
		s.p.step(core.RaftUnresponsive{Nodes: mute})
	}
}

// stands is for how long a machine has lacked committed entries and stored none, in truth.
func (w *World) stands(m *machine) time.Duration {
	last := m.disk.snapIndex + uint64(len(m.disk.log))
	if last >= uint64(len(w.ledger.entries)) {
		return 0
	}
	return w.now - max(w.ledger.at[last], m.stored)
}

// checkGiven judges a grant when a leader asks for it: nothing is given to a node that does not store the log. The
// leader must have been able to know: it ran all the time, and has led for as long.
func (w *World) checkGiven(p *process, cmd state.Command) {
	g, ok := cmd.(state.Grant)
	if !ok || g.To.Node == p.m.name {
		return
	}
	t := w.timing()
	knows := t.Dead + t.RaftHeartbeat + 4*t.Interval
	if w.net.loss > 0 {
		knows += 4 * t.Interval
	}
	if d := min(w.stands(w.machine(g.To.Node)), w.now-max(p.woke, p.raft.led)); d > knows {
		w.violation("%s gives %s to %s, which has stored nothing for %v", p.m.name, g.Group, g.To.Node, d)
	}
}
