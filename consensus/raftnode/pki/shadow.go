package pki

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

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
