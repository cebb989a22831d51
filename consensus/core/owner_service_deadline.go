package core

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/lease"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// SetServiceDeadline makes the kernel drop the network traffic of a service from the time At on this node's clock. That includes the
// processes of a later start. If Lift is set, the service has stopped instead, and whatever takes its place has no deadline. The
// caller must complete the action before the next one.
type SetServiceDeadline struct {
	Resource ids.Resource
	At       time.Duration
	Lift     bool
}

func (SetServiceDeadline) action() {}

// serviceDeadlines applies the deadline of the addresses to the services that have one, and reports which groups it covers
// (rule 33).
type serviceDeadlines struct {
	*shared
	deadline *addressDeadline
	byID     map[ids.Resource]*guardedService
	reports  *reportQueue
	inputs   deadlineInputs // of the latest step
	hasLease bool
}

// guardedService is a service from the beginning of its start until its stop is verified.
type guardedService struct {
	group    *localGroup // nil if the record does not say for which group an earlier process has set the deadline
	lifetime time.Duration
	at       time.Duration // the deadline that this process has written, or 0
	startSeq uint64        // the latest start; the results of earlier requests concern other processes
	coverage resources.Coverage
}

func newServiceDeadlines(sh *shared, d *addressDeadline, r *reportQueue, inherited []*localGroup) *serviceDeadlines {
	s := &serviceDeadlines{shared: sh, deadline: d, reports: r, byID: map[ids.Resource]*guardedService{}}
	for _, id := range s.opt.InheritedServiceDeadlines {
		s.byID[id] = &guardedService{}
	}
	for _, l := range inherited {
		for _, r := range slices.Concat(l.dropped, l.held) {
			if r.HasServiceDeadline() {
				s.byID[r.ID] = &guardedService{group: l, lifetime: r.NetworkLife}
			}
		}
	}
	return s
}

// step moves the deadlines after a lease grant or a change of the enforced deadline. It must follow addressDeadline.step, whose
// parameters it has, and precede the sending of reports, one of which may declare that change.
func (s *serviceDeadlines) step(leaseStart time.Duration, hasLease bool) {
	in := deadlineInputs{gen: s.inc.Gen, leaseStart: leaseStart, enforced: s.deadline.inEffect()}
	if in == s.inputs {
		return
	}
	s.inputs, s.hasLease = in, hasLease
	for _, id := range slices.Sorted(maps.Keys(s.byID)) {
		if x := s.byID[id]; s.mayMove(x) {
			s.write(id, x, s.permittedUntil(x))
		}
	}
}

func (s *serviceDeadlines) mayMove(x *guardedService) bool {
	return x.group != nil && s.hasLease && s.deadline.mayMoveDeadline(x.group)
}

// hasMovableDeadline reports whether a service has a deadline that the next lease grant will move.
func (s *serviceDeadlines) hasMovableDeadline() bool {
	for _, x := range s.byID {
		if x.group != nil && s.deadline.mayMoveDeadline(x.group) {
			return true
		}
	}
	return false
}

func (s *serviceDeadlines) permittedUntil(x *guardedService) time.Duration {
	return s.inputs.leaseStart + lease.SilenceAfter(x.lifetime, s.inputs.enforced)
}

func (s *serviceDeadlines) write(id ids.Resource, x *guardedService, at time.Duration) {
	x.at = at
	s.emit(SetServiceDeadline{Resource: id, At: at})
}

func (s *serviceDeadlines) lift(id ids.Resource) {
	delete(s.byID, id)
	s.emit(SetServiceDeadline{Resource: id, Lift: true})
}

// beforeRun must be called before each Run action. It gives a service its deadline before the service is started.
func (s *serviceDeadlines) beforeRun(l *localGroup, r *state.ResourceConfig, req *resources.Request) {
	switch {
	case req.Op == resources.OpStop && s.byID[r.ID] != nil:
		req.Right = resources.RightOwner // picket has started this service, and a lesser stop could succeed without stopping it.
	case req.Op != resources.OpStart:
	case r.HasServiceDeadline():
		x, at := &guardedService{group: l, lifetime: r.NetworkLife, startSeq: req.Seq}, s.now
		if s.mayMove(x) {
			at = s.permittedUntil(x)
		}
		s.byID[r.ID] = x
		s.write(r.ID, x, at)
	case s.byID[r.ID] != nil:
		s.lift(r.ID)
	}
}

// afterRun lifts the deadline of a service whose stop has succeeded, and notes the coverage that another operation has found.
func (s *serviceDeadlines) afterRun(l *localGroup, res *resources.Result) {
	switch x := s.byID[res.Resource]; {
	case x == nil || x.group != nil && x.group != l || res.Seq < x.startSeq:
	case res.Op == resources.OpStop && res.Err == "":
		s.lift(res.Resource)
	case res.Coverage.Checked:
		x.coverage = res.Coverage
	}
}

// reportCoverage brings the log's record up to date for a group whose resources are all running.
func (s *serviceDeadlines) reportCoverage(l *localGroup, g *state.Group) {
	if len(s.byID) == 0 || !g.AcceptsCoverage() || l.heldAt != g.HeldAt {
		return
	}
	report := state.ServicesCovered{Group: l.name, Inc: s.inc, Epoch: l.epoch, Applied: s.st.Index}
	var gaps []string
	for i := range l.held {
		switch r, x := &l.held[i], s.byID[l.held[i].ID]; {
		case !r.HasServiceDeadline():
		case x == nil || !x.coverage.Checked:
			return
		case x.coverage.Gap != "":
			gaps = append(gaps, string(r.ID)+": "+x.coverage.Gap)
			report.Exposed = report.Exposed || s.st.Has(state.RuleUncoveredNeedsFencing) && state.NeedsCoverage(l.held, r)
		}
	}
	report.Gap, l.wasExposed = strings.Join(gaps, "; "), l.wasExposed || report.Exposed
	if report.Changes(g) {
		s.reports.enqueue("coverage/"+string(l.name), report)
	}
}

// adoptServicesWithGainedDeadlines makes the runner take over the running services that only gain a deadline in the list now, as it does
// after a restart of the daemon. That attaches their filters. It returns false, and does nothing, while one of them is busy.
func adoptServicesWithGainedDeadlines(l *localGroup, now []state.ResourceConfig) bool {
	revisions := map[ids.Resource]uint64{}
	for i, r := range state.WithGainedDeadlines(l.held, now) {
		if r.NetworkLife != l.held[i].NetworkLife {
			revisions[r.ID] = paramsHash(r)
		}
	}
	return l.runner.AdoptAgain(revisions)
}

// silencedFor returns how long a service of the group has been past its deadline, or 0.
func (s *serviceDeadlines) silencedFor(l *localGroup) (age time.Duration) {
	for i := 0; i < len(l.held) && len(s.byID) > 0; i++ {
		if x := s.byID[l.held[i].ID]; x != nil && x.at != 0 {
			age = max(age, s.now-x.at)
		}
	}
	return age
}
