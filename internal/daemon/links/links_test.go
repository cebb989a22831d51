package links

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/heartbeat/linkmon"
	"github.com/picket-ha/picket/internal/config"
)

// TestPersistentFindingsAreReportedOnce checks that a finding is reported once, after enough rounds agree, and
// that the same holds for its end. A different fault is a new finding, and a fault that appears in only one
// round is not reported.
func TestPersistentFindingsAreReportedOnce(t *testing.T) {
	d := NewLinks(LinkOptions{})
	tcp := reason.New(reason.LinkTCPBlocked, "self", "node1", "node", "node2", "interface", "eth0", "port", "6940")
	mtu := reason.New(reason.LinkMTU, "self", "node1", "node", "node2", "interface", "eth0")
	at := func(r ...reason.Reason) map[string]reason.Reason {
		m := map[string]reason.Reason{}
		for _, x := range r {
			m["node2:eth0"] = x
		}
		return m
	}
	codes := func(list []plan.Condition) (out []reason.Code) {
		for _, c := range list {
			out = append(out, c.Reason.Code)
		}
		return out
	}
	for i, step := range []struct {
		is   map[string]reason.Reason
		told reason.Code // code reported in this step, or "" for none
		now  reason.Code // code that the status shows after this step
	}{
		{at(), "", ""},
		{at(tcp), "", ""},
		{at(), "", ""},
		{at(tcp), "", ""},
		{at(tcp), reason.LinkTCPBlocked, reason.LinkTCPBlocked},
		{at(tcp), "", reason.LinkTCPBlocked},
		{at(), "", reason.LinkTCPBlocked}, // A single round without the fault does not end the finding.
		{at(tcp), "", reason.LinkTCPBlocked},
		{at(mtu), "", ""},
		{at(mtu), reason.LinkMTU, reason.LinkMTU},
		{at(), "", reason.LinkMTU},
		{at(), reason.LinkMended, ""},
		{at(), "", ""},
	} {
		for range roundsToConfirm(step.is["node2:eth0"].Code) - roundsToReport { // Inferred findings need more rounds.
			if step.told != "" {
				if early := d.updateFindings(step.is); len(early) > 0 {
					t.Errorf("step %d: the finding was reported too early", i)
				}
			}
		}
		told, now := codes(d.updateFindings(step.is)), codes(d.Findings())
		one := func(list []reason.Code, want reason.Code) bool {
			return len(list) == 0 && want == "" || len(list) == 1 && list[0] == want
		}
		if !one(told, step.told) || !one(now, step.now) {
			t.Errorf("step %d: got reported %v, current findings %v; want %q, %q", i, told, now, step.told, step.now)
		}
	}
}

// TestDeadLinkIsNotReportedTwice checks that a dead link is not listed as a finding and has no recovery report,
// because the failure detector reports both. It also checks the text for a flapping link.
func TestDeadLinkIsNotReportedTwice(t *testing.T) {
	d := NewLinks(LinkOptions{})
	dead := reason.New(reason.LinkDead, "node", "node2", "interface", "eth0")
	for range 3 {
		if reported := d.updateFindings(map[string]reason.Reason{"node2:eth0": dead}); len(reported) > 1 || len(d.Findings()) != 0 {
			t.Errorf("got reported %v, current findings %v; a dead link should be left to the failure detector to report", reported, d.Findings())
		}
	}
	if reported := d.updateFindings(nil); len(reported) != 0 {
		t.Errorf("told %v", reported)
	}
	p := heartbeat.Path{Peer: "node2", Interface: "eth0"}
	if r := flapReason(p); r.Text() != "link node2:eth0 is flapping: more than 8 changes in 20s" ||
		flapWindow != 20*time.Second {
		t.Errorf("%q", r.Text())
	}
}

// fakeMesh is a LinkMesh that records its calls.
type fakeMesh []string

func (o *fakeMesh) Ways() []mesh.PathStatus           { return nil }
func (o *fakeMesh) DropLink(_ ids.Node, link string)  { *o = append(*o, "drop "+link) }
func (o *fakeMesh) Suspect(_ ids.Node, link string)   { *o = append(*o, "suspect "+link) }
func (o *fakeMesh) CheckSoon(_ ids.Node, link string) { *o = append(*o, "check "+link) }
func (o *fakeMesh) CheckBad(_ ids.Node, link string)  { *o = append(*o, "check bad "+link) }

// TestLinkChangedUpdatesMesh checks that connections move off a late link and are dropped on a dead one, and
// that addresses are announced again when a link recovers. A flapping link is reported once and loses its rank.
func TestLinkChangedUpdatesMesh(t *testing.T) {
	var calls fakeMesh
	var lines int
	ranks := NewLinkRanks()
	w := NewLinks(LinkOptions{
		Self:     "node1",
		State:    func() state.State { return state.State{} },
		Clock:    func() time.Duration { return time.Minute },
		Announce: func(nic string) { calls = append(calls, "announce "+nic) },
		Tell:     func(core.Journal) { lines++ },
		Mesh:     &calls,
		Ranks:    ranks,
	})
	for _, step := range []struct {
		peer ids.Node
		is   heartbeat.LinkState
		rank mesh.Rank
		want fakeMesh
	}{
		{"node2", heartbeat.LinkLate, mesh.RankUnknown, fakeMesh{"suspect eth0"}},
		{"node2", heartbeat.LinkDead, mesh.RankDead, fakeMesh{"drop eth0", "check eth0"}},
		{"node2", heartbeat.LinkUp, mesh.RankUp, fakeMesh{"check bad eth0", "announce eth0"}},
		{"node1", heartbeat.LinkDead, mesh.RankUnknown, nil},
		{"node1", heartbeat.LinkUp, mesh.RankUnknown, fakeMesh{"announce eth0"}},
	} {
		calls = nil
		w.LinkChanged(core.LinkChanged{Path: heartbeat.Path{Peer: step.peer, Interface: "eth0"}, State: step.is})
		if got := ranks.Rank(step.peer, "eth0"); !slices.Equal(calls, step.want) || got != step.rank {
			t.Errorf("link to %s is %s: got calls %q, rank %v; want %q, %v", step.peer, step.is, calls, got, step.want, step.rank)
		}
	}
	if lines != 5 {
		t.Errorf("link changes were reported %d times, want 5", lines)
	}
	for range 3 * maxLinkChanges {
		w.LinkChanged(core.LinkChanged{Path: heartbeat.Path{Peer: "node2", Interface: "eth0"}, State: heartbeat.LinkUp})
	}
	if got := ranks.Rank("node2", "eth0"); lines > 5+maxLinkChanges+1 || got != mesh.RankUnknown {
		t.Errorf("flapping link: got %d reports, rank %v; want rate-limited reports and RankUnknown", lines, got)
	}
}

// TestOnlyAddressOwnerReportsConflict checks the report when node3 owns the group web and another machine also
// has its address. The other machine must give up the address, and only node3 reports the conflict. A report
// from the other node would direct operators to the wrong machine.
func TestOnlyAddressOwnerReportsConflict(t *testing.T) {
	const node2, stranger = "02:00:00:00:60:12", "02:00:00:00:60:99"
	s := state.State{
		Nodes: []state.Node{
			{Name: "node2", Links: []state.LinkAddr{{Interface: "lan0", Addr: "192.168.60.12"}}},
			{Name: "node3", Links: []state.LinkAddr{{Interface: "eth0", Addr: "192.168.60.13"}}},
		},
		Groups: []state.Group{{Name: "web", Epoch: 7, Owner: ids.Incarnation{Node: "node3"}}},
	}
	s.Config.Groups = []state.GroupConfig{{
		Name: "web",
		Resources: []state.ResourceConfig{
			{IP: &state.IPResource{Prefix: netip.MustParsePrefix("192.168.60.200/24"), Interface: "eth0"}},
		},
	}}
	for _, tc := range []struct{ self, addr, mac, text, action string }{
		{"node3", "192.168.60.200", node2,
			"another machine is using address 192.168.60.200 of node3, and may receive the clients of web: its MAC address is 02:00:00:00:60:12 (lan0 of node2), seen on eth0",
			"on node2: ip address del 192.168.60.200 dev lan0"},
		{"node3", "192.168.60.200", stranger,
			"another machine is using address 192.168.60.200 of node3, and may receive the clients of web: its MAC address is 02:00:00:00:60:99, seen on eth0",
			"find the machine with MAC address 02:00:00:00:60:99 and remove 192.168.60.200 from it, because that address belongs to node3"},
		{"node2", "192.168.60.200", "02:00:00:00:60:13", "", ""}, // Only node3 reports this conflict.
		{"node2", "192.168.60.13", "02:00:00:00:60:13", "", ""},  // This is a link address of node3.
		{"node3", "192.168.60.50", stranger,
			"another machine is using address 192.168.60.50 of node3: its MAC address is 02:00:00:00:60:99, seen on eth0",
			"find the machine with MAC address 02:00:00:00:60:99, decide which of the two machines should have 192.168.60.50, and remove the address from the other"},
	} {
		w := NewLinks(LinkOptions{
			Self:  ids.Node(tc.self),
			State: func() state.State { return s },
			Links: []config.Link{{Interface: "eth0", Addr: netip.MustParseAddr("192.168.60.1")}},
		})
		w.addrsForMAC = func(mac string) []string {
			return map[string][]string{node2: {"192.168.60.201", "192.168.60.12"}, stranger: {"192.168.60.99"}}[mac]
		}
		for _, at := range []time.Duration{0, minConflictSpan} {
			w.recordConflict(at, linkmon.Clash{Interface: "eth0", Addr: netip.MustParseAddr(tc.addr), MAC: tc.mac})
		}
		found := map[string]reason.Reason{}
		w.addConflictFindings(minConflictSpan, found)
		r := found[tc.self+":eth0/"+tc.addr]
		if r.Text() != tc.text || r.Advice() != tc.action {
			t.Errorf("conflict for %s on %s: got text %q, action %q", tc.addr, tc.self, r.Text(), r.Advice())
		}
	}
}

// TestDiagnosisBlamesFaultyLink checks that the diagnosis names the cable that is at fault. It must not blame
// the link to a peer whose daemon restarts, the links to all peers if the local NIC flaps, or any cable if a
// route is missing.
func TestDiagnosisBlamesFaultyLink(t *testing.T) {
	s := state.State{Nodes: []state.Node{{Name: "node1"}, {Name: "node2"}, {Name: "node3"}}}
	linkState, routed := heartbeat.LinkUp, false
	w := NewLinks(LinkOptions{
		Self:  "node1",
		Links: []config.Link{{Interface: "eth0", Addr: netip.MustParseAddr("10.0.0.1")}},
		State: func() state.State { return s },
		Clock: func() time.Duration { return time.Minute },
		Tell:  func(core.Journal) {},
		Mesh:  new(fakeMesh),
		Content: func() heartbeat.Beat {
			return heartbeat.Beat{Links: []heartbeat.LinkView{
				{Peer: "node2", Interface: "eth0", State: linkState}, {Peer: "node3", Interface: "eth0", State: linkState},
			}}
		},
	})
	w.lacksRoute = func(p netip.Prefix) bool { return !routed && p.String() == "10.0.0.0/24" }
	w.RecordNICEvent(linkmon.Event{Interface: "eth0", Present: true, Up: true, Carrier: true, Addrs: []netip.Prefix{netip.MustParsePrefix("10.0.0.1/24")}})
	expect := func(what, want string) {
		t.Helper()
		var got []string
		for subject, r := range w.diagnose(time.Minute) {
			got = append(got, subject+" "+string(r.Code))
		}
		if slices.Sort(got); strings.Join(got, ", ") != want {
			t.Errorf("%s: %q, want %q", what, got, want)
		}
	}
	expect("the route is in another table", "")
	linkState = heartbeat.LinkDead
	expect("the route is gone", "node1:eth0 LINK_NO_ROUTE")
	routed = true
	expect("the route is there", "node2:eth0 LINK_DEAD, node3:eth0 LINK_DEAD")
	linkState = heartbeat.LinkUp
	flap := func(peer ids.Node, each func()) {
		for range maxLinkChanges + 1 {
			each()
			w.RecordChange(heartbeat.Path{Peer: peer, Interface: "eth0"})
		}
	}
	flap("node2", func() { s.Nodes[1].Up.Gen++ })
	expect("a daemon restarts", "")
	flap("node2", func() {})
	expect("one link flaps", "node2:eth0 LINK_FLAPS")
	flap("node3", func() {})
	expect("all links flap", "node1:eth0 LINK_FLAPS")
}

func TestConflictEndsWhenProbesGoUnanswered(t *testing.T) {
	for _, answers := range []bool{false, true} {
		ls := &Links{conflicts: map[addrConflict]sighting{}}
		ls.recordConflict(0, linkmon.Clash{AnswersProbes: answers})
		ls.recordConflict(2*time.Second, linkmon.Clash{})
		s := ls.conflicts[addrConflict{}]
		if !s.isConfirmed(5*time.Second) || s.isConfirmed(6*time.Second) == answers {
			t.Errorf("answers probes %t: wrong lifetime of %+v", answers, s)
		}
	}
}

func TestMarkLossToAllPeers(t *testing.T) {
	for _, c := range []struct {
		name          string
		lossy         []string
		node3         heartbeat.LinkState
		jumbo, marked bool
	}{
		{name: "both peers", lossy: []string{"node2:eth0", "node3:eth0"}, node3: heartbeat.LinkUp, marked: true},
		{name: "one of two peers", lossy: []string{"node2:eth0", "node3:eth1"}, node3: heartbeat.LinkUp},
		{name: "the only peer that is heard", lossy: []string{"node2:eth0"}, node3: heartbeat.LinkDead, marked: true},
		{name: "jumbo frames", lossy: []string{"node2:eth0", "node3:eth0"}, node3: heartbeat.LinkUp, jumbo: true},
	} {
		faults := map[string]reason.Reason{}
		for _, subject := range c.lossy {
			faults[subject] = reason.New(reason.LinkMTU)
		}
		markLossToAllPeers(faults, []heartbeat.LinkView{
			{Peer: "node2", Interface: "eth0", State: heartbeat.LinkUp}, {Peer: "node3", Interface: "eth0", State: c.node3},
			{Peer: "node2", Interface: "eth1", State: heartbeat.LinkUp}, {Peer: "node3", Interface: "eth1", State: c.node3},
		}, map[string]bool{"eth0": c.jumbo})
		if got := faults["node2:eth0"].Get("peers") == "all"; got != c.marked {
			t.Errorf("%s: marked is %v, want %v", c.name, got, c.marked)
		}
	}
}
