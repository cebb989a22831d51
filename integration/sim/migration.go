package sim

import (
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/state"
)

// With Options.SkippedFormat, every machine begins with an outdated program. The simulator has no code of an old release, so
// such a process runs today's core on the old state. Like the real one, it exits on an entry or a snapshot that it cannot read.

// installCurrentProgram replaces the program on disk. A process that is running stays outdated.
func (m *machine) installCurrentProgram() {
	if m.hasOutdatedProgram {
		m.w.tracef("operator: %s gets the current program", m.name)
		m.hasOutdatedProgram = false
	}
}

// skipReleaseOn installs the current program on m and restarts its daemon, because a reload would be refused.
func (w *World) skipReleaseOn(m *machine) {
	m.installCurrentProgram()
	if p := m.proc; p != nil && p.isOutdated {
		p.stopViaServiceManager()
		m.afterInBoot(startRetryDelay, m.startDaemon)
	}
}

// adopt makes st the server's state, and passes the event that has led to it to the core, as cluster.StateMachine does.
func (s *raftServer) adopt(st state.State, event core.Event) {
	wasHidden := s.st.NeedsMigration()
	switch {
	case s.p.isOutdated && st.FormatEnabled(state.OldestWorkingFormat):
		s.p.m.w.tracef("%s exits: it cannot read the log", s.p.m.name)
		s.p.m.killDaemon()
		s.p.m.afterInBoot(startRetryDelay, s.p.m.startDaemon)
		return
	case s.p.isOutdated:
	case st.NeedsMigration():
		s.st = st
		return
	case wasHidden:
		event = core.Restored{State: st}
	}
	s.st = st
	s.p.step(event)
}

// migrateThen calls done once the log needs no migration or this server no longer leads in the given term, as
// cluster.Migration.Barrier does.
func (s *raftServer) migrateThen(term uint64, done func(ok bool)) {
	switch {
	case s.p.isOutdated || !s.st.NeedsMigration():
		done(true)
		return
	case s.role != leaderRole || s.storage.term != term:
		done(false)
		return
	}
	w, poll := s.p.m.w, s.pollVersions()
	s.p.after(w.randomLatency(), func() { // An older daemon may start in the meantime.
		retry := func() { s.p.after(w.timing().Retry, func() { s.migrateThen(term, done) }) }
		if poll.AllowsMigration() && s.storage.term == term {
			w.tracef("%s proposes the migration", s.p.m.name)
			s.propose(state.Migrate{To: state.Format}, func(bool, bool) { retry() })
			w.fireEventCallback("migration proposed")
			return
		}
		if older := poll.OlderVoters(); len(older) > 0 {
			s.transferLeadership(older[w.rng.IntN(len(older))])
		}
		retry()
	})
}

func (s *raftServer) pollVersions() state.MigrationPoll {
	poll := state.MigrationPoll{Voters: voters(s.conf), HoldsWitnessVote: s.holdsWitnessVote()}
	for _, server := range s.conf {
		switch m := s.p.m.w.machine(server.Name); {
		case m != s.p.m && (m.proc == nil || m.proc.paused || m.frozen || !s.p.m.w.canConnect(s.p.m, m)):
		case m.proc.isOutdated:
			poll.Older = append(poll.Older, m.name)
		default:
			poll.Current = append(poll.Current, m.name)
		}
	}
	return poll
}
