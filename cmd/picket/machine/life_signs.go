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
	// nodeSignsTimeout bounds the search of one node, signsTimeout that of all together.
	nodeSignsTimeout = time.Second
	signsTimeout     = 2 * time.Second
	// maxSigns bounds how many signs are named.
	maxSigns = 4
)

// callSigns asks for the result of signsHere, callOutlived for that of outlived. The body is a node's name.
const (
	callSigns    = "signs"
	callOutlived = "outlived"
)

// outlivedWindow is how long a kernel that has answered may still be running. Whoever cuts its power meanwhile
// has to say so.
const outlivedWindow = time.Minute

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
func (g *LifeSigns) Register(t cluster.CallMux) {
	t.Handle(callSigns, func(ctx context.Context, c cluster.Call) ([]byte, error) {
		return json.Marshal(g.signsHere(ctx, ids.Node(c.Body)))
	})
	t.Handle(callOutlived, func(ctx context.Context, c cluster.Call) ([]byte, error) {
		return json.Marshal(g.outlived(ctx, ids.Node(c.Body)))
	})
}

// signsHere looks for signs of life from this node: recent heartbeats on each link, and a TCP connection on
// each, tried now. A kernel that refuses the connection is alive too: its daemon may hang, and the services run
// on. Each sign is one phrase.
//
// Facts.Refused must not be used here. It is remembered until the node is heard again, so a machine that lost
// its power after its daemon had died could never be confirmed.
func (g *LifeSigns) signsHere(ctx context.Context, name ids.Node) []string {
	if name == g.Self() {
		return []string{"it is the node that is handling this command"}
	}
	v, err := g.View(ctx)
	if err != nil {
		return []string{"the cluster state on " + string(g.Self()) + " could not be read"}
	}
	out := []string{}
	for _, f := range v.Facts.Nodes { // known to the leader, from the heartbeats of the others
		if f.Name == name && f.Others {
			out = append(out, "its heartbeats reach a peer")
		}
	}
	fresh := 3 * g.Timing(v.State).Dead
	for _, l := range v.Links {
		if l.Peer == name && l.Age >= 0 && l.Age < fresh {
			out = append(out, fmt.Sprintf("it reached %s on %s %s ago", g.Self(), l.Interface, l.Age.Round(time.Millisecond)))
		}
	}
	pctx, cancel := context.WithTimeout(ctx, nodeSignsTimeout)
	defer cancel()
	answers, _ := g.Answers(pctx, name) // an error means that there is no way to it, and no answer
	for _, a := range answers {
		switch {
		case a.Connected:
			out = append(out, fmt.Sprintf("it accepts connections from %s on %s", g.Self(), a.Link))
		case a.Refused:
			out = append(out, fmt.Sprintf("its kernel responds to %s on %s", g.Self(), a.Link))
		}
	}
	return out
}

// outlived says when the kernel of a node last answered this one, if that was within outlivedWindow and after
// its daemon had fallen silent. Then nobody stops what runs there, so a cut cable must not pass for a cut power
// cord. A daemon that was heard to the end gives up what it owns by itself.
func (g *LifeSigns) outlived(ctx context.Context, name ids.Node) []string {
	v, err := g.View(ctx)
	if err != nil || name == g.Self() {
		return nil
	}
	heard := time.Duration(-1)
	for _, l := range v.Links {
		if l.Peer == name && l.Age >= 0 && (heard < 0 || l.Age < heard) {
			heard = l.Age
		}
	}
	age := g.LastAnswer(name)
	if age < 0 || age > outlivedWindow || heard >= 0 && heard < age+g.Timing(v.State).Dead {
		return nil
	}
	return []string{fmt.Sprintf("it responded to %s %s ago", g.Self(), age.Round(time.Second))}
}

// Alive asks all nodes for signs of life of a node, and returns what they found, or "".
func (g *LifeSigns) Alive(ctx context.Context, name ids.Node) string {
	return g.ask(ctx, callSigns, name, g.signsHere)
}

// Outlived asks all nodes whether the kernel of a node recently answered without its daemon, and returns when,
// or "".
func (g *LifeSigns) Outlived(ctx context.Context, name ids.Node) string {
	return g.ask(ctx, callOutlived, name, g.outlived)
}

// ask runs a search on every node that can be reached. A node that does not answer is not waited for: an
// operator's word is needed most when much is broken.
func (g *LifeSigns) ask(ctx context.Context, call string, name ids.Node, here func(context.Context, ids.Node) []string) string {
	ctx, cancel := context.WithTimeout(ctx, signsTimeout)
	defer cancel()
	var all []string
	var wg sync.WaitGroup
	wg.Go(func() { all = here(ctx, name) })
	answers := cluster.CallAll(ctx, cluster.OtherNodes(g.State(), g.Self(), name), g.CallIdempotent, call, []byte(name))
	wg.Wait()
	for _, a := range answers {
		var found []string
		if a.Err == nil && json.Unmarshal(a.Body, &found) == nil { // an unreadable answer counts as none
			all = append(all, found...)
		}
	}
	if more := len(all) - maxSigns; more > 0 {
		all = append(all[:maxSigns], fmt.Sprintf("%d more", more))
	}
	return strings.Join(all, "; ")
}
