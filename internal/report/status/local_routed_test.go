package status

import (
	"testing"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/heartbeat"
)

// TestPeerStateOfReplacedPath checks that a peer's report on one routed path is not shown for the path that it has replaced.
func TestPeerStateOfReplacedPath(t *testing.T) {
	links := []heartbeat.LinkView{{Peer: "node1", Interface: "ens3", State: heartbeat.LinkUp, RoutedTo: "eth1"}}
	v := core.View{Peers: []heartbeat.PeerView{{Peer: "node2", Ever: true, Beat: heartbeat.Beat{Links: links}}}}
	for nic, want := range map[string]string{"eth0": "", "eth1": "up"} {
		if got := peerLinkState(v, "node2", "node1", "ens3", nic); got != want {
			t.Errorf("%s: got %q, want %q", nic, got, want)
		}
	}
}
