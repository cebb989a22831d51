package postgresql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"strings"
	"time"

	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/process"
)

// The primary closes a gap in the archive file by file, from whichever node has retained the file.

const (
	// requestArchiveReceipt returns replicaRecord.Archived.
	requestArchiveReceipt = "archive-receipt"
	// requestArchiveFile makes a standby archive the named file, and returns false if it does not have that file.
	requestArchiveFile = "archive-file"

	// archiveCommandTimeout limits one run of archive_command or restore_command.
	archiveCommandTimeout = 2 * time.Minute
	// maxRepairFailures is the number of failures that ends a round.
	maxRepairFailures = 8
)

// repairRound is the result of an attempt to close a gap.
type repairRound struct {
	number int
	// skip is the number of files that the next round passes over, so that lost files do not block the others.
	skip int
	err  error
}

func (k *archiveKeeper) repairArchive(ctx context.Context, disk *diskState, previous repairRound) repairRound {
	v, h, round := k.cluster.View(), disk.walHistory(), repairRound{number: previous.number + 1}
	asking, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	receipts := append(askOtherNodes[archiveProgress](asking, k.cluster, v, requestArchiveReceipt), disk.rec.Archived)
	round.err = k.updateArchiveLedger(ctx, disk, func(l *archiveLedger) error {
		if l.Timeline != h.newest {
			return errors.New("the primary has just changed")
		}
		for _, r := range receipts {
			l.confirmReceipt(r, h)
		}
		return nil
	})
	if round.err != nil {
		return round
	}
	l := disk.readArchiveLedger(k.cluster.View())
	for f := range l.missingFiles(h) {
		if round.skip < previous.skip {
			round.skip++
		} else if err := k.supplyFile(ctx, disk, l, f); err != nil {
			round.err = cmp.Or(round.err, err)
			if round.skip++; round.skip == previous.skip+maxRepairFailures {
				return round
			}
		}
	}
	return repairRound{number: round.number, err: cmp.Or(round.err, previous.err)}
}

// supplyFile gets one missing file into the archive, and records that in the ledger.
func (k *archiveKeeper) supplyFile(ctx context.Context, disk *diskState, l archiveLedger, f walFile) error {
	v := k.cluster.View()
	switch {
	case v.Passive:
		return errors.New("the group is unmanaged, or the node is in maintenance mode")
	case canonicalValue(cmp.Or(disk.localSettings["archive_mode"], "off")) == "off":
		return fmt.Errorf("archive_mode is off on %s; if that is intended, accept the gap", v.Self)
	case disk.isInArchive(ctx, l.name(f), l.SegmentSize):
	case disk.archiverAcceptsDuplicates() && isInside(disk.retainedPath(l, f), disk.walDir()):
		return k.updateArchiveLedger(ctx, disk, func(now *archiveLedger) error {
			now.confirm(f)
			now.awaitArchiver(f)
			return disk.queueForArchiver(l.name(f))
		})
	default:
		if err := k.archiveFromAnyNode(ctx, disk, v, l, f); err != nil {
			return err
		}
	}
	return k.updateArchiveLedger(ctx, disk, func(now *archiveLedger) error { now.confirm(f); return nil })
}

func (k *archiveKeeper) archiveFromAnyNode(ctx context.Context, disk *diskState, v resources.View, l archiveLedger, f walFile) error {
	done, err := disk.archiveRetainedFile(ctx, l, f)
	for _, p := range otherNodes(v) {
		if !done && p.Up {
			ctx, cancel := context.WithTimeout(ctx, archiveCommandTimeout)
			out, e := k.cluster.Ask(ctx, p.Name, requestArchiveFile, l.name(f))
			cancel()
			if done = out == "true"; e != nil {
				err = cmp.Or(err, fmt.Errorf("on %s, %w", p.Name, e))
			}
		}
	}
	if done {
		return nil
	}
	return cmp.Or(err, errors.New("no available node has them"))
}

// queueForArchiver hands a linked file back to the server's archiver.
func (s *diskState) queueForArchiver(name string) error {
	root, err := os.OpenRoot(s.walDir())
	if err != nil {
		return err
	}
	defer root.Close()
	if err := removeIfPresent(s.archiveStatusDir(), name+".done"); err != nil {
		return err
	}
	if err := root.Link(filepath.Join(linkedWALName, name), name); err != nil && !exists(filepath.Join(s.walDir(), name)) {
		return err
	}
	_, err = writeFileIn(s.archiveStatusDir(), name+".ready", "", 0o600)
	return err
}

func (*Database) answerArchiveReceipt(_ context.Context, r request) (any, error) {
	return r.disk.rec.Archived, nil
}

func (*Database) answerArchiveFile(ctx context.Context, r request) (any, error) {
	l := r.disk.readArchiveLedger(r.view)
	f, ok := l.parse(r.args[0])
	// Only a standby that follows the primary is known to share its history.
	if !ok || !l.mayLack(f) || r.view.Passive || r.disk.rec.Epoch != r.view.Epoch || r.disk.dataLossReason() != "" {
		return false, nil
	}
	return r.disk.archiveRetainedFile(ctx, l, f)
}

// archiveRetainedFile runs archive_command for a file if this node has it, and reports whether the file was archived.
func (s *diskState) archiveRetainedFile(ctx context.Context, l archiveLedger, f walFile) (bool, error) {
	path := s.retainedPath(l, f)
	if path == "" {
		return false, nil
	}
	if s.localSettings["archive_command"] == "" {
		return false, fmt.Errorf("there is no archive_command for the files in %s", filepath.Dir(path))
	}
	command := s.expandWALCommand("archive_command", l.name(f), filepath.Join(stagingDir, l.name(f)))
	err := s.runArchiveJob(ctx, "archive_command", stagingScript, "PICKET_FILE="+path, "PICKET_COMMAND="+command)
	return err == nil, err
}

const (
	// stagingDir presents a file as the server would: below pg_wal, and next to an archive_status. With archive-push-queue-max,
	// pgBackRest fails without that directory, and drops the file if the directory shows a long queue.
	stagingDir    = "pg_wal/picket_archiving"
	stagingScript = `set -e; dir=` + stagingDir + `; rm -rf $dir; trap 'rm -rf $dir' EXIT; mkdir -p $dir/archive_status
		ln "$PICKET_FILE" $dir 2>/dev/null || cp "$PICKET_FILE" $dir; /bin/sh -c "$PICKET_COMMAND"`

	// In its asynchronous mode, pgBackRest would archive only the files that the server has marked as ready.
	synchronousPgBackRest = "PGBACKREST_ARCHIVE_ASYNC=n"
	// noRestartFile is the value of %r with which a command removes nothing from the archive.
	noRestartFile = "000000000000000000000000"
)

// isInArchive reports whether restore_command can fetch a complete file.
func (s *diskState) isInArchive(ctx context.Context, name string, segmentSize int64) bool {
	const probe = "pg_wal/picket_probe"
	path := filepath.Join(s.dataDir, probe)
	_ = os.Remove(path) // It exists only after a crash.
	defer os.Remove(path)
	if s.localSettings["restore_command"] == "" || s.runWALCommand(ctx, "restore_command", name, probe) != nil {
		return false
	}
	info, err := os.Stat(path)
	return err == nil && info.Size() > 0 && (strings.HasSuffix(name, ".history") || info.Size() == segmentSize)
}

// runWALCommand runs the command in a parameter as the server would.
func (s *diskState) runWALCommand(ctx context.Context, parameter, name, path string) error {
	return s.runArchiveJob(ctx, parameter, s.expandWALCommand(parameter, name, path))
}

func (s *diskState) expandWALCommand(parameter, name, path string) string {
	return strings.NewReplacer("%%", "%", "%f", name, "%p", path, "%r", noRestartFile).Replace(s.localSettings[parameter])
}

// runArchiveJob runs a shell command that uses the archive. Such commands run one at a time.
func (s *diskState) runArchiveJob(ctx context.Context, action, command string, env ...string) error {
	ctx, cancel := context.WithTimeout(ctx, archiveCommandTimeout)
	defer cancel()
	return s.runUserCommand(ctx, process.Job{Resource: s.id + "/archive", Action: action, Env: append(env, synchronousPgBackRest)}, command)
}

// runUserCommand runs a configured shell command as the user postgres, in the data directory.
func (s *diskState) runUserCommand(ctx context.Context, j process.Job, command string) error {
	j, argv, err := s.userCommand(j, command)
	if err == nil {
		_, err = s.runJob(ctx, j, argv...)
	}
	return err
}

// userCommand returns the job and the command line for runUserCommand.
func (s *diskState) userCommand(j process.Job, command string) (process.Job, []string, error) {
	u, err := user.Lookup("postgres")
	if err != nil {
		return j, nil, err
	}
	j.Env = append(j.Env, "HOME="+u.HomeDir, "PGDATA="+s.dataDir)
	return j, asPostgres("/bin/sh", "-c", `umask 077; cd "$PGDATA" && exec /bin/sh -c "$0"`, command), nil
}
