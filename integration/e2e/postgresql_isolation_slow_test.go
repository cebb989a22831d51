//go:build integration && slow

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// TestPostgreSQLIsolatedPrimary cuts an adopted primary off from the other nodes but not from its clients, and cancels a commit there.
func TestPostgreSQLIsolatedPrimary(t *testing.T) {
	db := newDBClusterWith(t, func(o *cluster.Options) { o.Lab.Privileged = true }, "node1", "node2")
	db.runDBScenario("set-up", func(s *dbScenario) { s.must(s.Apply(s.ctx, db.configFile(""))) })
	db.runDBScenario("isolation", func(s *dbScenario) {
		old := s.primary
		var peers []string
		for _, n := range db.Nodes {
			if n != old {
				peers = append(peers, netlab.Addr(db.NodeIndex(n), netlab.LinkPublic).String(), netlab.Addr(db.NodeIndex(n), netlab.LinkHeartbeat).String())
			}
		}
		// The fence devices do not answer.
		for _, n := range db.Nodes {
			s.runScript(n, "nft 'table inet split { chain bmc { type filter hook output priority 0; udp dport 623 drop; }; }'")
		}
		out := s.runScript(old, fmt.Sprintf(`nft 'table inet split {
				chain i { type filter hook input priority 0; ip saddr { %s } drop; }
				chain o { type filter hook output priority 0; ip daddr { %[1]s } drop; }; }'
			as psql shop -c "set statement_timeout = 100" -c "do 'begin insert into rows values (-1); commit; end'" 2>&1 &
			until nft list tables | grep -q picket_silence; do sleep 0.05; done
			for host in %s %s; do as pg_isready -t 1 -h $host & done
			wait`, strings.Join(peers, ", "), dbAddress, netlab.Addr(db.NodeIndex(old), netlab.LinkPublic)))
		if strings.Contains(out, "\nDO") || strings.Contains(out, "canceling wait") || strings.Count(out, "no response") != 2 {
			s.Errorf("the isolated primary has answered:\n%s", out)
		}
		for _, n := range db.Nodes {
			s.runScript(n, "nft delete table inet split")
		}
	})
}
