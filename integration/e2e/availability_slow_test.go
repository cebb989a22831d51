//go:build integration && slow

package e2e

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/harness/lbtest"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// TestKeepWithoutQuorum checks that a group with 'on_quorum_loss: keep' serves its clients and its load balancers while the other
// two nodes have no power, and when they return.
func TestKeepWithoutQuorum(t *testing.T) {
	tc := newCluster(t, func(o *cluster.Options) {
		o.BeforeApply, o.Config = lbtest.Prepare, clusterFile(nil, "", "")
		o.Config = strings.Replace(o.Config, "  web:\n", "  web:\n    on_quorum_loss: keep\n", 1)
	})
	withoutQuorum := func(s *scenario, during func()) {
		for _, n := range s.otherMembers() {
			s.must(s.Lab.UnplugPower(s.ctx, n))
		}
		s.awaitOutput(s.owner, "events", "keeps running on "+s.owner+" without a lease")
		s.awaitOutput(s.owner, "status", "running on "+s.owner+", but cannot fail over")
		during()
		s.sleep(10 * time.Second) // This is longer than the lease.
		for _, n := range s.otherMembers() {
			s.must(s.Lab.PlugPower(s.ctx, n))
		}
		s.healFaults()
		s.assertNotMoved(s.awaitHealthy())
		s.assertNoOutage()
		s.assertNoFencing()
	}
	tc.runScenario("two-of-three-lose-power", func(s *scenario) {
		w := s.watchHealth(cluster.WebGroup, lbtest.HealthPort)
		withoutQuorum(s, func() {})
		failed := func(x lbtest.Sample) bool { return x.Node == s.owner && x.Status != http.StatusOK }
		if samples := s.readUntilSuccess(w); slices.ContainsFunc(samples, failed) {
			s.Errorf("a health check has failed: %+v", samples[slices.IndexFunc(samples, failed)])
		}
	})
	tc.runScenario("daemon-crashes-without-quorum", func(s *scenario) {
		w := s.watchHealth(cluster.WebGroup, lbtest.HealthPort)
		withoutQuorum(s, func() {
			s.must(s.Lab.Kill(s.ctx, s.owner))
			s.must(s.Lab.StartDaemon(s.ctx, s.owner))
			s.readUntilSuccess(w)
		})
	})
}
