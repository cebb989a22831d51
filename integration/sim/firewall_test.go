package sim

import (
	"testing"
	"time"
)

// TestFirewallsEverywhere checks that the leadership stays where it is if no node would be a better leader.
func TestFirewallsEverywhere(t *testing.T) {
	w := newWorld(1, Options{Groups: 1, Sound: true})
	w.start()
	w.run(10 * time.Second)
	for _, m := range w.machines {
		m.udp.in = true
	}
	term := w.leader().raft.storage.term
	w.run(3 * time.Minute)
	if got, r := w.leader().raft.storage.term, w.result(); got != term || len(r.Violations) > 0 {
		t.Errorf("the term went from %d to %d, with the violations %q", term, got, r.Violations)
	}
}

// TestFirewallOnOnlySpare checks that a leader whose heartbeats are blocked still takes over if no other node could.
func TestFirewallOnOnlySpare(t *testing.T) {
	for _, filter := range []udpFilter{{in: true}, {out: true}, {in: true, out: true}} {
		w := newWorld(1, Options{Groups: 1, Sound: true, Witness: true, Expiry: true, NoFence: true})
		w.start()
		w.run(10 * time.Second)
		owner, spare := w.machine("node1"), w.machine("node2")
		w.leader().raft.transferLeadership(spare.name)
		w.run(time.Second)
		spare.udp = filter
		w.run(20 * time.Second)
		owner.powerOff("power cut")
		w.run(availabilityBound)
		if gc := &w.ledger.head.Config.Groups[0]; !w.isServed(gc) {
			t.Errorf("with %+v, %s leads, and the group is %s", filter, w.leader().m.name, w.describePlan(gc.Name))
		}
	}
}
