package raftnode

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"github.com/picket-ha/picket/internal/atomicfile"
)

// These are the keys of the stable store. The library defines its own keys in raft.go, and picket's keys begin
// with "picket/".
const (
	keyTerm     = "CurrentTerm"
	keyVoteTerm = "LastVoteTerm"
	keyVoteFor  = "LastVoteCand"
	keyStarts   = "picket/starts"
	keyStore    = "picket/store"
)

const openTimeout = time.Second // for bbolt's file lock; the directory is already locked

// openStore opens or creates the store in o.Dir, and increments and returns its start counter. It refuses a
// store that has been copied or damaged. The caller must have locked the directory.
func openStore(o *Options) (*store, uint64, error) {
	machine, err := machineID(o.MachineID)
	if err != nil {
		return nil, 0, err
	}
	id, err := readIdentity(o.Dir)
	if err != nil {
		return nil, 0, err
	}
	path := filepath.Join(o.Dir, dbName)
	switch exists, err := storeFileExists(o, id); {
	case err != nil:
		return nil, 0, err
	case !exists:
		if err := createStoreFile(o.Dir); err != nil {
			return nil, 0, err
		}
	case id != nil:
		if err := checkIdentity(o.Dir, o.Anew, machine, id, o.Logger); err != nil {
			return nil, 0, err
		}
	}
	if err := dropPageCache(path); err != nil {
		return nil, 0, fmt.Errorf("open the store: %w", err)
	}
	empty, err := checkStoreFile(path, o.Anew)
	if err != nil {
		return nil, 0, err
	}
	if id == nil {
		if err := checkMayLackIdentity(o.Dir, o.Anew, empty); err != nil {
			return nil, 0, err
		}
		if id, err = newIdentity(o.Dir, machine); err != nil {
			return nil, 0, err
		}
	}
	s := newStore(nil, path, o.Anew, o.Fatal)
	s.wrapBackend = o.wrapBackend
	if s.backend, s.file, err = s.openFile(path); err != nil {
		return nil, 0, err
	}
	if err := s.verifyAndIncrementStartCounter(o.Dir, id, empty); err != nil {
		return nil, 0, errors.Join(err, s.Close())
	}
	s.id = *id
	return s, id.Starts, nil
}

// storeFileExists reports whether o.Dir contains a database. A missing one is an error unless id is nil.
func storeFileExists(o *Options, id *storeIdentity) (bool, error) {
	path := filepath.Join(o.Dir, dbName)
	switch _, err := os.Lstat(path); {
	case err == nil:
		return true, nil
	case !errors.Is(err, fs.ErrNotExist):
		return false, fmt.Errorf("open the store: %w", err)
	case id != nil:
		return false, storeDamagedError(path, o.Anew, "the file is missing")
	}
	return false, nil
}

// checkMayLackIdentity returns an error unless a database without an identity file is empty, as it is after a crash
// during its creation.
func checkMayLackIdentity(dir, rejoinAdvice string, empty bool) error {
	if !empty {
		return storeCopiedError(dir, rejoinAdvice, identityName+" is missing")
	}
	return nil
}

// openFile opens the database at path. It also returns a second, read-only descriptor, from which the file can
// be copied if it is deleted.
func (s *store) openFile(path string) (storeBackend, *os.File, error) {
	in, err := openBolt(path)
	if err != nil {
		return nil, nil, fmt.Errorf("open the store %s: %w", path, err)
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, nil, errors.Join(fmt.Errorf("open the store: %w", err), in.Close())
	}
	if s.wrapBackend != nil {
		in = s.wrapBackend(in)
	}
	return in, f, nil
}

func openBolt(path string) (storeBackend, error) {
	return raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: &bbolt.Options{Timeout: openTimeout}})
}

// createStoreFile creates an empty database under a temporary name and renames it into place, so that a crash
// leaves either a complete file or none.
func createStoreFile(dir string) error {
	path := filepath.Join(dir, dbName)
	err := os.Remove(path + ".new")
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	if err == nil {
		disableCopyOnWrite(dir)
		var b storeBackend
		if b, err = openBolt(path + ".new"); err == nil {
			err = b.Close()
		}
	}
	if err == nil {
		err = os.Rename(path+".new", path)
	}
	if err == nil {
		err = atomicfile.SyncDir(dir)
	}
	if err != nil {
		return fmt.Errorf("create the store %s: %w", path, err)
	}
	return nil
}

// verifyAndIncrementStartCounter checks that the database matches its identity file, and increments the start counter in
// both. It first announces the new value in the identity file, then writes it to the database, and finally
// confirms it in the identity file. A crash at any point can thus be distinguished from a restored backup.
func (s *store) verifyAndIncrementStartCounter(dir string, id *storeIdentity, empty bool) error {
	if err := s.verifyStartCounter(dir, id, empty); err != nil {
		return err
	}
	id.Starts, id.Opening = id.Starts+1, true
	if err := id.write(dir); err != nil {
		return err
	}
	if err := s.Set([]byte(keyStore), []byte(id.Store)); err != nil {
		return err
	}
	if err := s.SetUint64([]byte(keyStarts), id.Starts); err != nil {
		return err
	}
	id.Opening = false
	return id.write(dir)
}

// verifyStartCounter checks that the database matches its identity file, and sets id.Starts to the database's counter.
// It writes nothing.
func (s *store) verifyStartCounter(dir string, id *storeIdentity, empty bool) error {
	if empty && id.Starts == 0 {
		return nil
	}
	storedStarts, err := s.GetUint64([]byte(keyStarts))
	if err != nil && !errors.Is(err, raftboltdb.ErrKeyNotFound) {
		return err
	}
	storedID, err := s.Get([]byte(keyStore))
	if err != nil && !errors.Is(err, raftboltdb.ErrKeyNotFound) {
		return err
	}
	firstStart := id.Opening && id.Starts == 1 && storedStarts == 0
	if string(storedID) != id.Store && !(firstStart && len(storedID) == 0) {
		return storeCopiedError(dir, s.rejoinAdvice, "the store does not match its identity file")
	}
	if storedStarts != id.Starts && !(id.Opening && storedStarts+1 == id.Starts) {
		return storeCopiedError(dir, s.rejoinAdvice, fmt.Sprintf("the store was opened %d times, but its identity file records %d", storedStarts, id.Starts))
	}
	id.Starts = storedStarts
	return nil
}

// checkLog reads and verifies every entry. It also checks that no entry is missing between the latest snapshot
// and the end of the log, and that the stored term is not older than the last entry's. snap is the index of the
// snapshot, or 0 if there is none. Gaps below the snapshot are normal, because installing a snapshot from the
// leader skips entries.
func (s *store) checkLog(snap uint64) error {
	first, err := s.FirstIndex()
	if err != nil {
		return err
	}
	last, err := s.LastIndex()
	if err != nil {
		return err
	}
	var l raft.Log
	for i := first; first > 0 && i <= last; i++ {
		err := s.GetLog(i, &l)
		if errors.Is(err, raft.ErrLogNotFound) && i <= snap {
			continue
		}
		if errors.Is(err, raft.ErrLogNotFound) {
			return storeDamagedError(s.path, s.rejoinAdvice, fmt.Sprintf("entry %d is missing", i))
		}
		if err != nil {
			return err
		}
		s.large.record(&l)
	}
	if last > snap && first > snap+1 {
		return storeDamagedError(s.path, s.rejoinAdvice, fmt.Sprintf("entries %d to %d are missing", snap+1, first-1))
	}
	term, err := s.GetUint64([]byte(keyTerm))
	if err != nil && !errors.Is(err, raftboltdb.ErrKeyNotFound) {
		return err
	}
	if term < l.Term {
		return storeDamagedError(s.path, s.rejoinAdvice, fmt.Sprintf("its term %d is older than its last entry's, %d", term, l.Term))
	}
	return nil
}
