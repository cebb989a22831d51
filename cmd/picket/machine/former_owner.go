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

// callHardware asks a node for the hardware addresses of its machine.
const callHardware = "hardware"

// hardwareFresh is how long an answer is reused, so that resources which are prepared together ask once.
const hardwareFresh = time.Second

// hardwareCache has the hardware addresses of nodes that hand resources over to this one. Whoever answers with
// such an address is no stranger.
type hardwareCache struct {
	mu sync.Mutex
	m  map[ids.Node]*hardwareAnswer
}

type hardwareAnswer struct {
	at   time.Time
	done chan struct{} // closed once list is set
	list []net.HardwareAddr
}

// Register registers the answers to other nodes.
func (r *Resources) Register(t cluster.CallMux) {
	t.Handle(callHardware, func(context.Context, cluster.Call) ([]byte, error) {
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
func (f *hardwareCache) get(ctx context.Context, name ids.Node, ask cluster.CallFunc) []net.HardwareAddr {
	f.mu.Lock()
	x := f.m[name]
	if x == nil || time.Since(x.at) > hardwareFresh {
		x = &hardwareAnswer{at: time.Now(), done: make(chan struct{})}
		if f.m == nil {
			f.m = map[ids.Node]*hardwareAnswer{}
		}
		f.m[name] = x
		f.mu.Unlock()
		if b, err := ask(ctx, name, callHardware, nil); err != nil || json.Unmarshal(b, &x.list) != nil {
			x.list = nil // an older version; its addresses then count as a stranger's
		}
		close(x.done)
		return x.list
	}
	f.mu.Unlock()
	select {
	case <-x.done:
		return x.list
	case <-ctx.Done():
		return nil
	}
}
