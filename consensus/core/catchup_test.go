package core

import (
	"reflect"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/resources"
)

// TestSavedTimingAppliesUntilLogIsRead checks that a restarted daemon judges its peers by its saved timing, and
// not by the default, until it has replayed the log. Otherwise a cluster with slow timing would close its
// connections to healthy nodes.
func TestSavedTimingAppliesUntilLogIsRead(t *testing.T) {
	kept, err := state.Profile("cautious")
	if err != nil {
		t.Fatal(err)
	}
	def, err := state.Profile("default")
	if err != nil {
		t.Fatal(err)
	}
	links := func(timing state.Timing, silence time.Duration) heartbeat.LinkState {
		c := New(Options{Self: "n1", Boot: "a", Session: session, Now: 100 * secs, Timing: timing})
		c.Step(100*secs, Paths{[]heartbeat.Path{{Peer: "n2", Interface: "eth0"}}})
		c.Step(100*secs, Beat{Interface: "eth0", Beat: heartbeat.Beat{From: ids.Node("n2"), Session: 5, Seq: 1, Echo: session}})
		c.Step(100*secs+silence, Tick{})
		return c.peers.detector.Links(100*secs + silence)[0].State
	}
	silence := (def.Dead + kept.Dead) / 2
	if got := links(state.Timing{}, silence); got != heartbeat.LinkDead {
		t.Errorf("without saved timing the link is %v after %v, want it dead", got, silence)
	}
	if got := links(kept, silence); got == heartbeat.LinkDead {
		t.Errorf("with saved timing the link is %v after %v without heartbeats, want it not dead", got, silence)
	}
}

// TestSavedLeaseAppliesUntilLogIsRead checks that a group that the previous process left running keeps exactly
// the configured lease, even if that is longer than the default.
func TestSavedLeaseAppliesUntilLogIsRead(t *testing.T) {
	kept, err := state.Profile("cautious")
	if err != nil {
		t.Fatal(err)
	}
	grace := kept.Lease - kept.StopBudget
	s := clusterState(t)
	c := New(Options{Self: "n1", Boot: "a", Session: session, Now: 100 * secs, Timing: kept, HasRecord: true,
		Record: []RunEntry{{Group: "web", Epoch: 9, Held: s.Config.Group("web").Resources, Start: secs, Stop: secs, Grace: grace}}})
	var stopped time.Duration
	for d := time.Duration(0); d < kept.Lease && stopped == 0; d += 50 * time.Millisecond {
		for _, a := range c.Step(100*secs+d, Tick{}) {
			if r, ok := a.(Run); ok && r.Request.Op == resources.OpStop {
				stopped = d
			}
		}
	}
	if stopped != grace {
		t.Errorf("the group was stopped after %v, want %v", stopped, grace)
	}
}

// TestRepeatedAnnouncementIsNotProposed checks that the leader does not propose an announcement or a watchdog
// declaration that the log already has. A node repeats them until it has applied the entry.
func TestRepeatedAnnouncementIsNotProposed(t *testing.T) {
	b := newTestNode(t, "n1", clusterState(t, "up n2 boot=b", "up n3 boot=c"), Options{HasRecord: true})
	b.advance(secs, "n2", "n3")
	b.becomeLeader()
	b.advance(secs, "n2", "n3")
	proposed := func(cmd state.Command) (n int) {
		t.Helper()
		e, err := state.Encode(state.Entry{Cmd: cmd})
		if err != nil {
			t.Fatal(err)
		}
		b.takeActions()
		b.step(Received{From: "n2", Msg: Message{Report: &Report{e}}})
		for _, a := range b.takeActions() {
			if p, ok := a.(Propose); ok && reflect.TypeOf(p.Cmd) == reflect.TypeOf(cmd) {
				n++
			}
		}
		return n
	}
	for _, cmd := range []func() state.Command{
		func() state.Command { return state.NodeUp{Node: "n2", Boot: "b", Session: 99, Start: 9} },
		func() state.Command { return state.NodeWatchdog{Inc: b.s.Node("n2").Up, Watchdog: testWatchdog()} },
		func() state.Command { return state.NodeWatchdog{Inc: b.s.Node("n2").Up} },
	} {
		wantCount(t, "what is new is proposed", proposed(cmd()), 1)
		if r := b.commitCmd(cmd()); !r.OK() {
			t.Fatal(r.Refused.Text())
		}
		wantCount(t, "what the log has is proposed", proposed(cmd()), 0)
	}
}
