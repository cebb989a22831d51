package libvirt

import (
	"fmt"
	"io"
	"os"
	"syscall"

	"github.com/picket-ha/picket/fencing/call"
)

// maxFileSize limits how much of a key or certificate file is read. Real files are much smaller.
const maxFileSize = 1 << 20

// readCredentialFile reads a key or a certificate. It is called on every use, so that a changed file takes effect without
// a restart. It returns an error if the file's mode has any of the bits in forbiddenPerm. Errors name the file
// but never include its content.
func readCredentialFile(path string, forbiddenPerm os.FileMode) ([]byte, error) {
	// O_NONBLOCK prevents a named pipe without a writer from blocking the fence.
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

// localError returns a dialError for a problem on this node, such as an unreadable key.
func localError(err error, format string, args ...any) error {
	return &dialError{call.FaultPassword, "cannot be used from this node: " + fmt.Sprintf(format, args...), err}
}
