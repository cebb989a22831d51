package bootstrap

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/internal/atomicfile"
	"github.com/picket-ha/picket/internal/daemon/bootstrap/decide"
)

// Names of files in the state directory.
const (
	// promiseFile holds the decide.Promise of a seed until its daemon is running.
	promiseFile = "founding.json"
	// doneFile exists once a bootstrap has completed. picket-bootstrap.service does not run if it exists.
	doneFile = "bootstrap.done"
	// lockFile is locked while a bootstrap is in progress.
	lockFile = "bootstrap.lock"
)

func (r *run) path(name string) string { return filepath.Join(r.StateDir, name) }

// lock creates the state directory, and waits until no other bootstrap uses it.
func (r *run) lock(ctx context.Context) (unlock func(), err error) {
	var f *os.File
	if err = os.MkdirAll(r.StateDir, 0o700); err == nil {
		f, err = os.OpenFile(r.path(lockFile), os.O_CREATE|os.O_RDWR, 0o600)
	}
	if errors.Is(err, fs.ErrPermission) {
		return nil, fmt.Errorf("%w; run the command as root", err)
	}
	if err == nil {
		err = atomicfile.SyncDir(filepath.Dir(r.StateDir)) // A promise is durable only if its directory is.
	}
	for err == nil {
		if err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err == nil {
			return func() { _ = f.Close() }, nil
		}
		if errors.Is(err, unix.EWOULDBLOCK) {
			err = r.wait(ctx, localInterval, "another picket bootstrap is running on this machine; to see what it is waiting for, run: journalctl -u picket-bootstrap")
		}
	}
	_ = f.Close()
	return nil, err
}

// loadPromise returns the stored promise, or the zero Promise if there is none.
func (r *run) loadPromise() (decide.Promise, error) {
	var p decide.Promise
	b, err := os.ReadFile(r.path(promiseFile))
	if errors.Is(err, fs.ErrNotExist) {
		return p, nil
	}
	if err != nil {
		return p, err
	}
	if p, err = decodePromise(b); err != nil {
		return p, fmt.Errorf("%s is damaged (%w): make sure that no seed is a cluster node, and remove the file", r.path(promiseFile), err)
	}
	return p, nil
}

func decodePromise(b []byte) (p decide.Promise, err error) {
	if err = json.Unmarshal(b, &p); err == nil && (p.ID == "" || !p.Founder.IsValid()) {
		err = errors.New("it names no founding")
	}
	return p, err
}

// storePromise durably replaces the stored promise. The zero Promise removes it.
func (r *run) storePromise(p decide.Promise) error {
	if p.ID == "" {
		return r.remove(promiseFile)
	}
	b, err := json.Marshal(p)
	if err != nil {
		return err
	}
	return atomicfile.Write(r.path(promiseFile), append(b, '\n'), 0o600)
}

// remove durably deletes a file from the state directory, if it exists.
func (r *run) remove(name string) error {
	err := os.Remove(r.path(name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return atomicfile.SyncDir(r.StateDir)
}

func (r *run) isDone() bool {
	_, err := os.Stat(r.path(doneFile))
	return err == nil
}

func (r *run) markDone() error { return atomicfile.Write(r.path(doneFile), nil, 0o600) }
