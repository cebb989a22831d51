package heartbeat

import (
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
)

func healthyFacts() LinkFacts {
	return LinkFacts{
		Self:      "node1",
		Peer:      "node2",
		Interface: "eth1",
		Addr:      "10.10.10.11",
		Port:      6940,
		NIC:       NICFacts{Known: true, Present: true, Up: true, Carrier: true, HasAddr: true},
		Hear:      LinkUp,
		HearAge:   100 * time.Millisecond,
		There:     LinkUp,
		TCP:       TCPPasses,
		TCPAge:    time.Second,
	}
}

func TestDiagnose(t *testing.T) {
	for _, c := range []struct {
		what   string
		change func(*LinkFacts)
		code   reason.Code
		says   string
	}{
		{"well", func(*LinkFacts) {}, "", ""},
		{"late is no fault", func(f *LinkFacts) { f.Hear, f.There = LinkLate, LinkLate }, "", ""},
		{"nothing known of the far end", func(f *LinkFacts) { f.There, f.TCP, f.TCPAge = "", "", -1 }, "", ""},
		{"the whole node is gone", func(f *LinkFacts) { f.Hear, f.PeerSilent, f.TCP = LinkDead, true, TCPBlocked }, "", ""},
		{"in only", func(f *LinkFacts) {
			f.Hear, f.HearAge, f.TCP = LinkDead, 3*time.Second, TCPBlocked
			f.TCPAge = 4 * time.Second
		},
			reason.LinkDeaf, "node2 receives heartbeats from node1 on eth1"},
		{"a daemon hangs", func(f *LinkFacts) {
			f.Hear, f.PeerSilent, f.HearAge, f.TCPAge = LinkDead, true, 10*time.Second, 10*time.Second-100*time.Millisecond
		}, "", ""},
		{"a daemon hangs between two slow beats", func(f *LinkFacts) {
			f.Hear, f.PeerSilent, f.HearAge, f.TCPAge, f.Interval = LinkDead, true, 10*time.Second, 9*time.Second, 2*time.Second
		}, "", ""},
		{"out only", func(f *LinkFacts) { f.There, f.TCP, f.TCPAge = LinkDead, TCPBlocked, 4*time.Second },
			reason.LinkMute, "node1 receives heartbeats from node2 on eth1"},
		{"both ways", func(f *LinkFacts) {
			f.Hear, f.There, f.HearAge, f.TCPAge = LinkDead, LinkDead, 3*time.Second, 4*time.Second
		},
			reason.LinkDead, "node2:eth1"},
		{"TCP passed before it died", func(f *LinkFacts) { f.Hear, f.There, f.HearAge = LinkDead, LinkDead, 700*time.Millisecond },
			reason.LinkDead, "node2:eth1"},
		{"UDP blocked both ways", func(f *LinkFacts) { f.Hear, f.There, f.HearAge = LinkDead, LinkDead, 3*time.Second },
			reason.LinkUDPBlocked, "UDP port 6940 is blocked between node1 and node2 on eth1"},
		{"UDP blocked on the way here", func(f *LinkFacts) { f.Hear, f.HearAge = LinkDead, 3*time.Second }, reason.LinkUDPBlocked, "UDP port 6940"},
		{"UDP blocked on the way there", func(f *LinkFacts) { f.There = LinkDead }, reason.LinkUDPBlocked, "UDP port 6940"},
		{"UDP never heard, TCP passes", func(f *LinkFacts) { f.Hear, f.HearAge, f.There = LinkDead, -1, "" }, reason.LinkUDPBlocked, "UDP port 6940"},
		{"TCP blocked", func(f *LinkFacts) { f.TCP = TCPBlocked },
			reason.LinkTCPBlocked, "TCP port 6940 is blocked between node1 and node2 on eth1"},
		{"large packets lost", func(f *LinkFacts) { f.TCP = TCPStuck },
			reason.LinkMTU, "between node1 and node2 on eth1"},
		{"full frames lost", func(f *LinkFacts) { f.Narrow = true }, reason.LinkMTU, "MTU"},
	} {
		f := healthyFacts()
		c.change(&f)
		r, ok := DiagnoseLink(f)
		if ok != (c.code == "") || r.Code != c.code || !strings.Contains(r.Text(), c.says) {
			t.Errorf("%s: ok %v, %s %q", c.what, ok, r.Code, r.Text())
		}
		if !ok && (r.Advice() == "" || strings.Contains(r.Text()+r.Advice(), "{")) {
			t.Errorf("%s: the text %q or the action %q has an unfilled placeholder, or the action is empty", c.what, r.Text(), r.Advice())
		}
	}
}

func TestDiagnoseNIC(t *testing.T) {
	for _, c := range []struct {
		change func(*NICFacts)
		code   reason.Code
		says   string
	}{
		{func(*NICFacts) {}, "", ""},
		{func(n *NICFacts) { *n = NICFacts{} }, "", ""}, // the kernel has not been queried yet
		{func(n *NICFacts) { *n = NICFacts{Known: true} }, reason.LinkNoNIC, "node1 has no network interface eth1"},
		{func(n *NICFacts) { n.Up, n.Carrier = false, false }, reason.LinkDown, "eth1 of node1"},
		{func(n *NICFacts) { n.Carrier = false }, reason.LinkNoCarrier, "eth1 of node1 has no carrier"},
		{func(n *NICFacts) { n.HasAddr = false }, reason.LinkNoAddress, "eth1 of node1 does not have its address 10.10.10.11"},
		{func(n *NICFacts) { n.Conflict = "02:00:00:00:00:99" }, reason.LinkConflict, "10.10.10.11 of node1: its MAC address is 02:00:00:00:00:99"},
	} {
		f := healthyFacts()
		c.change(&f.NIC)
		r, bad := DiagnoseNIC(f)
		if bad != (c.code != "") || r.Code != c.code || !strings.Contains(r.Text(), c.says) {
			t.Errorf("%+v: %v, %s %q", f.NIC, bad, r.Code, r.Text())
		}
		if bad && (r.Advice() == "" || strings.Contains(r.Text()+r.Advice(), "{")) {
			t.Errorf("the text %q or the action %q has an unfilled placeholder, or the action is empty", r.Text(), r.Advice())
		}
	}
}
