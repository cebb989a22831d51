package members

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/internal/atomicfile"
	"github.com/picket-ha/picket/internal/config"
)

// checkNotAlreadyNode returns an error that names the node if this machine already is one. Usually the command was
// repeated or typed on the wrong machine, so the message gives the instructions for starting over last.
func checkNotAlreadyNode(p config.Paths) error {
	_, err := os.Stat(p.ConfigPath)
	_, rerr := os.Stat(filepath.Join(p.StateDir, RaftDir))
	if err != nil && rerr != nil {
		return nil
	}
	description := "is already a picket node"
	if c, cerr := config.ReadNode(p.ConfigPath); cerr == nil {
		description = fmt.Sprintf("is already a picket node, %s of cluster %s (id %s)", c.Name, c.Cluster, c.ClusterID)
	} else if id, ierr := pki.LoadNode(filepath.Join(p.StateDir, PKIDir)); ierr == nil {
		description = fmt.Sprintf("was a picket node, %s of cluster %s (id %s)", id.Node, id.CA.Subject.CommonName, id.ClusterID())
	}
	if err != nil {
		return fmt.Errorf("this machine %s: %s already contains node state; to start over, stop picket and remove %s", description, p.StateDir, p.StateDir)
	}
	return fmt.Errorf("this machine %s: no further setup is needed here; to add another machine, run 'picket token create'; to destroy this node and start over, stop picket and remove %s and %s", description, p.ConfigPath, p.StateDir)
}

// removeLeftovers deletes the files of an interrupted setup. A machine without a node configuration and a Raft
// store was never a node, so its keys are useless. pendingJoinFile is kept, because that join may have been
// accepted.
func (s *stagingDir) removeLeftovers() error {
	if err := checkNotAlreadyNode(s.paths); err != nil { // another setup may have finished in the meantime
		return err
	}
	leftovers, err := filepath.Glob(filepath.Join(s.paths.StateDir, stagePrefix+"*"))
	for _, name := range []string{PKIDir, PeersFile, TimingFile, bootstrapFile, config.EventsFile, config.OldEventsFile} {
		leftovers = append(leftovers, filepath.Join(s.paths.StateDir, name))
	}
	for _, path := range leftovers {
		err = errors.Join(err, os.RemoveAll(path))
	}
	if err != nil {
		return fmt.Errorf("remove the files of an earlier setup attempt: %w", err)
	}
	return nil
}

// stagingDir is a temporary directory inside the state directory in which Init and Join create their files.
// commit moves the files into place at the end, so that a failure leaves no partial setup.
type stagingDir struct {
	paths       config.Paths
	dir         string
	lock        *os.File // the state directory, locked to allow one setup at a time
	createdDirs []string // directories created by mkdir, innermost first
}

// newStagingDir creates and locks the state directory, removes the files of an interrupted setup, and creates a
// staging directory. The caller must call cleanUp.
func newStagingDir(p config.Paths) (*stagingDir, error) {
	s := &stagingDir{paths: p}
	if err := s.mkdir(p.StateDir, 0o700); err != nil {
		if errors.Is(err, fs.ErrPermission) {
			return nil, fmt.Errorf("create the state directory: %w; run the command as root", err)
		}
		return nil, fmt.Errorf("create the state directory: %w", err)
	}
	err := s.lockStateDir()
	if err != nil {
		s.cleanUp()
		return nil, err
	}
	if err := s.removeLeftovers(); err != nil {
		s.cleanUp()
		return nil, err
	}
	if s.dir, err = os.MkdirTemp(p.StateDir, stagePrefix); err != nil {
		s.cleanUp()
		return nil, fmt.Errorf("create the state directory: %w", err)
	}
	if err := os.Mkdir(filepath.Join(s.dir, PKIDir), 0o700); err != nil {
		s.cleanUp()
		return nil, err
	}
	return s, nil
}

func (s *stagingDir) lockStateDir() (err error) {
	if s.lock, err = os.Open(s.paths.StateDir); err == nil {
		err = unix.Flock(int(s.lock.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	}
	if errors.Is(err, unix.EWOULDBLOCK) {
		err = errors.New("another picket init or picket join is using it: wait for that command to finish")
	}
	if err != nil {
		return fmt.Errorf("lock the state directory %s: %w", s.paths.StateDir, err)
	}
	return nil
}

// removeTemporaryFiles deletes the files that a setup leaves behind if it is interrupted after it has written
// the node configuration, and reports whether there were any.
func removeTemporaryFiles(p config.Paths) (found bool, err error) {
	list, err := os.ReadDir(p.StateDir)
	list = slices.DeleteFunc(list, func(e fs.DirEntry) bool {
		return e.Name() != pendingJoinFile && !strings.HasPrefix(e.Name(), stagePrefix)
	})
	if err != nil || len(list) == 0 {
		return false, err
	}
	s := &stagingDir{paths: p}
	defer s.cleanUp()
	if err := s.lockStateDir(); err != nil { // The files may belong to a setup that is still running.
		return false, err
	}
	for _, e := range list {
		err = errors.Join(err, os.RemoveAll(filepath.Join(p.StateDir, e.Name())))
	}
	return true, err
}

// mkdir creates a directory and its parents, and records the new ones for cleanUp.
func (s *stagingDir) mkdir(path string, mode fs.FileMode) error {
	var created []string
	for d := filepath.Clean(path); ; d = filepath.Dir(d) {
		if _, err := os.Lstat(d); !errors.Is(err, fs.ErrNotExist) {
			break
		}
		created = append(created, d)
	}
	err := os.MkdirAll(path, mode)
	s.createdDirs = append(created, s.createdDirs...)
	return err
}

// cleanUp removes the staging directory and any created directories that are still empty, and releases the
// lock. After a successful commit it removes nothing.
func (s *stagingDir) cleanUp() {
	if s.dir != "" {
		_ = os.RemoveAll(s.dir)
	}
	for _, d := range s.createdDirs {
		_ = os.Remove(d)
	}
	if s.lock != nil {
		// Unlock explicitly. A child process shares the descriptor between fork and exec, so closing it may not
		// release the lock.
		_ = unix.Flock(int(s.lock.Fd()), unix.LOCK_UN)
		_ = s.lock.Close()
	}
}

func (s *stagingDir) writeJSON(name string, v any) error {
	b, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return err
	}
	return atomicfile.Write(filepath.Join(s.dir, name), append(b, '\n'), 0o600)
}

// commit moves the staged files into the state directory and then writes the node configuration. The
// configuration comes last because it is what makes the machine a node.
func (s *stagingDir) commit(n config.Node) error {
	list, err := os.ReadDir(s.dir)
	if err != nil {
		return err
	}
	var moved []string
	undo := func(err error) error {
		for _, d := range moved {
			_ = os.RemoveAll(d)
		}
		return err
	}
	for _, e := range list {
		to := filepath.Join(s.paths.StateDir, e.Name())
		if err := os.Rename(filepath.Join(s.dir, e.Name()), to); err != nil {
			return undo(fmt.Errorf("set up %s: %w", s.paths.StateDir, err))
		}
		moved = append(moved, to)
	}
	// The configuration may be on another file system, and must not survive a power failure without the keys.
	if err := atomicfile.SyncDir(s.paths.StateDir); err != nil {
		return undo(fmt.Errorf("set up %s: %w", s.paths.StateDir, err))
	}
	if err := s.mkdir(filepath.Dir(s.paths.ConfigPath), 0o755); err != nil {
		return undo(fmt.Errorf("write the node configuration: %w", err))
	}
	if err := n.Write(s.paths.ConfigPath); err != nil {
		return undo(fmt.Errorf("write the node configuration: %w", err))
	}
	return os.Remove(s.dir)
}
