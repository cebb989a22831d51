package postgresql

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/picket-ha/picket/resources/process"
)

// rotatedLogSettings gives a cluster that picket creates a week of logs, because nothing rotates stderrLog.
const rotatedLogSettings = "logging_collector = on\nlog_filename = 'postgresql-%a.log'\nlog_truncate_on_rotation = on\n"

// createTimeout limits the creation of an empty PostgreSQL cluster.
const createTimeout = 5 * time.Minute

var errStillCreating = errors.New("the PostgreSQL cluster is still being created")

// createPostgresCluster creates an empty PostgreSQL cluster on a node that has none. If ctx ends first, the creation continues in the
// background, because a program that is killed leaves a cluster that looks complete but lacks settings.
func (sb *standby) createPostgresCluster(ctx context.Context, port string) error {
	disk := sb.diskState
	sb.creation = startTask(sb.cluster, func(ctx context.Context) (struct{}, error) {
		ctx, cancel := context.WithTimeout(ctx, createTimeout)
		defer cancel()
		return struct{}{}, disk.runCreation(ctx, port)
	})
	return sb.awaitCreation(ctx)
}

// awaitCreation waits for the creation that is in progress, if any, and loads the new cluster.
func (sb *standby) awaitCreation(ctx context.Context) error {
	running := sb.creation
	if running == nil {
		return nil
	}
	select {
	case <-ctx.Done():
		return errStillCreating
	case <-running.done:
		sb.creation = nil
		return errors.Join(running.err, sb.load(ctx))
	}
}

func (s *diskState) runCreation(ctx context.Context, port string) error {
	lane := s.id + "/create"
	if s.debian {
		_, err := s.runJob(ctx, process.Job{Resource: lane, Action: "pg_createcluster"},
			"/usr/bin/pg_createcluster", "--start-conf=manual", "--port="+port, strconv.Itoa(s.Version), s.Name)
		return err
	}
	if err := s.checkDataDirLocation(); err != nil {
		return err
	}
	if err := makePostgresDir(s.dataDir, 0o700); err != nil {
		return err
	}
	_ = os.Remove(filepath.Join(s.dataDir, "lost+found")) // initdb requires an empty directory, and reports one that is not.
	_, err := s.runAsPostgres(ctx, lane, s.programPath("initdb"), "--pgdata", s.dataDir, "--auth-local=peer", "--auth-host=scram-sha-256")
	if err == nil {
		err = appendFileIn(s.dataDir, "postgresql.conf", rotatedLogSettings)
	}
	return err
}
