package libvirt

import (
	"fmt"
	"io"
	"os"
	"syscall"

	"github.com/picket-ha/picket/fencing/call"
)

// maxFileSize is far above any key or certificate.
const maxFileSize = 1 << 20

// readFile reads a key or a certificate at the moment of use: a changed one needs no restart. closed are the bits of
// its mode that must be clear. Errors name the file and hold nothing of its content.
func readFile(path string, forbiddenPerm os.FileMode) ([]byte, error) {
	// O_NONBLOCK: opening a pipe that nobody writes must not hang a fence.
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0)
	if err != nil {
		return nil, localError(err, "%v", err)
	}
	defer f.Close()
	st, err := f.Stat()
	if err != nil {
		return nil, localError(err, "%v", err)
	}
	if !st.Mode().IsRegular() {
		return nil, localError(nil, "%s is not a regular file", path)
	}
	if st.Mode().Perm()&forbiddenPerm != 0 {
		return nil, localError(nil, "%s has mode %04o, so other users can access it: run 'chmod 600 %s'", path, st.Mode().Perm(), path)
	}
	b, err := io.ReadAll(io.LimitReader(f, maxFileSize))
	if err != nil {
		return nil, localError(err, "%v", err)
	}
	return b, nil
}

// localError is an error whose cause is on this node.
func localError(err error, format string, args ...any) error {
	return &dialError{call.FaultPassword, "cannot be used from this node: " + fmt.Sprintf(format, args...), err}
}
