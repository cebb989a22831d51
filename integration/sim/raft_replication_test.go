package sim

import (
	"testing"
	"time"
)

// TestDeposedLeaderDoesNotReplicate checks that a former leader, when it is asked to announce the outcome of a
// proposal, does not send its log under the term of its successor.
func TestDeposedLeaderDoesNotReplicate(t *testing.T) {
	w := newWorld(1, Options{Groups: 1, Sound: true})
	w.start()
	w.run(20 * time.Second)
	old := w.leader()
	successor := w.machines[(old.m.index+1)%3].proc.raft
	if !successor.campaign(true) {
		t.Fatal("the successor was not elected")
	}
	w.run(time.Second)
	old.raft.replicate()
	for range 100 {
		w.run(100 * time.Microsecond)
		for _, m := range w.machines {
			if m.proc.raft.leader == old.m.name {
				t.Fatalf("%s follows the deposed leader in term %d", m.name, m.disk.term)
			}
		}
	}
	w.reportViolations(t, 1)
}
