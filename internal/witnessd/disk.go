package witnessd

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/internal/atomicfile"
)

// recordFileSuffix is the file name extension of a cluster's record.
const recordFileSuffix = ".votes"

// minFreeBytes is the amount of free disk space below which writing a claim may fail.
const minFreeBytes = 1 << 20

// stateDir is the server's state directory. Only one process can have it open at a time.
type stateDir struct {
	path string
	lock *os.File
	cert tls.Certificate
	// sealSalt binds each seal to this directory and this machine. It consists of the contents of the seal file
	// and the machine ID.
	sealSalt []byte
}

// close releases the directory. It unlocks explicitly, because a child process shares the file descriptor
// between fork and exec.
func (d *stateDir) close() error {
	return errors.Join(unix.Flock(int(d.lock.Fd()), unix.LOCK_UN), d.lock.Close())
}

// openStateDir locks the state directory and removes leftover temporary files. On first use, it creates the
// directory, the server's key and the seal file.
func openStateDir(path string) (_ *stateDir, err error) {
	if err := os.MkdirAll(path, 0o700); err != nil {
		return nil, err
	}
	d := &stateDir{path: path}
	if d.lock, err = os.Open(path); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			_ = d.close()
		}
	}()
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil || int(st.Uid) != os.Geteuid() {
		return nil, fmt.Errorf("%s belongs to another user, who could not read the files that this process would write: run the server as that user, as systemctl start picket-witness does", path)
	}
	if err := unix.Flock(int(d.lock.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return nil, fmt.Errorf("cannot lock %s (%w): stop the witness server that is using it, or use a different --state-dir", path, err)
	}
	// Sync the directory, because a process that was killed may have left a claim that is readable but not yet
	// durable.
	if err := errors.Join(d.lock.Chmod(0o700), d.lock.Sync()); err != nil {
		return nil, err
	}
	tempFiles, _ := fs.Glob(os.DirFS(path), ".*"+recordFileSuffix+".*")
	for _, name := range tempFiles {
		_ = os.Remove(filepath.Join(path, name))
	}
	key, err := d.readOrCreate("key.pem", func() ([]byte, error) {
		ca, err := pki.NewClusterCA("witness", time.Now())
		return append(ca.Cert, ca.Key...), err
	})
	if err != nil {
		return nil, err
	}
	if d.cert, err = tls.X509KeyPair(key, key); err != nil {
		return nil, fmt.Errorf("%s/key.pem is damaged (%w): restore it from a backup, or empty the directory and add the clusters again", path, err)
	}
	d.sealSalt, err = d.readOrCreate("seal", func() ([]byte, error) { return []byte(rand.Text() + "\n"), nil })
	machineID, _ := os.ReadFile("/etc/machine-id") // A container may not have a machine ID.
	d.sealSalt = append(d.sealSalt, machineID...)
	return d, err
}

// readOrCreate returns the contents of a file. If the file does not exist, it is created with the result of
// generate.
func (d *stateDir) readOrCreate(name string, generate func() ([]byte, error)) ([]byte, error) {
	path := filepath.Join(d.path, name)
	text, err := os.ReadFile(path)
	if !errors.Is(err, fs.ErrNotExist) {
		return text, err
	}
	if text, err = generate(); err != nil {
		return nil, err
	}
	return text, atomicfile.Write(path, text, 0o600)
}

func (d *stateDir) recordPath(name string) string {
	return filepath.Join(d.path, name+recordFileSuffix)
}

// sealedContents returns the contents of a record file: the encoded record in line, followed by a seal that is
// valid only in the file at path. Each write creates a new file, so older contents are not valid in any file,
// even if they are copied over the current one.
func (d *stateDir) sealedContents(path string, line []byte) ([]byte, error) {
	var st unix.Statx_t
	if err := unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_INO|unix.STATX_BTIME, &st); err != nil {
		return nil, &os.PathError{Op: "statx", Path: path, Err: err}
	}
	if st.Mask&unix.STATX_BTIME == 0 {
		st.Btime = unix.StatxTimestamp{}
	}
	seal := sha256.Sum256(fmt.Appendf(nil, "%s %d %d %d %s", d.sealSalt, st.Ino, st.Btime.Sec, st.Btime.Nsec, line))
	return fmt.Appendf(nil, "%s\n%x\n", line, seal), nil
}

// writeRecord replaces a cluster's file, and returns once the record is durable.
func (d *stateDir) writeRecord(name string, r record) error {
	line, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return d.changeAndInvalidateOldSeal(name, func() error {
		return atomicfile.WriteFunc(d.recordPath(name), 0o600, func(temp string) ([]byte, error) { return d.sealedContents(temp, line) })
	})
}

// changeAndInvalidateOldSeal calls change, which replaces or removes a cluster's file, and then invalidates the seal of the old
// file if another hard link to it exists. A backup made of hard links keeps the inode, so its seal would
// otherwise still match after a restore.
func (d *stateDir) changeAndInvalidateOldSeal(name string, change func() error) error {
	old, err := os.OpenFile(d.recordPath(name), os.O_WRONLY|os.O_APPEND, 0)
	// Making such a backup read-only also changes the mode of this file.
	if errors.Is(err, fs.ErrPermission) && os.Chmod(d.recordPath(name), 0o600) == nil {
		old, err = os.OpenFile(d.recordPath(name), os.O_WRONLY|os.O_APPEND, 0)
	}
	if err != nil { // The file does not exist, or it is a damaged or restored file that change must replace.
		return change()
	}
	defer old.Close()
	if err := change(); err != nil {
		return err
	}
	var st unix.Stat_t
	if err := unix.Fstat(int(old.Fd()), &st); err != nil || st.Nlink == 0 {
		return err
	}
	if _, err := old.WriteString("superseded\n"); err != nil {
		return err
	}
	return old.Sync()
}

// readRecord reads a cluster's record. sealValid reports whether the file is the very one that writeRecord
// created, as opposed to a copied, restored or modified file.
func (d *stateDir) readRecord(name string) (r record, sealValid bool, err error) {
	text, err := os.ReadFile(d.recordPath(name))
	if err != nil {
		return r, false, err
	}
	line, _, _ := bytes.Cut(text, []byte("\n"))
	if err := json.Unmarshal(line, &r); err != nil {
		return record{}, false, fmt.Errorf("%s: %w", d.recordPath(name), err)
	}
	want, err := d.sealedContents(d.recordPath(name), line)
	return r, bytes.Equal(text, want), err
}

func (d *stateDir) removeRecord(name string) error {
	return d.changeAndInvalidateOldSeal(name, func() error {
		if err := os.Remove(d.recordPath(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return d.lock.Sync()
	})
}

// removedFileSuffix is the file name extension of the empty file that remains of a removed cluster. It lets the
// server tell a repeated removal from a mistyped name.
const removedFileSuffix = ".removed"

// markRemoved records that a cluster has been removed. It ignores errors, so that a removal also works on a
// full disk. Repeating that removal then reports an unknown name.
func (d *stateDir) markRemoved(name string) {
	_ = os.WriteFile(filepath.Join(d.path, name+removedFileSuffix), nil, 0o600)
}

func (d *stateDir) wasRemoved(name string) bool {
	if ids.CheckName("name", name) != nil {
		return false
	}
	_, err := os.Stat(filepath.Join(d.path, name+removedFileSuffix))
	return err == nil
}

// checkWritable returns the reason why a write would fail, as far as that can be determined without writing.
func (d *stateDir) checkWritable() error {
	var st unix.Statfs_t
	if err := unix.Access(d.path, unix.W_OK); err != nil {
		return err
	}
	if err := unix.Statfs(d.path, &st); err != nil {
		return err
	}
	if st.Bavail*uint64(st.Bsize) < minFreeBytes || st.Files > 0 && st.Ffree == 0 {
		return unix.ENOSPC
	}
	return nil
}
