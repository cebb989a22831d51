package postgresql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/internal/atomicfile"
	"github.com/picket-ha/picket/resources/process"
)

// rotatedLogSettings gives a cluster that picket creates a week of logs, because nothing rotates stderrLog.
const rotatedLogSettings = "logging_collector = on\nlog_filename = 'postgresql-%a.log'\nlog_truncate_on_rotation = on\n"

// createTimeout limits the creation of an empty PostgreSQL cluster.
const createTimeout = 5 * time.Minute

var (
	errStillCreating       = errors.New("the PostgreSQL cluster is still being created")
	errCreationInterrupted = errors.New("the creation of the PostgreSQL cluster did not finish")
)

// createPostgresCluster creates an empty PostgreSQL cluster on a node that has none. If ctx ends first, the creation continues in the
// background, because a program that is killed leaves a cluster that looks complete but lacks settings.
func (sb *standby) createPostgresCluster(ctx context.Context, port string) error {
	disk := sb.diskState
	sb.creation = startTask(sb.cluster, func(ctx context.Context) (struct{}, error) {
		ctx, cancel := context.WithTimeout(ctx, createTimeout)
		defer cancel()
		return struct{}{}, disk.createWithMarker(ctx, port)
	})
	return sb.awaitCreation(ctx)
}

// createWithMarker runs a creation, and leaves its error in creationFile if it fails.
func (s *diskState) createWithMarker(ctx context.Context, port string) error {
	if !s.newCluster().hasNoUserData() { // pg_createcluster adopts the data.
		return s.runCreation(ctx, port)
	}
	if err := atomicfile.Write(s.creationFile(), nil, 0o600); err != nil {
		return err
	}
	err := s.runCreation(ctx, port)
	if err == nil && s.debian {
		err = syncFileSystem(s.configDir) // pg_createcluster writes the configuration files after initdb has synced the data.
	}
	if err != nil {
		return errors.Join(err, atomicfile.Write(s.creationFile(), []byte(err.Error()), 0o600))
	}
	return os.Remove(s.creationFile())
}

// syncFileSystem flushes the file system that contains dir.
func syncFileSystem(dir string) error {
	f, err := os.OpenFile(dir, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	return os.NewSyscallError("syncfs", unix.Syncfs(int(f.Fd())))
}

// creationFile returns the path of the file that exists from the beginning of a creation until it has succeeded.
func (p instanceConfig) creationFile() string { return p.recordFile() + ".creating" }

// newCluster returns s with the data directory that a creation uses. In Debian's layout, no setting names it until the end.
func (s *diskState) newCluster() *diskState {
	c := *s
	c.dataDir = cmp.Or(s.dataDir, fmt.Sprintf("/var/lib/postgresql/%d/%s", s.Version, s.Name))
	return &c
}

// checkCreationFinished returns an error if a creation has left an incomplete cluster, for example because the power failed. It
// does not delete the files, because an administrator may have begun to restore a backup there.
func (s *diskState) checkCreationFinished() error {
	cause, err := os.ReadFile(s.creationFile())
	if err != nil {
		return nil
	}
	c := s.newCluster()
	hasFiles := exists(filepath.Join(c.dataDir, "PG_VERSION")) || s.debian && exists(filepath.Join(s.configDir, "postgresql.conf"))
	if !hasFiles {
		return nil // The marker remains, because the volume may not be mounted yet.
	}
	if s.isManaged() || c.hasUserObjects() {
		return os.Remove(s.creationFile())
	}
	dirs := c.dataDir
	if s.debian {
		dirs += " and " + s.configDir
	}
	return fmt.Errorf("%w (%s), and it has no tables; delete the contents of %s, and picket creates it again",
		errCreationInterrupted, cmp.Or(string(cause), "it was interrupted"), dirs)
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
