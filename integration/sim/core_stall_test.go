package sim

import (
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/tier"
)

// TestCoreStalls checks the effect of stalling one node's core in a healthy cluster for various durations. A
// stall of an idle leader must not stop any service, and must cause an election exactly if it exceeds
// disk_stall. A stall of an owner may cost its services only if no service manager supervises the daemon. The
// test logs the cost of each case.
func TestCoreStalls(t *testing.T) {
	profiles, spans := []string{"default"}, []time.Duration{200 * time.Millisecond, 4 * time.Second}
	if tier.Slow {
		profiles = append(profiles, "fast")
		spans = append(spans, time.Second, 3*time.Second, 30*time.Second)
	}
	for _, profile := range profiles {
		for _, who := range []string{"leader", "owner"} {
			for _, supervised := range []bool{true, false} {
				for _, d := range spans {
					checkCoreStall(t, profile, who, supervised, d)
				}
			}
		}
	}
}

func checkCoreStall(t *testing.T, profile, who string, supervised bool, d time.Duration) {
	t.Helper()
	w := newWorld(1, Options{Groups: 2, Profile: profile})
	w.hideLinkEvents = true
	w.start()
	w.run(140 * time.Second) // By then the leadership has moved to an idle node.
	p := w.leader()
	if who == "owner" {
		p = w.machine(w.ledger.head.Groups[0].Owner.Node).proc
	}
	before, from := w.stats, len(w.trace)
	p.stallCore(d, supervised)
	w.run(d + time.Minute)
	ended := strings.Count(strings.Join(w.trace[from:], "\n"), " stops\n")
	fences, elections := w.stats.Fences-before.Fences, w.stats.Elections-before.Elections
	t.Logf("%s, the core of the %s stands still for %v, watched: %t: %d elections, %d services stopped, %d fences",
		profile, who, d, supervised, elections, ended, fences)
	if harmless := who == "leader" || supervised; len(w.violations) > 0 || harmless && ended+fences > 0 ||
		who == "leader" && (elections > 0) != (d > w.timing().DiskStall) {
		t.Errorf("the stall caused a violation, a stop or a fence, or the wrong number of elections: %v\n%s", w.violations, strings.Join(w.trace[from:], "\n"))
	}
}

// TestStalledNodeDoesNotTakeOverAFailover checks that a leader that has lost an owner does not hand the leadership to a node that is
// merely too slow to have noticed.
func TestStalledNodeDoesNotTakeOverAFailover(t *testing.T) {
	w := newWorld(1, Options{Groups: 1, Profile: "default"})
	w.start()
	w.run(140 * time.Second) // By then the leadership has moved to an idle node.
	leader, owner := w.leader(), w.machine(w.ledger.head.Groups[0].Owner.Node)
	from := len(w.trace)
	owner.freeze()
	for _, m := range w.machines {
		if m != owner && m != leader.m {
			m.proc.stallCore(3*w.timing().Dead, false)
		}
	}
	w.run(10 * time.Second)
	g := w.ledger.head.Groups[0]
	hasFailedOver := g.Phase == state.PhaseStarted && g.Owner.Node != owner.name
	trace := strings.Join(w.trace[from:], "\n")
	if len(w.violations) > 0 || strings.Contains(trace, " hands over to ") || !hasFailedOver {
		t.Errorf("want a failover without a handover: %v\n%s", w.violations, trace)
	}
}
