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

	"github.com/picket-ha/picket/consensus/ids"
)

// A successor CA has a new key but belongs to the same cluster, so the cluster ID cannot be derived from its
// key. The subject of its certificate therefore records the cluster ID and the CA's generation in the serial
// number attribute, as ID-GENERATION (RFC 5280, section 4.1.2.6).

// NewSuccessor creates a CA of the given generation to replace c. Its validity starts at the same time as c's,
// which is when the cluster was created, regardless of this machine's clock.
func (c CA) NewSuccessor(generation uint32, now time.Time) (CA, error) {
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

// parseLineage returns the cluster ID and generation in the subject of a successor CA. For a cluster's first
// CA, it returns "" and 0.
func parseLineage(ca *x509.Certificate) (clusterID string, generation uint32) {
	id, number, _ := strings.Cut(ca.Subject.SerialNumber, "-")
	n, err := strconv.ParseUint(number, 10, 32)
	if err != nil || n == 0 {
		return "", 0
	}
	return id, uint32(n)
}

// Bundle returns the CA's key followed by its certificate, in PEM. The result is as secret as the key.
func (c CA) Bundle() []byte { return slices.Concat(c.Key, c.Cert) }

// ParseBundle parses the output of Bundle.
func ParseBundle(text []byte) (CA, error) {
	key, cert := cutPEM(text)
	return ParseCA(cert, key)
}

// cutPEM splits a PEM text after its first block. If no second block follows, it returns the whole text and
// nil.
func cutPEM(text []byte) (first, rest []byte) {
	_, rest = pem.Decode(text)
	if next, _ := pem.Decode(rest); next == nil || len(rest) == len(text) {
		return text, nil
	}
	return text[:len(text)-len(rest)], rest
}

// ReplaceCA replaces the CA in a key directory. It writes the key and the certificate atomically to a single
// file, so that a crash leaves either the old or the new CA.
func ReplaceCA(dir string, ca CA) error { return WriteSecret(dir, CAKeyFile, ca.Bundle()) }

// SaveCandidateCAs stores the candidate CAs, any of which may become the cluster's CA.
func SaveCandidateCAs(dir string, list []CA) error {
	var text []byte
	for _, ca := range list {
		text = append(text, ca.Bundle()...)
	}
	return WriteSecret(dir, CAOfferedFile, text)
}

// LoadCandidateCAs reads the CAs that SaveCandidateCAs stored. It returns none if the file does not exist.
func LoadCandidateCAs(dir string) ([]CA, error) {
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

// A shadow cluster makes decisions like any other cluster but does not act on them, so a node that it considers
// fenced may still be running. Its nodes must therefore never be accepted as nodes of a real cluster, and must
// never assume that they belong to one.
//
// The marker is in the subject of the CA certificate, which every node has. A single node cannot remove it,
// because node certificates name their issuer by that subject and would no longer belong to the cluster. A
// version of picket that predates shadow clusters refuses to join one, because it expects other names in node
// certificates (see clusterDNSName).

// shadowUnit is the organizational unit in the subject of a shadow cluster's CA.
const shadowUnit = "shadow"

// NewShadowCA is like NewClusterCA, but creates the CA of a shadow cluster.
func NewShadowCA(name string, now time.Time) (CA, error) {
	return newCA(pkix.Name{CommonName: name, Organization: []string{"picket cluster"},
		OrganizationalUnit: []string{shadowUnit}}, now, now.Add(CALife))
}

// IsShadow reports whether a CA certificate belongs to a shadow cluster.
func IsShadow(ca *x509.Certificate) bool {
	return slices.Contains(ca.Subject.OrganizationalUnit, shadowUnit)
}

// ClusterCreatedAt returns the time at which the cluster was created, according to its CA certificate.
func ClusterCreatedAt(ca *x509.Certificate) time.Time { return ca.NotBefore.Add(backdate) }

// clusterDNSName returns a node's subject alternative name in the cluster of the given CA. It is
// NODE.shadow.picket in a shadow cluster, and NODE.picket otherwise.
func clusterDNSName(n ids.Node, ca *x509.Certificate) string {
	if IsShadow(ca) {
		return DNSName(n + "." + shadowUnit)
	}
	return DNSName(n)
}
