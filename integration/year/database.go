package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/harness/pgtest"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
	"github.com/picket-ha/picket/internal/bounded"
)

// This file sets up the replicated PostgreSQL group, runs its writers and reads its rows.

// pgGroupName is the name of the PostgreSQL group.
const pgGroupName = "pg"

// pgGroup is not an element of scriptGroups, because it has no script and its processes do not write to the
// service log.
var pgGroup = groupSpec{name: pgGroupName, address: "192.168.60.203", nodes: []string{"node3", "node2", "node1"}}

const (
	// Together, the client and the local writer on the primary insert up to ten rows per second.
	clientPause = 125 * time.Millisecond
	localPause  = 500 * time.Millisecond
	// rowsPerWriter is the size of the range of row numbers that each writer process gets.
	rowsPerWriter = 1_000_000
	// setupTimeout limits each step of addDatabase.
	setupTimeout = 2 * time.Minute
	// replayTimeout is how long a standby may take to show rows that the primary has.
	replayTimeout = 10 * time.Second
)

// createClusterScript creates a small, empty PostgreSQL cluster. WAL segments of 1 MiB keep base backups,
// rewinds and promotions cheap.
const createClusterScript = `pg_createcluster $V main -- --no-sync --wal-segsize=1
cat >/etc/postgresql/$V/main/conf.d/year.conf <<END
shared_buffers = 8MB
wal_keep_size = 16MB
` + pgtest.NodeSetting + ` = '$PICKET_LAB_NODE'
END
`

// databaseState is the state of the PostgreSQL group that lasts from week to week.
type databaseState struct {
	// acks holds the rows that were acknowledged in earlier weeks and were not found missing.
	acks []logEntry
	// writers counts the writer processes that have been started.
	writers atomic.Int64

	mu       sync.Mutex
	samples  []syncSample
	accepted []acceptedLoss
}

// runPGScript runs a script of package pgtest on a node.
func (lc *labCluster) runPGScript(ctx context.Context, timeout time.Duration, node, script string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return pgtest.Run(ctx, lc.Lab, lc.pgVersion, node, script)
}

// addDatabase adds the PostgreSQL group and waits until all replicas are in sync. It does nothing if the
// scenario has no database, if the group exists, or if an upgrade has not been finalized. It must not be called
// during a week.
func (lc *labCluster) addDatabase(ctx context.Context) error {
	if lc.pgVersion == "" || lc.db != nil || !lc.finalized.Load() {
		return nil
	}
	primary := pgGroup.nodes[slices.IndexFunc(pgGroup.nodes, func(n string) bool { return slices.Contains(lc.members, n) })]
	for _, n := range lc.members { // One at a time, so that initdb does not starve the daemons.
		script := pgtest.Prepare + createClusterScript
		if n == primary {
			script += pgtest.StartPrimary
		}
		if _, err := lc.runPGScript(ctx, setupTimeout, n, script); err != nil {
			return fmt.Errorf("create the database: %w", err)
		}
	}
	if err := lc.Lab.WatchVIP(ctx, netip.MustParseAddr(pgGroup.address)); err != nil {
		return err
	}
	lc.db = &databaseState{}
	lc.startWritersAndSyncSampler(ctx)
	err := lc.applyConfig(ctx, 0, "")
	if err == nil {
		err = cluster.PollUntil(ctx, setupTimeout, func() (string, error) {
			if !lc.observer.hasLocalAck() {
				return "no local writer has inserted a row", nil
			}
			return lc.healthProblem(ctx), nil
		})
	}
	if err != nil {
		return fmt.Errorf("add group %s: %w\n%s", pgGroupName, err, lc.Logs(20))
	}
	return nil
}

// startWritersAndSyncSampler starts the writers and samples the in-sync set until lc.stop is called.
func (lc *labCluster) startWritersAndSyncSampler(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	startWriter := func(machine, host string) error {
		first := lc.db.writers.Add(1) * rowsPerWriter
		out, err := lc.Lab.Run(ctx, machine, "writer", host, strconv.FormatInt(first, 10))
		return errors.Join(fmt.Errorf("the writer on %s exited: %s", machine, out.Stderr), err)
	}
	var wg sync.WaitGroup
	wg.Go(func() { lc.observer.recordFailure(ctx, startWriter(netlab.Client, pgGroup.address)) })
	for _, n := range lc.members {
		wg.Go(func() {
			for bounded.Sleep(ctx, localPause) {
				_ = startWriter(n, loopback) // The writer exits whenever the node loses power.
			}
		})
	}
	wg.Go(func() {
		for i := 0; bounded.Sleep(ctx, syncSampleInterval); i++ {
			_, _ = lc.queryDatabaseStatus(ctx, lc.Nodes[i%len(lc.Nodes)]) // The node may be down.
		}
	})
	stop := lc.stop
	lc.stop = func() { cancel(); wg.Wait(); stop() }
}

const loopback = "127.0.0.1"

// runDatabaseWriter implements the lab program "writer HOST FIRST". It inserts rows numbered from FIRST on, and records
// each acknowledgement in the service log. The client runs it against the virtual IP. Each node also runs it
// against its own server, which reveals a primary that acknowledges writes while the client cannot reach it.
func runDatabaseWriter() error {
	host, entryType, pause := os.Args[1], entryResponse, clientPause
	if host == loopback {
		entryType, pause = entryLocalAck, localPause
	}
	first, err := strconv.ParseInt(os.Args[2], 10, 64)
	if err != nil {
		return err
	}
	return pgtest.WriteRows(host, first, pause, func(a pgtest.Ack) error {
		e := newInstanceEntry(pgGroupName+"."+a.Primary, entryType)
		e.Row, e.Sent = a.Row, a.Sent
		return appendLogEntry(nodeShared, e)
	})
}

// readReplica reads the role and all rows of the server on a node.
func (lc *labCluster) readReplica(ctx context.Context, node string) replicaContent {
	out, err := lc.runPGScript(ctx, commandTimeout, node, `as psql -XAtq -v ON_ERROR_STOP=1 shop -c 'select pg_is_in_recovery()' -c 'select n from rows'`)
	if err != nil {
		return replicaContent{node: node, err: err}
	}
	return parseReplica(node, out)
}

// parseReplica parses the output of the queries in readReplica.
func parseReplica(node, out string) replicaContent {
	inRecovery, rows, _ := strings.Cut(out, "\n")
	r := replicaContent{node: node, primary: inRecovery == "f", rows: map[int64]bool{}}
	for field := range strings.FieldsSeq(rows) {
		n, err := strconv.ParseInt(field, 10, 64)
		if err != nil {
			return replicaContent{node: node, err: err}
		}
		r.rows[n] = true
	}
	return r
}

// inspectDatabase reads every replica at the end of a week, and collects what was recorded during the week. An in-sync
// standby has flushed every row but may not have replayed it yet, so one that lacks rows is read again for a while.
func (wr *weekRunner) inspectDatabase(ctx context.Context) *databaseFacts {
	d := &databaseFacts{acks: slices.Clip(wr.db.acks), readAt: check.Now()}
	wr.db.mu.Lock()
	d.samples, wr.db.samples = wr.db.samples, nil
	d.accepted, wr.db.accepted = wr.db.accepted, nil
	wr.db.mu.Unlock()
	for _, n := range wr.members {
		d.replicas = append(d.replicas, wr.readReplica(ctx, n))
	}
	if primary := d.primary(); primary != nil {
		deadline := time.Now().Add(replayTimeout)
		for i := range d.replicas {
			r := &d.replicas[i]
			for r.countMissing(primary) > 0 && time.Now().Before(deadline) && bounded.Sleep(ctx, timeStep) {
				*r = wr.readReplica(ctx, r.node)
			}
		}
	}
	return d
}
