package core

import (
	"slices"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/integration/scenario"
)

// A beatModifier changes a simulated heartbeat before it is delivered.
type beatModifier func(b *testNode, hb *heartbeat.Beat)

// advanceWithBeats advances the time by d while n2 and n3 send heartbeats that match the log. change, if not
// nil, modifies each heartbeat.
func (b *testNode) advanceWithBeats(d time.Duration, change beatModifier) {
	for end := b.now + d; b.now < end; {
		b.now += 50 * time.Millisecond
		for _, n := range []ids.Node{"n2", "n3"} {
			b.seq++
			hb := heartbeat.Beat{From: n, Boot: b.s.Node(n).Up.Boot, Gen: b.s.Node(n).Up.Gen, Start: 1, Seq: b.seq + uint64(b.now), Session: 5, Echo: session, Applied: b.s.Index}
			if change != nil {
				change(b, &hb)
			}
			b.step(Beat{Interface: "eth0", Beat: hb})
		}
		b.step(Tick{})
	}
}

// newOwningLeader returns a leader n1 that has just started web. n2 and the witness n3 are up and own nothing.
func newOwningLeader(t *testing.T) *testNode {
	t.Helper()
	b := newTestNode(t, "n1", clusterState(t, "up n2 boot=b", "up n3 boot=c"), Options{HasRecord: true})
	b.becomeLeader()
	b.advanceWithBeats(2*secs, nil)
	if g := b.s.Group("web"); g.Owner.Node != "n1" || g.Phase != state.PhaseStarted {
		t.Fatalf("web is %s on %s, want started on n1", g.Phase, g.Owner)
	}
	b.takeActions()
	return b
}

// takeTransfers takes the recorded actions. It returns the targets of the leadership transfers, and how many
// transfers were logged as moves to an idle node.
func (b *testNode) takeTransfers() (to []ids.Node, idleMoves int) {
	for _, a := range b.takeActions() {
		switch a := a.(type) {
		case StepDown:
			to = append(to, a.To)
		case Journal:
			if a.Reason.Code == reason.LeaderMoves {
				idleMoves++
			}
		}
	}
	return to, idleMoves
}

// TestLeadershipLeavesOwner checks that a leader that owns a group transfers the leadership to the witness
// after exactly a minute, logs that, and retries once a minute if the transfer fails.
func TestLeadershipLeavesOwner(t *testing.T) {
	b := newOwningLeader(t)
	b.advanceWithBeats(minLeadTime-3*secs, nil)
	if to, _ := b.takeTransfers(); len(to) > 0 {
		t.Fatalf("the leadership was transferred to %v after less than a minute", to)
	}
	b.advanceWithBeats(2*secs, nil)
	if to, said := b.takeTransfers(); len(to) != 1 || to[0] != "n3" || said != 1 {
		t.Fatalf("after a minute the leadership was transferred to %v and logged %d times, want [n3] and once", to, said)
	}
	b.advanceWithBeats(5*minLeadTime, nil)
	if to, _ := b.takeTransfers(); len(to) != 5 {
		t.Errorf("got %d transfer attempts in five minutes of failed transfers, want 5", len(to))
	}
	// A leader that owns nothing keeps the leadership.
	b.commit("standby n1")
	b.advanceWithBeats(5*secs, nil)
	b.takeActions()
	b.advanceWithBeats(3*minLeadTime, nil)
	if to, _ := b.takeTransfers(); len(to) > 0 {
		t.Errorf("an idle leader transferred the leadership to %v", to)
	}
}

func TestFormerOwnerIsNotIdle(t *testing.T) {
	b := newOwningLeader(t)
	n2 := b.s.Node("n2")
	if !b.c.lead.isIdleCandidate(n2) {
		t.Fatal("an idle node is no candidate for the leadership")
	}
	b.c.st.FormerOwners = []state.FormerOwner{{Group: "web", Owner: n2.Up}}
	if b.c.lead.isIdleCandidate(n2) {
		t.Error("a node with an unfinished stop is a candidate for the leadership")
	}
}

// TestLeadershipStays checks that the leadership is not transferred to an unfit node, or while a change of
// leader would delay something.
func TestLeadershipStays(t *testing.T) {
	both := func(f func(hb *heartbeat.Beat)) beatModifier { return func(_ *testNode, hb *heartbeat.Beat) { f(hb) } }
	for name, change := range map[string]beatModifier{
		"they lag behind": both(func(hb *heartbeat.Beat) { hb.Applied -= TransferLag + 1 }),
		"they leave":      both(func(hb *heartbeat.Beat) { hb.Leaving = true }),
		"they are deaf": both(func(hb *heartbeat.Beat) {
			hb.Silent = []ids.Node{map[ids.Node]ids.Node{"n2": "n3", "n3": "n2"}[hb.From]}
		}),
		"a link of theirs is dead": both(func(hb *heartbeat.Beat) {
			hb.Links = []heartbeat.LinkView{{Peer: "n1", Interface: "eth1", State: heartbeat.LinkDead}}
		}),
		"their process is another": both(func(hb *heartbeat.Beat) { hb.Gen-- }),
		// Every five seconds, the candidates briefly appear to be shutting down.
		"they flap": func(b *testNode, hb *heartbeat.Beat) {
			if b.now/secs%5 == 0 {
				hb.Leaving = true
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			b := newOwningLeader(t)
			for b.s.Index <= TransferLag { // Otherwise, the index of a node that lags would be negative.
				b.commit("cleanup web")
			}
			b.advanceWithBeats(3*minLeadTime, change)
			if to, _ := b.takeTransfers(); len(to) > 0 {
				t.Errorf("the leadership was transferred to %v, want no transfer", to)
			}
		})
	}
	t.Run("a fence is open", func(t *testing.T) {
		b := newOwningLeader(t)
		b.commit("intent n2 why=OPERATOR_FENCE op=ann")
		b.advanceWithBeats(3*minLeadTime, nil)
		if to, _ := b.takeTransfers(); len(to) > 0 {
			t.Errorf("the leadership was transferred to %v, want no transfer", to)
		}
	})
	t.Run("all own something", func(t *testing.T) {
		b := newOwningLeader(t)
		conf, err := scenario.ParseConfig("node n1 ipmi-1\nnode n2 ipmi-1\ngroup db n2,n1 ip2\ngroup web n1,n2 ip1\n")
		if err != nil {
			t.Fatal(err)
		}
		b.step(Servers{List: []Server{{"n1", true}, {"n2", true}, {"n3", false}}})
		if r := b.commitCmd(state.ConfigSet{Base: b.s.Revision, Config: conf}); !r.OK() {
			t.Fatal(r.Refused)
		}
		b.advanceWithBeats(secs, nil)
		b.commit("started db")
		b.advanceWithBeats(3*minLeadTime, nil)
		if to, _ := b.takeTransfers(); len(to) > 0 || b.s.Group("db").Owner.Node != "n2" {
			t.Errorf("the leadership was transferred to %v and db is owned by %s, want no transfer and n2", to, b.s.Group("db").Owner)
		}
	})
}

// TestChangedLinksAreReported checks that new addresses in the node configuration are reported once. Addresses
// that the log refuses are logged, and are not reported again until they have become available.
func TestChangedLinksAreReported(t *testing.T) {
	now := []state.LinkAddr{{Interface: "eth0", Addr: "10.0.0.1"}}
	b := newTestNode(t, "n1", clusterState(t, "up n3 boot=c"), Options{HasRecord: true, Links: now})
	b.becomeFollower()
	b.commitReports()
	b.advance(secs, "n3")
	if d := b.takeTrace(); countLines(d, "NodeLinks") > 0 {
		t.Fatalf("NodeLinks was sent although the links did not change:\n%s", d)
	}
	other := []state.LinkAddr{{Interface: "eth0", Addr: "10.0.0.11"}, {Interface: "eth1", Addr: "10.1.0.1"}}
	b.step(SetLinks{Links: other})
	b.advance(secs, "n3")
	b.commitReports()
	b.advance(secs, "n3")
	if got := b.s.Node("n1").Links; len(got) != 2 || got[0] != other[0] || got[1] != other[1] {
		t.Errorf("the Raft log has links %v, want the two reported links", got)
	}
	if d := b.takeTrace(); countLines(d, "NodeLinks") > 0 {
		t.Errorf("NodeLinks was sent again:\n%s", d)
	}
	b.step(SetLinks{Links: []state.LinkAddr{{Interface: "eth0", Addr: "10.0.0.3"}}}) // This is the address of n3.
	b.advance(50*time.Millisecond, "n3")
	b.commitReports()
	b.advance(50*time.Millisecond, "n3")
	said := 0
	for _, a := range b.takeActions() {
		if j, ok := a.(Journal); ok && j.Reason.Code == reason.LinksRefused {
			said++
		}
	}
	wantCount(t, "the refusal is told", said, 1)
	b.advance(5*secs, "n3")
	wantCount(t, "offers after the refusal", countLines(b.takeTrace(), "NodeLinks"), 0)
	if got := b.s.Node("n1").Links; len(got) != 2 {
		t.Errorf("the Raft log has links %v, want the two reported links", got)
	}
	b.commitCmd(state.NodeLinks{Inc: b.s.Node("n3").Up, Links: []state.LinkAddr{{Interface: "eth0", Addr: "10.0.0.33"}}})
	b.advance(secs, "n3")
	b.commitReports()
	if got := b.s.Node("n1").Links; len(got) != 1 || got[0].Addr != "10.0.0.3" {
		t.Errorf("after n3 gave up the address, the Raft log has links %v, want only 10.0.0.3", got)
	}
}

// TestRankSuccessors checks that a witness ranks before an idle member, an idle member before an owner, and an
// owner before a node that is marked for fencing or unknown. Nodes of equal rank keep their order.
func TestRankSuccessors(t *testing.T) {
	up := []string{"up n1 boot=a", "up n2 boot=b", "up n3 boot=c"}
	for name, c := range map[string]struct {
		log  []string
		of   []ids.Node
		want []ids.Node
	}{
		"witness first":             {nil, []ids.Node{"n1", "n2", "n3"}, []ids.Node{"n3", "n1", "n2"}},
		"the given order":           {nil, []ids.Node{"n2", "n1"}, []ids.Node{"n2", "n1"}},
		"the new owner last":        {[]string{"grant web n1 why=PREFERRED_NODE rev=6"}, []ids.Node{"n1", "n2", "n3"}, []ids.Node{"n3", "n2", "n1"}},
		"standby before ready":      {[]string{"standby n2"}, []ids.Node{"n1", "n2"}, []ids.Node{"n2", "n1"}},
		"condemned after the owner": {[]string{"grant web n1 why=PREFERRED_NODE rev=6", "intent n3 why=OPERATOR_FENCE op=ann"}, []ids.Node{"n3", "n1", "n2"}, []ids.Node{"n2", "n1", "n3"}},
		"unknown last":              {nil, []ids.Node{"n9", "n1"}, []ids.Node{"n1", "n9"}},
	} {
		t.Run(name, func(t *testing.T) {
			of := slices.Clone(c.of)
			if got := RankSuccessors(clusterState(t, append(slices.Clone(up), c.log...)...), of); !slices.Equal(got, c.want) {
				t.Errorf("RankSuccessors(%v) = %v, want %v", c.of, got, c.want)
			}
			if !slices.Equal(of, c.of) {
				t.Errorf("RankSuccessors modified its argument: %v", of)
			}
		})
	}
}

func TestLeaderlessTime(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t, "up n2 boot=b", "up n3 boot=c"), Options{HasRecord: true})
	b.becomeFollower()
	b.advanceWithBeats(5*secs, nil)
	b.step(Leadership{Term: 2})
	b.advanceWithBeats(3*secs, nil)
	b.becomeLeader()
	if got := b.c.lead.facts().Leaderless; got != 3*secs {
		t.Errorf("the new leader reports %v without a leader, want 3s", got)
	}
}

// TestLeaderWithoutAnyPeerStepsDown covers followers of the previous release behind a firewall that blocks UDP. They answer Raft, so
// the leader stays in office, but they answer no Poll.
func TestLeaderWithoutAnyPeerStepsDown(t *testing.T) {
	for _, c := range []struct {
		heard []ids.Node
		want  bool
	}{{[]ids.Node{"n2"}, false}, {nil, true}} {
		b := newOwningLeader(t)
		lease := b.s.Config.Timing.Lease
		b.advance(2*lease, c.heard...)
		if to, _ := b.takeTransfers(); slices.Contains(to, "") {
			t.Errorf("with heartbeats from %v, the leader stepped down within two leases", c.heard)
		}
		b.advance(2*lease, c.heard...)
		if to, _ := b.takeTransfers(); slices.Contains(to, "") != c.want {
			t.Errorf("with heartbeats from %v, the transfers are %q; stepping down should be %t", c.heard, to, c.want)
		}
	}
}
