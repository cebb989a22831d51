package raftnode

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc64"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"golang.org/x/sys/unix"
)

// maxCopyAttempts is how often CheckDir tries to read the database or the snapshots between two changes.
const maxCopyAttempts = 20

// CheckDir returns an error if Open would refuse the store in o.Dir as copied or damaged. It uses only the
// fields Dir, Anew and MachineID. It writes nothing and takes no lock, so another process may be using the store.
//
// If that process commits transactions so often that no consistent copy of the database can be read, CheckDir
// checks only the other files.
func CheckDir(o Options) error {
	o.Logger = slog.New(slog.DiscardHandler)
	path := filepath.Join(o.Dir, dbName)
	id, err := readIdentity(o.Dir)
	if err != nil {
		return err
	}
	if exists, err := storeFileExists(&o, id); err != nil || !exists {
		return err
	}
	machine, err := machineID(o.MachineID)
	if err != nil {
		return err
	}
	if id != nil {
		if err := checkIdentity(o.Dir, o.Anew, machine, id, o.Logger); err != nil {
			return err
		}
	}
	fd, err := unix.MemfdCreate(dbName, unix.MFD_CLOEXEC)
	if err != nil {
		return fmt.Errorf("copy the store %s into memory: %w", path, err)
	}
	dbCopy := os.NewFile(uintptr(fd), fmt.Sprintf("/proc/self/fd/%d", fd))
	defer dbCopy.Close()
	consistent, err := copyBetweenTransactions(dbCopy, path)
	if err != nil {
		return fmt.Errorf("copy the store %s into memory: %w", path, err)
	}
	// The snapshots are read after the log, because entries are deleted only once a snapshot has replaced them.
	s := newStore(nil, path, o.Anew, func(error) {})
	snapshotIndex, err := checkSnapshotFiles(o.Dir, s)
	if err != nil || !consistent {
		return err
	}
	return s.checkCopy(dbCopy, id, snapshotIndex)
}

// copyBetweenTransactions copies the database at path to dst, and reports whether the copy is consistent. That is the
// case if the meta pages did not change meanwhile, because bbolt never overwrites a page of its latest transaction.
func copyBetweenTransactions(dst *os.File, path string) (consistent bool, err error) {
	src, err := os.Open(path)
	if err != nil {
		return false, err
	}
	defer src.Close()
	readHead := func() ([]byte, error) { return io.ReadAll(io.NewSectionReader(src, 0, 2*maxPageSize)) }
	for range maxCopyAttempts {
		before, err := readHead()
		if err != nil {
			return false, err
		}
		if _, err := io.Copy(io.NewOffsetWriter(dst, 0), io.NewSectionReader(src, 0, 1<<62)); err != nil {
			return false, err
		}
		if after, err := readHead(); err != nil || bytes.Equal(before, after) {
			return err == nil, err
		}
	}
	return false, nil
}

// checkCopy applies the checks of Open to a private copy of the database. id is nil if there is no identity file.
func (s *store) checkCopy(dbCopy *os.File, id *storeIdentity, snapshotIndex uint64) error {
	dir := filepath.Dir(s.path)
	empty, err := checkOpenStoreFile(dbCopy, s.path, s.rejoinAdvice)
	if err != nil {
		return err
	}
	if id == nil {
		return checkMayLackIdentity(dir, s.rejoinAdvice, empty)
	}
	if s.backend, err = openBolt(dbCopy.Name()); err != nil {
		return fmt.Errorf("open a copy of the store %s: %w", s.path, err)
	}
	defer s.Close()
	if err := s.verifyStartCounter(dir, id, empty); err != nil {
		return err
	}
	for _, key := range []string{keyVoteTerm, keyVoteFor} {
		if _, err := s.Get([]byte(key)); err != nil && !errors.Is(err, raftboltdb.ErrKeyNotFound) {
			return err
		}
	}
	return s.checkLog(snapshotIndex)
}

// snapshotFileMeta is the content of a snapshot's meta.json (fileSnapshotMeta in file_snapshot.go of hashicorp/raft).
type snapshotFileMeta struct {
	raft.SnapshotMeta
	CRC []byte
	dir string
}

// checkSnapshotFiles verifies the snapshots in dir as Open does, and returns the index of the latest one, or 0 if there
// is none. It reads the files itself, because raft.FileSnapshotStore writes to the directory when it is created.
//
// A running node deletes its oldest snapshot whenever it completes a new one. A failure therefore counts as damage only if
// the directory still lists the same snapshots afterward.
func checkSnapshotFiles(dir string, s *store) (index uint64, err error) {
	dir = filepath.Join(dir, snapDir)
	var checked []string
	var failure error
	for range maxCopyAttempts {
		names, err := listSnapshots(dir)
		if err != nil {
			return 0, err
		}
		if failure != nil && slices.Equal(names, checked) {
			return 0, failure
		}
		if index, failure = checkListedSnapshots(dir, names, s); failure == nil {
			return index, nil
		}
		checked = names
	}
	return 0, fmt.Errorf("the snapshots in %s keep changing while they are checked; try again", dir)
}

// listSnapshots returns the sorted names of the complete snapshots in dir.
func listSnapshots(dir string) (names []string, err error) {
	files, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("list the snapshots in %s: %w", dir, err)
	}
	for _, e := range files {
		if e.IsDir() && !strings.HasSuffix(e.Name(), tmpSuffix) {
			names = append(names, e.Name())
		}
	}
	return names, nil
}

// checkListedSnapshots implements checkSnapshotFiles for one result of listSnapshots.
func checkListedSnapshots(dir string, names []string, s *store) (index uint64, err error) {
	var latest *snapshotFileMeta
	readable := 0
	for _, name := range names {
		m := &snapshotFileMeta{dir: filepath.Join(dir, name)}
		b, err := os.ReadFile(filepath.Join(m.dir, "meta.json"))
		if err != nil || json.Unmarshal(b, m) != nil || m.Version < raft.SnapshotVersionMin || m.Version > raft.SnapshotVersionMax {
			continue
		}
		readable++
		if latest == nil || m.Term > latest.Term || m.Term == latest.Term && m.Index >= latest.Index {
			latest = m
		}
	}
	if readable < min(len(names), retainedSnapshots) {
		return 0, storeDamagedError(dir, s.rejoinAdvice, "a snapshot cannot be read")
	}
	if latest == nil {
		return 0, nil
	}
	data, err := os.ReadFile(filepath.Join(latest.dir, "state.bin"))
	if err != nil {
		return 0, storeDamagedError(latest.dir, s.rejoinAdvice, err.Error())
	}
	sum := crc64.New(crc64.MakeTable(crc64.ECMA))
	sum.Write(data)
	if !bytes.Equal(sum.Sum(nil), latest.CRC) || !(&snapshotStore{store: s}).matchesHeader(&latest.SnapshotMeta, data) {
		return 0, storeDamagedError(latest.dir, s.rejoinAdvice, "the snapshot has a checksum mismatch")
	}
	return latest.Index, nil
}

// WrittenPaths returns the directories and files in dir that Open must be able to write. Some of them may not exist yet.
func WrittenPaths(dir string) []string {
	paths := []string{dir}
	for _, name := range []string{snapDir, dbName, identityName, lockName} {
		paths = append(paths, filepath.Join(dir, name))
	}
	return paths
}
