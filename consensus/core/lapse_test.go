package core

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/scenario"
)

func mustParseConfig(t *testing.T, text string) state.Config {
	t.Helper()
	conf, err := scenario.ParseConfig(text)
	if err != nil {
		t.Fatal(err)
	}
	return conf
}

func applyLine(t *testing.T, s state.State, line string) (state.State, state.Command, state.Result) {
	t.Helper()
	cmd, err := scenario.ParseCommand(s, line)
	if err != nil {
		t.Fatal(err)
	}
	next, r := state.Apply(s, s.Index+1, state.Entry{Cmd: cmd})
	return next, cmd, r
}

// TestHealthEndpointOfAnOwnerThatMissesItsSettledEntry checks rule 27 for an owner that is cut off after the leader has
// received its report that a change to 'proof: expiry' is complete.
func TestHealthEndpointOfAnOwnerThatMissesItsSettledEntry(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t, "up n2 boot=a uuid=2", "up n3 boot=c"), Options{HasRecord: true})
	b.becomeOwner()
	conf := mustParseConfig(t, "node n1\nnode n2\ngroup web n1,n2 ip1^\n")
	conf.Timing.Lease = 30 * secs // With the default lease, the test needs an armed address deadline.
	b.commitCmd(state.ConfigSet{Base: b.s.Revision, Config: conf})
	b.advance(100*time.Millisecond, "n3")
	if countLines(b.takeTrace(), "report Settled") == 0 {
		t.Fatal("setup: the owner has not reported Settled")
	}
	lastRenewal := b.now // No later renewal arrives at the leader.

	s := b.s // The other nodes continue without n1.
	for _, line := range []string{"settled web", "lapse web why=LOST_SILENT"} {
		var r state.Result
		if s, _, r = applyLine(t, s, line); !r.OK() {
			t.Fatalf("%s: %s", line, r.Refused)
		}
	}
	wait := s.Group("web").LapseFor
	p := plan.Decide(s, plan.Facts{Self: "n3", Boot: "c", Lapses: []plan.LapseFact{{Group: "web", Age: wait}}})
	if !slices.ContainsFunc(p.Ops, func(o plan.Op) bool { _, ok := o.Cmd.(state.Lapsed); return ok }) {
		return // The leader waits longer.
	}
	b.advance(lastRenewal + wait + 500*time.Millisecond - b.now)
	if g := b.c.Serving().Group("web"); g.Serves(b.now) {
		t.Errorf("the ownership ended %v after the last renewal, but n1 answers 200 for %v more", wait, g.Until-lastRenewal-wait)
	}
}

// TestSettledAfterLapse checks that a delayed Settled does not violate an invariant.
func TestSettledAfterLapse(t *testing.T) {
	s := clusterState(t, "up n1 boot=a uuid=1")
	conf := mustParseConfig(t, "node n1\nnode n2\ngroup web n1,n2 ip1^\n")
	conf.Groups[0].Resources[0].IP.Lifetime = 5 * time.Second
	s, _ = state.Apply(s, s.Index+1, state.Entry{Cmd: state.ConfigSet{Base: s.Revision, Config: conf}})
	s, _, _ = applyLine(t, s, "grant web n1")
	s, _, _ = applyLine(t, s, "started web")
	// A faster timing profile shortens the lifetime.
	conf = mustParseConfig(t, "node n1\nnode n2\ngroup web n1,n2 ip1^\n")
	s, _ = state.Apply(s, s.Index+1, state.Entry{Cmd: state.ConfigSet{Base: s.Revision, Config: conf}})
	s, _, r := applyLine(t, s, "lapse web why=LOST_SILENT")
	if !r.OK() {
		t.Fatalf("setup: %s", r.Refused)
	}
	next, cmd, _ := applyLine(t, s, "settled web")
	for _, v := range append(state.Check(next), state.CheckStep(s, next, cmd)...) {
		t.Errorf("%s: %s", v.Rule, v.Text)
	}
}

// TestWaitsOfManyExpiringGroups checks that the wait for address expiry does not depend on the number of groups, in a term
// for which the leader has no EarlierRounds reports.
func TestWaitsOfManyExpiringGroups(t *testing.T) {
	failover := func(groups int) time.Duration {
		conf, err := scenario.ParseConfig("node n1\nnode n2\ngroup web n2,n1 ip1^\n")
		if err != nil {
			t.Fatal(err)
		}
		model := conf.Groups[0]
		conf.Groups = nil
		for i := range groups {
			g, r, addr := model, scenario.ParseResource("ip1^"), netip.AddrFrom4([4]byte{10, 9, byte(i >> 8), byte(i)})
			r.ID, r.IP.Prefix = ids.Resource("ip:"+addr.String()), netip.PrefixFrom(addr, 32)
			g.Name, g.Resources = ids.Group(fmt.Sprintf("g%04d", i)), []state.ResourceConfig{r}
			conf.Groups = append(conf.Groups, g)
		}
		s := clusterState(t, "up n2 boot=a uuid=2", "up n3 boot=c")
		apply := func(cmd state.Command) {
			var r state.Result
			if s, r = state.Apply(s, s.Index+1, state.Entry{Cmd: cmd}); !r.OK() {
				t.Fatal(r.Refused)
			}
		}
		apply(state.ConfigSet{Base: s.Revision, Config: conf})
		for _, g := range conf.Groups {
			apply(state.Grant{Group: g.Name, To: s.Node("n2").Up, Revision: s.Revision})
		}
		b := newTestNode(t, "n1", s, Options{HasRecord: true})
		b.becomeLeader()
		b.advance(secs, "n2", "n3")
		failed := b.now
		for beat := b.now; len(b.s.OwnedGroups("n2", "a")) > 0 && b.now < failed+2*time.Minute; b.takeActions() {
			if b.now = max(b.now+time.Millisecond, min(b.c.NextWakeTime(), beat)); b.now >= beat {
				b.sendBeat("n3", "c", "n2")
				beat += 200 * time.Millisecond
			}
			b.step(Tick{})
		}
		return b.now - failed
	}
	few, many := failover(500), failover(700)
	if t.Logf("500 groups: %v, 700 groups: %v", few, many); many > few+2*secs {
		t.Errorf("the last ownership ends after %v with 700 groups, and after %v with 500", many, few)
	}
}
