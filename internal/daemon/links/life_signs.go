package links

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

const (
	// lifeSignProbeTimeout limits the TCP probes of one node, and lifeSignSearchTimeout limits the search
	// across all nodes.
	lifeSignProbeTimeout  = time.Second
	lifeSignSearchTimeout = 2 * time.Second
	// maxLifeSigns is the maximum number of signs of life that a result lists individually.
	maxLifeSigns = 4
)

// rpcLifeSigns requests the result of localLifeSigns from another node, and rpcKernelResponses requests the
// result of localKernelResponses. The request body is the name of the node in question.
const (
	rpcLifeSigns       = "signs"
	rpcKernelResponses = "outlived"
)

// kernelResponseWindow is how long after its last response a kernel is assumed to be possibly still running. An
// operator who has powered the machine off within that time must say so explicitly.
const kernelResponseWindow = time.Minute

// LifeSigns searches for evidence that a node is still running when an operator wants to confirm that it is
// down.
type LifeSigns struct {
	cluster.Cluster
	View   func(context.Context) (core.View, error)
	Timing func(state.State) state.Timing
	// Answers attempts a TCP connection to a peer on each link.
	Answers func(ctx context.Context, peer ids.Node) ([]mesh.ProbeResult, error)
	// LastAnswer returns the time since a node's kernel last responded to such a connection attempt, or a
	// negative value if it never has.
	LastAnswer func(ids.Node) time.Duration
}

// Register installs the handlers through which other nodes request this node's findings.
func (ls *LifeSigns) Register(t cluster.CallMux) {
	t.Handle(rpcLifeSigns, func(ctx context.Context, c cluster.Call) ([]byte, error) {
		return json.Marshal(ls.localLifeSigns(ctx, ids.Node(c.Body)))
	})
	t.Handle(rpcKernelResponses, func(ctx context.Context, c cluster.Call) ([]byte, error) {
		return json.Marshal(ls.localKernelResponses(ctx, ids.Node(c.Body)))
	})
}

// localLifeSigns returns one phrase for each sign of life that this node sees of the named node. It considers
// recent heartbeats on each link, and attempts a new TCP connection on each link. A refused connection also
// shows that the kernel is alive: the daemon may have failed while the services keep running.
//
// plan.NodeFact.Refused must not be used here. It stays set until the node sends heartbeats again, so a machine
// that lost power after its daemon had died could never be confirmed as down.
func (ls *LifeSigns) localLifeSigns(ctx context.Context, name ids.Node) []string {
	if name == ls.Self() {
		return []string{"it is the node that is handling this command"}
	}
	v, err := ls.View(ctx)
	if err != nil {
		return []string{"the cluster state on " + string(ls.Self()) + " could not be read"}
	}
	out := []string{}
	for _, f := range v.Facts.Nodes { // The leader learns this from the heartbeats of the other nodes.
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
	answers, _ := ls.Answers(pctx, name) // An error means that there is no path to the node, and so no response.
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

// localKernelResponses describes when the named node's kernel last responded to this node, provided that it did
// so within kernelResponseWindow and after its daemon had stopped sending heartbeats. In that situation nothing
// stops the services on that machine, so a network failure must not be mistaken for a power loss. In contrast,
// a daemon that sent heartbeats until the node became unreachable stops its own groups.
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

// FindLifeSigns asks all nodes for signs of life of the named node. It returns a description of their findings,
// or "" if there are none.
func (ls *LifeSigns) FindLifeSigns(ctx context.Context, name ids.Node) string {
	return ls.searchAllNodes(ctx, rpcLifeSigns, name, ls.localLifeSigns)
}

// FindKernelResponses asks all nodes whether the named node's kernel has responded recently although its daemon
// did not. It returns a description of those responses, or "" if there are none.
func (ls *LifeSigns) FindKernelResponses(ctx context.Context, name ids.Node) string {
	return ls.searchAllNodes(ctx, rpcKernelResponses, name, ls.localKernelResponses)
}

// searchAllNodes runs searchLocal on this node and calls method on the other nodes, and joins the results.
// Nodes that do not respond in time are ignored, because manual confirmation is needed most when much of the
// cluster is broken.
func (ls *LifeSigns) searchAllNodes(ctx context.Context, method string, name ids.Node, searchLocal func(context.Context, ids.Node) []string) string {
	ctx, cancel := context.WithTimeout(ctx, lifeSignSearchTimeout)
	defer cancel()
	var all []string
	var wg sync.WaitGroup
	wg.Go(func() { all = searchLocal(ctx, name) })
	answers := cluster.CallAll(ctx, cluster.AnnouncedNodesExcept(ls.State(), ls.Self(), name), ls.CallIdempotent, method, []byte(name))
	wg.Wait()
	for _, a := range answers {
		var found []string
		if a.Err == nil && json.Unmarshal(a.Body, &found) == nil { // An unreadable response counts as no response.
			all = append(all, found...)
		}
	}
	if more := len(all) - maxLifeSigns; more > 0 {
		all = append(all[:maxLifeSigns], fmt.Sprintf("%d more", more))
	}
	return strings.Join(all, "; ")
}
