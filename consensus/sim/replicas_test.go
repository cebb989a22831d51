package sim

import (
	"flag"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/vote"
)

var replicaRuns = flag.Int("runs", byTier(6, 300), "how many worlds TestReplicas runs for each kind of cluster")

// replicaWorldOptions returns the options for a seed and a number of nodes. Two-node worlds alternate between a
// witness store and the BMCs.
func replicaWorldOptions(seed uint64, nodes int) Options {
	if nodes == 3 {
		return ReplicaOptions(seed, "")
	}
	return ReplicaOptions(seed, []string{defaultStore, vote.BMC}[seed/2%2])
}

// TestReplicas checks that random faults and operator commands never give a replicated database two primaries
// or make it lose acknowledged writes unexpectedly.
func TestReplicas(t *testing.T) {
	for _, nodes := range []int{3, 2} {
		t.Run(fmt.Sprintf("%d-nodes", nodes), func(t *testing.T) {
			var mu sync.Mutex
			var sum Stats
			begun := time.Now()
			forEachSeed(*replicaRuns, func(seed uint64) bool {
				r := Run(seed, replicaWorldOptions(seed, nodes))
				mu.Lock()
				defer mu.Unlock()
				sum = addStats(sum, r.Stats)
				if *printTrace {
					fmt.Println(strings.Join(r.Trace, "\n"))
				}
				if len(r.Violations) > 0 {
					t.Errorf("seed %d (go test ./consensus/sim -run %s -from %[1]d -runs 1 -tell):\nVIOLATION %[3]s",
						seed, t.Name(), strings.Join(r.Violations, "\nVIOLATION "))
				}
				return len(r.Violations) == 0
			})
			fmt.Printf("sim: %d worlds of %d nodes with replicas in %v: %+v\n", *replicaRuns, nodes, time.Since(begun).Round(time.Second), sum)
			needed := map[string]int{"acknowledged writes": sum.Acknowledged, "promotions": sum.Promotions}
			if *replicaRuns >= 300 {
				needed = map[string]int{
					"switchovers": sum.Switchovers, "diverged standbys": sum.Rewound, "accepted losses": sum.Accepted, "rejoins": sum.Rejoined,
					"promotions by hand": sum.ByHand, "survived deaths": sum.Survived, "calls of format 8": sum.Calls,
				}
			}
			if *replicaRuns >= 300 && nodes == 2 {
				needed["overrules that discard entries"] = sum.Forks
			}
			for what, count := range needed {
				if count == 0 && !t.Failed() {
					t.Errorf("the simulations contained no %s", what)
				}
			}
		})
	}
}

// TestOperatorBeforeLogReplay runs a world in which the operator tries accept-loss while the leader has no configuration.
func TestOperatorBeforeLogReplay(t *testing.T) {
	const seed = 17985
	if r := Run(seed, replicaWorldOptions(seed, 2)); len(r.Violations) > 0 {
		t.Error(strings.Join(r.Violations, "\n"))
	}
}
