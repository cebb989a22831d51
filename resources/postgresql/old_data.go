package postgresql

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// This file decides what becomes of the data that a reinitialization replaces. Files are copied and deleted as the user
// postgres, because that follows symbolic links which this user controls.

// tablespaceLocations returns the directories outside the data directory to which its tablespace links lead.
func (s *diskState) tablespaceLocations() (list []string) {
	dir := filepath.Join(s.dataDir, "pg_tblspc")
	for _, name := range listDir(dir) {
		if target, err := os.Readlink(filepath.Join(dir, name)); err == nil && !isInside(resolvePath(dir, target), s.dataDir) {
			list = append(list, resolvePath(dir, target))
		}
	}
	return list
}

// nestedTablespace returns the location of a tablespace that is inside the data directory, or "". It ignores in-place
// tablespaces, which are not links.
func (s *diskState) nestedTablespace() string {
	dir := filepath.Join(s.dataDir, "pg_tblspc")
	for _, name := range listDir(dir) {
		link := filepath.Join(dir, name)
		if real, err := filepath.EvalSymlinks(link); err == nil && real != link && isInside(real, s.dataDir) {
			return real
		}
	}
	return ""
}

// listDir returns the sorted names in a directory, as far as it can be read.
func listDir(dir string) (names []string) {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}

// versionDirs returns the subdirectories of tablespace locations that belong to this major version.
func (s *diskState) versionDirs(locations ...string) (list []string) {
	for _, dir := range locations {
		for _, name := range listDir(dir) {
			if ok, _ := filepath.Match(fmt.Sprintf("PG_%d_*", s.Version), name); ok {
				list = append(list, filepath.Join(dir, name))
			}
		}
	}
	return list
}

// unlinkedData returns the data in the primary's tablespace locations and in this node's WAL directory to which the data
// directory has no link. It is left from an interrupted copy, or belongs to a data directory that was emptied, moved or is
// being restored.
func (m *resyncJob) unlinkedData() []string {
	linked := m.tablespaceLocations()
	list := m.versionDirs(slices.DeleteFunc(slices.Clone(m.primary.Tablespaces), func(dir string) bool { return slices.Contains(linked, dir) })...)
	if m.rec.WAL != m.externalWALDir() && slices.ContainsFunc(listDir(m.rec.WAL), func(name string) bool { return name != "lost+found" }) {
		list = append(list, m.rec.WAL)
	}
	return list
}

// checkTablespaces fails if a base backup would be refused, or would need an operator's decision.
func (m *resyncJob) checkTablespaces() error {
	if list := m.unlinkedData(); len(list) > 0 && !m.hasUnfinishedResync() && !m.isRequested() {
		return fmt.Errorf("%s contains files that may belong to another data directory; to replace them, run: %s", list[0], reinitAdvice(m.view))
	}
	if dir := m.primary.NestedTablespace; dir != "" {
		return fmt.Errorf("pg_basebackup cannot copy the tablespace at %s, which is inside the data directory: "+
			"on the primary, move its tables and indexes to another tablespace, and drop it", dir)
	}
	for _, dir := range m.primary.Tablespaces {
		if others := slices.DeleteFunc(listDir(dir), func(name string) bool { return name == "lost+found" }); len(others) > len(m.versionDirs(dir)) {
			return fmt.Errorf("pg_basebackup needs the tablespace location %s for itself: move everything except PG_%d_* out of it", dir, m.Version)
		}
	}
	return nil
}

// mustKeepOldData reports whether the node has data that picket did not put there, and may not delete.
func (m *resyncJob) mustKeepOldData() bool {
	isUnadopted := m.rec.System == "" && !m.hasNoUserData() // The running primary of an earlier cluster has a standby.signal too.
	return !m.request.Discard && (m.restoreEvidence() != "" || m.hasForeignData(m.primary) || m.hasOtherDatabase() && m.control.hadUserObjects ||
		!m.hasUnfinishedResync() && (isUnadopted || len(m.unlinkedData()) > 0))
}

func (m *resyncJob) hasOtherDatabase() bool {
	return m.control.system != "" && m.control.system != m.primary.System && !m.hasUnfinishedResync()
}

// predatesRecovery reports whether the primary has adopted restored data since this replica last followed it. The replica
// may then have the only copy of the discarded writes.
func (m *resyncJob) predatesRecovery() bool {
	isFromEarlierCluster := m.rec.Epoch == 0 && m.rec.Made == nil // It has followed no primary since actAdopt.
	return m.isManaged() && !m.hasUnfinishedResync() && !m.request.Discard && (m.rec.Epoch != 0 || isFromEarlierCluster) &&
		m.view.Accepted > uint64(m.rec.Epoch) && m.primary.Made[1] > m.rec.Epoch
}

// keptDataDir returns a new name for old data.
func (m *resyncJob) keptDataDir() string {
	for t := time.Now().UTC(); ; t = t.Add(time.Second) {
		if dir := m.dataDir + ".before-" + t.Format("20060102-150405"); !exists(dir) {
			return dir
		}
	}
}

// copyDataScript copies the data directory $1 to $2, together with its WAL, its tablespaces and the further arguments. The
// copy's links are relative, so it shares nothing with the original.
const copyDataScript = `from=$1; cd "$2"; shift 2
if [ -d "$from" ]; then find "$from" -mindepth 1 -maxdepth 1 ! -name lost+found -exec cp -a -t . {} +; fi
if [ -L pg_wal ] && [ -d "$from/pg_wal" ]; then rm pg_wal; cp -a "$from/pg_wal/." pg_wal; fi
for link in pg_tblspc/*; do
	[ -L "$link" ] || continue
	to=tablespace-${link#*/}; mkdir -p "$to"; ln -sfn "../$to" "$link"
	for dir in "$from/$link"/PG_*; do if [ -d "$dir" ]; then cp -a "$dir" "$to"; fi; done
done
for dir; do mkdir -p "unlinked$dir"; find "$dir" -mindepth 1 -maxdepth 1 ! -name lost+found -exec cp -a -t "unlinked$dir" {} +; done
sync -f .`

// copyOldData saves data that is worth keeping before it is overwritten in place, if that leaves room for size bytes. It
// returns a clause for the event.
func (m *resyncJob) copyOldData(ctx context.Context, size int64) (string, error) {
	if !m.mustKeepOldData() && !m.predatesRecovery() {
		return "", nil
	}
	next, unlinked := m.dataDir+".picket-old", m.unlinkedData()
	if err := os.RemoveAll(next); err != nil {
		return "", err
	}
	var old int64
	for _, dir := range slices.Concat([]string{m.dataDir, m.externalWALDir()}, m.versionDirs(m.tablespaceLocations()...), unlinked) {
		old += dirSize(dir)
	}
	if _, free := diskSpace(filepath.Dir(m.dataDir)); free < max(old, size)*11/10 {
		if m.mustKeepOldData() {
			return "", fmt.Errorf("%s contains other data, and there is no space to keep it; to delete it, run: %s --discard", m.dataDir, reinitAdvice(m.view))
		}
		return "; there is no space to keep the old data", nil
	}
	if err := makePostgresDir(next, 0o700); err != nil {
		return "", err
	}
	m.progress.Store(new("saving the old data"))
	if err := m.runScript(ctx, copyDataScript, append([]string{m.dataDir, next}, unlinked...)...); err != nil {
		if removeErr := os.RemoveAll(next); removeErr != nil {
			return "", removeErr
		}
		return "", fmt.Errorf("cannot keep the old data (%w); to delete it, run: %s --discard", err, reinitAdvice(m.view))
	}
	m.kept = m.keptDataDir()
	return "; a copy of the old data is kept in " + m.kept, renameDurably(next, m.kept)
}

// externalWALDir returns the directory to which pg_wal leads if it is a symbolic link, and otherwise "".
func (s *diskState) externalWALDir() string {
	if wal, _ := filepath.EvalSymlinks(s.walDir()); filepath.Dir(wal) != s.dataDir {
		return wal
	}
	return ""
}

// recordWALDir saves the target of pg_wal, so that the WAL returns to its volume after the data directory has been lost.
func (s *diskState) recordWALDir() error {
	wal := s.externalWALDir()
	if !exists(s.walDir() + "/.") { // Someone is emptying the data directory, or the volume is not mounted.
		return nil
	}
	return s.updateRecord(func(r *replicaRecord) { r.WAL = wal })
}

// deleteOldData empties the data directory, the WAL directory and the tablespaces.
func (m *resyncJob) deleteOldData(ctx context.Context) error {
	if err := m.updateRecord(func(r *replicaRecord) { r.WAL = cmp.Or(m.externalWALDir(), r.WAL) }); err != nil {
		return err
	}
	dirs := slices.DeleteFunc([]string{m.dataDir, m.rec.WAL}, func(dir string) bool { return !exists(dir) })
	for _, dir := range slices.Concat(dirs, m.primary.Tablespaces) {
		_ = os.Remove(filepath.Join(dir, "lost+found")) // It belongs to root, and pg_basebackup requires an empty directory.
	}
	if err := m.runScript(ctx, `rm -rf -- "$@"`, m.versionDirs(slices.Concat(m.tablespaceLocations(), m.primary.Tablespaces)...)...); err != nil {
		return err
	}
	return m.runScript(ctx, `for dir; do find "$dir" -mindepth 1 -delete; done`, dirs...)
}

// runScript runs a shell script as the user postgres.
func (m *resyncJob) runScript(ctx context.Context, script string, args ...string) error {
	_, err := m.runAsPostgres(ctx, m.copyLane(), append([]string{"/bin/sh", "-ec", "cd /; " + script, "sh"}, args...)...)
	return err
}

// hasForeignData reports whether the data directory contains data that is neither picket's replica of the
// primary nor an existing standby of the same database.
func (s *diskState) hasForeignData(o *primaryInfo) bool {
	return !s.hasNoUserData() && !(s.isManaged() && s.rec.System == o.System) && !s.hasUnfinishedResync() &&
		(s.control.system != o.System || !exists(filepath.Join(s.dataDir, "standby.signal")))
}
