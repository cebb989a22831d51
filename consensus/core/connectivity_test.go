package core

import (
	"slices"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/integration/scenario"
	"github.com/picket-ha/picket/resources"
)

const damping = 500 * time.Millisecond

var (
	gatewayReachable   = Connectivity{Reached: []string{"gw"}, Up: []string{"eth0"}}
	gatewayUnreachable = Connectivity{Missing: []string{"gw"}, Up: []string{"eth0"}}
	carrierDown        = Connectivity{Reached: []string{"gw"}, Down: []string{"eth0"}}
)

// newPingingLeader returns a leader that owns web, in a cluster with the ping node gw.
func newPingingLeader(t *testing.T) *testNode {
	t.Helper()
	b := newOwningLeader(t)
	conf, err := scenario.ParseConfig("ping gw damping=500ms\nnode n1 ipmi-1\nnode n2 ipmi-1\ngroup web n1,n2 ip1\n")
	if err != nil {
		t.Fatal(err)
	}
	if r := b.commitCmd(state.ConfigSet{Base: b.s.Revision, Config: conf}); !r.OK() {
		t.Fatal(r.Refused)
	}
	b.takeActions()
	return b
}

// timeUntilMove advances the time by up to d while n2 sends the messages that report returns. It returns the
// time until web began to move, or -1 if it did not.
func (b *testNode) timeUntilMove(d time.Duration, report func(n uint64) *ConnectivityMessage) time.Duration {
	begin, epoch := b.now, b.s.Group("web").Epoch
	for end, n := b.now+d, uint64(b.now); b.now < end; n++ {
		b.advanceWithBeats(50*time.Millisecond, nil)
		if r := report(n); r != nil {
			b.step(Received{From: "n2", Msg: Message{Reach: r}})
		}
		b.step(Tick{})
		if g := b.s.Group("web"); g.Epoch != epoch || g.Phase != state.PhaseStarted {
			return b.now - begin
		}
	}
	return -1
}

// alwaysReport returns a report function for timeUntilMove with which n2 always reports r.
func alwaysReport(r Connectivity) func(uint64) *ConnectivityMessage {
	return func(n uint64) *ConnectivityMessage { return &ConnectivityMessage{Boot: "b", N: n, Reach: r} }
}

// TestGroupMovesToBetterConnectivity checks that web leaves n1 once n2 has reached strictly more ping nodes for
// the damping time, and immediately if n1 loses its carrier.
func TestGroupMovesToBetterConnectivity(t *testing.T) {
	b := newPingingLeader(t)
	b.step(gatewayReachable)
	if at := b.timeUntilMove(3*secs, alwaysReport(gatewayReachable)); at >= 0 {
		t.Fatalf("the group moved after %s although the nodes have equal connectivity", at)
	}
	b.step(gatewayUnreachable)
	b.takeActions()
	at := b.timeUntilMove(3*secs, alwaysReport(gatewayReachable))
	if at < damping || at > damping+100*time.Millisecond {
		t.Errorf("the group moved after %s, want just after the damping time of %s", at, damping)
	}
	b.advanceWithBeats(secs, nil)
	if g := b.s.Group("web"); g.Owner.Node != "n2" {
		t.Errorf("the group is on %q (%s), want n2", g.Owner.Node, g.Why)
	}

	b = newPingingLeader(t)
	b.step(gatewayReachable)
	b.timeUntilMove(secs, alwaysReport(gatewayReachable))
	b.step(carrierDown)
	if g := b.s.Group("web"); g.Owner.Node == "n1" && g.Phase == state.PhaseStarted {
		t.Errorf("web is still %s on %s after the carrier was lost, want an immediate move", g.Phase, g.Owner)
	}
}

// TestPingNodeReturns checks the case in which the nodes regain a ping node at different times. web stays on a
// node that is about a second late, and leaves a node that does not regain it.
func TestPingNodeReturns(t *testing.T) {
	b := newPingingLeader(t)
	b.step(gatewayUnreachable)
	b.timeUntilMove(3*secs, alwaysReport(gatewayUnreachable))
	if at := b.timeUntilMove(1400*time.Millisecond, alwaysReport(gatewayReachable)); at >= 0 {
		t.Fatalf("the group moved %s after n2 regained the ping node, want no move", at)
	}
	b.step(gatewayReachable)
	b.timeUntilMove(3*secs, alwaysReport(gatewayReachable))
	b.step(gatewayUnreachable)
	if at := b.timeUntilMove(3*secs, alwaysReport(gatewayReachable)); at < 0 || at > damping+100*time.Millisecond {
		t.Errorf("after a later loss of the ping node on n1 alone, the group moved after %s, want within the damping time", at)
	}

	b = newPingingLeader(t)
	b.step(gatewayUnreachable)
	b.timeUntilMove(3*secs, alwaysReport(gatewayUnreachable))
	if at, want := b.timeUntilMove(6*secs, alwaysReport(gatewayReachable)), damping+plan.PingRecoverySkew; at < want || at > want+200*time.Millisecond {
		t.Errorf("n1 did not regain the ping node: the group moved after %s, want %s", at, want)
	}
}

// TestLongPingIntervalDelaysMove checks that a move waits for the other node's pings if they are seconds apart,
// because the nodes then notice a dead ping node at different times.
func TestLongPingIntervalDelaysMove(t *testing.T) {
	b := newPingingLeader(t)
	conf := b.s.Config
	conf.Connectivity = &state.Connectivity{Targets: conf.Connectivity.Targets, Interval: 2 * secs, Timeout: 6 * secs, Damping: damping}
	if r := b.commitCmd(state.ConfigSet{Base: b.s.Revision, Config: conf}); !r.OK() {
		t.Fatal(r.Refused)
	}
	b.step(gatewayReachable)
	b.timeUntilMove(3*secs, alwaysReport(gatewayReachable))
	b.step(gatewayUnreachable)
	if at := b.timeUntilMove(2*secs, alwaysReport(gatewayReachable)); at >= 0 {
		t.Errorf("the group moved after %s, before n2 had pinged again", at)
	}
	if at := b.timeUntilMove(3*secs, alwaysReport(gatewayReachable)); at < 0 {
		t.Error("the group did not move although n2 has pinged twice")
	}
}

// TestGroupStaysOnWeakConnectivityEvidence checks that a group does not move if the connectivity is unknown,
// outdated, equal, better only briefly, or reported by another boot.
func TestGroupStaysOnWeakConnectivityEvidence(t *testing.T) {
	quiet := func(uint64) *ConnectivityMessage { return nil }
	once := func() func(uint64) *ConnectivityMessage {
		said := false
		return func(n uint64) *ConnectivityMessage {
			if said {
				return nil
			}
			said = true
			return &ConnectivityMessage{Boot: "b", N: n, Reach: gatewayReachable}
		}
	}
	for name, s := range map[string]struct {
		own Connectivity
		say func(uint64) *ConnectivityMessage
	}{
		"n2 says nothing":              {gatewayUnreachable, quiet},
		"n1 knows nothing":             {Connectivity{}, alwaysReport(gatewayReachable)},
		"n1 may not ask":               {Connectivity{Err: "refused"}, alwaysReport(gatewayReachable)},
		"both see nothing":             {gatewayUnreachable, alwaysReport(gatewayUnreachable)},
		"n2 sees less":                 {gatewayReachable, alwaysReport(gatewayUnreachable)},
		"n2 does not know the carrier": {Connectivity{Reached: []string{"gw"}, Down: []string{"eth0"}}, alwaysReport(Connectivity{Reached: []string{"gw"}})},
		"another boot of n2": {gatewayUnreachable, func(n uint64) *ConnectivityMessage {
			return &ConnectivityMessage{Boot: "old", N: n, Reach: gatewayReachable}
		}},
		"an older word comes later": {gatewayUnreachable, func(n uint64) *ConnectivityMessage {
			if n%2 == 0 {
				return &ConnectivityMessage{Boot: "b", N: n, Reach: gatewayUnreachable}
			}
			return &ConnectivityMessage{Boot: "b", N: n - 10, Reach: gatewayReachable}
		}},
		"it flaps": {gatewayUnreachable, func(n uint64) *ConnectivityMessage {
			if n%8 == 0 {
				return &ConnectivityMessage{Boot: "b", N: n, Reach: gatewayUnreachable}
			}
			return &ConnectivityMessage{Boot: "b", N: n, Reach: gatewayReachable}
		}},
		"too many names": {gatewayUnreachable, alwaysReport(Connectivity{Reached: slices.Repeat([]string{"gw"}, maxConnectivityNames+1)})},
	} {
		t.Run(name, func(t *testing.T) {
			b := newPingingLeader(t)
			b.step(s.own)
			if at := b.timeUntilMove(6*secs, s.say); at >= 0 {
				t.Errorf("the group moved after %s (%s), want no move", at, b.s.Group("web").Why)
			}
		})
	}
	t.Run("its newest word is old", func(t *testing.T) {
		b := newPingingLeader(t)
		b.step(gatewayReachable)
		b.timeUntilMove(secs, once())
		b.timeUntilMove(2*connectivityMaxAge, quiet)
		b.step(gatewayUnreachable)
		if at := b.timeUntilMove(6*secs, quiet); at >= 0 {
			t.Errorf("the group moved after %s, want no move", at)
		}
	})
	t.Run("this process did not run", func(t *testing.T) {
		b := newPingingLeader(t)
		b.step(gatewayUnreachable)
		b.timeUntilMove(100*time.Millisecond, alwaysReport(gatewayReachable))
		b.now += damping - 150*time.Millisecond
		b.step(ProcessDelayed{By: damping - 150*time.Millisecond})
		if g := b.s.Group("web"); g.Phase != state.PhaseStarted {
			t.Error("the time for which the process was delayed counted toward the damping time")
		}
	})
}

// TestConnectivityMovesNothingWithoutQuorum checks that a loss of connectivity moves nothing if there is no
// leader or the leader cannot commit.
func TestConnectivityMovesNothingWithoutQuorum(t *testing.T) {
	b := newPingingLeader(t)
	b.step(gatewayReachable)
	b.timeUntilMove(secs, alwaysReport(gatewayReachable))
	b.step(Leadership{Term: 3})
	b.takeActions()
	b.step(carrierDown)
	b.timeUntilMove(3*secs, alwaysReport(gatewayReachable))
	for _, a := range b.takeActions() {
		if p, ok := a.(Propose); ok {
			t.Errorf("the node proposed %#v without a leader", p.Cmd)
		}
	}
	b = newPingingLeader(t)
	b.step(gatewayReachable)
	b.timeUntilMove(secs, alwaysReport(gatewayReachable))
	b.holdProposals = true // Nothing is committed from now on.
	b.takeActions()
	b.step(carrierDown)
	b.timeUntilMove(secs, alwaysReport(gatewayReachable))
	for _, a := range b.takeActions() {
		if r, ok := a.(Run); ok && r.Request.Op == resources.OpStop {
			t.Errorf("the node stopped a resource before the revoke was committed: %+v", r)
		}
	}
}

// TestConnectivityIsReportedToLeader checks that a follower reports a change immediately and repeats it several
// times, reports to a new leader, and logs lost and regained ping nodes.
func TestConnectivityIsReportedToLeader(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t, "up n2 boot=b"), Options{HasRecord: true})
	b.becomeFollower()
	sent := func() (out []ids.Node) {
		for _, a := range b.takeActions() {
			if s, ok := a.(Send); ok && s.Msg.Reach != nil {
				out = append(out, s.To)
			}
		}
		return out
	}
	if sent() != nil {
		t.Error("the node reported connectivity before it had any result")
	}
	b.step(gatewayReachable)
	if got := sent(); len(got) != 1 || got[0] != "n3" {
		t.Fatalf("the first report was sent to %v, want [n3]", got)
	}
	b.advanceWithBeats(2*secs, nil)
	if got := len(sent()); got < 5 || got > 9 {
		t.Errorf("got %d reports in the next two seconds, want 5 to 9", got)
	}
	b.step(Leadership{Leader: "n2", Term: 9})
	if got := sent(); len(got) != 1 || got[0] != "n2" {
		t.Errorf("after a leader change the report was sent to %v, want [n2]", got)
	}
	said := func() (out []reason.Code) {
		for _, a := range b.takeActions() {
			if j, ok := a.(Journal); ok && j.Kind == "link" && j.Subject == "n1" {
				out = append(out, j.Reason.Code)
			}
		}
		return out
	}
	b.step(gatewayUnreachable)
	b.step(gatewayReachable)
	b.step(gatewayReachable)
	if got := said(); !slices.Equal(got, []reason.Code{reason.PingLost, reason.PingBack}) {
		t.Errorf("events: %v", got)
	}
}

// TestGroupLeavesFailingNIC checks that web moves, after a delay, from a node whose NIC passes no heartbeats to
// one whose NIC does. It stays if a firewall drops the heartbeats or if the fault cannot be attributed.
func TestGroupLeavesFailingNIC(t *testing.T) {
	up, dead := heartbeat.LinkUp, heartbeat.LinkDead
	for name, s := range map[string]struct {
		own    Connectivity
		n2, n3 [2]heartbeat.LinkState // state of each node's link to n1 and to the other node
		moves  bool
	}{
		"its port is dead":          {Connectivity{Up: []string{"eth0"}}, [2]heartbeat.LinkState{dead, up}, [2]heartbeat.LinkState{dead, up}, true},
		"one hears it":              {Connectivity{Up: []string{"eth0"}}, [2]heartbeat.LinkState{dead, up}, [2]heartbeat.LinkState{up, up}, false},
		"a firewall drops them":     {Connectivity{Up: []string{"eth0"}, Walled: []string{"eth0"}}, [2]heartbeat.LinkState{dead, up}, [2]heartbeat.LinkState{dead, up}, false},
		"nobody hears anybody":      {Connectivity{Up: []string{"eth0"}}, [2]heartbeat.LinkState{dead, dead}, [2]heartbeat.LinkState{dead, dead}, false},
		"what n1 sees is not known": {Connectivity{}, [2]heartbeat.LinkState{dead, up}, [2]heartbeat.LinkState{dead, up}, false},
	} {
		t.Run(name, func(t *testing.T) {
			b := newOwningLeader(t)
			b.step(s.own)
			says := func(from, other ids.Node, hears [2]heartbeat.LinkState) {
				b.seq++
				b.step(Beat{Interface: "eth0", Beat: heartbeat.Beat{From: from, Boot: b.s.Node(from).Up.Boot, Start: 1,
					Gen: b.s.Node(from).Up.Gen, Seq: b.seq + uint64(b.now), Session: 5, Echo: session, Applied: b.s.Index,
					Links: []heartbeat.LinkView{{Peer: "n1", Interface: "eth0", State: hears[0]},
						{Peer: other, Interface: "eth0", State: hears[1]}}}})
			}
			begin, epoch := b.now, b.s.Group("web").Epoch
			for b.s.Group("web").Epoch == epoch && b.now < begin+20*secs {
				b.now += 50 * time.Millisecond
				says("n2", "n3", s.n2)
				says("n3", "n2", s.n3)
				b.step(Received{From: "n2", Msg: Message{Reach: &ConnectivityMessage{Boot: "b", N: uint64(b.now), Reach: Connectivity{Up: []string{"eth0"}}}}})
				b.step(Tick{})
			}
			if moved := b.s.Group("web").Epoch != epoch; moved != s.moves || b.now-begin < 5*secs {
				t.Errorf("after %s: %+v", b.now-begin, b.s.Group("web"))
			}
		})
	}
}
