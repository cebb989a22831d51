package control

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/picket-ha/picket/internal/atomicfile"
)

// A daemon that cannot start has no socket on which to report the error, so it writes the error to a file in
// the socket's directory. That directory is under /run, which is in memory, so the write succeeds even if all
// disks are full. A clean stop of the systemd unit removes the file.

// startErrorFile is the name of the file that holds the error.
const startErrorFile = "does-not-start"

// startErrorMaxAge is how long the file remains valid. The service manager retries the start every few seconds,
// and each failure rewrites the file.
const startErrorMaxAge = time.Minute

// RecordStartError stores the error that prevents the daemon from starting in a file beside the given socket
// path, so that a [Client] can report it. If startErr is nil, it removes the file.
func RecordStartError(socket string, startErr error) error {
	path := filepath.Join(filepath.Dir(socket), startErrorFile)
	if startErr != nil {
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		return atomicfile.WriteUnsynced(path, []byte(startErr.Error()), 0o644)
	}
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// ReadStartError returns the error that [RecordStartError] stored, or "" if there is none or it is out of date.
func ReadStartError(socket string) string {
	path := filepath.Join(filepath.Dir(socket), startErrorFile)
	st, err := os.Stat(path)
	if err != nil || time.Since(st.ModTime()) > startErrorMaxAge {
		return ""
	}
	b, _ := os.ReadFile(path)
	return strings.TrimSpace(string(b))
}
