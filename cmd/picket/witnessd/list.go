package witnessd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
)

// missedAfter is how long a cluster may be silent. Each node looks every ten seconds.
const missedAfter = time.Minute

// State is how a cluster stands with its witness.
type State string

// The first of these that holds is a cluster's.
const (
	Damaged State = "damaged" // its file cannot be read
	Unused  State = "unused"  // no cluster has shown the token
	Missed  State = "missed"  // no node has asked for a minute
	Awaited State = "awaited" // the witness has just started, and no node has asked yet
	Alone   State = "alone"   // a node has taken the newest vote
	NoOffer State = "no-offer"
	Ready   State = "ready" // either node can take the vote
)

// NeedsAttention reports whether somebody has to look at it.
func (s State) NeedsAttention() bool { return s == Missed || s == Damaged }

// List is what depends on a witness.
type List struct {
	Clusters []Cluster `json:"clusters"`
	// Trouble is why claims cannot be written.
	Trouble string `json:"trouble,omitempty"`
}

// Cluster is one entry.
type Cluster struct {
	Name  string `json:"name"`
	ID    string `json:"id,omitempty"`
	State State  `json:"state"`
	Nodes []Node `json:"nodes"`
	// Alone is who has last taken a vote.
	Alone *Taker `json:"alone,omitempty"`
}

// Node is a key that may ask.
type Node struct {
	// Name is the beginning of the key while the node has never asked.
	Name string `json:"name"`
	Key  string `json:"key"`
	// HeardMS is how long ago it has asked; -1 where it has not since the witness was started.
	HeardMS int64 `json:"heard_ms"`
	Missed  bool  `json:"missed"`
}

// Taker is a node that has gone on alone.
type Taker struct {
	Node ids.Node  `json:"node"`
	At   time.Time `json:"at"`
	// Still says that the cluster has not withdrawn that vote.
	Still bool `json:"still"`
}

// IsHealthy reports whether the witness can write, and no cluster is missed or damaged.
func (l List) IsHealthy() bool {
	return l.Trouble == "" && !slices.ContainsFunc(l.Clusters, func(c Cluster) bool { return c.State.NeedsAttention() })
}

// List shows the clusters in the order of their names.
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

// clusterStatus needs the lock.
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
	switch newest := r.voteState(r.newestEpoch()); {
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

// ServePage shows the list as text, and at /metrics to Prometheus, until ctx ends. It changes nothing.
func (w *Witness) ServePage(ctx context.Context, ln net.Listener, render func(List) string) {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", func(out http.ResponseWriter, _ *http.Request) {
		out.Header().Set("Content-Type", "text/plain; charset=utf-8")
		out.Header().Set("Refresh", "10")
		_, _ = io.WriteString(out, render(w.List()))
	})
	mux.HandleFunc("GET /metrics", func(out http.ResponseWriter, _ *http.Request) {
		out.Header().Set("Content-Type", control.MetricsType)
		w.List().writeMetrics(out)
	})
	srv := &http.Server{Handler: mux, ReadTimeout: firstRequestTimeout, WriteTimeout: firstRequestTimeout, MaxHeaderBytes: firstRequestMaxBytes}
	defer context.AfterFunc(ctx, func() { _ = srv.Close() })()
	_ = srv.Serve(control.Limit(ln, 8))
}

// writeMetrics writes the text format of Prometheus.
func (l List) writeMetrics(out io.Writer) {
	const head = "# HELP picket_witness_%s %s\n# TYPE picket_witness_%[1]s gauge\n"
	number := map[bool]int{true: 1}
	fmt.Fprintf(out, head, "writable", "Whether the witness server can write vote claims to disk.")
	fmt.Fprintln(out, "picket_witness_writable", number[l.Trouble == ""])
	fmt.Fprintf(out, head, "cluster_state", "Always 1; the state label is the state that picket witness list shows.")
	for _, c := range l.Clusters {
		fmt.Fprintf(out, "picket_witness_cluster_state{name=%q,state=%q} 1\n", c.Name, c.State)
	}
	fmt.Fprintf(out, head, "node_missed", "Whether the node has not contacted the witness server for a minute.")
	for _, c := range l.Clusters {
		for _, n := range c.Nodes {
			fmt.Fprintf(out, "picket_witness_node_missed{name=%q,node=%q,key=%q} %d\n", c.Name, n.Name, n.Key, number[n.Missed])
		}
	}
}
