package control

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/atomicfile"
)

// A daemon that cannot start has no socket to say why, so it leaves the error in a file beside the socket's place. /run
// is in memory: there is room even when all disks are full. A clean stop of the unit removes it.

// startErrorFile is the name of that file.
const startErrorFile = "does-not-start"

// startErrorMaxAge is how long the file counts: the service manager tries again every few seconds, which renews it.
const startErrorMaxAge = time.Minute

// RecordStartError writes why a daemon does not start, or removes the file where why is nil.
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

// readStartError reads it; "" where there is none, or an old one.
func readStartError(socket string) string {
	path := filepath.Join(filepath.Dir(socket), startErrorFile)
	st, err := os.Stat(path)
	if err != nil || time.Since(st.ModTime()) > startErrorMaxAge {
		return ""
	}
	b, _ := os.ReadFile(path)
	return strings.TrimSpace(string(b))
}
