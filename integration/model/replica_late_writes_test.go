package model

import (
	"testing"

	"github.com/picket-ha/picket/integration/model/replica"
	"github.com/picket-ha/picket/integration/tier"
)

// TestLateWrites checks where rule 11 may omit the drain time: with synchronous replication to separate disks, and
// nowhere else.
func TestLateWrites(t *testing.T) {
	for _, tt := range []struct {
		name   string
		slow   bool
		config replica.Config
		want   replica.Violation
	}{
		{"two nodes", false, replica.Config{Nodes: 2, Writes: 1, Delayed: 1}, replica.None},
		{"two nodes, two writes, lost data", true, replica.Config{Nodes: 2, Writes: 2, Faults: replica.LostDisks | replica.Rejoins}, replica.None},
		{"three nodes", true, replica.Config{Nodes: 3, Writes: 1, Depth: 18}, replica.None},
		{"asynchronous", false, replica.Config{Nodes: 2, Writes: 1, Async: true}, replica.LostWrite},
		{"shared storage", false, replica.Config{Nodes: 2, Writes: 1, Without: replica.SeparateStorage}, replica.LostWrite},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if tt.slow {
				tier.SkipUnlessSlow(t, "it visits many states")
			}
			tt.config.NoDrain = true
			checkReplicas(t, tt.config, tt.want)
		})
	}
}
