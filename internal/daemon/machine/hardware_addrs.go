package machine

import (
	"bytes"
	"context"
	"encoding/json"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

// rpcHardwareAddrs asks a node for the hardware addresses of its machine.
const rpcHardwareAddrs = "hardware"

// hardwareAddrsTTL is how long a response is reused, so that resources that are prepared together cause only
// one request.
const hardwareAddrsTTL = time.Second

// hardwareAddrCache caches the hardware addresses of other nodes, so that their frames are not taken for those of a
// foreign machine.
type hardwareAddrCache struct {
	mu      sync.Mutex
	entries map[ids.Node]*hardwareAddrEntry
}

// hardwareAddrEntry is a pending or completed request for the hardware addresses of one node.
type hardwareAddrEntry struct {
	requestedAt time.Time
	done        chan struct{} // closed once addrs is set
	addrs       []net.HardwareAddr
}

// Register installs the handler through which other nodes request this machine's hardware addresses.
func (r *Resources) Register(t cluster.CallMux) {
	t.Handle(rpcHardwareAddrs, func(context.Context, cluster.Call) ([]byte, error) {
		all, err := net.Interfaces()
		if err != nil {
			return nil, err
		}
		return json.Marshal(ownHardwareAddrs(all))
	})
}

// peerMACTimeout is how long isPeerMAC waits for the other nodes.
const peerMACTimeout = time.Second

// isPeerMAC reports whether another node has the hardware address. A node that does not respond counts as not having it.
func (r *Resources) isPeerMAC(ctx context.Context, mac net.HardwareAddr) bool {
	if r.opts.Ask == nil {
		return false
	}
	nodes := r.opts.State().Nodes
	hasMAC := make(chan bool, len(nodes))
	for _, n := range nodes {
		go func() {
			ctx, cancel := context.WithTimeout(ctx, peerMACTimeout)
			defer cancel()
			hasMAC <- n.Name != r.opts.Self && !n.Left &&
				slices.ContainsFunc(r.peerMACs.get(ctx, n.Name, r.opts.Ask), func(a net.HardwareAddr) bool { return bytes.Equal(a, mac) })
		}()
	}
	for range nodes {
		if <-hasMAC {
			return true
		}
	}
	return false
}

// vrrpPrefix is the prefix of VRRP's virtual MAC addresses (RFC 9568, section 7.3), which move between
// machines.
var vrrpPrefix = []byte{0, 0, 0x5e, 0}

// ownHardwareAddrs returns the Ethernet addresses of the given interfaces that identify this machine, which
// excludes those of VRRP.
func ownHardwareAddrs(all []net.Interface) (out []net.HardwareAddr) {
	for _, i := range all {
		if len(i.HardwareAddr) == 6 && !bytes.HasPrefix(i.HardwareAddr, vrrpPrefix) {
			out = append(out, i.HardwareAddr)
		}
	}
	return out
}

// get returns the hardware addresses of a node, or nil if the node does not respond in time. Concurrent callers
// share one request.
func (c *hardwareAddrCache) get(ctx context.Context, name ids.Node, call cluster.CallFunc) []net.HardwareAddr {
	c.mu.Lock()
	x := c.entries[name]
	if x == nil || time.Since(x.requestedAt) > hardwareAddrsTTL {
		x = &hardwareAddrEntry{requestedAt: time.Now(), done: make(chan struct{})}
		if c.entries == nil {
			c.entries = map[ids.Node]*hardwareAddrEntry{}
		}
		c.entries[name] = x
		c.mu.Unlock()
		if b, err := call(ctx, name, rpcHardwareAddrs, nil); err != nil || json.Unmarshal(b, &x.addrs) != nil {
			x.addrs = nil // Its addresses then count as foreign.
		}
		close(x.done)
		return x.addrs
	}
	c.mu.Unlock()
	select {
	case <-x.done:
		return x.addrs
	case <-ctx.Done():
		return nil
	}
}
