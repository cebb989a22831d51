package pki

import (
	"bytes"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A CA that replaces another has a new key and stays the same cluster's. So the subject of its certificate has the
// cluster's id and its own generation, as the serial number ID-GENERATION (RFC 5280, 4.1.2.6).

// Successor makes a CA of that generation, to replace this one. It begins when this one began: that is when the
// cluster was made, whatever this machine's clock says.
func (c CA) Successor(generation uint32, now time.Time) (CA, error) {
	old, err := ParseCACert(c.Cert)
	if err != nil {
		return CA{}, err
	}
	subject := pkix.Name{
		CommonName:         old.Subject.CommonName,
		Organization:       old.Subject.Organization,
		OrganizationalUnit: old.Subject.OrganizationalUnit,
		SerialNumber:       fmt.Sprintf("%s-%d", c.ClusterID, generation),
	}
	if now.Before(ClusterCreatedAt(old)) {
		now = ClusterCreatedAt(old)
	}
	return newCA(subject, ClusterCreatedAt(old), now.Add(CALife))
}

// parseLineage returns what the subject of a successor says. The CA of init has generation 0, and names no id.
func parseLineage(ca *x509.Certificate) (clusterID string, generation uint32) {
	id, number, _ := strings.Cut(ca.Subject.SerialNumber, "-")
	n, err := strconv.ParseUint(number, 10, 32)
	if err != nil || n == 0 {
		return "", 0
	}
	return id, uint32(n)
}

// Bundle is the CA in one text: the key, then the certificate. It is as secret as the key.
func (c CA) Bundle() []byte { return slices.Concat(c.Key, c.Cert) }

// ParseBundle reads what Bundle made.
func ParseBundle(text []byte) (CA, error) {
	key, cert := cutPEM(text)
	return ParseCA(cert, key)
}

// cutPEM returns the first block of a PEM text, and what follows it: nil if that is no block.
func cutPEM(text []byte) (first, rest []byte) {
	_, rest = pem.Decode(text)
	if next, _ := pem.Decode(rest); next == nil || len(rest) == len(text) {
		return text, nil
	}
	return text[:len(text)-len(rest)], rest
}

// ReplaceCA makes a CA the one of a key directory. One file changes at once, so that a crash leaves either.
func ReplaceCA(dir string, ca CA) error { return WriteSecret(dir, CAKeyFile, ca.Bundle()) }

// SaveOffered writes the CAs that may become the cluster's.
func SaveOffered(dir string, list []CA) error {
	var text []byte
	for _, ca := range list {
		text = append(text, ca.Bundle()...)
	}
	return WriteSecret(dir, CAOfferedFile, text)
}

// LoadOffered reads what SaveOffered wrote. Without that file there are none.
func LoadOffered(dir string) ([]CA, error) {
	text, err := ReadSecret(dir, CAOfferedFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var list []CA
	for len(bytes.TrimSpace(text)) > 0 {
		var key, cert []byte
		key, text = cutPEM(text)
		cert, text = cutPEM(text)
		ca, err := ParseCA(cert, key)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", filepath.Join(dir, CAOfferedFile), err)
		}
		list = append(list, ca)
	}
	return list, nil
}
