package pki

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// A shadow cluster decides like any other and touches nothing: what it "proves" dead may live. So none of its nodes may
// ever be taken for a node of a real cluster, and none of them may believe that it is one. What says so is the subject of
// the CA's certificate. Every node has that, no node can change it alone (the node certificates name their issuer by it,
// and would not be this cluster's any more), and a version of picket that does not know shadow clusters refuses to join
// one: it expects other names in the certificates of nodes (clusterDNSName).

// shadowUnit is the organizational unit in the subject of a shadow cluster's CA.
const shadowUnit = "shadow"

// NewShadow is NewCluster for a shadow cluster.
func NewShadow(name string, now time.Time) (CA, error) {
	return newCA(pkix.Name{CommonName: name, Organization: []string{"picket cluster"},
		OrganizationalUnit: []string{shadowUnit}}, now, now.Add(CALife))
}

// IsShadow reports whether a CA certificate is a shadow cluster's.
func IsShadow(ca *x509.Certificate) bool {
	return slices.Contains(ca.Subject.OrganizationalUnit, shadowUnit)
}

// ClusterCreatedAt is when a cluster was made, by its CA's certificate.
func ClusterCreatedAt(ca *x509.Certificate) time.Time { return ca.NotBefore.Add(backdate) }

// clusterDNSName is the subject alternative name of a node in the cluster of a CA: NODE.shadow.picket in a shadow cluster.
func clusterDNSName(n ids.Node, ca *x509.Certificate) string {
	if IsShadow(ca) {
		return DNSName(n + "." + shadowUnit)
	}
	return DNSName(n)
}
