package status

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

// TestFindLeaderlessCause checks that each cause names the node, the link and a remedy.
func TestFindLeaderlessCause(t *testing.T) {
	tcp := func(n ids.Node, is mesh.TCP) []mesh.PathStatus {
		return []mesh.PathStatus{{Peer: n, Link: "eth1", TCP: is}, {Peer: n, Link: "eth0", TCP: is}}
	}
	responding := func(n ids.Node, w logReport) voterProbe {
		return voterProbe{
			name:          n,
			isSelf:        n == "node2",
			isVoter:       true,
			hasHeartbeats: true,
			responded:     true,
			report:        &w,
			links:         tcp(n, mesh.TCPOK),
		}
	}
	unresponsive := func(n ids.Node, is mesh.TCP) voterProbe {
		return voterProbe{name: n, isVoter: true, hasHeartbeats: true, links: tcp(n, is)}
	}
	mixed := func(is mesh.TCP) voterProbe { // node3, with TCP blocked on the other link
		v := unresponsive("node3", mesh.TCPBlocked)
		v.links[1].TCP = is
		return v
	}
	me, unreachable, healthy := responding("node2", logReport{Last: 71}), voterProbe{name: "node1", isVoter: true}, responding("node3", logReport{Last: 70})
	held := logReport{Held: true}
	joined := voterProbe{name: "node2", isSelf: true, report: &logReport{}}
	for name, x := range map[string]struct {
		all         []voterProbe
		why, remedy string
		bad         string
	}{
		"TCP is blocked": {[]voterProbe{me, unreachable, unresponsive("node3", mesh.TCPBlocked)},
			"no heartbeats are arriving from node1 on any link; TCP port 6940 of node3 is blocked on eth0 and eth1, although heartbeats are arriving",
			"bring node1 back, or repair the network between the nodes; or check the firewall, and open TCP port 6940 to and from node3 on eth0 and eth1",
			"node1 node3"},
		"to all": {[]voterProbe{me, unresponsive("node1", mesh.TCPBlocked), unresponsive("node3", mesh.TCPBlocked)},
			"TCP port 6940 of node1 and node3 is blocked on eth0 and eth1", "open TCP port 6940 to and from node1 and node3", "node1 node3"},
		"a small MTU": {[]voterProbe{me, unreachable, unresponsive("node3", mesh.TCPStuck)},
			"large packets to node3 are being dropped on eth0 and eth1", "compare the MTU", "node1 node3"},
		"one link is not checked yet": {[]voterProbe{me, unreachable, mixed(mesh.TCPOK)}, "heartbeats are arriving from node3, but TCP requests get no response",
			"on node3: journalctl", "node1 node3"},
		"each link in its own way": {[]voterProbe{me, unreachable, mixed(mesh.TCPStuck)},
			"TCP port 6940 of node3 is blocked on eth1, and large packets are being dropped on eth0, although heartbeats are arriving",
			"open TCP port 6940 to and from node3 on eth1; compare the MTU of eth0", "node1 node3"},
		"no answer": {[]voterProbe{me, unreachable, unresponsive("node3", mesh.TCPOK)}, "TCP requests get no response", "on node3: journalctl", "node1 node3"},
		"a disk hangs": {[]voterProbe{me, unreachable, responding("node3", logReport{Last: 70, Leader: "node1", StallMS: 12_300})},
			"the disk of node3 is stalled: a write has been pending for 12s", "check the disk of node3", "node1 node3"},
		"this disk hangs": {[]voterProbe{responding("node2", logReport{StallMS: 5000}), unreachable, healthy},
			"the disk of node2 is stalled", "check the disk of node2", "node2 node1"},
		"one way only": {[]voterProbe{me, unreachable, responding("node3", logReport{Last: 70, Shut: []ids.Node{"node2"}})},
			"node3 cannot connect to TCP port 6940 of node2", "an outdated address", "node1 node3"},
		"the daemon is dead": {[]voterProbe{me, unreachable, {name: "node3", isVoter: true, connRefused: true}},
			"picket is not running on node3", "systemctl start picket", "node1 node3"},
		"the machines are off": {[]voterProbe{me, {name: "node1", isVoter: true, isOff: true}, {name: "node3", isVoter: true, isOff: true}},
			"the fence devices report node1 and node3 as powered off", "power node1 and node3 on", "node1 node3"},
		"a machine has no power": {[]voterProbe{me, unreachable, {name: "node3", isVoter: true, areDevicesSilent: true}},
			"no fence device of node3 answers either", "restore the power supply of node3", "node1 node3"},
		"a firewall rejects": {[]voterProbe{me, unreachable, {name: "node3", isVoter: true, connRefused: true, isRejected: true}},
			"a firewall rejects connections from node2 to TCP port 6940 of node3", "open UDP and TCP port 6940", "node1 node3"},
		"the daemons do not start": {[]voterProbe{me, {name: "node1", isVoter: true, connRefused: true, startError: "the disk is full"},
			{name: "node3", isVoter: true, startError: "the disk is full"}},
			"picket fails to start on node1 and node3: the disk is full", "fix the problem on node1 and node3", "node1 node3"},
		"votes are held back": {[]voterProbe{responding("node2", held), responding("node3", held), responding("node1", logReport{})},
			"node2 and node3 cannot vote until", "bring", "node2 node3"},
		"one of two was set back": {[]voterProbe{me, responding("node1", logReport{Held: true, SetBack: true})},
			"node1 cannot vote, because its state directory was restored", "power node1 off", "node1"},
		"of course they are": {[]voterProbe{responding("node2", held), unreachable, {name: "node3", isVoter: true}},
			"no heartbeats are arriving from node1 and node3 on any link", "repair the network", "node2 node1 node3"},
		"an older picket": {[]voterProbe{me, unreachable, {name: "node3", isVoter: true, hasHeartbeats: true, responded: true}},
			"no leader has been elected", "node2", ""},
		"enough answer": {[]voterProbe{me, unreachable, healthy},
			"no leader has been elected, although enough voters respond; of those that reported their Raft log (node2 and node3), node2 has the latest entry, 71", "journalctl", ""},
		"a firewall with old connections": {[]voterProbe{me, {name: "node4", isVoter: true, hasHeartbeats: true, responded: true}, unresponsive("node3", mesh.TCPBlocked)},
			"TCP port 6940 of node3 is blocked on eth0 and eth1, although heartbeats are arriving; no leader has been elected",
			"open TCP port 6940 to and from node3 on eth0", "node3"},
		"others name this one": {[]voterProbe{me, unreachable, responding("node3", logReport{Leader: "node2"})},
			"no leader has been elected, although enough voters respond; of those that reported their Raft log (node2 and node3)", "journalctl", ""},
		"others have one": {[]voterProbe{joined, responding("node3", logReport{Leader: "node1", Shut: []ids.Node{"node2"}})},
			"node1 is the leader of the other nodes; node3 cannot connect to TCP port 6940 of node2", "an outdated address", "node3"},
		"addresses may have changed": {[]voterProbe{me, {name: "node1", isVoter: true, neverSeen: true}, {name: "node3", isVoter: true, neverSeen: true, connRefused: true}},
			"another machine now has the address of node3", "'peers: [ADDRESS]' with its current address to that file on every other node", "node1 node3"},
		"nobody is known": {[]voterProbe{{name: "node2", isSelf: true}}, "", "", ""},
	} {
		c := findLeaderlessCause("node2", 6940, x.all)
		bad := strings.Trim(fmt.Sprint(c.faultyVoters), "[]")
		if !strings.Contains(c.why, x.why) || !strings.Contains(c.remedy, x.remedy) || (x.why == "") != (c.why == "") ||
			bad != x.bad {
			t.Errorf("%s: %q\n  -> %q\n  %s", name, c.why, c.remedy, bad)
		}
	}
}

// node2Cluster is a cluster.Cluster that implements only Self.
type node2Cluster struct{ cluster.Cluster }

func (node2Cluster) Self() ids.Node { return "node2" }

type fakeMesh []mesh.PathStatus

func (w fakeMesh) Ways() []mesh.PathStatus              { return w }
func (fakeMesh) Refused(ids.Node) (bool, time.Duration) { return false, 0 }

// TestLeaderlessCauseComesFirst checks that the cause precedes the conditions that result from it, and
// disappears with them.
func TestLeaderlessCauseComesFirst(t *testing.T) {
	me := LeaderlessOptions{Cluster: node2Cluster{}, Mesh: fakeMesh{}}
	l := Leaderless{LeaderlessOptions: me, cause: leaderlessCause{why: "node1 is not heard on any link", remedy: "bring node1 back"}}
	list := []plan.Condition{{Reason: reason.New(reason.NoQuorum)}}
	got := l.PutCauseFirst(list)
	if len(got) != 2 || got[0].Reason.Code != reason.Leaderless || !strings.Contains(got[0].Reason.Text(), l.cause.why) {
		t.Errorf("%v", got)
	}
	got = l.PutCauseFirst([]plan.Condition{{Reason: reason.New(reason.NoLeader)}})
	if len(got) != 1 || got[0].Reason.Code != reason.Leaderless {
		t.Errorf("with no election running: got conditions %v, want only Leaderless", got)
	}
	if got := l.PutCauseFirst(nil); len(got) != 0 {
		t.Errorf("with a leader: got conditions %v, want none", got)
	}
	l.Mesh = fakeMesh{{Peer: "node1", Link: "eth0"}, {Peer: "node1", Link: "eth1"}}
	for _, c := range []struct{ nic, want string }{
		{"eth0", l.cause.why},
		{"eth1", "no network interface of node2 has a carrier (eth0 and eth1)"},
	} {
		list = append(list, plan.Condition{Reason: reason.New(reason.LinkNoCarrier, "node", string(l.Self()), "interface", c.nic)})
		if got := l.PutCauseFirst(list); !strings.Contains(got[0].Reason.Text(), c.want) {
			t.Errorf("after %s lost its carrier: got the wrong first condition %q", c.nic, got[0].Reason.Text())
		}
	}
	e := control.Explanation{Verdict: "group web: nobody leads the cluster now"}
	x := l.AddCauseToExplanation("", e)
	if x.Code != string(reason.Leaderless) || x.Action != l.cause.remedy || !strings.Contains(x.Verdict, l.cause.why) {
		t.Errorf("why: %+v", x)
	}
	if got := l.AddCauseToExplanation("node1", e); got.Verdict != e.Verdict {
		t.Errorf("with a leader: Explain changed the verdict: %+v", got)
	}
	if got := (&Leaderless{LeaderlessOptions: me}).PutCauseFirst(list); len(got) != len(list) {
		t.Errorf("without a cause: got conditions %v, want the list unchanged", got)
	}
}

// FuzzLogReport checks that any logReport from a peer yields either both a cause and a remedy, or neither.
func FuzzLogReport(f *testing.F) {
	f.Add([]byte(`{"last":7,"leader":"node2","stall_ms":2500,"held":true,"shut":["node1"]}`))
	f.Add([]byte(`{}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		var w logReport
		if json.Unmarshal(b, &w) != nil {
			return
		}
		c := findLeaderlessCause("node1", 7946, []voterProbe{
			{name: "node1", isSelf: true, isVoter: true, report: &logReport{Last: 7}},
			{name: "node2", isVoter: true, hasHeartbeats: true, responded: true, report: &w},
			{name: "node3", isVoter: true},
		})
		if (c.why == "") != (c.remedy == "") {
			t.Fatalf("got %+v, want both a cause and a remedy, or neither", c)
		}
	})
}

// TestLocalLinkCause checks that a node with no working link reports that instead of blaming the other nodes.
func TestLocalLinkCause(t *testing.T) {
	condition := func(code reason.Code, node, nic string) plan.Condition {
		return plan.Condition{Reason: reason.New(code, "node", node, "interface", nic, "address", "10.0.0.3")}
	}
	paths := []mesh.PathStatus{{Peer: "n1", Link: "eth0"}, {Peer: "n1", Link: "eth1"}}
	unplugged, moved := condition(reason.LinkNoCarrier, "n3", "eth0"), condition(reason.LinkNoAddress, "n3", "eth0")
	for name, c := range map[string]struct {
		eth0, eth1  plan.Condition
		why, remedy string
	}{
		"unplugged":     {unplugged, condition(reason.LinkNoCarrier, "n3", "eth1"), "no network interface of n3 has a carrier (eth0 and eth1)", "cables"},
		"new addresses": {moved, condition(reason.LinkNoAddress, "n3", "eth1"), "eth1 of n3 does not have its address", "node.yaml"},
		"one of each":   {unplugged, condition(reason.LinkNoAddress, "n3", "eth1"), "carrier", "node.yaml"},
		"one is left":   {moved, condition(reason.LinkNoAddress, "n1", "eth1"), "", ""},
	} {
		got := localLinkCause("n3", []plan.Condition{c.eth0, c.eth1}, paths)
		if (got.why == "") != (c.why == "") || !strings.Contains(got.why, c.why) || !strings.Contains(got.remedy, c.remedy) {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestIsolatedNodeSuspectsItsFirewall(t *testing.T) {
	for _, isRefused := range []bool{false, true} {
		c := findLeaderlessCause("node1", 6940, []voterProbe{
			{name: "node1", isVoter: true, isSelf: true}, {name: "node2", isVoter: true}, {name: "node3", isVoter: true, connRefused: isRefused},
		})
		if strings.Contains(c.remedy, "picket doctor") == isRefused {
			t.Errorf("a peer refuses connections: %t, remedy: %s", isRefused, c.remedy)
		}
	}
}

func TestRenumberedNodeDoesNotSuspectItsFirewall(t *testing.T) {
	c := findLeaderlessCause("node1", 6940, []voterProbe{
		{name: "node1", isVoter: true, isSelf: true, isRenumbered: true}, {name: "node2", isVoter: true, neverSeen: true},
	})
	if strings.Contains(c.remedy, isolationAdvice) || !strings.Contains(c.remedy, renumberAdvice) {
		t.Errorf("remedy: %s", c.remedy)
	}
}
