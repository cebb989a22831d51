package status

import (
	"testing"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
)

// TestEntriesBehind checks that missing entries are counted from the newest log that the heartbeats report.
func TestEntriesBehind(t *testing.T) {
	peer := func(n ids.Node, applied uint64, ever bool) heartbeat.PeerView {
		return heartbeat.PeerView{Peer: n, Ever: ever, Beat: heartbeat.Beat{Applied: applied}}
	}
	v := core.View{
		State: state.State{Format: state.Format, Index: 40},
		Inc:   ids.Incarnation{Node: "a"},
		Peers: []heartbeat.PeerView{peer("b", 70, true), peer("c", 65, true), peer("d", 0, false)},
	}
	for n, want := range map[ids.Node]uint64{"a": 30, "b": 0, "c": 5} {
		if got := entriesBehind(v, n); got == nil || *got != want {
			t.Errorf("%s lacks %v, want %d", n, got, want)
		}
	}
	if got := entriesBehind(v, "d"); got != nil {
		t.Errorf("d has sent no heartbeat but is reported %d entries behind, want nil", *got)
	}
}

// TestIsTCPBlocked checks that TCP counts as blocked only if it is known to be blocked on every link.
func TestIsTCPBlocked(t *testing.T) {
	path := func(link string, is mesh.TCP) mesh.PathStatus { return mesh.PathStatus{Peer: "b", Link: link, TCP: is} }
	for name, x := range map[string]struct {
		ways []mesh.PathStatus
		want bool
	}{
		"none is known":   {nil, false},
		"not tried yet":   {[]mesh.PathStatus{path("eth0", mesh.TCPUnknown), path("eth1", mesh.TCPBlocked)}, false},
		"one passes":      {[]mesh.PathStatus{path("eth0", mesh.TCPOK), path("eth1", mesh.TCPBlocked)}, false},
		"no daemon":       {[]mesh.PathStatus{path("eth0", mesh.TCPRefused)}, false},
		"blocked, stuck":  {[]mesh.PathStatus{path("eth0", mesh.TCPStuck), path("eth1", mesh.TCPBlocked)}, true},
		"another's links": {[]mesh.PathStatus{{Peer: "c", Link: "eth0", TCP: mesh.TCPBlocked}}, false},
	} {
		if got := IsTCPBlocked(x.ways, "b"); got != x.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}
