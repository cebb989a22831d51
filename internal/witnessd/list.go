package witnessd

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// missedAfter is how long a node can go without a request before it counts as missed. Each node polls the
// server every ten seconds.
const missedAfter = time.Minute

// State is the status of a cluster as seen by its witness server.
type State string

// A cluster is in the first of these states that applies to it.
const (
	Damaged State = "damaged" // its file cannot be read
	Unused  State = "unused"  // no cluster has presented the token
	Missed  State = "missed"  // no node has sent a request for a minute
	Awaited State = "awaited" // the server has just started, and no node has sent a request yet
	Alone   State = "alone"   // a node has claimed the newest vote to continue without its peer
	// NoOffer means that the cluster currently offers no vote.
	NoOffer State = "no-offer"
	Ready   State = "ready" // either node can claim the vote
)

// NeedsAttention reports whether an administrator should investigate a cluster in this state.
func (s State) NeedsAttention() bool { return s == Missed || s == Damaged }

// List is the status of a witness server and of the clusters that depend on it.
type List struct {
	Clusters []Cluster `json:"clusters"`
	// Trouble is the reason why the server cannot write claims, or is empty if it can.
	Trouble string `json:"trouble,omitempty"`
}

// Cluster is the status of one cluster in a List.
type Cluster struct {
	Name  string `json:"name"`
	ID    string `json:"id,omitempty"`
	State State  `json:"state"`
	Nodes []Node `json:"nodes"`
	// Alone describes the last node that claimed a vote, or is nil if no node has.
	Alone *Taker `json:"alone,omitempty"`
}

// Node is the status of one node, identified by the key with which it may send requests.
type Node struct {
	// Name is the node's name. Until the node's first request, it is derived from the beginning of Key.
	Name string `json:"name"`
	Key  string `json:"key"`
	// HeardMS is the time since the node's last request in milliseconds, or -1 if it has sent none since the
	// server started.
	HeardMS int64 `json:"heard_ms"`
	// Missed is true if the node has sent no request for a minute of the server's uptime.
	Missed bool `json:"missed"`
}

// Taker describes a node that claimed a vote to continue without its peer.
type Taker struct {
	Node ids.Node  `json:"node"`
	At   time.Time `json:"at"`
	// Still is true if the cluster has not yet withdrawn that vote.
	Still bool `json:"still"`
}

// IsHealthy reports whether the server can write and no cluster is missed or damaged.
func (l List) IsHealthy() bool {
	return l.Trouble == "" && !slices.ContainsFunc(l.Clusters, func(c Cluster) bool { return c.State.NeedsAttention() })
}

// List returns the status of the server and of all clusters, sorted by name.
func (w *Witness) List() List {
	l, writeErr := List{Clusters: []Cluster{}}, w.dir.checkWritable()
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(w.clusters)) {
		l.Clusters = append(l.Clusters, w.clusterStatus(name, w.clusters[name]))
		writeErr = cmp.Or(writeErr, w.clusters[name].writeErr)
	}
	if writeErr != nil {
		l.Trouble = wrapWriteError(writeErr).Error()
	}
	return l
}

// clusterStatus returns the status of one cluster. The caller must hold w.mu.
func (w *Witness) clusterStatus(name string, c *clusterEntry) Cluster {
	r, now := c.record, w.now()
	out := Cluster{Name: name, ID: r.Cluster, Nodes: []Node{}}
	missed, anyContact := true, false
	for key, node := range r.Nodes {
		n := Node{Name: cmp.Or(string(node), fmt.Sprintf("key-%.8s", key)), Key: key, HeardMS: -1}
		last := w.startedAt
		if at, ok := c.lastContact[key]; ok {
			last, n.HeardMS, anyContact = at, now.Sub(at).Milliseconds(), true
		}
		n.Missed = now.Sub(last) > missedAfter
		missed = missed && n.Missed
		out.Nodes = append(out.Nodes, n)
	}
	slices.SortFunc(out.Nodes, func(a, b Node) int { return cmp.Compare(a.Name, b.Name) })
	if r.Last.By != "" {
		out.Alone = &Taker{Node: r.Last.By, At: r.Last.At, Still: r.voteState(r.Last.Epoch).Offered}
	}
	switch newest := r.currentVote(); {
	case c.readErr != nil:
		out.State = Damaged
	case r.Cluster == "":
		out.State = Unused
	case missed:
		out.State = Missed
	case !anyContact:
		out.State = Awaited
	case newest.IsFree():
		out.State = Ready
	case newest.Offered:
		out.State = Alone
	default:
		out.State = NoOffer
	}
	return out
}
