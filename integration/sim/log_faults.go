package sim

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// injectRaftLogFault prevents a node from storing the Raft log while its heartbeats continue. It either blocks TCP
// to the node or stalls its disk.
func (w *World) injectRaftLogFault() {
	w.stats.LogFaults++
	m, d := w.randomMachine(), w.randomFaultDuration()
	if p := w.leader(); p != nil && p.m == m && w.chance(70) {
		m = w.randomOtherMachine(m) // The fault is hardest to detect on an idle follower.
	}
	if w.chance(60) { // An operator tries to move a group to the affected node.
		g := groupName(w.rng.IntN(w.opt.Groups))
		w.after(w.randomDuration(0, d), func() { w.submitOperatorCommand(state.Move{Group: g, To: m.name, Operator: "root"}) })
	}
	if w.chance(40) {
		w.stallDisk(m, d)
		return
	}
	w.tracef("fault: TCP to %s is blocked for %v", m.name, d)
	m.tcpBlocked = true
	w.after(d, func() { w.tracef("heal: TCP to %s", m.name); m.tcpBlocked = false })
}

// reportResponsiveness tells the core which peers have recently answered Raft messages and, on the leader,
// which followers have not answered for the dead timeout, as the driver does.
func (s *raftServer) reportResponsiveness() {
	w := s.p.m.w
	s.reportAnswers()
	var unresponsive, responsive []ids.Node
	for _, c := range s.conf {
		if at := s.lastResponse[c.Name]; s.role == leaderRole && c.Name != s.p.m.name && at > s.leaderSince && w.now-at < w.timing().Dead/2 ||
			s.role != leaderRole && s.vote.Epoch != 0 && c.Name == s.leader && w.now-s.lastContact < w.timing().Dead/2 {
			responsive = append(responsive, c.Name)
		}
		if s.role == leaderRole && c.Name != s.p.m.name && w.now-s.lastResponse[c.Name] > w.timing().Dead {
			unresponsive = append(unresponsive, c.Name)
		}
	}
	if !slices.Equal(responsive, s.responsive) {
		s.responsive = responsive
		s.p.step(core.RaftResponsive{Nodes: responsive})
	}
	if !slices.Equal(unresponsive, s.unresponsive) {
		s.unresponsive = unresponsive
		s.p.step(core.RaftUnresponsive{Nodes: unresponsive})
	}
	var uncommitted uint64
	if s.role == leaderRole && s.storage.snapIndex+uint64(len(s.storage.log)) > s.commit && !s.p.m.isDiskStalled() {
		uncommitted = s.commit + 1
	}
	if uncommitted != s.uncommitted {
		s.uncommitted = uncommitted
		s.p.step(core.RaftUncommitted{Index: uncommitted})
	}
}

// hasAnswered reports whether a server has responded to this leader in its term.
func (s *raftServer) hasAnswered(n ids.Node) bool { return s.lastResponse[n] > s.leaderSince }

// reportAnswers tells the core of a leader which servers have responded in its term, as the driver does.
func (s *raftServer) reportAnswers() {
	if s.role != leaderRole {
		return
	}
	now := core.RaftAnswered{Term: s.storage.term}
	for _, m := range s.p.m.w.machines {
		if s.hasAnswered(m.name) {
			now.Nodes = append(now.Nodes, m.name)
		}
	}
	if now.Term != s.answered.Term || !slices.Equal(now.Nodes, s.answered.Nodes) {
		s.answered = now
		s.p.step(now)
	}
}

// timeWithoutLogProgress returns how long a machine has lacked committed entries without storing any.
func (w *World) timeWithoutLogProgress(m *machine) time.Duration {
	last := m.disk.snapIndex + uint64(len(m.disk.log))
	if last >= uint64(len(w.ledger.entries)) {
		return 0
	}
	return w.now - max(w.ledger.committedAt[last], m.lastStoredAt)
}

// checkGranteeStoresLog checks that a leader does not propose a grant to a node that has stopped storing the
// log. It counts only the time during which the leader was leading and running without interruption, and so
// could have noticed.
func (w *World) checkGranteeStoresLog(p *process, cmd state.Command) {
	g, ok := cmd.(state.Grant)
	if !ok || g.To.Node == p.m.name {
		return
	}
	if p.raft.role == leaderRole && p.raft.storage.term == p.raft.answered.Term && !p.raft.hasAnswered(g.To.Node) {
		w.violationf("%s gives %s to %s, which has not answered it in this term", p.m.name, g.Group, g.To.Node)
	}
	t := w.timing()
	detectionTime := t.Dead + t.RaftHeartbeat + 4*t.Interval
	if w.net.loss > 0 {
		detectionTime += 4 * t.Interval
	}
	if d := min(w.timeWithoutLogProgress(w.machine(g.To.Node)), w.now-max(p.runningSince, p.raft.leaderSince)); d > detectionTime {
		w.violationf("%s gives %s to %s, which has stored nothing for %v", p.m.name, g.Group, g.To.Node, d)
	}
}
