package members

import (
	"context"
	"encoding/json"
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/heartbeat/udp"
	"github.com/picket-ha/picket/heartbeat/wire"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/netif"
)

// This file is the cluster's side of the check that a joining machine will be able to exchange heartbeats with the nodes.

// callEchoTest asks a node to test UDP between its links and those of a joining machine.
const callEchoTest = "echo-test"

// echoTimeout is how long a node waits for replies. It allows for one lost ARP request. echoCallTimeout also covers the call.
const (
	echoTimeout     = 1500 * time.Millisecond
	echoCallTimeout = 2 * echoTimeout
	// All calls to one node, and the pauses between them, must leave time to admit the machine before its request times out.
	echoCallAttempts = 3
	echoRetryDelay   = 250 * time.Millisecond
)

// echoRequest is the body of callEchoTest.
type echoRequest struct {
	Nonce wire.EchoNonce   `json:"nonce"`
	Links []state.LinkAddr `json:"links"`
}

// testedPair is the result of the echo test between a link of a node and a link of the joining machine.
type testedPair struct {
	NodeLink   state.LinkAddr `json:"node_link"`
	JoinerLink state.LinkAddr `json:"joiner_link"`
	Answered   bool           `json:"answered,omitempty"`
	NoRoute    bool           `json:"no_route,omitempty"` // the node has no route to JoinerLink through NodeLink
}

// testedNode holds the results of one node.
type testedNode struct {
	Node  ids.Node     `json:"node"`
	Pairs []testedPair `json:"pairs"`
}

func (t testedNode) isUnreachable() bool {
	return !slices.ContainsFunc(t.Pairs, func(p testedPair) bool { return p.Answered })
}

// countInSubnets returns the number of links whose address is in one of the subnets.
func countInSubnets(links []state.LinkAddr, subnets []netip.Prefix) (n int) {
	for _, l := range links {
		if slices.ContainsFunc(subnets, func(s netip.Prefix) bool { return s.Contains(addrOf(l)) }) {
			n++
		}
	}
	return n
}

// testPaths runs the echo test on every running node that may need a routed path to the joining machine. Nodes that do not
// respond are left out. Without a valid token it sends nothing, because the request chooses the destinations.
func (adm *Admission) testPaths(ctx context.Context, req joinRequest) []testedNode {
	s, hash := adm.Cluster.State(), pki.HashSecret(req.Secret)
	if req.EchoNonce == (wire.EchoNonce{}) || len(req.Subnets) == 0 || !adm.isTokenUsable(s, hash) {
		return nil
	}
	var names []ids.Node
	for _, n := range s.Nodes {
		running := n.Name == adm.Cluster.Self() || !n.Up.IsZero() && !n.Left
		if running && n.Name != ids.Node(req.Name) && countInSubnets(n.Links, req.Subnets) < min(len(n.Links), len(req.Links)) {
			names = append(names, n.Name)
		}
	}
	body, err := json.Marshal(echoRequest{Nonce: req.EchoNonce, Links: req.Links})
	if err != nil {
		return nil
	}
	var out []testedNode
	for _, r := range cluster.CallAll(ctx, names, adm.requestEchoTest, callEchoTest, body) {
		if t := (testedNode{Node: r.From}); r.Err == nil && json.Unmarshal(r.Body, &t.Pairs) == nil {
			out = append(out, t)
		}
	}
	return out
}

// requestEchoTest runs the echo test on one node. It repeats a call that fails while the node's heartbeats arrive,
// because a node without a result cannot object to the machine.
func (adm *Admission) requestEchoTest(ctx context.Context, to ids.Node, method string, body []byte) ([]byte, error) {
	if to == adm.Cluster.Self() {
		return adm.handleEchoTest(ctx, cluster.Call{Body: body})
	}
	for attempt := 1; ; attempt++ {
		callCtx, cancel := context.WithTimeout(ctx, echoCallTimeout)
		out, err := adm.Cluster.Call(callCtx, to, method, body)
		cancel()
		if err == nil || attempt == echoCallAttempts {
			return out, err
		}
		if !bounded.Sleep(ctx, echoRetryDelay) {
			return nil, err
		}
		v, _ := adm.View(ctx) // Without a view, no node is known to be silent.
		if slices.ContainsFunc(v.Peers, func(p heartbeat.PeerView) bool { return p.Peer == to && p.Silent }) {
			return nil, err
		}
	}
}

// handleEchoTest serves callEchoTest. The response is a list of testedPair.
func (adm *Admission) handleEchoTest(ctx context.Context, c cluster.Call) ([]byte, error) {
	var req echoRequest
	if err := json.Unmarshal(c.Body, &req); err != nil {
		return nil, err
	}
	links := HeartbeatPeers([]Peer{{Links: req.Links}})[0].Links
	if adm.TestEcho == nil || len(links) == 0 {
		return nil, errors.New("there is no link to test")
	}
	ctx, cancel := context.WithTimeout(ctx, echoTimeout)
	defer cancel()
	toLinkAddr := func(l udp.Link) state.LinkAddr { return state.LinkAddr{Interface: l.Interface, Addr: l.Addr.String()} }
	var out []testedPair
	for _, r := range adm.TestEcho(ctx, req.Nonce, links) {
		out = append(out, testedPair{
			NodeLink:   toLinkAddr(r.Local),
			JoinerLink: toLinkAddr(r.Remote),
			Answered:   r.Answered,
			NoRoute:    !r.Answered && netif.LacksRouteThrough(r.Local.Interface, r.Local.Addr, r.Remote.Addr),
		})
	}
	return json.Marshal(out)
}

// addRequestSource adds the source address of the join request to a reply that reports a failed echo test. Only the node
// that the machine has contacted knows that address.
func addRequestSource(reply []byte, source netip.Addr) ([]byte, error) {
	var rep joinReply
	if json.Unmarshal(reply, &rep) != nil || !rep.NoPath {
		return reply, nil
	}
	rep.Source = source
	return json.Marshal(rep)
}
