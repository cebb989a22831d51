//go:build integration

package node

import (
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// TestLastKnownStateWithoutQuorum checks that a node that reboots while the other two are down shows the state
// from when it last ran and marks it as the last known state. That state must not be used for decisions.
func TestLastKnownStateWithoutQuorum(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.form("prod")
	text := tc.clusterFile("prod", "web", "db")
	tc.apply(text)
	tc.waitForGroup("web")
	tc.waitForGroup("db")
	before := tc.waitForSameState()
	for _, m := range tc.machines {
		m.crash()
		m.clearVolatileState()
	}
	m := tc.machines[0]
	m.newBoot()
	m.start()
	eventually(t, waitTimeout, "status names the services that it does not serve", func() bool {
		s, err := m.client.Status(t.Context())
		return err == nil && s.Source == control.SourceStale && s.AgeMS >= 0 && len(s.Nodes) == 3 && len(s.Troubles) == 1 &&
			slices.Equal(s.Troubles[0].Groups, []string{"db", "web"}) && s.Troubles[0].State == control.TroubleUnknown
	})
	c, err := m.client.Config(t.Context(), 0)
	if err != nil || c.Source != text || c.Revision != before.Revision || !c.LastKnown {
		t.Errorf("Config = %+v, %v; want the last known cluster configuration", c, err)
	}
	e, err := m.client.Why(t.Context(), "web")
	if err != nil || e.Source != control.SourceStale || !strings.Contains(e.Verdict, "is unknown, because no leader has answered") {
		t.Errorf("why web: %+v, %v", e, err)
	}
	if s := m.runningNode().replica.State(); s.Group("web") != nil {
		t.Error("Raft log entries were applied although no leader has confirmed them")
	}
	for _, m := range tc.machines[1:] {
		m.newBoot()
		m.start()
	}
	tc.waitForVoters(3)
	eventually(t, waitTimeout, "with a leader it is the cluster's own word", func() bool {
		c, err := m.client.Config(t.Context(), 0)
		s, serr := m.client.Status(t.Context())
		return err == nil && serr == nil && !c.LastKnown && s.Source == control.SourceLeader && len(s.Troubles) == 0
	})
}
