package members

import (
	"context"
	"encoding/json"
	"errors"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/heartbeat/udp"
	"github.com/picket-ha/picket/heartbeat/wire"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/daemon/cluster/clustertest"
)

func runningNode(name ids.Node, version, addr string) state.Node {
	return state.Node{Name: name, Role: state.Member, Version: version, Up: ids.Incarnation{Node: name, Boot: "b", Gen: 1},
		Links: []state.LinkAddr{{Interface: "eth0", Addr: addr}}}
}

// requestFrom returns the join request of a machine that has one address, such as "10.0.1.9/24".
func requestFrom(addr string) joinRequest {
	p := netip.MustParsePrefix(addr)
	return joinRequest{Name: "new", Secret: []byte("secret"), EchoNonce: wire.EchoNonce{1}, Subnets: []netip.Prefix{p.Masked()},
		Links: []state.LinkAddr{{Interface: "eth0", Addr: p.Addr().String()}}}
}

// TestEchoTestRunsWhereNeeded checks which nodes test their paths to a joining machine, even if the first call to
// one of them fails.
func TestEchoTestRunsWhereNeeded(t *testing.T) {
	var calls atomic.Int32
	c := &clustertest.Cluster{Name: "n1", Led: "n1", Answer: func(to ids.Node, _ string, _ []byte) ([]byte, error) {
		if to == "down" || calls.Add(1) == 1 {
			return nil, errors.New("no response")
		}
		return json.Marshal([]testedPair{{}})
	}}
	c.SetState(state.State{
		Format: 9,
		Nodes:  []state.Node{runningNode("n1", "", "10.0.1.1"), runningNode("n2", "", "10.0.2.1"), runningNode("down", "", "10.0.3.1")},
		Tokens: []state.Token{{Hash: pki.HashSecret([]byte("secret")), Expires: time.Now().Add(time.Hour).UnixMilli()}},
	})
	adm := &Admission{AdmissionOptions: AdmissionOptions{Cluster: c, Now: time.Now,
		View: func(context.Context) (core.View, error) {
			return core.View{Peers: []heartbeat.PeerView{{Peer: "down", Silent: true}}}, nil
		},
		TestEcho: func(context.Context, wire.EchoNonce, []udp.Link) []udp.EchoResult {
			return []udp.EchoResult{{Answered: true}}
		}}}
	req := requestFrom("10.0.9.1/24")
	if got := adm.testPaths(t.Context(), req); len(got) != 2 || got[0].isUnreachable() || !got[1].isUnreachable() {
		t.Errorf("from a third subnet: %+v, want n1 to be reachable and n2 not", got)
	}
	if got := adm.testPaths(t.Context(), requestFrom("10.0.2.9/24")); len(got) != 1 || got[0].Node != "n1" {
		t.Errorf("from the subnet of n2: %+v, want only n1", got)
	}
	req.Secret = []byte("wrong")
	if got := adm.testPaths(t.Context(), req); got != nil {
		t.Errorf("without a valid token: %+v, want no test", got)
	}
}

func TestJoinNamesUntestedNodes(t *testing.T) {
	rep := joinReply{Peers: []Peer{{Name: "tested"}, {Name: "near"}, {Name: "down"}}, Tested: []testedNode{{Node: "tested"}}}
	if got := untestedNotes(rep, func(p Peer) bool { return p.Name != "near" }); len(got) != 1 || !strings.Contains(got[0], "to down") {
		t.Errorf("got %q, want one note about the node that is down", got)
	}
}

// TestPathDiagnosis checks that each cause of a failed echo test leads to its own fix.
func TestPathDiagnosis(t *testing.T) {
	addr := netip.MustParseAddr
	pair := testedPair{NodeLink: state.LinkAddr{Interface: "ens3", Addr: "10.0.1.1"}, JoinerLink: state.LinkAddr{Interface: "eth0", Addr: "10.0.2.1"}}
	newDiagnosis := func() pathDiagnosis {
		return pathDiagnosis{links: []config.Link{{Interface: "eth0", Addr: addr("10.0.2.1")}}, port: 6940, source: addr("10.0.2.1"),
			localAddrs: []netip.Addr{addr("10.0.2.1"), addr("10.5.0.1")}, lacksRoute: func(string, netip.Addr, netip.Addr) bool { return false }}
	}
	for want, change := range map[string]func(*pathDiagnosis, *testedNode){
		"from 10.0.1.1 do not arrive at 10.0.2.1": func(*pathDiagnosis, *testedNode) {},
		"from 10.0.2.1 do not arrive at 10.0.1.1": func(d *pathDiagnosis, _ *testedNode) { d.senders = []netip.Addr{addr("10.0.1.1")} },
		"as 192.0.2.1 instead of 10.0.2.1":        func(d *pathDiagnosis, _ *testedNode) { d.source = addr("192.0.2.1") },
		"from 10.5.0.1 instead":                   func(d *pathDiagnosis, _ *testedNode) { d.source = addr("10.5.0.1") },
		"on n1: ip route add 10.0.2.1":            func(_ *pathDiagnosis, n *testedNode) { n.Pairs[0].NoRoute = true },
		"address family":                          func(_ *pathDiagnosis, n *testedNode) { n.Pairs = nil },
		"run: ip route add 10.0.1.1": func(d *pathDiagnosis, _ *testedNode) {
			d.lacksRoute = func(string, netip.Addr, netip.Addr) bool { return true }
		},
	} {
		d, n := newDiagnosis(), testedNode{Node: "n1", Pairs: []testedPair{pair}}
		change(&d, &n)
		if err := d.refusal([]testedNode{n}); !isDefiniteFailure(err) || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "%!") {
			t.Errorf("got %q, want %q", err, want)
		}
	}

	d, working := newDiagnosis(), pair
	second := state.LinkAddr{Interface: "eth1", Addr: "10.1.2.1"}
	d.links, working.Answered = append(d.links, config.Link{Interface: "eth1", Addr: addr(second.Addr)}), true
	n := testedNode{Node: "n1", Pairs: []testedPair{working, {NodeLink: pair.NodeLink, JoinerLink: second}}}
	if notes := d.notes([]testedNode{n}); len(notes) != 0 {
		t.Errorf("a node with one link causes the notes %q", notes)
	}
	n.Pairs = append(n.Pairs, testedPair{NodeLink: state.LinkAddr{Interface: "ens4", Addr: "10.1.1.1"}, JoinerLink: second})
	if notes := d.notes([]testedNode{n}); len(notes) != 1 || !strings.Contains(notes[0], "10.1.1.1") {
		t.Errorf("an unused second link causes the notes %q, want one that names 10.1.1.1", notes)
	}
}

// FuzzEchoMessages checks that no request for an echo test, and no report of its results, causes a panic.
func FuzzEchoMessages(f *testing.F) {
	f.Add([]byte(`{"nonce":[1],"links":[{"interface":"eth0","addr":"10.0.2.1"},{"addr":"?"}]}`))
	f.Add([]byte(`{"no_path":true,"tested":[{"node":"n1","pairs":[{"joiner_link":{"interface":"eth0","addr":"10.0.2.1"}}]},{"node":"n2"}]}`))
	adm := &Admission{AdmissionOptions: AdmissionOptions{TestEcho: func(context.Context, wire.EchoNonce, []udp.Link) []udp.EchoResult { return nil }}}
	source := netip.MustParseAddr("10.0.2.1")
	d := pathDiagnosis{links: []config.Link{{Interface: "eth0", Addr: source}}, lacksRoute: func(string, netip.Addr, netip.Addr) bool { return false }}
	f.Fuzz(func(t *testing.T, body []byte) {
		_, _ = adm.handleEchoTest(t.Context(), cluster.Call{Body: body})
		var rep joinReply
		if b, err := addRequestSource(body, source); err != nil || json.Unmarshal(b, &rep) != nil {
			return
		}
		if rep.NoPath && rep.Source != source {
			t.Errorf("the source is %v", rep.Source)
		}
		_, _ = d.notes(rep.Tested), d.refusal(rep.Tested)
	})
}
