package links

import (
	"maps"
	"net/netip"
	"testing"

	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
)

// TestRoutedFindings checks that a missing route and a firewall that has never let a heartbeat through are named, and that
// an unused link causes no finding.
func TestRoutedFindings(t *testing.T) {
	link := func(state heartbeat.LinkState) []heartbeat.LinkView {
		return []heartbeat.LinkView{{Peer: "node2", Interface: "eth0", State: state, RoutedTo: "ens4"}}
	}
	for name, c := range map[string]struct {
		links   []heartbeat.LinkView
		tcp     mesh.TCP
		noRoute string
		want    reason.Code
	}{
		"healthy":                    {link(heartbeat.LinkUp), mesh.TCPOK, "10.2.0.2", ""},
		"the route is gone":          {link(heartbeat.LinkDead), mesh.TCPBlocked, "10.2.0.2", reason.LinkNoPeerRoute},
		"no route to the other link": {link(heartbeat.LinkDead), mesh.TCPBlocked, "10.1.0.2", ""},
		"only TCP has ever passed":   {nil, mesh.TCPOK, "", reason.LinkUDPBlocked},
		"nothing has ever passed":    {nil, mesh.TCPBlocked, "", ""},
	} {
		s := state.State{Nodes: []state.Node{
			{Name: "node2", Links: []state.LinkAddr{{Interface: "ens3", Addr: "10.1.0.2"}, {Interface: "ens4", Addr: "10.2.0.2"}}},
		}}
		ls := NewLinks(LinkOptions{Self: "node1", State: func() state.State { return s }})
		ls.lacksRouteTo = func(_ string, _, dst netip.Addr) bool { return dst.String() == c.noRoute }
		found := map[string]reason.Reason{}
		ls.addRoutedFindings(c.links, map[heartbeat.Path]mesh.PathStatus{{Peer: "node2", Interface: "eth0"}: {TCP: c.tcp}}, found)
		got := found["node2:eth0"].Code
		if maps.DeleteFunc(found, func(k string, _ reason.Reason) bool { return k == "node2:eth0" }); got != c.want || len(found) > 0 {
			t.Errorf("%s: got %q and %v, want only %q", name, got, found, c.want)
		}
	}
}

// TestReplacedPathIsNotOneWay checks that a peer's report counts for a failed path only if it is about that path, and not
// about the one that has replaced it.
func TestReplacedPathIsNotOneWay(t *testing.T) {
	for peerHears, want := range map[string]reason.Code{"eth0": reason.LinkDeaf, "eth1": reason.LinkDead} {
		ls := NewLinks(LinkOptions{Self: "node1", State: func() state.State { return state.State{} }})
		ls.RecordHeartbeat(0, heartbeat.Beat{From: "node2", Links: []heartbeat.LinkView{
			{Peer: "node1", Interface: "ens3", State: heartbeat.LinkUp, RoutedTo: peerHears},
		}})
		failed := heartbeat.LinkView{Peer: "node2", Interface: "eth0", State: heartbeat.LinkDead, RoutedTo: "ens3"}
		if got, _ := heartbeat.DiagnoseLink(ls.linkFacts(0, failed, nil, nil)); got.Code != want {
			t.Errorf("the peer hears %s: got %s, want %s", peerHears, got.Code, want)
		}
	}
}
