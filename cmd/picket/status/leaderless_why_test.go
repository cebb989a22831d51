package status

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/reason"
)

// TestWhyLeaderless: each cause is named with the node, the link and what helps.
func TestWhyLeaderless(t *testing.T) {
	tcp := func(n ids.Node, is mesh.TCP) []mesh.PathStatus {
		return []mesh.PathStatus{{Peer: n, Link: "eth1", TCP: is}, {Peer: n, Link: "eth0", TCP: is}}
	}
	says := func(n ids.Node, w logReport) voter {
		return voter{
			name:    n,
			self:    n == "node2",
			votes:   true,
			heard:   true,
			answers: true,
			word:    &w,
			links:   tcp(n, mesh.TCPOK),
		}
	}
	mute := func(n ids.Node, is mesh.TCP) voter {
		return voter{name: n, votes: true, heard: true, links: tcp(n, is)}
	}
	mixed := func(is mesh.TCP) voter { // of node3, blocked on the other link
		v := mute("node3", mesh.TCPBlocked)
		v.links[1].TCP = is
		return v
	}
	me, gone, fine := says("node2", logReport{Last: 71}), voter{name: "node1", votes: true}, says("node3", logReport{Last: 70})
	held := logReport{Held: true}
	joined := voter{name: "node2", self: true, word: &logReport{}}
	for name, x := range map[string]struct {
		all         []voter
		why, remedy string
		bad         string
	}{
		"TCP is blocked": {[]voter{me, gone, mute("node3", mesh.TCPBlocked)},
			"no heartbeats are arriving from node1 on any link; TCP port 6940 of node3 is blocked on eth0 and eth1, although heartbeats are arriving",
			"bring node1 back, or repair the network between the nodes; or check the firewall, and open TCP port 6940 to and from node3 on eth0 and eth1",
			"node1 node3"},
		"to all": {[]voter{me, mute("node1", mesh.TCPBlocked), mute("node3", mesh.TCPBlocked)},
			"TCP port 6940 of node1 and node3 is blocked on eth0 and eth1", "open TCP port 6940 to and from node1 and node3", "node1 node3"},
		"a small MTU": {[]voter{me, gone, mute("node3", mesh.TCPStuck)},
			"large packets to node3 are being dropped on eth0 and eth1", "compare the MTU", "node1 node3"},
		"one link is not checked yet": {[]voter{me, gone, mixed(mesh.TCPOK)}, "heartbeats are arriving from node3, but TCP requests get no response",
			"on node3: journalctl", "node1 node3"},
		"each link in its own way": {[]voter{me, gone, mixed(mesh.TCPStuck)},
			"TCP port 6940 of node3 is blocked on eth1, and large packets are being dropped on eth0, although heartbeats are arriving",
			"open TCP port 6940 to and from node3 on eth1; compare the MTU of eth0", "node1 node3"},
		"no answer": {[]voter{me, gone, mute("node3", mesh.TCPOK)}, "TCP requests get no response", "on node3: journalctl", "node1 node3"},
		"a disk hangs": {[]voter{me, gone, says("node3", logReport{Last: 70, Leader: "node1", StallMS: 12_300})},
			"the disk of node3 is stalled: a write has been pending for 12s", "check the disk of node3", "node1 node3"},
		"this disk hangs": {[]voter{says("node2", logReport{StallMS: 5000}), gone, fine},
			"the disk of node2 is stalled", "check the disk of node2", "node2 node1"},
		"one way only": {[]voter{me, gone, says("node3", logReport{Last: 70, Shut: []ids.Node{"node2"}})},
			"node3 cannot connect to TCP port 6940 of node2", "an outdated address", "node1 node3"},
		"the daemon is dead": {[]voter{me, gone, {name: "node3", votes: true, refused: true}},
			"picket is not running on node3", "systemctl start picket", "node1 node3"},
		"the daemons do not start": {[]voter{me, {name: "node1", votes: true, refused: true, fails: "the disk is full"},
			{name: "node3", votes: true, fails: "the disk is full"}},
			"picket fails to start on node1 and node3: the disk is full", "fix the problem on node1 and node3", "node1 node3"},
		"votes are held back": {[]voter{says("node2", held), says("node3", held), says("node1", logReport{})},
			"node2 and node3 cannot vote until", "bring", "node2 node3"},
		"one of two was set back": {[]voter{me, says("node1", logReport{Held: true, SetBack: true})},
			"node1 cannot vote, because its state directory was restored", "power node1 off", "node1"},
		"of course they are": {[]voter{says("node2", held), gone, {name: "node3", votes: true}},
			"no heartbeats are arriving from node1 and node3 on any link", "repair the network", "node2 node1 node3"},
		"an older picket": {[]voter{me, gone, {name: "node3", votes: true, heard: true, answers: true}},
			"no leader has been elected", "node2", ""},
		"enough answer": {[]voter{me, gone, fine},
			"no leader has been elected, although enough voters respond; of those that reported their Raft log (node2 and node3), node2 has the latest entry, 71", "journalctl", ""},
		"a firewall with old connections": {[]voter{me, {name: "node4", votes: true, heard: true, answers: true}, mute("node3", mesh.TCPBlocked)},
			"TCP port 6940 of node3 is blocked on eth0 and eth1, although heartbeats are arriving; no leader has been elected",
			"open TCP port 6940 to and from node3 on eth0", "node3"},
		"others name this one": {[]voter{me, gone, says("node3", logReport{Leader: "node2"})},
			"no leader has been elected, although enough voters respond; of those that reported their Raft log (node2 and node3)", "journalctl", ""},
		"others have one": {[]voter{joined, says("node3", logReport{Leader: "node1", Shut: []ids.Node{"node2"}})},
			"node1 is the leader of the other nodes; node3 cannot connect to TCP port 6940 of node2", "an outdated address", "node3"},
		"addresses may have changed": {[]voter{me, {name: "node1", votes: true, neverHeard: true}, {name: "node3", votes: true, neverHeard: true, refused: true}},
			"another machine now has the address of node3", "'peers: [ADDRESS]' with its current address to that file on every other node", "node1 node3"},
		"nobody is known": {[]voter{{name: "node2", self: true}}, "", "", ""},
	} {
		c := why("node2", 6940, x.all)
		bad := strings.Trim(fmt.Sprint(c.bad), "[]")
		if !strings.Contains(c.why, x.why) || !strings.Contains(c.remedy, x.remedy) || (x.why == "") != (c.why == "") ||
			bad != x.bad {
			t.Errorf("%s: %q\n  -> %q\n  %s", name, c.why, c.remedy, bad)
		}
	}
}

// node2 is a cluster that only knows the name of this node.
type node2 struct{ cluster.Cluster }

func (node2) Self() ids.Node { return "node2" }

type ways []mesh.PathStatus

func (w ways) Ways() []mesh.PathStatus              { return w }
func (ways) Refused(ids.Node) (bool, time.Duration) { return false, 0 }

// TestLeaderlessComesFirst: the cause comes before the conditions that follow from it, and disappears with them.
func TestLeaderlessComesFirst(t *testing.T) {
	me := LeaderlessOptions{Cluster: node2{}, Mesh: ways{}}
	l := Leaderless{LeaderlessOptions: me, cause: cause{why: "node1 is not heard on any link", remedy: "bring node1 back"}}
	list := []plan.Condition{{Reason: reason.New(reason.NoQuorum)}}
	got := l.PutCauseFirst(list)
	if len(got) != 2 || got[0].Reason.Code != reason.Leaderless || !strings.Contains(got[0].Reason.Text(), l.cause.why) {
		t.Errorf("%v", got)
	}
	got = l.PutCauseFirst([]plan.Condition{{Reason: reason.New(reason.NoLeader)}})
	if len(got) != 1 || got[0].Reason.Code != reason.Leaderless {
		t.Errorf("no election is running: %v", got)
	}
	if got := l.PutCauseFirst(nil); len(got) != 0 {
		t.Errorf("with a leader: %v", got)
	}
	l.Mesh = ways{{Peer: "node1", Link: "eth0"}, {Peer: "node1", Link: "eth1"}}
	for _, c := range []struct{ nic, want string }{
		{"eth0", l.cause.why},
		{"eth1", "no network interface of node2 has a carrier (eth0 and eth1)"},
	} {
		list = append(list, plan.Condition{Reason: reason.New(reason.LinkNoCarrier, "node", string(l.Self()), "interface", c.nic)})
		if got := l.PutCauseFirst(list); !strings.Contains(got[0].Reason.Text(), c.want) {
			t.Errorf("without a carrier up to %s: %q", c.nic, got[0].Reason.Text())
		}
	}
	e := control.Explanation{Verdict: "group web: nobody leads the cluster now"}
	x := l.Explain("", e)
	if x.Code != string(reason.Leaderless) || x.Action != l.cause.remedy || !strings.Contains(x.Verdict, l.cause.why) {
		t.Errorf("why: %+v", x)
	}
	if got := l.Explain("node1", e); got.Verdict != e.Verdict {
		t.Errorf("why, with a leader: %+v", got)
	}
	if got := (&Leaderless{LeaderlessOptions: me}).PutCauseFirst(list); len(got) != len(list) {
		t.Errorf("without a cause: %v", got)
	}
}

// FuzzLogWord is what a node says of its log to one that looks for the cause of having no leader.
func FuzzLogWord(f *testing.F) {
	f.Add([]byte(`{"last":7,"leader":"node2","stall_ms":2500,"held":true,"shut":["node1"]}`))
	f.Add([]byte(`{}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		var w logReport
		if json.Unmarshal(b, &w) != nil {
			return
		}
		c := why("node1", 7946, []voter{
			{name: "node1", self: true, votes: true, word: &logReport{Last: 7}},
			{name: "node2", votes: true, heard: true, answers: true, word: &w},
			{name: "node3", votes: true},
		})
		if (c.why == "") != (c.remedy == "") {
			t.Fatalf("a cause without a remedy, or the other way round: %+v", c)
		}
	})
}

// TestCutOff: a node that has no link of its own left says so, and does not send anybody to the others.
func TestCutOff(t *testing.T) {
	of := func(code reason.Code, node, nic string) plan.Condition {
		return plan.Condition{Reason: reason.New(code, "node", node, "interface", nic, "address", "10.0.0.3")}
	}
	ways := []mesh.PathStatus{{Peer: "n1", Link: "eth0"}, {Peer: "n1", Link: "eth1"}}
	unplugged, moved := of(reason.LinkNoCarrier, "n3", "eth0"), of(reason.LinkNoAddress, "n3", "eth0")
	for name, c := range map[string]struct {
		eth0, eth1  plan.Condition
		why, remedy string
	}{
		"unplugged":     {unplugged, of(reason.LinkNoCarrier, "n3", "eth1"), "no network interface of n3 has a carrier (eth0 and eth1)", "cables"},
		"new addresses": {moved, of(reason.LinkNoAddress, "n3", "eth1"), "eth1 of n3 does not have its address", "node.yaml"},
		"one of each":   {unplugged, of(reason.LinkNoAddress, "n3", "eth1"), "carrier", "node.yaml"},
		"one is left":   {moved, of(reason.LinkNoAddress, "n1", "eth1"), "", ""},
	} {
		got := cutOff("n3", []plan.Condition{c.eth0, c.eth1}, ways)
		if (got.why == "") != (c.why == "") || !strings.Contains(got.why, c.why) || !strings.Contains(got.remedy, c.remedy) {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
