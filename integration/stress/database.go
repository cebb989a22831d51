package main

import (
	"context"
	"fmt"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/picket-ha/picket/integration/harness"
	"github.com/picket-ha/picket/integration/harness/pgtest"
	"github.com/picket-ha/picket/integration/netlab"
)

// databaseAddress is the virtual IP of the PostgreSQL group.
var databaseAddress = netip.MustParseAddr("192.168.60.210")

// databaseGroup returns the configuration of a PostgreSQL group that fails over without fencing, and therefore has an expiring
// address. The nodes have no cgroups, so no deadline covers the server.
func databaseGroup(nodes []string, version string) string {
	return fmt.Sprintf("  db:\n    nodes: [%s]\n    proof: replication\n    resources:\n      - {postgresql: %s/main, min_standbys: 0, may_run_twice: true}\n"+
		"      - {ip: %s/24, interface: eth0}\n", strings.Join(nodes, ", "), version, databaseAddress)
}

// createDatabase creates a server on every node, and starts the first one as the primary.
func createDatabase(ctx context.Context, c *harness.Testbed, version string) error {
	for i, n := range c.Nodes {
		script := pgtest.Prepare + "pg_createcluster $V main -- --no-sync\n"
		if i == 0 {
			script += pgtest.StartPrimary
		}
		if _, err := pgtest.Run(ctx, c.Lab, version, n, script); err != nil {
			return fmt.Errorf("create the database: %w", err)
		}
	}
	return nil
}

// databaseResult describes how the database served a client that keeps one connection open.
type databaseResult struct {
	Commits int
	Failure string // why the client gave up, or ""
}

var commitsPattern = regexp.MustCompile(`actually processed: (\d+)`)

// writeToDatabase commits up to 20 transactions per second for d.
func writeToDatabase(ctx context.Context, c *harness.Testbed, version string, d time.Duration) (r databaseResult) {
	out, err := pgtest.Run(ctx, c.Lab, version, netlab.Client, fmt.Sprintf(`echo 'update rows set n = n + 1;' |
		PGPASSWORD=shop /usr/lib/postgresql/$V/bin/pgbench -n -f - -R 20 -T %d -h %s -U shop shop`, int(d.Seconds()), databaseAddress))
	if err != nil {
		r.Failure = err.Error()
	}
	if m := commitsPattern.FindStringSubmatch(out); m != nil {
		r.Commits, _ = strconv.Atoi(m[1]) // The pattern admits only digits.
	}
	return r
}
