package sim

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/state"
)

// TestGentleWorldFencesOnlyCrashedBoots checks that the loss of a machine justifies a fence of that boot, but of no
// later one.
func TestGentleWorldFencesOnlyCrashedBoots(t *testing.T) {
	w := newWorld(1, Options{Groups: 1, Sound: true})
	w.gentle = true
	w.start()
	w.run(20 * time.Second)
	m := w.machine(w.ledger.head.Groups[0].Owner.Node)
	m.recordCrash()
	m.powerOff("it is broken")
	w.run(20 * time.Second)
	if w.stats.Fences != 1 || len(w.violations) > 0 {
		t.Fatalf("after the crash: got %d fences and the violations %q, want one fence and no violation", w.stats.Fences, w.violations)
	}
	m.powerOn(0)
	w.run(time.Minute)
	w.submitOperatorCommand(state.Move{Group: groupName(0), To: m.name, Operator: "root"})
	w.run(5 * time.Second)
	m.proc.pause()
	w.run(10 * time.Second)
	if !slices.ContainsFunc(w.violations, func(v string) bool { return strings.Contains(v, "needless fence") }) {
		t.Errorf("after a pause in the next boot: got the violations %q, want a needless fence", w.violations)
	}
}

// TestStallExcusesLeaseLossOnlyWithoutQuorum checks that leases stay protected during a stall, until the service manager
// kills a daemon that the quorum needs.
func TestStallExcusesLeaseLossOnlyWithoutQuorum(t *testing.T) {
	for _, otherStopped := range []bool{false, true} {
		w := newWorld(1, Options{Groups: 1, Sound: true})
		w.start()
		w.run(20 * time.Second)
		if otherStopped {
			w.machines[2].proc.stopViaServiceManager()
			w.run(5 * time.Second)
		}
		w.forbidLeaseLoss = true
		w.leader().stallCore(time.Minute, true)
		if w.run(core.MaxStall(w.timing()) / 2); !w.forbidLeaseLoss {
			t.Errorf("another node is stopped: %t: a lease may be lost before the daemon is killed", otherStopped)
		}
		if w.run(10 * time.Second); w.forbidLeaseLoss == otherStopped {
			t.Errorf("another node is stopped: %t: got forbidLeaseLoss %t after the daemon was killed", otherStopped, w.forbidLeaseLoss)
		}
		w.reportViolations(t, 1)
	}
}
