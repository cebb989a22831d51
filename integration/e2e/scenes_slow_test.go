//go:build integration && slow

package e2e

import (
	"testing"

	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// Two nodes and a witness: the same. TestSmallWitness has what a witness with fewer cables may do and not do.
func TestWitness(t *testing.T) {
	w := form(t, func(o *cluster.Options) { o.Lab.Witness = "node3" })
	for _, sc := range cluster.Scenes() {
		w.scene(sc.Key, sc)
	}
}
