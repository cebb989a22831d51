package process

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"syscall"
)

// maxSecretBytes is the size limit of a secret's file.
const maxSecretBytes = 64 << 10

// ReadSecret returns the contents of a secret's file without the trailing newline. The file must be a regular
// file to which neither its group nor other users have access.
func ReadSecret(path string) (string, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0)
	if err != nil {
		return "", fmt.Errorf("cannot read the secret: %w", err)
	}
	defer f.Close()
	st, err := f.Stat()
	if err != nil {
		return "", fmt.Errorf("cannot read the secret: %w", err)
	}
	switch {
	case !st.Mode().IsRegular():
		return "", fmt.Errorf("%s is not a regular file", path)
	case st.Mode().Perm()&0o077 != 0:
		return "", fmt.Errorf("%s is accessible to other users: run 'chmod 0600 %s'", path, path)
	}
	b, err := io.ReadAll(io.LimitReader(f, maxSecretBytes+1))
	switch {
	case err != nil:
		return "", fmt.Errorf("cannot read the secret: %w", err)
	case len(b) > maxSecretBytes:
		return "", fmt.Errorf("%s is longer than %d bytes", path, maxSecretBytes)
	}
	s := strings.TrimSuffix(strings.TrimSuffix(string(b), "\n"), "\r")
	if s == "" || strings.ContainsRune(s, 0) {
		return "", errors.New(path + " is empty or contains a NUL byte")
	}
	return s, nil
}
