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

// EarlyElection starts an election as soon as a majority of the voters report in their heartbeats that they no
// longer hear the leader. On its own, Raft takes up to three of its heartbeat timeouts, because each voter
// withholds its vote until it has missed the leader too.
//
// Only one node campaigns: all nodes evaluate the same heartbeats, so they choose the same successor. If its
// campaign fails, or the leader is lost in a way that heartbeats do not show, raftnode's poll of the voters starts
// the election instead. Raft.Stand limits the rate of both.
//
// No safety guarantee depends on when an election begins.
type EarlyElection struct {
	Self ids.Node
	Raft interface {
		Leader() (ids.Node, uint64)
		Servers() ([]raftnode.Server, uint64, error)
		Stand(unheard time.Duration) bool
		Unheard() time.Duration
	}
	State func() state.State
	// Beat returns the current content of this node's heartbeats.
	Beat func() heartbeat.Beat
	// Dead returns the current Timing.Dead.
	Dead func() time.Duration

	mu         sync.Mutex
	beats      map[ids.Node]heartbeat.Beat
	term       uint64 // the latest known term
	campaigned bool   // whether this node has campaigned against the leader of term

	leader, previousLeader ids.Node // the last two known leaders
	leaderSince            time.Time
}

// refreshTermAndLeader updates the recorded term and leader from Raft, and returns the current leader. The caller must
// hold s.mu.
func (s *EarlyElection) refreshTermAndLeader() ids.Node {
	leader, term := s.Raft.Leader()
	if term != s.term {
		s.term, s.campaigned = term, false
	}
	if leader != "" && leader != s.leader {
		s.leader, s.previousLeader, s.leaderSince = leader, s.leader, time.Now()
	}
	return leader
}

// AddPresumedResponsive extends list, the peers that have responded to this leader, with those that have not
// had time to respond, because this node became the leader less than half of Dead ago. Such a peer may be alive
// even if its heartbeats are not arriving. The previous leader is not added if Raft had also lost contact with
// it.
func (s *EarlyElection) AddPresumedResponsive(list []ids.Node) []ids.Node {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.refreshTermAndLeader() != s.Self || time.Since(s.leaderSince) >= s.Dead()/2 {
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

// ObserveHeartbeat records another node's heartbeat, and calls MaybeCampaign if that node reports unreachable
// peers. It does not block.
func (s *EarlyElection) ObserveHeartbeat(b heartbeat.Beat) {
	s.mu.Lock()
	if s.beats == nil {
		s.beats = map[ids.Node]heartbeat.Beat{}
	}
	s.beats[b.From] = b
	s.refreshTermAndLeader()
	s.mu.Unlock()
	if len(b.Silent) > 0 {
		s.MaybeCampaign()
	}
}

// MaybeCampaign starts an election if the leader has failed and this node is its chosen successor. It does not
// block.
func (s *EarlyElection) MaybeCampaign() {
	s.mu.Lock()
	defer s.mu.Unlock()
	leader := s.refreshTermAndLeader()
	if leader == "" || leader == s.Self || s.campaigned {
		return
	}
	servers, _, err := s.Raft.Servers()
	if err == nil && chooseSuccessor(s.State(), servers, leader, s.Beat(), s.beats) == s.Self {
		s.campaigned = s.Raft.Stand(s.Dead() / 2)
	}
}

// chooseSuccessor returns the node that should replace a leader that a majority of the voters no longer hear,
// or "" if there is no such majority. Only voters that this node hears and that are not leaving count. Among
// them, it chooses from those with the longest log by core.RankSuccessors.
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
