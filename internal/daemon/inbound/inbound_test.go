package inbound

import (
	"context"
	"encoding/binary"
	"net/netip"
	"slices"
	"testing"

	"golang.org/x/net/ipv4"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

// cannedPeers is a cluster in which the node "busy" refuses, "down" is down, and any other node gives response.
type cannedPeers struct {
	cluster.Cluster
	response []byte
}

func (c cannedPeers) CallIdempotent(_ context.Context, to ids.Node, _ string, _ []byte) ([]byte, error) {
	return c.response, map[ids.Node]error{"busy": &mesh.RemoteError{Code: mesh.CodeBusy, Msg: "busy"}, "down": context.DeadlineExceeded}[to]
}

func TestPeersThatCannotProbe(t *testing.T) {
	tester := Tester{Cluster: cannedPeers{response: []byte(`[{"result":"arrived"},{"result":"blocked"}]`)}}
	got := tester.requestProbes(t.Context(), []probe{{sender: "new"}, {sender: "busy"}, {sender: "new"}, {sender: "down"}, {sender: "odd"}})
	want := []control.PacketResult{
		{From: "new", Result: control.PacketArrived},
		{From: "busy", Result: control.PacketUntested, Detail: "busy"},
		{From: "new", Result: control.PacketBlocked},
		{From: "down", Result: control.PacketUntested, Detail: "it does not respond"},
		{From: "odd", Result: control.PacketUntested, Detail: "its response is invalid"},
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

// FuzzMessages only decodes. It must not send the probes, which could name any address.
func FuzzMessages(f *testing.F) {
	f.Add([]byte(`[{"to":"127.0.0.1:1","source":"127.0.0.2","result":"arrived"}]`))
	f.Add([]byte(`{"http":"https://a"}`))
	f.Fuzz(func(t *testing.T, message []byte) {
		probes, _ := decodeProbes(message)
		tester := Tester{Cluster: cannedPeers{response: message}}
		results := tester.requestProbes(t.Context(), []probe{{sender: "a"}})
		if len(probes) > maxProbes || results[0].From != "a" || defaultHTTPPort(state.Other{Options: message}) == 0 {
			t.Errorf("probes %v, results %v", probes, results)
		}
	})
}

// FuzzDatagram checks that another parser accepts the header, and that its words add up as its checksum requires.
func FuzzDatagram(f *testing.F) {
	f.Add(uint32(0xffffffff), uint32(0xfffffffe), []byte("echo"))
	f.Fuzz(func(t *testing.T, from, to uint32, message []byte) {
		addr := func(n uint32) netip.Addr { return netip.AddrFrom4([4]byte(binary.BigEndian.AppendUint32(nil, n))) }
		message = message[:min(len(message), 1400)]
		datagram := icmpDatagram(addr(from), addr(to), message)
		h, err := ipv4.ParseHeader(datagram)
		if err != nil || h.TotalLen != len(datagram) || h.Src.String() != addr(from).String() || h.Dst.String() != addr(to).String() {
			t.Fatalf("got the header %v, %v", h, err)
		}
		sum := 0
		for word := range slices.Chunk(datagram[:h.Len], 2) {
			sum += int(binary.BigEndian.Uint16(word))
		}
		if sum%0xffff != 0 || !slices.Equal(datagram[h.Len:], message) {
			t.Errorf("the datagram %x has a wrong checksum or content", datagram)
		}
	})
}

func TestServiceAddr(t *testing.T) {
	for check, want := range map[string]uint16{
		`tcp: "10.0.0.9:6379"`: 6379, `http: "http://10.0.0.9/a"`: 80, `http: "https://10.0.0.9/a"`: 443, `tcp: "10.0.0.8:80"`: 0,
	} {
		cl, err := config.ParseStoredCluster("test", []byte(`cluster: prod
nodes: {n1: {}, n2: {}, n3: {}}
groups:
  web:
    nodes: [n1, n2]
    resources: [{ip: 10.0.0.9/24, interface: eth0}]
    client_check: {`+check+"}\n"))
		if err != nil {
			t.Fatal(err)
		}
		got, _ := serviceAddr(cl.Config.Groups[0], "n1")
		elsewhere, _ := serviceAddr(cl.Config.Groups[0], "n3")
		if got.Port() != want || elsewhere.IsValid() {
			t.Errorf("%s: got %+v, want port %d, and only on the group's nodes", check, got, want)
		}
	}
}
