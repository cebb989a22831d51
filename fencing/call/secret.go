package call

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"strings"
	"syscall"
)

// maxSecretBytes is the size limit of a secret's file.
const maxSecretBytes = 64 << 10

// ReadSecret returns the single line in the file at path, which must be a regular file that only its owner can
// access. Devices call it on every use, so that a changed file takes effect without a restart. Errors name the
// file but never include its content.
func ReadSecret(path string) (string, error) {
	// O_NONBLOCK prevents a named pipe without a writer from blocking the fence.
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0)
	if err != nil {
		return "", fmt.Errorf("password file cannot be opened on this node: %w", err)
	}
	defer f.Close()
	st, err := f.Stat() // stat the open file, so that the file checked is the file read
	if err != nil {
		return "", fmt.Errorf("password file: %w", err)
	}
	if !st.Mode().IsRegular() {
		return "", fmt.Errorf("password file %s is not a regular file: store the password in a regular file", path)
	}
	if perm := st.Mode().Perm(); perm&0o077 != 0 {
		return "", fmt.Errorf("password file %s has mode %04o, so other users can access it: run 'chmod 600 %s'", path, perm, path)
	}
	raw, err := io.ReadAll(io.LimitReader(f, maxSecretBytes+1))
	if err != nil {
		return "", fmt.Errorf("password file %s cannot be read: %w", path, err)
	}
	if len(raw) > maxSecretBytes {
		return "", fmt.Errorf("password file %s is longer than %d bytes: keep only the password in it", path, maxSecretBytes)
	}
	if bytes.HasPrefix(raw, []byte("\xff\xfe")) || bytes.HasPrefix(raw, []byte("\xfe\xff")) {
		return "", fmt.Errorf("password file %s is UTF-16: save it as UTF-8", path)
	}
	pass := strings.TrimPrefix(string(raw), "\ufeff") // some editors write a byte order mark
	pass = strings.TrimSuffix(strings.TrimSuffix(pass, "\n"), "\r")
	if strings.ContainsAny(pass, "\r\n") {
		return "", fmt.Errorf("password file %s has more than one line: keep only the password in it", path)
	}
	return pass, nil
}
