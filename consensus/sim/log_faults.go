package sim

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// injectLogFault keeps the log from a node that is heard as well as ever: TCP to it is blocked, or its disk hangs.
func (w *World) injectLogFault() {
	w.stats.LogFaults++
	m, d := w.randomMachine(), w.randomFaultDuration()
	if p := w.leader(); p != nil && p.m == m && w.chance(70) {
		m = w.randomOtherMachine(m) // an idle follower is what nobody notices
	}
	if w.chance(60) { // somebody wants a group there, of all nodes
		g := groupName(w.rng.IntN(w.opt.Groups))
		w.after(w.randomDuration(0, d), func() { w.runCommand(state.Move{Group: g, To: m.name, Operator: "root"}) })
	}
	if w.chance(40) {
		w.stallDisk(m, d)
		return
	}
	w.tracef("fault: TCP to %s is blocked for %v", m.name, d)
	m.tcpBlocked = true
	w.after(d, func() { w.tracef("heal: TCP to %s", m.name); m.tcpBlocked = false })
}

// stallDisk lets every write to a disk wait.
func (w *World) stallDisk(m *machine, d time.Duration) {
	w.tracef("fault: the disk of %s hangs for %v", m.name, d)
	m.diskFaults.stallStart, m.diskFaults.stallEnd = w.now, max(m.diskFaults.stallEnd, w.now+d)
}

// reportResponsiveness tells the core of a leader who has not answered it for as long as a silent node is waited for, as the
// driver does. A node whose disk hangs answers raft's heartbeats, which this model does not send beside entries.
func (s *raftServer) reportResponsiveness() {
	w := s.p.m.w
	var unresponsive, responsive []ids.Node
	for _, c := range s.conf {
		if at := s.lastResponse[c.Name]; s.role == leaderRole && c.Name != s.p.m.name && at > s.leaderSince && w.now-at < w.timing().Dead/2 ||
			s.role != leaderRole && s.vote.Epoch != 0 && c.Name == s.leader && w.now-s.lastContact < w.timing().Dead/2 {
			responsive = append(responsive, c.Name)
		}
		if s.role != leaderRole || c.Name == s.p.m.name || w.now-s.lastResponse[c.Name] <= w.timing().Dead {
			continue
		}
		if m := w.machine(c.Name); !m.isDiskStalled() || m.proc == nil || !w.canConnect(s.p.m, m) {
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
}

// logStallTime is for how long a machine has lacked committed entries and stored none, in truth.
func (w *World) logStallTime(m *machine) time.Duration {
	last := m.disk.snapIndex + uint64(len(m.disk.log))
	if last >= uint64(len(w.ledger.entries)) {
		return 0
	}
	return w.now - max(w.ledger.committedAt[last], m.lastStoredAt)
}

// checkGranteeStoresLog judges a grant when a leader asks for it: nothing is given to a node that does not store the log. The
// leader must have been able to know: it ran all the time, and has led for as long.
func (w *World) checkGranteeStoresLog(p *process, cmd state.Command) {
	g, ok := cmd.(state.Grant)
	if !ok || g.To.Node == p.m.name {
		return
	}
	t := w.timing()
	detectionTime := t.Dead + t.RaftHeartbeat + 4*t.Interval
	if w.net.loss > 0 {
		detectionTime += 4 * t.Interval
	}
	if d := min(w.logStallTime(w.machine(g.To.Node)), w.now-max(p.runningSince, p.raft.leaderSince)); d > detectionTime {
		w.violationf("%s gives %s to %s, which has stored nothing for %v", p.m.name, g.Group, g.To.Node, d)
	}
}
