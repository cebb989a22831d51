//go:build integration && slow

package e2e

import (
	"testing"

	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// TestWitnessNodeScenes runs the scenes of the demo on two members and a witness node. TestSingleNICWitness
// covers a witness node with fewer links.
func TestWitnessNodeScenes(t *testing.T) {
	tc := newCluster(t, func(o *cluster.Options) { o.Lab.Witness = "node3" })
	for _, sc := range cluster.Scenarios() {
		tc.runScene(sc.Key, sc)
	}
}
