//go:build integration && slow

package e2e

import (
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// Three nodes become two, and three again, beside their service.
func TestThirdNodeGoesAndComes(t *testing.T) {
	w := form(t, func(o *cluster.Options) { o.Lab.Witness = "node3" })
	w.story("and-back", func(s *story) {
		if said := s.picket(s.owner, "witness", "use", "bmc"); !strings.Contains(said, "once only two nodes") {
			s.Errorf("it said:\n%s", said)
		}
		s.must(s.Lab.StopDaemon(s.ctx, "node3"))
		s.eventually(s.owner, "node", "remove", "node3")
		s.wipe("node3")
		s.settledAt("BMC of " + s.owner)
		s.must(s.Lab.Unplug(s.ctx, s.standby()))
		s.goesOnAlone()
		s.joinAnew("node3", "witness") // while the standby is away
		s.await("three nodes vote", func(st cluster.Status) bool { return st.NodeNamed("node3").Voter && st.Witness.Epoch == "" })
		s.noOutage()
	})
}
