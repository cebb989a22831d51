package postgresql

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/atomicfile"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/resources"
)

// shutdownMode chooses how a primary is stopped. If another node may take over without its last WAL, it must write no checkpoint,
// because that would remove the WAL since the previous one, which pg_rewind reads (findLastCheckpoint in parsexlog.c).
// isHandover is set for a healthy asynchronous primary, which must send its last WAL to any standby that it can reach.
func shutdownMode(rec replicaRecord, v resources.View, isHandover bool) unix.Signal {
	isReplaced := v.Deposed || v.Epoch > rec.Epoch || v.Founded && v.Owner == ""
	// A primary that has quorum removes a silent standby from the in-sync set at once, unless min_standbys requires it.
	isCutOff := !v.Leaving && slices.ContainsFunc(otherNodes(v), func(p resources.Peer) bool { return p.Complete && p.Silent })
	canHandOver := isHandover && slices.ContainsFunc(otherNodes(v), func(p resources.Peer) bool { return p.Complete && p.Up && !p.Silent })
	if rec.Promoted && (isReplaced || isCutOff && !canHandOver) {
		return immediateShutdown
	}
	return fastShutdown
}

// Unlike a base backup, pg_rewind competes with the clients for max_connections, and they all reconnect after a failover.

// freeConnectionsForRewind ends a few sessions of a full server whose commits wait for a standby, because they would never leave before
// that standby has been rewound. A termination acknowledges nothing. The argument selects those sessions.
const freeConnectionsForRewind = `select pg_terminate_backend(pid) from (
	select pid from pg_stat_activity where %s and backend_type = 'client backend' and (` + connectionsFullQuery + `)
	order by backend_start desc limit 5) waiting`

// rewindPatience returns how long a rewind waits for a connection. That is roughly the time that the alternative, a base
// backup of size bytes, would take.
func rewindPatience(size int64) time.Duration {
	const bytesPerSecond = 100 << 20
	return max(time.Minute, time.Duration(size/bytesPerSecond)*time.Second)
}

// canRewind reports whether pg_rewind would give a correct result, and would destroy nothing that must be kept.
func (m *resyncJob) canRewind() bool {
	findsTimeline := m.has(rewindFindsTimeline) || m.control.minRecoveryTimeline <= m.control.timeline
	return m.control.rewindable && findsTimeline && !m.predatesRecovery()
}

// minRewindTries is how often pg_rewind may fail to connect although the primary has a free connection afterward.
const minRewindTries = 3

// rewind runs pg_rewind. size is that of the primary's data.
func (m *resyncJob) rewind(ctx context.Context, size int64) error {
	patience, cancel := context.WithTimeout(ctx, rewindPatience(size))
	defer cancel()
	// Wait outside guardDataOverwrite, so that the data remains usable if the primary fails in the meantime.
	if m.awaitFreeConnection(patience); ctx.Err() != nil {
		return ctx.Err()
	}
	if err := m.runScript(ctx, `rm -rf "$1"`, filepath.Join(m.dataDir, stagingDir)); err != nil { // pg_rewind would write through a link.
		return err
	}
	archiveOptions, err := m.prepareArchiveForRewind()
	if err != nil {
		return err
	}
	argv := append([]string{m.programPath("pg_rewind"), "--no-ensure-shutdown", "--target-pgdata", m.dataDir,
		"--source-server", m.primary.connString(m.picketDir, resyncOptions+m.noTimeouts(), "dbname=postgres")}, archiveOptions...)
	err = m.guardDataOverwrite(ctx, func() error {
		for try := 1; ; try++ {
			err := m.runCopy(ctx, m.copyLane(), argv...)
			// A client may have been faster, and may have left again. pg_rewind can be repeated only if it has not connected, and so has
			// changed nothing.
			if err == nil || !refusedConnection.MatchString(err.Error()) || !m.awaitFreeConnection(patience) && try >= minRewindTries {
				return err
			}
		}
	})
	if err != nil {
		return err
	}
	if err := m.fetchWALForReplay(ctx); err != nil { // If the server needs the rest, it is reinitialized.
		m.node.Log.Warn("failed to fetch WAL from the archive after pg_rewind", "code", reason.ReplicaActionFailed, "resource", m.id, "err", err)
	}
	return nil
}

// rewindConfFile, in picketDir, gives pg_rewind the restore_command, which the server's own configuration disables.
const rewindConfFile = "picket-rewind.settings"

// prepareArchiveForRewind returns the options with which pg_rewind fetches the WAL that this replica has already removed.
func (m *resyncJob) prepareArchiveForRewind() ([]string, error) {
	command := m.localSettings["restore_command"]
	if command == "" || !m.has(rewindConfigFile) {
		return nil, nil
	}
	script := "export HOME=~postgres " + synchronousPgBackRest + " PGDATA='" + strings.NewReplacer("'", `'\''`, "%", "%%").Replace(m.dataDir) +
		`'; cd "$PGDATA" || exit 1; ` + strings.NewReplacer("%%", "%%", "%r", noRestartFile).Replace(command)
	_, err := writeFileIn(m.picketDir, rewindConfFile, settings{"restore_command": script}.format(), 0o600)
	return []string{"--restore-target-wal", "--config-file", filepath.Join(m.picketDir, rewindConfFile)}, err
}

// fetchWALForReplay fetches the WAL since the last common checkpoint that the primary no longer had for pg_rewind to copy.
func (m *resyncJob) fetchWALForReplay(ctx context.Context) error {
	start := parseLSN(parseFields(m.dataFile(backupLabel))["START WAL LOCATION"])
	if m.localSettings["restore_command"] == "" || start == 0 {
		return nil
	}
	if err := m.refreshControlData(ctx); err != nil || m.control.segmentSize == 0 {
		return err
	}
	const fetched = "pg_wal/RECOVERYXLOG" // The server removes a leftover with this name when it is promoted.
	names, history := archiveLedger{SegmentSize: m.control.segmentSize}, m.walHistory()
	for segment := start / names.SegmentSize; segment < m.control.minRecoveryEnd/names.SegmentSize; segment++ {
		f := names.fileOf(segment, history)
		name := names.name(f)
		if exists(filepath.Join(m.walDir(), name)) {
			continue
		}
		if m.walVolume().isAlmostFull(false) {
			return errors.New("the disk is almost full")
		}
		m.progress.Store(new("fetching " + name + " from the archive"))
		if err := removeIfPresent(m.dataDir, fetched); err != nil {
			return err
		}
		if err := m.runWALCommand(ctx, "restore_command", name, fetched); err != nil {
			return err
		}
		if err := m.runScript(ctx, `cd "$1"; umask 077; sync "$2"; : >"pg_wal/archive_status/$3.done"; mv "$2" "pg_wal/$3"`, m.dataDir, fetched, name); err != nil {
			return err
		}
	}
	return atomicfile.SyncDir(m.walDir())
}

// awaitFreeConnection waits while the primary has too many connections. It reports whether that was the case and has ended.
func (m *resyncJob) awaitFreeConnection(ctx context.Context) (freed bool) {
	defer m.progress.Store(m.progress.Load())
	for sqlState(m.primary.tryConnection(ctx, m.primary.host, "dbname=postgres")) == "53300" { // too_many_connections
		freed = true
		m.progress.Store(new("pg_rewind is waiting for a free connection on " + string(m.view.Owner)))
		bounded.Sleep(ctx, time.Second)
	}
	return freed && ctx.Err() == nil
}
