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

// Succession calls an election as soon as a majority of the voters says that it does not hear the leader. Raft by
// itself takes up to three of its heartbeat times for that, and each voter refuses the other its vote until it has
// missed the leader as well. One of them stands: all go by the same beats, so all find the same one. Should it fail,
// raft's own time runs as ever: so it does where the leader was new, since machines that are too busy for one leader
// are for the next, too. When an election begins is nothing that a proof rests on.
type Succession struct {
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

	mu   sync.Mutex
	said map[ids.Node]heartbeat.Beat
	term uint64 // the newest that this node knows, and since when
	from time.Time
	done bool // it has stood against its leader

	leader, before ids.Node // the newest that is known, and the one before
	since          time.Time
}

// reign is how many times Dead a leader must have led before it is followed sooner than by raft's own time.
const reign = 8

// see looks who leads. s.mu is held.
func (s *Succession) see() ids.Node {
	leader, term := s.Raft.Leader()
	if term != s.term {
		s.term, s.from, s.done = term, time.Now(), false
	}
	if leader != "" && leader != s.leader {
		s.leader, s.before, s.since = leader, s.leader, time.Now()
	}
	return leader
}

// Answering adds to those who answer this leader whoever has not had the time yet: it may be that heartbeats alone do
// not come from there. The leader before is none of them where raft had missed it, too.
func (s *Succession) Answering(list []ids.Node) []ids.Node {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.see() != s.Self || time.Since(s.since) >= s.Dead()/2 {
		return list
	}
	servers, _, err := s.Raft.Servers()
	if err != nil {
		return list
	}
	for _, x := range servers {
		gone := x.Name == s.before && s.Raft.Unheard() >= s.Dead()/2
		if x.Name != s.Self && !gone && !slices.Contains(list, x.Name) {
			list = append(list, x.Name)
		}
	}
	slices.Sort(list)
	return list
}

// Heard takes in a heartbeat of another node. It waits for nothing.
func (s *Succession) Heard(b heartbeat.Beat) {
	s.mu.Lock()
	if s.said == nil {
		s.said = map[ids.Node]heartbeat.Beat{}
	}
	s.said[b.From] = b
	s.see()
	s.mu.Unlock()
	if len(b.Silent) > 0 {
		s.Look()
	}
}

// Look has this node stand for election if the leader is gone and it is the one to follow. It waits for nothing.
func (s *Succession) Look() {
	s.mu.Lock()
	defer s.mu.Unlock()
	leader := s.see()
	if leader == "" || leader == s.Self || s.done || time.Since(s.from) < reign*s.Dead() {
		return
	}
	servers, _, err := s.Raft.Servers()
	if err == nil && heir(s.State(), servers, leader, s.Beat(), s.said) == s.Self {
		s.done = s.Raft.Stand(s.Dead() / 2)
	}
}

// heir is who follows a leader that a majority of the voters does not hear: of these, as far as this node hears them,
// who has the newest entry, and then who would lead best. "" where they are no majority.
func heir(s state.State, servers []raftnode.Server, leader ids.Node, own heartbeat.Beat,
	said map[ids.Node]heartbeat.Beat) ids.Node {
	if !slices.Contains(own.Silent, leader) {
		return ""
	}
	var miss []heartbeat.Beat
	voters := 0
	for _, x := range servers {
		if !x.Voter {
			continue
		}
		voters++
		b := said[x.Name]
		if x.Name == own.From {
			b = own
		}
		if slices.Contains(b.Silent, leader) && !slices.Contains(own.Silent, x.Name) && !b.Leaving {
			miss = append(miss, b)
		}
	}
	if len(miss) <= voters/2 {
		return ""
	}
	newest := slices.MaxFunc(miss, func(a, b heartbeat.Beat) int { return int(a.LastIndex) - int(b.LastIndex) }).LastIndex
	var list []ids.Node
	for _, b := range miss {
		if b.LastIndex == newest {
			list = append(list, b.From)
		}
	}
	slices.Sort(list)
	return core.RankSuccessors(s, list)[0]
}
