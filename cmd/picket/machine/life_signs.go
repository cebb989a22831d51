package machine

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/state"
)

const (
	// lifeSignProbeTimeout bounds the search of one node, lifeSignSearchTimeout that of all together.
	lifeSignProbeTimeout  = time.Second
	lifeSignSearchTimeout = 2 * time.Second
	// maxLifeSigns bounds how many signs are named.
	maxLifeSigns = 4
)

// rpcLifeSigns asks for the result of localLifeSigns, rpcKernelResponses for that of outlived. The body is a node's name.
const (
	rpcLifeSigns       = "signs"
	rpcKernelResponses = "outlived"
)

// kernelResponseWindow is how long a kernel that has answered may still be running. Whoever cuts its power meanwhile
// has to say so.
const kernelResponseWindow = time.Minute

// LifeSigns looks for signs of life of a node that an operator calls dead.
type LifeSigns struct {
	cluster.Cluster
	View   func(context.Context) (core.View, error)
	Timing func(state.State) state.Timing
	// Answers tries a TCP connection on each link.
	Answers func(ctx context.Context, peer ids.Node) ([]mesh.ProbeResult, error)
	// LastAnswer is how long ago the kernel of a node last answered such a connection; below zero for never.
	LastAnswer func(ids.Node) time.Duration
}

// Register registers the answers to other nodes.
func (ls *LifeSigns) Register(t cluster.CallMux) {
	t.Handle(rpcLifeSigns, func(ctx context.Context, c cluster.Call) ([]byte, error) {
		return json.Marshal(ls.localLifeSigns(ctx, ids.Node(c.Body)))
	})
	t.Handle(rpcKernelResponses, func(ctx context.Context, c cluster.Call) ([]byte, error) {
		return json.Marshal(ls.localKernelResponses(ctx, ids.Node(c.Body)))
	})
}

// localLifeSigns looks for signs of life from this node: recent heartbeats on each link, and a TCP connection on
// each, tried now. A kernel that refuses the connection is alive too: its daemon may hang, and the services run
// on. Each sign is one phrase.
//
// Facts.Refused must not be used here. It is remembered until the node is heard again, so a machine that lost
// its power after its daemon had died could never be confirmed.
func (ls *LifeSigns) localLifeSigns(ctx context.Context, name ids.Node) []string {
	if name == ls.Self() {
		return []string{"it is the node that is handling this command"}
	}
	v, err := ls.View(ctx)
	if err != nil {
		return []string{"the cluster state on " + string(ls.Self()) + " could not be read"}
	}
	out := []string{}
	for _, f := range v.Facts.Nodes { // known to the leader, from the heartbeats of the others
		if f.Name == name && f.Others {
			out = append(out, "its heartbeats reach a peer")
		}
	}
	maxAge := 3 * ls.Timing(v.State).Dead
	for _, l := range v.Links {
		if l.Peer == name && l.Age >= 0 && l.Age < maxAge {
			out = append(out, fmt.Sprintf("it reached %s on %s %s ago", ls.Self(), l.Interface, l.Age.Round(time.Millisecond)))
		}
	}
	pctx, cancel := context.WithTimeout(ctx, lifeSignProbeTimeout)
	defer cancel()
	answers, _ := ls.Answers(pctx, name) // an error means that there is no way to it, and no answer
	for _, a := range answers {
		switch {
		case a.Connected:
			out = append(out, fmt.Sprintf("it accepts connections from %s on %s", ls.Self(), a.Link))
		case a.Refused:
			out = append(out, fmt.Sprintf("its kernel responds to %s on %s", ls.Self(), a.Link))
		}
	}
	return out
}

// localKernelResponses says when the kernel of a node last answered this one, if that was within kernelResponseWindow and after
// its daemon had fallen silent. Then nobody stops what runs there, so a cut cable must not pass for a cut power
// cord. A daemon that was heard to the end gives up what it owns by itself.
func (ls *LifeSigns) localKernelResponses(ctx context.Context, name ids.Node) []string {
	v, err := ls.View(ctx)
	if err != nil || name == ls.Self() {
		return nil
	}
	heartbeatAge := time.Duration(-1)
	for _, l := range v.Links {
		if l.Peer == name && l.Age >= 0 && (heartbeatAge < 0 || l.Age < heartbeatAge) {
			heartbeatAge = l.Age
		}
	}
	age := ls.LastAnswer(name)
	if age < 0 || age > kernelResponseWindow || heartbeatAge >= 0 && heartbeatAge < age+ls.Timing(v.State).Dead {
		return nil
	}
	return []string{fmt.Sprintf("it responded to %s %s ago", ls.Self(), age.Round(time.Second))}
}

// FindLifeSigns asks all nodes for signs of life of a node, and returns what they found, or "".
func (ls *LifeSigns) FindLifeSigns(ctx context.Context, name ids.Node) string {
	return ls.searchAllNodes(ctx, rpcLifeSigns, name, ls.localLifeSigns)
}

// FindKernelResponses asks all nodes whether the kernel of a node recently answered without its daemon, and returns when,
// or "".
func (ls *LifeSigns) FindKernelResponses(ctx context.Context, name ids.Node) string {
	return ls.searchAllNodes(ctx, rpcKernelResponses, name, ls.localKernelResponses)
}

// searchAllNodes runs a search on every node that can be reached. A node that does not answer is not waited for: an
// operator's word is needed most when much is broken.
func (ls *LifeSigns) searchAllNodes(ctx context.Context, method string, name ids.Node, searchLocal func(context.Context, ids.Node) []string) string {
	ctx, cancel := context.WithTimeout(ctx, lifeSignSearchTimeout)
	defer cancel()
	var all []string
	var wg sync.WaitGroup
	wg.Go(func() { all = searchLocal(ctx, name) })
	answers := cluster.CallAll(ctx, cluster.OtherNodes(ls.State(), ls.Self(), name), ls.CallIdempotent, method, []byte(name))
	wg.Wait()
	for _, a := range answers {
		var found []string
		if a.Err == nil && json.Unmarshal(a.Body, &found) == nil { // an unreadable answer counts as none
			all = append(all, found...)
		}
	}
	if more := len(all) - maxLifeSigns; more > 0 {
		all = append(all[:maxLifeSigns], fmt.Sprintf("%d more", more))
	}
	return strings.Join(all, "; ")
}
