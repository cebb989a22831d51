package pki

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/picket-ha/picket/internal/atomicfile"
)

// These are the names of the files in a node's key directory. CACertFile and NodeCertFile are public. The
// others are secrets with mode 0600. The directory has mode 0700.
const (
	CACertFile    = "ca.pem"
	CAKeyFile     = "ca.key"
	CAOfferedFile = "ca.offered"
	NodeCertFile  = "node.pem"
	NodeKeyFile   = "node.key"
	HeartbeatFile = "heartbeat.key"
)

// HeartbeatKeyLen is the length of the heartbeat key in bytes.
const HeartbeatKeyLen = 32

// NewHeartbeatKey generates a random key for sealing the cluster's heartbeats.
func NewHeartbeatKey() ([HeartbeatKeyLen]byte, error) {
	var k [HeartbeatKeyLen]byte
	if _, err := rand.Read(k[:]); err != nil {
		return k, fmt.Errorf("generate the heartbeat key: %w", err)
	}
	return k, nil
}

// SaveHeartbeatKey writes the heartbeat key into a key directory.
func SaveHeartbeatKey(dir string, key [HeartbeatKeyLen]byte) error {
	return WriteSecret(dir, HeartbeatFile, key[:])
}

// SaveCA writes the CA's certificate and key into a key directory.
func SaveCA(dir string, ca CA) error {
	if err := WriteSecret(dir, CAKeyFile, ca.Key); err != nil {
		return err
	}
	return writeFile(dir, CACertFile, ca.Cert, 0o644)
}

// LoadCA reads the CA and its key from a key directory. The error wraps fs.ErrNotExist if this node has no CA
// key.
func LoadCA(dir string) (CA, error) {
	key, err := ReadSecret(dir, CAKeyFile)
	if err != nil {
		return CA{}, err
	}
	key, cert, err := splitCACert(dir, key)
	if err != nil {
		return CA{}, err
	}
	ca, err := ParseCA(cert, key)
	if err != nil {
		return CA{}, fmt.Errorf("load the cluster CA from %s: %w", dir, err)
	}
	return ca, nil
}

// SaveNode writes a node's certificate, key and CA certificate (PEM) into a key directory.
func SaveNode(dir string, certPEM, keyPEM, caPEM []byte) error {
	if err := WriteSecret(dir, NodeKeyFile, keyPEM); err != nil {
		return err
	}
	if err := writeFile(dir, NodeCertFile, certPEM, 0o644); err != nil {
		return err
	}
	return writeFile(dir, CACertFile, caPEM, 0o644)
}

// SaveNodeCert replaces a node's certificate with a renewed one for the same key. A crash leaves either the old
// or the new certificate, together with the matching CA. To ensure that, if the CA changes, the old CA
// certificate is appended to NodeCertFile before CACertFile is replaced.
func SaveNodeCert(dir string, old, next *Identity) error {
	if old.Fingerprint() != next.Fingerprint() {
		if err := writeFile(dir, NodeCertFile, slices.Concat(old.PEM(), encodeCert(old.CA.Raw)), 0o644); err != nil {
			return err
		}
		if err := writeFile(dir, CACertFile, encodeCert(next.CA.Raw), 0o644); err != nil {
			return err
		}
	}
	return writeFile(dir, NodeCertFile, next.PEM(), 0o644)
}

// splitCACert returns the first PEM block of a file's contents and the CA certificate that belongs to it. That
// is the second block if there is one, and otherwise the contents of CACertFile.
func splitCACert(dir string, text []byte) (first, ca []byte, err error) {
	if first, ca = cutPEM(text); ca == nil {
		ca, err = readPublicFile(dir, CACertFile)
	}
	return first, ca, err
}

// LoadNode reads a node's identity from a key directory.
func LoadNode(dir string) (*Identity, error) {
	key, err := ReadSecret(dir, NodeKeyFile)
	if err != nil {
		return nil, err
	}
	cert, err := readPublicFile(dir, NodeCertFile)
	if err != nil {
		return nil, err
	}
	cert, ca, err := splitCACert(dir, cert)
	if err != nil {
		return nil, err
	}
	id, err := NewIdentity(cert, key, ca)
	if err != nil {
		return nil, fmt.Errorf("load the node's identity from %s: %w", dir, err)
	}
	return id, nil
}

// WriteSecret atomically writes a file with mode 0600, creating the directory with mode 0700 if necessary. The
// file is durable when WriteSecret returns.
func WriteSecret(dir, name string, data []byte) error {
	return writeFile(dir, name, data, 0o600)
}

func writeFile(dir, name string, data []byte, mode os.FileMode) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("create the key directory %s: %w", dir, err)
	}
	if err := checkKeyDir(dir); err != nil {
		return err
	}
	path := filepath.Join(dir, name)
	if err := atomicfile.Write(path, data, mode); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}

// ReadSecret reads a secret file of at most 64 KiB. It rejects a symbolic link, anything other than a regular
// file, a file or directory that is accessible to group or others, and an owner other than the current user or
// root. The error names the file and, for a wrong mode or owner, the command that fixes it.
func ReadSecret(dir, name string) ([]byte, error) {
	if err := checkKeyDir(dir); err != nil {
		return nil, err
	}
	path := filepath.Join(dir, name)
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0)
	if errors.Is(err, syscall.ELOOP) {
		return nil, fmt.Errorf("%s is a symbolic link, but a secret must be a regular file", path)
	}
	if err != nil {
		return nil, fmt.Errorf("read the secret %s: %w", path, err)
	}
	defer f.Close()
	st, err := f.Stat()
	if err != nil {
		return nil, fmt.Errorf("read the secret %s: %w", path, err)
	}
	if err := checkModeAndOwner(path, st, "600"); err != nil {
		return nil, err
	}
	if !st.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a regular file (%s)", path, st.Mode().Type())
	}
	return readLimited(f, path)
}

// checkKeyDir rejects a key directory that is a symbolic link or has an unsafe mode or owner.
func checkKeyDir(dir string) error {
	st, err := os.Lstat(dir)
	if err != nil {
		return fmt.Errorf("read the key directory %s: %w", dir, err)
	}
	if st.Mode()&fs.ModeSymlink != 0 {
		return fmt.Errorf("%s is a symbolic link, but the key directory must be a real directory", dir)
	}
	if !st.IsDir() {
		return fmt.Errorf("%s is not a directory", dir)
	}
	return checkModeAndOwner(dir, st, "700")
}

func checkModeAndOwner(path string, st os.FileInfo, want string) error {
	if st.Mode().Perm()&0o077 != 0 {
		return fmt.Errorf("%s is accessible to other users (mode %04o): fix it with: chmod %s %s", path, st.Mode().Perm(), want, path)
	}
	sys, ok := st.Sys().(*syscall.Stat_t)
	if ok && sys.Uid != 0 && int(sys.Uid) != os.Geteuid() {
		return fmt.Errorf("%s is owned by uid %d: fix it with: chown %d %s", path, sys.Uid, os.Geteuid(), path)
	}
	return nil
}

func readPublicFile(dir, name string) ([]byte, error) {
	path := filepath.Join(dir, name)
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("read the certificate %s: %w", path, err)
	}
	defer f.Close()
	return readLimited(f, path)
}

func readLimited(f io.Reader, path string) ([]byte, error) {
	b, err := io.ReadAll(io.LimitReader(f, maxPEM+1))
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	if len(b) > maxPEM {
		return nil, fmt.Errorf("%s is larger than %d bytes, so it was not written by picket", path, maxPEM)
	}
	return b, nil
}
