package machine

import (
	"bytes"
	"context"
	"encoding/json"
	"net"
	"sync"
	"time"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/consensus/ids"
)

// rpcHardwareAddrs asks a node for the hardware addresses of its machine.
const rpcHardwareAddrs = "hardware"

// hardwareAddrsTTL is how long an answer is reused, so that resources which are prepared together ask once.
const hardwareAddrsTTL = time.Second

// hardwareAddrCache has the hardware addresses of nodes that hand resources over to this one. Whoever answers with
// such an address is no stranger.
type hardwareAddrCache struct {
	mu      sync.Mutex
	entries map[ids.Node]*hardwareAddrEntry
}

type hardwareAddrEntry struct {
	requestedAt time.Time
	done        chan struct{} // closed once list is set
	addrs       []net.HardwareAddr
}

// Register registers the answers to other nodes.
func (r *Resources) Register(t cluster.CallMux) {
	t.Handle(rpcHardwareAddrs, func(context.Context, cluster.Call) ([]byte, error) {
		all, err := net.Interfaces()
		if err != nil {
			return nil, err
		}
		return json.Marshal(ownHardwareAddrs(all))
	})
}

// vrrpPrefix begins the hardware addresses of VRRP (RFC 9568 7.3), which move between machines.
var vrrpPrefix = []byte{0, 0, 0x5e, 0}

// ownHardwareAddrs lists the hardware addresses that only this machine has.
func ownHardwareAddrs(all []net.Interface) (out []net.HardwareAddr) {
	for _, i := range all {
		if len(i.HardwareAddr) == 6 && !bytes.HasPrefix(i.HardwareAddr, vrrpPrefix) {
			out = append(out, i.HardwareAddr)
		}
	}
	return out
}

// get returns the hardware addresses of a node; nil if it does not answer in time.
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
			x.addrs = nil // an older version; its addresses then count as a stranger's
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
