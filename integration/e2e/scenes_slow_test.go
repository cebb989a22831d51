//go:build integration && slow

package e2e

import (
	"testing"

	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// Two nodes and a witness: the same. TestSingleNICWitness has what a witness with fewer cables may do and not do.
func TestWitnessNodeScenes(t *testing.T) {
	tc := newCluster(t, func(o *cluster.Options) { o.Lab.Witness = "node3" })
	for _, sc := range cluster.Scenarios() {
		tc.runScene(sc.Key, sc)
	}
}
