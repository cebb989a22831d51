package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/atomicfile"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

const (
	// fileCheckInterval is the time between two checks for deleted files. Files are restored only if two
	// consecutive checks find files missing, because an editor may remove a file for a moment.
	fileCheckInterval = 10 * time.Second
	// restoredConditionTTL is how long the node reports that it has restored files.
	restoredConditionTTL = time.Hour
)

// fileRestorer restores deleted files that the next start of the daemon needs. A daemon keeps running when its
// files are deleted, so the loss would otherwise go unnoticed until that start. The Raft store recreates its
// own files. The small files are restored from the content that was last read from them.
type fileRestorer struct {
	Self ids.Node
	// Dir is the state directory, and Log is its subdirectory that holds the Raft store.
	Dir, Log string
	// Files lists the small files to watch. Dirs lists directories that contain only small files, all of which
	// are watched.
	Files, Dirs []string
	// Raft is the Raft store, which can recreate its files because it has them open.
	Raft interface {
		Gone() []string
		WriteAgain() error
	}
	// Belongs reports whether this machine is still a node of the cluster. If it is not, deleting its files is
	// legitimate and they are not restored.
	Belongs func() bool
	// Tell writes a message about this node to the daemon's log and the event stream.
	Tell func(reason.Reason)
	// RestoreRunRecord recreates the run record if it has been deleted.
	RestoreRunRecord func() error

	checkMu sync.Mutex // serializes calls to Check and guards cache
	cache   map[string]cachedFile

	// mu guards the fields below.
	mu         sync.Mutex
	missing    []string
	restoreErr error
	restored   []string
	restoredAt time.Time
}

// cachedFile is the content of a small file when it was last read, with the permissions of the file and its
// directory.
type cachedFile struct {
	data          []byte
	mode, dirMode fs.FileMode
}

// Run checks the files periodically until ctx is done.
func (r *fileRestorer) Run(ctx context.Context) error {
	r.RestoreIfMissing(false)
	return cluster.Every(ctx, fileCheckInterval, func() {
		_ = r.RestoreRunRecord() // A reload reports the error.
		r.RestoreIfMissing(false)
	})
}

// RestoreIfMissing looks for deleted files. It restores them if the previous check also found files missing. If stopping
// is true, the daemon is about to exit, and Check restores them immediately.
func (r *fileRestorer) RestoreIfMissing(stopping bool) {
	r.checkMu.Lock()
	defer r.checkMu.Unlock()
	var missing []string
	if r.Belongs() {
		missing = r.cacheAndFindMissing()
	}
	r.mu.Lock()
	shouldRestore := len(missing) > 0 && (stopping || len(r.missing) > 0)
	if r.missing = missing; len(missing) == 0 {
		r.restoreErr = nil
	}
	r.mu.Unlock()
	if !shouldRestore {
		return
	}
	err := r.restore()
	r.mu.Lock()
	shouldReport := err == nil || r.restoreErr == nil
	if r.restoreErr = err; err == nil {
		r.missing, r.restored, r.restoredAt = nil, missing, time.Now()
	}
	r.mu.Unlock()
	for _, c := range r.Conditions() {
		if shouldReport {
			r.Tell(c.Reason)
		}
	}
}

// cacheAndFindMissing updates the cache of small files and returns the sorted paths of all missing files.
func (r *fileRestorer) cacheAndFindMissing() []string {
	var missing []string
	for _, name := range r.Raft.Gone() {
		missing = append(missing, filepath.Join(r.Log, name))
	}
	if r.cache == nil {
		r.cache = map[string]cachedFile{}
	}
	list := append(slices.Clone(r.Files), filepath.Join(r.Dir, peerProgressFile))
	for _, dir := range r.Dirs {
		files, _ := os.ReadDir(dir) // If the directory was deleted, its files are already in the cache.
		for _, f := range files {
			if f.Type().IsRegular() && !strings.HasPrefix(f.Name(), ".") {
				list = append(list, filepath.Join(dir, f.Name()))
			}
		}
	}
	for _, path := range list {
		st, err := os.Stat(path)
		dir, derr := os.Stat(filepath.Dir(path))
		if err != nil || derr != nil {
			continue
		}
		if b, err := os.ReadFile(path); err == nil && len(b) > 0 {
			r.cache[path] = cachedFile{b, st.Mode().Perm(), dir.Mode().Perm()}
		}
	}
	for path := range r.cache {
		if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
			missing = append(missing, path)
		}
	}
	slices.Sort(missing)
	return missing
}

// restore recreates the missing files. It restores the Raft store first, because a daemon that started with
// keys but no log would begin a new log.
func (r *fileRestorer) restore() error {
	if len(r.Raft.Gone()) > 0 {
		if err := r.Raft.WriteAgain(); err != nil {
			return err
		}
	}
	for path, f := range r.cache {
		if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err := os.MkdirAll(filepath.Dir(path), f.dirMode); err != nil {
			return err
		}
		if err := atomicfile.Write(path, f.data, f.mode); err != nil {
			return err
		}
	}
	return nil
}

// Conditions returns a condition if files are missing and cannot be restored, or if files were restored
// recently.
func (r *fileRestorer) Conditions() []plan.Condition {
	r.mu.Lock()
	defer r.mu.Unlock()
	names := func(list []string) string {
		const maxListed = 3
		if n := len(list) - maxListed; n > 0 {
			return fmt.Sprintf("%s and %d more", strings.Join(list[:maxListed], ", "), n)
		}
		return strings.Join(list, ", ")
	}
	var why reason.Reason
	switch {
	case len(r.missing) > 0 && r.restoreErr != nil:
		why = reason.New(reason.FilesGone, "node", string(r.Self), "files", names(r.missing), "why", r.restoreErr.Error())
	case len(r.restored) > 0 && time.Since(r.restoredAt) < restoredConditionTTL:
		why = reason.New(reason.FilesRewritten, "node", string(r.Self), "files", names(r.restored), "dir", r.Dir)
	default:
		return nil
	}
	return []plan.Condition{{Subject: string(r.Self), Reason: why}}
}
