package machine

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// TestHardwareAddrCache checks that a thousand concurrent lookups for one node cause a single request, and that
// a node that does not support the request yields no addresses.
func TestHardwareAddrCache(t *testing.T) {
	var asked atomic.Int64
	ask := func(_ context.Context, to ids.Node, method string, _ []byte) ([]byte, error) {
		if asked.Add(1); method != rpcHardwareAddrs || to == "old" {
			return nil, errors.New("unknown call")
		}
		return []byte(`["UgAAAAAB"]`), nil
	}
	var f hardwareAddrCache
	var wg sync.WaitGroup
	for range 1000 {
		wg.Go(func() {
			if got := f.get(t.Context(), "node1", ask); len(got) != 1 || got[0].String() != "52:00:00:00:00:01" {
				t.Errorf("told %v", got)
			}
		})
	}
	wg.Wait()
	if n := asked.Load(); n != 1 {
		t.Errorf("the node was queried %d times, want 1", n)
	}
	if got := f.get(t.Context(), "old", ask); got != nil {
		t.Errorf("got hardware addresses %v from an older node, want nil", got)
	}
}

// TestOwnHardwareAddrs checks that VRRP addresses and non-Ethernet addresses are not used to identify a
// machine.
func TestOwnHardwareAddrs(t *testing.T) {
	mac := func(s string) net.HardwareAddr {
		hw, err := net.ParseMAC(s)
		if err != nil {
			t.Fatal(err)
		}
		return hw
	}
	got := ownHardwareAddrs([]net.Interface{
		{Name: "lo"},
		{HardwareAddr: mac("52:54:00:00:00:01")},
		{HardwareAddr: mac("00:00:5e:00:01:07")},
		{HardwareAddr: mac("00:00:5e:00:02:07")},
		{HardwareAddr: mac("02:00:5e:10:00:00:00:01")},
	})
	if !slices.EqualFunc(got, []string{"52:54:00:00:00:01"}, func(a net.HardwareAddr, b string) bool { return a.String() == b }) {
		t.Errorf("told %v", got)
	}
}

// TestIsPeerMAC checks that only the present other nodes count, even if one of them hangs.
func TestIsPeerMAC(t *testing.T) {
	st := state.State{Nodes: []state.Node{{Name: "hung"}, {Name: "left", Left: true}, {Name: "peer"}, {Name: "self"}}}
	macs := map[ids.Node]net.HardwareAddr{"left": {2, 0, 0, 0, 0, 1}, "peer": {2, 0, 0, 0, 0, 2}, "self": {2, 0, 0, 0, 0, 3}}
	r := &Resources{Inspector: NewInspector(ResourceOptions{Self: "self", State: func() state.State { return st },
		Ask: func(ctx context.Context, to ids.Node, _ string, _ []byte) ([]byte, error) {
			if to == "hung" {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			return json.Marshal([]net.HardwareAddr{macs[to]})
		}})}
	for node, mac := range macs {
		if got := r.isPeerMAC(t.Context(), mac); got != (node == "peer") {
			t.Errorf("for the address of %s, got %t", node, got)
		}
	}
}
