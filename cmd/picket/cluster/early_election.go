package cluster

import (
	"slices"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
)

// EarlyElection calls an election as soon as a majority of the voters says that it does not hear the leader. Raft by
// itself takes up to three of its heartbeat times for that, and each voter refuses the other its vote until it has
// missed the leader as well. One of them stands: all go by the same beats, so all find the same one. Should it fail,
// raft's own time runs as ever: so it does where the leader was new, since machines that are too busy for one leader
// are for the next, too. When an election begins is nothing that a proof rests on.
type EarlyElection struct {
	Self ids.Node
	Raft interface {
		Leader() (ids.Node, uint64)
		Servers() ([]raftnode.Server, uint64, error)
		Stand(unheard time.Duration) bool
		Unheard() time.Duration
	}
	State func() state.State
	// Beat is what this node's heartbeats say now.
	Beat func() heartbeat.Beat
	// Dead is Timing.Dead.
	Dead func() time.Duration

	mu         sync.Mutex
	beats      map[ids.Node]heartbeat.Beat
	term       uint64 // the newest that this node knows, and since when
	termSince  time.Time
	campaigned bool // it has stood against its leader

	leader, previousLeader ids.Node // the newest that is known, and the one before
	leaderSince            time.Time
}

// minTenureFactor is how many times Dead a leader must have led before it is followed sooner than by raft's own time.
const minTenureFactor = 8

// refreshLeader looks who leads. s.mu is held.
func (s *EarlyElection) refreshLeader() ids.Node {
	leader, term := s.Raft.Leader()
	if term != s.term {
		s.term, s.termSince, s.campaigned = term, time.Now(), false
	}
	if leader != "" && leader != s.leader {
		s.leader, s.previousLeader, s.leaderSince = leader, s.leader, time.Now()
	}
	return leader
}

// AddPresumedResponsive adds to those who answer this leader whoever has not had the time yet: it may be that heartbeats alone do
// not come from there. The leader before is none of them where raft had missed it, too.
func (s *EarlyElection) AddPresumedResponsive(list []ids.Node) []ids.Node {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.refreshLeader() != s.Self || time.Since(s.leaderSince) >= s.Dead()/2 {
		return list
	}
	servers, _, err := s.Raft.Servers()
	if err != nil {
		return list
	}
	for _, x := range servers {
		failed := x.Name == s.previousLeader && s.Raft.Unheard() >= s.Dead()/2
		if x.Name != s.Self && !failed && !slices.Contains(list, x.Name) {
			list = append(list, x.Name)
		}
	}
	slices.Sort(list)
	return list
}

// ObserveHeartbeat takes in a heartbeat of another node. It waits for nothing.
func (s *EarlyElection) ObserveHeartbeat(b heartbeat.Beat) {
	s.mu.Lock()
	if s.beats == nil {
		s.beats = map[ids.Node]heartbeat.Beat{}
	}
	s.beats[b.From] = b
	s.refreshLeader()
	s.mu.Unlock()
	if len(b.Silent) > 0 {
		s.MaybeCampaign()
	}
}

// MaybeCampaign has this node stand for election if the leader is gone and it is the one to follow. It waits for nothing.
func (s *EarlyElection) MaybeCampaign() {
	s.mu.Lock()
	defer s.mu.Unlock()
	leader := s.refreshLeader()
	if leader == "" || leader == s.Self || s.campaigned || time.Since(s.termSince) < minTenureFactor*s.Dead() {
		return
	}
	servers, _, err := s.Raft.Servers()
	if err == nil && chooseSuccessor(s.State(), servers, leader, s.Beat(), s.beats) == s.Self {
		s.campaigned = s.Raft.Stand(s.Dead() / 2)
	}
}

// chooseSuccessor is who follows a leader that a majority of the voters does not hear: of these, as far as this node hears them,
// who has the newest entry, and then who would lead best. "" where they are no majority.
func chooseSuccessor(s state.State, servers []raftnode.Server, leader ids.Node, own heartbeat.Beat,
	beats map[ids.Node]heartbeat.Beat) ids.Node {
	if !slices.Contains(own.Silent, leader) {
		return ""
	}
	var lostLeader []heartbeat.Beat
	voters := 0
	for _, x := range servers {
		if !x.Voter {
			continue
		}
		voters++
		b := beats[x.Name]
		if x.Name == own.From {
			b = own
		}
		if slices.Contains(b.Silent, leader) && !slices.Contains(own.Silent, x.Name) && !b.Leaving {
			lostLeader = append(lostLeader, b)
		}
	}
	if len(lostLeader) <= voters/2 {
		return ""
	}
	newest := slices.MaxFunc(lostLeader, func(a, b heartbeat.Beat) int { return int(a.LastIndex) - int(b.LastIndex) }).LastIndex
	var list []ids.Node
	for _, b := range lostLeader {
		if b.LastIndex == newest {
			list = append(list, b.From)
		}
	}
	slices.Sort(list)
	return core.RankSuccessors(s, list)[0]
}
