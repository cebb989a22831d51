package postgresql

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/resources"
)

// With archive_mode = on, a standby marks all WAL that it receives as archived, and removes even files that are marked as
// ready (XLogArchiveCheckDone). So when a node changes its role, picket retains the files that the archive may lack.

const linkedWALName = "picket_unarchived"

// linkedWALDir holds hard links, which cost a failover neither time nor space. While it exists, wal_recycle is off, because
// the server would otherwise overwrite the files.
func (s *diskState) linkedWALDir() string { return filepath.Join(s.walDir(), linkedWALName) }

// savedWALDir holds copies, which survive a resynchronization.
func (s *diskState) savedWALDir() string { return s.dataDir + ".picket-wal" }

// linkUnarchivedWAL retains the complete files that the archive may lack.
func (s *diskState) linkUnarchivedWAL(l archiveLedger) error {
	root, err := os.OpenRoot(s.walDir())
	if err != nil {
		return err
	}
	defer root.Close()
	ready, err := s.filesWithStatus(".ready")
	done, doneErr := s.filesWithStatus(".done")
	for _, name := range slices.Concat(ready, done) {
		if f, ok := l.parse(name); !ok || !l.mayLack(f) {
			continue
		}
		if root.Mkdir(linkedWALName, 0o750) == nil {
			chownErr := chownToPostgres(s.linkedWALDir())
			err = cmp.Or(err, chownErr)
		}
		if e := root.Link(name, filepath.Join(linkedWALName, name)); !errors.Is(e, fs.ErrExist) && !errors.Is(e, fs.ErrNotExist) {
			err = cmp.Or(err, e)
		}
	}
	return cmp.Or(err, doneErr)
}

// warnIfNotRetained logs an error that must not keep the database from running. The ledger still names the files.
func (s *diskState) warnIfNotRetained(err error) {
	if err != nil {
		s.node.Log.Warn("failed to retain WAL for the archive", "code", reason.ReplicaActionFailed, "resource", s.id, "err", err)
	}
}

func (s *diskState) wasLastPrimary() bool {
	return s.rec.PrimaryEpoch != 0 && s.rec.PrimaryEpoch == s.rec.Epoch
}

// settleOwnArchive runs once after a server has ceased to be the primary. It retains what the archiver has left, and records
// what it has completed.
func (s *diskState) settleOwnArchive(v resources.View) {
	l := s.readArchiveLedger(v)
	if l.System == "" || !s.wasLastPrimary() || v.Passive {
		return
	}
	h := s.walHistory()
	if s.rec.Archived.Timeline == h.newest {
		return
	}
	r := archiveProgress{Timeline: h.newest, Creator: h.made[h.newest]}
	done, err := s.filesWithStatus(".done")
	for _, name := range done {
		if f, _ := l.parse(name); f == (walFile{h.newest, historySegment}) {
			r.NextHistory = h.newest + 1
		} else if f.timeline == h.newest {
			r.NextSegment = f.segment + 1 // The archiver works in order.
		}
	}
	linkErr := s.linkUnarchivedWAL(l)
	recordErr := s.updateRecord(func(rec *replicaRecord) { rec.Archived = r })
	s.warnIfNotRetained(cmp.Or(err, linkErr, recordErr))
}

// takeOverArchiveBacklog prepares a promotion. It withdraws the waiting files from the server's archiver, because another
// node may have archived them, and a command that refuses to overwrite a file would then block the archiver forever.
func (s *diskState) takeOverArchiveBacklog(v resources.View, st serverStatus) {
	l := s.readArchiveLedger(v)
	if l.System == "" {
		return
	}
	s.settleOwnArchive(v)
	s.warnIfNotRetained(s.markUnmarkedSegments(l, max(st.received, s.control.minRecoveryEnd, s.control.checkpoint)))
	if err := s.linkUnarchivedWAL(l); err != nil || s.archiverAcceptsDuplicates() {
		s.warnIfNotRetained(err)
		return
	}
	ready, err := s.filesWithStatus(".ready")
	for _, name := range ready {
		if _, tracked := l.parse(name); tracked || !s.wasLastPrimary() {
			status := filepath.Join(s.archiveStatusDir(), name)
			renameErr := os.Rename(status+".ready", status+".done")
			err = cmp.Or(err, renameErr)
		}
	}
	s.warnIfNotRetained(err)
}

// markUnmarkedSegments marks the segments before a position as done if they have no status, like the last one of a base
// backup. A later checkpoint would otherwise pass them to the archiver.
func (s *diskState) markUnmarkedSegments(l archiveLedger, position int64) (err error) {
	statuses := listDir(s.archiveStatusDir())
	has := func(name string) bool { _, found := slices.BinarySearch(statuses, name); return found }
	for _, name := range listDir(s.walDir()) {
		if f, ok := l.parse(name); ok && f.segment != historySegment && f.segment < position/l.SegmentSize && !has(name+".done") && !has(name+".ready") {
			_, e := writeFileIn(s.archiveStatusDir(), name+".done", "", 0o600)
			err = cmp.Or(err, e)
		}
	}
	return err
}

// archiverAcceptsDuplicates reports whether the configuration is one that has to cope with files that are already archived.
func (s *diskState) archiverAcceptsDuplicates() bool {
	return s.localSettings["archive_mode"] == "always" || s.localSettings["archive_library"] != ""
}

// saveUnarchivedWAL copies the retained files out of a data directory that is about to be overwritten.
func (m *resyncJob) saveUnarchivedWAL(ctx context.Context) error {
	l := m.readArchiveLedger(m.cluster.View())
	if l.System == "" || m.dataLossReason() != "" {
		return nil
	}
	m.warnIfNotRetained(m.linkUnarchivedWAL(l)) // A damaged pg_wal must not prevent the resynchronization.
	h := walHistory{m.primary.Timeline, m.primary.Ends, m.primary.Made}
	for _, name := range listDir(m.linkedWALDir()) {
		f, ok := l.parse(name)
		if creator := m.rec.Made[f.timeline]; !ok || !l.mayLack(f) || f.timeline >= h.newest ||
			creator != 0 && creator != h.made[f.timeline] || f.segment != historySegment && f != l.fileOf(f.segment, h) {
			continue // The file is not part of the history that the primary has inherited.
		}
		if size, free := diskSpace(filepath.Dir(m.dataDir)); free < max(8*l.SegmentSize, min(size/10, 2*lowSpaceBytes)) {
			return errors.New("the disk is almost full")
		}
		if e := makePostgresDir(m.savedWALDir(), 0o700); e != nil {
			return e
		}
		if e := m.runScript(ctx, `cp "$1" "$2.new"; sync "$2.new"; mv "$2.new" "$2"`,
			filepath.Join(m.linkedWALDir(), name), filepath.Join(m.savedWALDir(), name)); e != nil {
			return e
		}
	}
	return os.RemoveAll(m.linkedWALDir()) // pg_rewind would write through the links.
}

// retainedPath returns the path of an intact copy of a file, or "" if this node has none.
func (s *diskState) retainedPath(l archiveLedger, f walFile) string {
	for _, dir := range []string{s.savedWALDir(), s.linkedWALDir(), s.walDir()} {
		file, err := os.OpenInRoot(dir, l.name(f))
		if err != nil {
			continue
		}
		var header [16]byte // It ends with xlp_pageaddr, which reveals a recycled file.
		_, err = io.ReadFull(file, header[:])
		size, _ := file.Seek(0, io.SeekEnd)
		_ = file.Close()
		if f.segment == historySegment ||
			dir != s.walDir() && err == nil && size == l.SegmentSize && int64(binary.NativeEndian.Uint64(header[8:])) == f.segment*l.SegmentSize {
			return filepath.Join(dir, l.name(f))
		}
	}
	return ""
}

// pruneRetainedWAL deletes the retained files that the archive no longer needs.
func (s *diskState) pruneRetainedWAL(l archiveLedger) (err error) {
	h := s.walHistory()
	if l.System != "" && l.Timeline != h.newest {
		return nil // The ledger does not reflect the latest promotion yet.
	}
	for _, dir := range []string{s.linkedWALDir(), s.savedWALDir()} {
		parent, e := os.OpenRoot(filepath.Dir(dir))
		if e != nil {
			return e
		}
		for _, name := range listDir(dir) {
			if f, ok := l.parse(name); !ok || !l.mayLack(f) || f.segment != historySegment && f != l.fileOf(f.segment, h) {
				removeErr := parent.Remove(filepath.Join(filepath.Base(dir), name))
				err = cmp.Or(err, removeErr)
			}
		}
		_ = parent.Remove(filepath.Base(dir)) // This fails while files remain.
		_ = parent.Close()
	}
	return err
}
