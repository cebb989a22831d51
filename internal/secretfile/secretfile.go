// Package secretfile reads the files that hold passwords, tokens and keys. Callers read a file on every use, so that a
// change takes effect without a restart. Errors name the file but never include its content.
package secretfile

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

// read returns the text of a regular file that only its owner can access, without the final line break.
func read(path string) (string, error) {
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
	text := strings.TrimPrefix(string(raw), "\ufeff") // some editors write a byte order mark
	return strings.TrimSuffix(strings.TrimSuffix(text, "\n"), "\r"), nil
}

// ReadLine returns the only line of a file. The line may be empty, as the password of a BMC can be.
func ReadLine(path string) (string, error) {
	line, err := read(path)
	if strings.ContainsAny(line, "\r\n") {
		return "", fmt.Errorf("password file %s has more than one line: keep only the password in it", path)
	}
	return line, err
}

// ReadValue returns the text of a file, which may have several lines, and can be passed to a program.
func ReadValue(path string) (string, error) {
	value, err := read(path)
	if err == nil && (value == "" || strings.ContainsRune(value, 0)) {
		return "", fmt.Errorf("password file %s is empty or contains a NUL byte", path)
	}
	return value, err
}
