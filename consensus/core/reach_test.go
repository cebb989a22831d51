package core

import (
	"slices"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/internal/scenario"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/resources"
)

const damping = 500 * time.Millisecond

var (
	sees   = Reach{Reached: []string{"gw"}, Up: []string{"eth0"}}
	blind  = Reach{Missing: []string{"gw"}, Up: []string{"eth0"}}
	pulled = Reach{Reached: []string{"gw"}, Down: []string{"eth0"}}
)

// pinging is a leader that owns web, in a cluster whose nodes ask the ping node gw.
func pinging(t *testing.T) *bench {
	t.Helper()
	b := owning(t)
	conf, err := scenario.Config("ping gw damping=500ms\nnode n1 ipmi-1\nnode n2 ipmi-1\ngroup web n1,n2 ip1\n")
	if err != nil {
		t.Fatal(err)
	}
	if r := b.commitCmd(state.ConfigSet{Base: b.s.Revision, Config: conf}); !r.OK() {
		t.Fatal(r.Refused)
	}
	b.take()
	return b
}

// watch lets time pass while n2 says what it sees, in the way that is given; it returns how long web stayed where it was.
func (b *bench) watch(d time.Duration, say func(n uint64) *ReachReport) time.Duration {
	begin, epoch := b.now, b.s.Group("web").Epoch
	for end, n := b.now+d, uint64(b.now); b.now < end; n++ {
		b.hear(50*time.Millisecond, nil)
		if r := say(n); r != nil {
			b.step(Received{From: "n2", Msg: Message{Reach: r}})
		}
		b.step(Tick{})
		if g := b.s.Group("web"); g.Epoch != epoch || g.Phase != state.PhaseStarted {
			return b.now - begin
		}
	}
	return -1
}

func says(r Reach) func(uint64) *ReachReport {
	return func(n uint64) *ReachReport { return &ReachReport{Boot: "b", N: n, Reach: r} }
}

// TestReachMoves: web leaves n1 once n2 has seen strictly more for the damping, and at once for a carrier.
func TestReachMoves(t *testing.T) {
	b := pinging(t)
	b.step(sees)
	if at := b.watch(3*secs, says(sees)); at >= 0 {
		t.Fatalf("with equal views it moved after %s", at)
	}
	b.step(blind)
	b.take()
	at := b.watch(3*secs, says(sees))
	if at < damping || at > damping+100*time.Millisecond {
		t.Errorf("it moved after %s, with a damping of %s", at, damping)
	}
	b.hear(secs, nil)
	if g := b.s.Group("web"); g.Owner.Node != "n2" {
		t.Errorf("it went to %q: %s", g.Owner.Node, g.Why)
	}

	b = pinging(t)
	b.step(sees)
	b.watch(secs, says(sees))
	b.step(pulled)
	if g := b.s.Group("web"); g.Owner.Node == "n1" && g.Phase == state.PhaseStarted {
		t.Errorf("a pulled cable waits: web is %s of %s", g.Phase, g.Owner)
	}
}

// TestPingNodeReturns: nodes do not find a ping node again at one moment. web stays with one that is a second late, and
// leaves one that does not find it.
func TestPingNodeReturns(t *testing.T) {
	b := pinging(t)
	b.step(blind)
	b.watch(3*secs, says(blind))
	if at := b.watch(1400*time.Millisecond, says(sees)); at >= 0 {
		t.Fatalf("it moved %s after n2 had found it", at)
	}
	b.step(sees)
	b.watch(3*secs, says(sees))
	b.step(blind)
	if at := b.watch(3*secs, says(sees)); at < 0 || at > damping+100*time.Millisecond {
		t.Errorf("a loss of its own, long after, moved it after %s", at)
	}

	b = pinging(t)
	b.step(blind)
	b.watch(3*secs, says(blind))
	if at, want := b.watch(6*secs, says(sees)), damping+plan.PingRecoverySkew; at < want || at > want+200*time.Millisecond {
		t.Errorf("n1 does not find it, and it moved after %s, not %s", at, want)
	}
}

// TestSeldomPings: where questions are seconds apart, so are the nodes in missing a ping node that has died.
func TestSeldomPings(t *testing.T) {
	b := pinging(t)
	conf := b.s.Config
	conf.Connectivity = &state.Connectivity{Targets: conf.Connectivity.Targets, Interval: 2 * secs, Timeout: 6 * secs, Damping: damping}
	if r := b.commitCmd(state.ConfigSet{Base: b.s.Revision, Config: conf}); !r.OK() {
		t.Fatal(r.Refused)
	}
	b.step(sees)
	b.watch(3*secs, says(sees))
	b.step(blind)
	if at := b.watch(2*secs, says(sees)); at >= 0 {
		t.Errorf("it moved after %s, before n2 had asked", at)
	}
	if at := b.watch(3*secs, says(sees)); at < 0 {
		t.Error("it stays, though n2 has asked twice")
	}
}

// TestReachStays: nothing moves for what is not known, is old, lasts too short, is the same or is another boot's.
func TestReachStays(t *testing.T) {
	quiet := func(uint64) *ReachReport { return nil }
	once := func() func(uint64) *ReachReport {
		said := false
		return func(n uint64) *ReachReport {
			if said {
				return nil
			}
			said = true
			return &ReachReport{Boot: "b", N: n, Reach: sees}
		}
	}
	for name, s := range map[string]struct {
		own Reach
		say func(uint64) *ReachReport
	}{
		"n2 says nothing":              {blind, quiet},
		"n1 knows nothing":             {Reach{}, says(sees)},
		"n1 may not ask":               {Reach{Err: "refused"}, says(sees)},
		"both see nothing":             {blind, says(blind)},
		"n2 sees less":                 {sees, says(blind)},
		"n2 does not know the carrier": {Reach{Reached: []string{"gw"}, Down: []string{"eth0"}}, says(Reach{Reached: []string{"gw"}})},
		"another boot of n2":           {blind, func(n uint64) *ReachReport { return &ReachReport{Boot: "old", N: n, Reach: sees} }},
		"an older word comes later": {blind, func(n uint64) *ReachReport {
			if n%2 == 0 {
				return &ReachReport{Boot: "b", N: n, Reach: blind}
			}
			return &ReachReport{Boot: "b", N: n - 10, Reach: sees}
		}},
		"it flaps": {blind, func(n uint64) *ReachReport {
			if n%8 == 0 {
				return &ReachReport{Boot: "b", N: n, Reach: blind}
			}
			return &ReachReport{Boot: "b", N: n, Reach: sees}
		}},
		"too many names": {blind, says(Reach{Reached: slices.Repeat([]string{"gw"}, maxReach+1)})},
	} {
		t.Run(name, func(t *testing.T) {
			b := pinging(t)
			b.step(s.own)
			if at := b.watch(6*secs, s.say); at >= 0 {
				t.Errorf("it moved after %s: %s", at, b.s.Group("web").Why)
			}
		})
	}
	t.Run("its newest word is old", func(t *testing.T) {
		b := pinging(t)
		b.step(sees)
		b.watch(secs, once())
		b.watch(2*reachStale, quiet)
		b.step(blind)
		if at := b.watch(6*secs, quiet); at >= 0 {
			t.Errorf("it moved after %s", at)
		}
	})
	t.Run("this process did not run", func(t *testing.T) {
		b := pinging(t)
		b.step(blind)
		b.watch(100*time.Millisecond, says(sees))
		b.now += damping - 150*time.Millisecond
		b.step(Late{By: damping - 150*time.Millisecond})
		if g := b.s.Group("web"); g.Phase != state.PhaseStarted {
			t.Error("the time asleep counted as damping")
		}
	})
}

// TestReachWithoutQuorum: whoever does not lead, or leads and cannot commit, moves nothing, whatever it sees.
func TestReachWithoutQuorum(t *testing.T) {
	b := pinging(t)
	b.step(sees)
	b.watch(secs, says(sees))
	b.step(Leadership{Term: 3})
	b.take()
	b.step(pulled)
	b.watch(3*secs, says(sees))
	for _, a := range b.take() {
		if p, ok := a.(Propose); ok {
			t.Errorf("without a leader it proposes %#v", p.Cmd)
		}
	}
	b = pinging(t)
	b.step(sees)
	b.watch(secs, says(sees))
	b.hold = true // nothing commits any more
	b.take()
	b.step(pulled)
	b.watch(secs, says(sees))
	for _, a := range b.take() {
		if r, ok := a.(Run); ok && r.Request.Op == resources.OpStop {
			t.Errorf("it stops before the revoke is committed: %+v", r)
		}
	}
}

// TestReachTold: a follower tells its leader at once what has changed, several times, and then now and again; a new
// leader is told too.
func TestReachTold(t *testing.T) {
	b := newBench(t, "n1", cluster(t, "up n2 boot=b"), Options{HasRecord: true})
	b.follow()
	sent := func() (out []ids.Node) {
		for _, a := range b.take() {
			if s, ok := a.(Send); ok && s.Msg.Reach != nil {
				out = append(out, s.To)
			}
		}
		return out
	}
	if sent() != nil {
		t.Error("it tells of nothing")
	}
	b.step(sees)
	if got := sent(); len(got) != 1 || got[0] != "n3" {
		t.Fatalf("told at once: %v", got)
	}
	b.hear(2*secs, nil)
	if got := len(sent()); got < 5 || got > 9 {
		t.Errorf("told %d times in the two seconds after", got)
	}
	b.step(Leadership{Leader: "n2", Term: 9})
	if got := sent(); len(got) != 1 || got[0] != "n2" {
		t.Errorf("a new leader is told: %v", got)
	}
	said := func() (out []reason.Code) {
		for _, a := range b.take() {
			if j, ok := a.(Journal); ok && j.Kind == "link" && j.Subject == "n1" {
				out = append(out, j.Reason.Code)
			}
		}
		return out
	}
	b.step(blind)
	b.step(sees)
	b.step(sees)
	if got := said(); !slices.Equal(got, []reason.Code{reason.PingLost, reason.PingBack}) {
		t.Errorf("events: %v", got)
	}
}

// TestUnheard: web leaves a node on whose NIC no heartbeat passes, where they do for another one, and not at once; not
// where a firewall drops them, and not where nobody can say whose fault it is.
func TestUnheard(t *testing.T) {
	up, dead := heartbeat.LinkUp, heartbeat.LinkDead
	for name, s := range map[string]struct {
		own    Reach
		n2, n3 [2]heartbeat.LinkState // how they hear n1, and each other
		moves  bool
	}{
		"its port is dead":          {Reach{Up: []string{"eth0"}}, [2]heartbeat.LinkState{dead, up}, [2]heartbeat.LinkState{dead, up}, true},
		"one hears it":              {Reach{Up: []string{"eth0"}}, [2]heartbeat.LinkState{dead, up}, [2]heartbeat.LinkState{up, up}, false},
		"a firewall drops them":     {Reach{Up: []string{"eth0"}, Walled: []string{"eth0"}}, [2]heartbeat.LinkState{dead, up}, [2]heartbeat.LinkState{dead, up}, false},
		"nobody hears anybody":      {Reach{Up: []string{"eth0"}}, [2]heartbeat.LinkState{dead, dead}, [2]heartbeat.LinkState{dead, dead}, false},
		"what n1 sees is not known": {Reach{}, [2]heartbeat.LinkState{dead, up}, [2]heartbeat.LinkState{dead, up}, false},
	} {
		t.Run(name, func(t *testing.T) {
			b := owning(t)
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
				b.step(Received{From: "n2", Msg: Message{Reach: &ReachReport{Boot: "b", N: uint64(b.now), Reach: Reach{Up: []string{"eth0"}}}}})
				b.step(Tick{})
			}
			if moved := b.s.Group("web").Epoch != epoch; moved != s.moves || b.now-begin < 5*secs {
				t.Errorf("after %s: %+v", b.now-begin, b.s.Group("web"))
			}
		})
	}
}
