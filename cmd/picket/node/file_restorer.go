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

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/consensus/atomicfile"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
)

const (
	// fileCheckInterval is the time between two looks at the files. What is gone at two of them in a row is written again: an
	// editor may take a file away for a moment.
	fileCheckInterval = 10 * time.Second
	// restoredConditionTTL is how long it is told that files were written again.
	restoredConditionTTL = time.Hour
)

// fileRestorer keeps what the next start reads: a daemon runs on when somebody deletes its files, and would be the last to
// know. The log writes its own again, and the small files are remembered as they were read last.
type fileRestorer struct {
	Self ids.Node
	// Dir is the state directory, Log the log's part of it.
	Dir, Log string
	// Files are the paths of small files, Dirs those of directories that hold nothing else.
	Files, Dirs []string
	// Raft is the log, which has its files open.
	Raft interface {
		Gone() []string
		WriteAgain() error
	}
	// Belongs reports whether this machine is to be a node any more: else whoever takes its files away is right.
	Belongs func() bool
	// Tell writes a line about this node to the log and to the events.
	Tell func(reason.Reason)

	checkMu    sync.Mutex // one look at a time
	cache      map[string]cachedFile
	mu         sync.Mutex
	missing    []string
	restoreErr error
	restored   []string
	restoredAt time.Time
}

// cachedFile is a file as it was read last, with the mode of its directory.
type cachedFile struct {
	data          []byte
	mode, dirMode fs.FileMode
}

// Run looks at the files until ctx ends.
func (r *fileRestorer) Run(ctx context.Context) error {
	r.Check(false)
	return cluster.Every(ctx, fileCheckInterval, func() { r.Check(false) })
}

// Check looks at the files once, and writes those again that were gone at the look before, or at once before an end.
func (r *fileRestorer) Check(stopping bool) {
	r.checkMu.Lock()
	defer r.checkMu.Unlock()
	var missing []string
	if r.Belongs() {
		missing = r.scan()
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

// scan remembers the small files, and lists what is gone.
func (r *fileRestorer) scan() []string {
	var missing []string
	for _, name := range r.Raft.Gone() {
		missing = append(missing, filepath.Join(r.Log, name))
	}
	if r.cache == nil {
		r.cache = map[string]cachedFile{}
	}
	list := append(slices.Clone(r.Files), filepath.Join(r.Dir, peerProgressFile))
	for _, dir := range r.Dirs {
		files, _ := os.ReadDir(dir) // of one that is gone they are remembered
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

// restore writes what is gone. The log comes first: a start that found the keys and no log would begin a new one.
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

// Conditions says what is gone, or was.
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
