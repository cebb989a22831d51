//go:build integration

package e2e

import (
	"fmt"
	"slices"
	"strings"

	"github.com/picket-ha/picket/integration/netlab/cluster"
)

var readAddresses = map[string]string{"reads": "192.168.60.202", "reports": "192.168.60.203"}

// readGroup returns a read group of db with a lag limit of 1 MB. The texts are appended to replica_of and to the group.
func (db *dbCluster) readGroup(name, replicaKeys, groupKeys string) string {
	return fmt.Sprintf("  %s: {nodes: [%s], replica_of: {group: db, max_lag: 1MB%s}, resources: [{ip: %s/24, interface: eth0}]%s}\n",
		name, strings.Join(db.dbNodes, ", "), replicaKeys, readAddresses[name], groupKeys)
}

func (s *dbScenario) standbysExcept(not ...string) []string {
	return slices.DeleteFunc(slices.Clone(s.db.dbNodes), func(n string) bool { return n == s.primary || slices.Contains(not, n) })
}

// awaitReadsOn waits until a read group runs on one of the nodes, and its address leads a client to that node's server.
func (s *dbScenario) awaitReadsOn(group string, nodes ...string) cluster.Group {
	s.Helper()
	g := s.awaitStatus(fmt.Sprintf("%s runs on one of %v", group, nodes), func(st cluster.Status) bool {
		return st.Group(group).State == "running" && slices.Contains(nodes, st.Group(group).Owner)
	}).Group(group)
	want := s.serverStartTime(g.Owner)
	script := fmt.Sprintf(`psql -XAt 'postgres://shop:shop@%s/shop?connect_timeout=2' -c 'select pg_postmaster_start_time()' || true`, readAddresses[group])
	s.pollUntil("a client of "+group+" reaches "+g.Owner, func() bool { return s.runOnClient("sh", "-c", script) == want })
	return g
}

// testDBReadAddress checks that a read address starts on a standby, and leaves it when that standby is promoted.
func testDBReadAddress(s *dbScenario) {
	s.applyConfig(s.db.configFile("") + s.db.readGroup("reads", "", ""))
	s.standby = s.awaitReadsOn("reads", s.standbysExcept()...).Owner
	s.movePrimary()
	s.awaitReadsOn("reads", s.standbysExcept()...)
	s.assertNoFencing()
}
