package raftnode

import (
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/atomicfile"
)

const (
	dbName          = "raft.db"
	identityName    = "identity.json"
	lockName        = "lock"
	maxIdentitySize = 4096
)

// storeIdentity is stored next to the database and records where the database was created. It serves to detect
// a store that was copied or restored from a backup. Such a store has forgotten votes that it granted and
// entries that it acknowledged, and Raft is safe only if neither is ever forgotten.
type storeIdentity struct {
	// Store is a random ID, which is also stored inside the database.
	Store string `json:"store"`
	// Inode and Birth describe the database file, as reported by statx(2). Birth is in Unix nanoseconds, or 0
	// if the file system does not record creation times. The device number is omitted because it can change
	// across reboots.
	Inode uint64 `json:"inode"`
	Birth int64  `json:"birth_ns"`
	// Machine is the ID of the machine on which the store was created.
	Machine string `json:"machine"`
	// Starts is the number of times that the store has been opened. Opening is true while the counter is being
	// incremented here and in the database.
	Starts  uint64 `json:"starts"`
	Opening bool   `json:"opening"`
}

// storeCopiedError returns an error that wraps ErrStoreCopied and tells the administrator how to recover.
func storeCopiedError(dir, rejoinAdvice, detail string) error {
	return fmt.Errorf("%w: %s: %s; the node refuses to start, because a restored node could vote twice: %s", ErrStoreCopied, dir, detail, rejoinAdvice)
}

// lockWait is how long lockDir waits for a lock that is held. A child that an exited daemon had just forked
// keeps the daemon's descriptors, and therefore the lock, until it calls exec.
const lockWait = time.Second

// lockDir locks the state directory for this process. The lock is released when the returned file is closed or
// the process exits.
func lockDir(dir string) (*os.File, error) {
	path := filepath.Join(dir, lockName)
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("lock the state directory %s: %w", dir, err)
	}
	for end := time.Now().Add(lockWait); ; time.Sleep(5 * time.Millisecond) {
		err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		if err == nil {
			return f, nil
		}
		if !errors.Is(err, unix.EWOULDBLOCK) || time.Now().After(end) {
			break
		}
	}
	f.Close()
	if errors.Is(err, unix.EWOULDBLOCK) {
		return nil, fmt.Errorf("%w: %s: stop it first (systemctl stop picket), or use a different --state-dir",
			ErrLocked, dir)
	}
	return nil, fmt.Errorf("lock the state directory %s: %w", dir, err)
}

// unlockDir releases the lock explicitly, because a child process shares the descriptor between fork and exec.
func unlockDir(lock *os.File) error {
	return errors.Join(unix.Flock(int(lock.Fd()), unix.LOCK_UN), lock.Close())
}

// statInodeAndBirth returns the inode number of a regular file and its creation time in Unix nanoseconds. The
// time is 0 if the file system does not record it.
func statInodeAndBirth(path string) (inode uint64, birth int64, err error) {
	var st unix.Statx_t
	err = unix.Statx(unix.AT_FDCWD, path, unix.AT_SYMLINK_NOFOLLOW, unix.STATX_INO|unix.STATX_BTIME|unix.STATX_TYPE, &st)
	if err != nil {
		return 0, 0, fmt.Errorf("statx %s: %w", path, err)
	}
	if st.Mode&unix.S_IFMT != unix.S_IFREG {
		return 0, 0, fmt.Errorf("%s is not a regular file", path)
	}
	if st.Mask&unix.STATX_BTIME != 0 {
		birth = st.Btime.Sec*1e9 + int64(st.Btime.Nsec)
	}
	return st.Ino, birth, nil
}

// machineID returns given, or the contents of /etc/machine-id if given is empty.
func machineID(given string) (string, error) {
	if given != "" {
		return given, nil
	}
	b, err := os.ReadFile("/etc/machine-id")
	if err != nil {
		return "", fmt.Errorf("read the machine id, which is needed to detect a copied state directory: %w (create one with systemd-machine-id-setup)", err)
	}
	id := strings.TrimSpace(string(b))
	if id == "" {
		return "", errors.New("/etc/machine-id is empty: create it with systemd-machine-id-setup")
	}
	return id, nil
}

// readIdentity reads the identity file in dir. It returns nil, nil if the file does not exist.
func readIdentity(dir string) (*storeIdentity, error) {
	path := filepath.Join(dir, identityName)
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	id := &storeIdentity{}
	if len(b) > maxIdentitySize || json.Unmarshal(b, id) != nil || id.Store == "" {
		return nil, fmt.Errorf("%w: %s is not a valid store identity file", ErrDamaged, path)
	}
	return id, nil
}

// write replaces the identity file in dir atomically and syncs it to disk.
func (id *storeIdentity) write(dir string) error {
	path := filepath.Join(dir, identityName)
	b, err := json.Marshal(id)
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return atomicfile.Write(path, append(b, '\n'), 0o600)
}

// checkIdentity compares the recorded identity with the current machine and database file. The database file
// must exist.
func checkIdentity(dir, rejoinAdvice, machine string, id *storeIdentity, log *slog.Logger) error {
	inode, birth, err := statInodeAndBirth(filepath.Join(dir, dbName))
	if err != nil {
		return err
	}
	switch {
	case id.Machine != machine:
		return storeCopiedError(dir, "if this machine is a clone that should become a new node, leave the original unchanged: on this machine, stop picket, remove the node configuration and the state directory, and join under a new name; only if this machine replaces the original, "+rejoinAdvice,
			"it was created on another machine (machine id "+id.Machine+", but this machine has "+machine+")")
	case id.Inode != inode:
		return storeCopiedError(dir, rejoinAdvice, fmt.Sprintf("%s is not the file that was created here (inode %d, recorded %d)", dbName, inode, id.Inode))
	case id.Birth != birth && id.Birth != 0 && birth != 0:
		return storeCopiedError(dir, rejoinAdvice, dbName+" has a different creation time than the one recorded")
	}
	if birth == 0 {
		log.Warn("the file system does not record creation times, so a restored backup is harder to detect",
			"code", reason.RollbackCheckIncomplete, "dir", dir)
	}
	return nil
}

// newIdentity returns the identity of a database file that has just been created in dir.
func newIdentity(dir, machine string) (*storeIdentity, error) {
	inode, birth, err := statInodeAndBirth(filepath.Join(dir, dbName))
	if err != nil {
		return nil, err
	}
	raw := make([]byte, 16)
	if _, err := rand.Read(raw); err != nil {
		return nil, fmt.Errorf("generate the store's id: %w", err)
	}
	return &storeIdentity{Store: hex.EncodeToString(raw), Inode: inode, Birth: birth, Machine: machine}, nil
}
