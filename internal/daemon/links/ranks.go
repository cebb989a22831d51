package links

import (
	"sync"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/heartbeat"
)

// LinkRanks holds a rank for each link, based on its heartbeats. It is safe for concurrent use.
type LinkRanks struct {
	mu    sync.Mutex
	ranks map[heartbeat.Path]mesh.Rank
}

// NewLinkRanks returns a LinkRanks in which every link has an unknown rank.
func NewLinkRanks() *LinkRanks { return &LinkRanks{ranks: map[heartbeat.Path]mesh.Rank{}} }

func (r *LinkRanks) set(p heartbeat.Path, v mesh.Rank) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ranks[p] = v
}

// Rank returns the rank of a link to a peer. The mesh dials the best-ranked link first.
func (r *LinkRanks) Rank(peer ids.Node, link string) mesh.Rank {
	r.mu.Lock()
	defer r.mu.Unlock()
	if v, ok := r.ranks[heartbeat.Path{Peer: peer, Interface: link}]; ok {
		return v
	}
	return mesh.RankUnknown
}
