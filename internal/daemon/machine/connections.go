package machine

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/resources/ip"
)

const (
	// rpcConnections carries the result of ip.Clients.List.
	rpcConnections = "connections"
	// listingPauseFactor is the pause after listing the connections, as a multiple of the time that it has taken.
	listingPauseFactor = 200
	// connectionsTimeout limits the delivery of a list to one node.
	connectionsTimeout = 5 * time.Second
)

// Connections tells the other nodes which clients are connected to this node's virtual IPs, and wakes the clients of an address that
// this node has taken over.
type Connections struct {
	clients ip.Clients
	log     *slog.Logger

	mu        sync.Mutex
	delivered map[ids.Incarnation]int // the version of the list that each process has, or is being sent
}

// NewConnections returns a Connections, and registers its handler.
func NewConnections(calls cluster.CallMux, log *slog.Logger) *Connections {
	c := &Connections{log: log}
	calls.Handle(rpcConnections, func(_ context.Context, call cluster.Call) ([]byte, error) {
		var list []ip.Connection
		err := json.Unmarshal(call.Body, &list)
		if err == nil {
			c.clients.Learn(call.From, list)
		}
		return nil, err
	})
	return c
}

// Run does the work of Connections until ctx is done.
func (c *Connections) Run(ctx context.Context, peers cluster.Cluster) error {
	if err := c.clients.Open(); err != nil {
		return err
	}
	defer c.clients.Close()
	var sends sync.WaitGroup
	defer sends.Wait()
	var list []ip.Connection
	var body []byte
	var listAt time.Time
	version, hasFailed := 0, false
	return cluster.Every(ctx, time.Second, func() {
		err := c.clients.Wake()
		if began := time.Now(); began.After(listAt) {
			latest, listErr := c.clients.List()
			if listErr == nil && !slices.Equal(latest, list) {
				list, version = latest, version+1
				body, listErr = json.Marshal(list)
			}
			err, listAt = errors.Join(err, listErr), began.Add(min(listingPauseFactor*time.Since(began), time.Minute))
		}
		if err != nil && !hasFailed {
			hasFailed = true
			c.log.Warn("clients that wait for a response may not notice a failover", "code", reason.VIPUpdateFailed, "err", err)
		}
		for _, to := range c.claimOutdatedNodes(peers, version) {
			body := body
			sends.Go(func() { c.send(ctx, peers, to, body) })
		}
	})
}

// claimOutdatedNodes returns the other members that lack the given version of the list, and records that they are being sent it.
func (c *Connections) claimOutdatedNodes(peers cluster.Cluster, version int) (outdated []ids.Incarnation) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s, current := peers.State(), map[ids.Incarnation]int{}
	for _, n := range s.Nodes {
		if n.Name == peers.Self() || n.Role != state.Member || n.Left || s.IsMarkedForFencing(n.Name, n.Up.Boot) || !n.Supports(state.RuleNotices) {
			continue
		}
		if current[n.Up] = version; c.delivered[n.Up] != version {
			outdated = append(outdated, n.Up)
		}
	}
	c.delivered = current
	return outdated
}

func (c *Connections) send(ctx context.Context, peers cluster.Cluster, to ids.Incarnation, body []byte) {
	ctx, cancel := context.WithTimeout(ctx, connectionsTimeout)
	defer cancel()
	if _, err := peers.Call(ctx, to.Node, rpcConnections, body); err != nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.delivered, to)
	}
}
