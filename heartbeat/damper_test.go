package heartbeat

import (
	"slices"
	"testing"
	"time"
)

func TestDamper(t *testing.T) {
	d := NewDamper(4, time.Minute)
	p, q := Path{Peer: "node2", Interface: "eth1"}, Path{Peer: "node3", Interface: "eth1"}
	reported, flapped := 0, 0
	now := time.Duration(0)
	for range 600 { // one change per second for ten minutes
		now += time.Second
		report, startedFlapping := d.RecordChange(now, p)
		if report {
			reported++
		}
		if startedFlapping {
			flapped++
		}
	}
	if reported != 4 || flapped != 1 || !d.IsFlapping(p) || d.IsFlapping(q) {
		t.Errorf("%d changes and %d flaps were reported, want 4 and 1, with only the first link flapping", reported, flapped)
	}
	if report, _ := d.RecordChange(now, q); !report {
		t.Error("the first change of another link was suppressed")
	}
	if s := d.PopSettled(now + time.Minute); len(s) != 0 {
		t.Errorf("the link settled too early: %v", s)
	}
	now += 61 * time.Second
	if s := d.PopSettled(now); !slices.Equal(s, []Path{p}) || d.IsFlapping(p) {
		t.Errorf("settled: %v", s)
	}
	if report, _ := d.RecordChange(now, p); !report {
		t.Error("a change after a quiet period was not reported")
	}
	for i := range 20 { // one change every 20 s is not flapping
		now += 20 * time.Second
		if report, _ := d.RecordChange(now, p); !report {
			t.Errorf("change %d was suppressed at a rate of one change per 20s", i)
		}
	}
}

// TestDamperForget checks that repeated restarts of a peer do not count as flapping, however fast they are, and
// that Forget does not affect other peers.
func TestDamperForget(t *testing.T) {
	d := NewDamper(4, time.Minute)
	p, q := Path{Peer: "node2", Interface: "eth1"}, Path{Peer: "node3", Interface: "eth1"}
	for i := range 10 { // each restart causes three changes: late, dead, up
		for range 3 {
			if report, _ := d.RecordChange(time.Duration(i)*time.Second, p); !report || d.IsFlapping(p) {
				t.Fatalf("a change during peer restart %d was suppressed or counted as flapping", i)
			}
		}
		d.Forget("node2")
	}
	for range 9 {
		d.RecordChange(time.Hour, q)
	}
	d.Forget("node2")
	if !d.IsFlapping(q) {
		t.Error("Forget also cleared another peer's link")
	}
}
