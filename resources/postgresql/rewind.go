package postgresql

import (
	"context"
	"strings"
	"time"
)

// Unlike a base backup, pg_rewind competes with the clients for max_connections, and they all reconnect after a failover.

// rewindPatience returns how long a rewind waits for a connection. That is roughly the time that the alternative, a base
// backup of size bytes, would take.
func rewindPatience(size int64) time.Duration {
	const bytesPerSecond = 100 << 20
	return max(time.Minute, time.Duration(size/bytesPerSecond)*time.Second)
}

// canRewind reports whether pg_rewind would give a correct result, and would destroy nothing that must be kept.
func (m *resyncJob) canRewind() bool {
	// Before version 16, pg_rewind would use the wrong timeline for a replica that has no checkpoint on its newest one.
	findsTimeline := m.Version >= 16 || m.control.minRecoveryTimeline <= m.control.timeline
	return m.control.rewindable && findsTimeline && !m.predatesRecovery()
}

// rewind runs pg_rewind. size is that of the primary's data.
func (m *resyncJob) rewind(ctx context.Context, size int64) error {
	patience, cancel := context.WithTimeout(ctx, rewindPatience(size))
	defer cancel()
	// Wait outside guardDataOverwrite, so that the data remains usable if the primary fails in the meantime.
	if m.awaitFreeConnection(patience); ctx.Err() != nil {
		return ctx.Err()
	}
	return m.guardDataOverwrite(ctx, func() error {
		for {
			err := m.runCopy(ctx, m.supervisorID(), m.programPath("pg_rewind"), "--no-ensure-shutdown", "--target-pgdata", m.dataDir,
				"--source-server", m.primary.connString(m.picketDir, resyncOptions+m.noTimeouts(), "dbname=postgres"))
			// A client may have been faster. pg_rewind can be repeated only if it has not connected, and so has changed nothing.
			if err == nil || !strings.Contains(err.Error(), "error: connection to server at ") || !m.awaitFreeConnection(patience) {
				return err
			}
		}
	})
}

// awaitFreeConnection waits while the primary has too many connections. It reports whether that was the case and has ended.
func (m *resyncJob) awaitFreeConnection(ctx context.Context) (freed bool) {
	defer m.progress.Store(m.progress.Load())
	for sqlState(m.primary.tryConnection(ctx, m.primary.host, "dbname=postgres")) == "53300" { // too_many_connections
		freed = true
		m.progress.Store(new("pg_rewind is waiting for a free connection on " + string(m.view.Owner)))
		select {
		case <-ctx.Done():
		case <-time.After(time.Second):
		}
	}
	return freed && ctx.Err() == nil
}
