package sim

import (
	"fmt"
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/vote"
)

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
			var sum totals
			window{normal: 6, slow: 100, required: func() map[string]int {
				events := map[string]int{
					"switchover": sum.Switchovers, "diverged standby": sum.Rewound, "accepted loss": sum.Accepted, "rejoin": sum.Rejoined,
					"promotion by hand": sum.ByHand, "survived death": sum.Survived,
				}
				if nodes == 2 {
					events["overrule that discards entries"] = sum.Forks
				}
				return events
			}}.run(t, func(seed uint64) bool {
				r := Run(seed, replicaWorldOptions(seed, nodes))
				sum.add(r.Stats)
				return checkResult(t, seed, r)
			})
			if (sum.Acknowledged == 0 || sum.Promotions == 0) && *seedCount == 0 && !t.Failed() {
				t.Errorf("the worlds contained no acknowledged write or no promotion: %+v", sum.Stats)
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
