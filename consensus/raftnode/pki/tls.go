package pki

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
)

// ClientConfig returns the TLS configuration for connecting to a peer with one ALPN protocol (RFC 7301). The
// server must authenticate as exactly that peer and must agree on the protocol.
func (id *Identity) ClientConfig(peer ids.Node, alpn string) *tls.Config {
	return &tls.Config{
		MinVersion:   tls.VersionTLS13,
		ServerName:   clusterDNSName(peer, id.CA),
		NextProtos:   []string{alpn},
		Certificates: []tls.Certificate{id.cert},
		// The standard verification cannot skip the validity period. VerifyConnection replaces it entirely, and
		// runs on every handshake.
		InsecureSkipVerify:     true,
		SessionTicketsDisabled: true,
		VerifyConnection: func(cs tls.ConnectionState) error {
			if err := checkALPN(cs, alpn); err != nil {
				return err
			}
			got, err := id.PeerName(cs)
			if err != nil {
				return err
			}
			if got != peer {
				return fmt.Errorf("%w: %s responded instead of %s", ErrWrongName, got, peer)
			}
			return nil
		},
	}
}

// AnyPeerConfig is like ClientConfig, but accepts any other node of the cluster as the server. Use PeerName to
// find out which node responded.
func (id *Identity) AnyPeerConfig(alpn string) *tls.Config {
	conf := clientConfigWithVerifier(alpn, func(cs tls.ConnectionState) error {
		got, err := id.PeerName(cs)
		if err == nil && got == id.Node {
			return fmt.Errorf("%w: %s is the name of this node", ErrWrongName, got)
		}
		return err
	})
	conf.Certificates = []tls.Certificate{id.cert}
	return conf
}

// ServerConfig returns the TLS configuration for a listener. A client that requests one of the mutual protocols
// must present a certificate of this cluster whose node and key are accepted by admitted; a nil admitted
// accepts all. A client that requests one of the open protocols presents no certificate, and receives the
// server's chain, including the CA certificate.
func (id *Identity) ServerConfig(mutual, open []string, admitted func(n ids.Node, keyHash string) bool) *tls.Config {
	mutualConf := &tls.Config{
		MinVersion:             tls.VersionTLS13,
		NextProtos:             mutual,
		Certificates:           []tls.Certificate{id.cert},
		ClientAuth:             tls.RequireAnyClientCert,
		SessionTicketsDisabled: true,
		VerifyConnection: func(cs tls.ConnectionState) error {
			if err := checkALPN(cs, mutual...); err != nil {
				return err
			}
			name, err := id.PeerName(cs)
			if err != nil {
				return err
			}
			if admitted != nil && !admitted(name, KeyHash(cs.PeerCertificates[0])) {
				return fmt.Errorf("%w: %s is not admitted to this cluster", ErrWrongName, name)
			}
			return nil
		},
	}
	openConf := &tls.Config{
		MinVersion:             tls.VersionTLS13,
		NextProtos:             open,
		Certificates:           []tls.Certificate{id.cert},
		SessionTicketsDisabled: true,
		VerifyConnection:       func(cs tls.ConnectionState) error { return checkALPN(cs, open...) },
	}
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		// A client skips authentication only if it offers exactly one protocol and that protocol is open. It
		// therefore cannot reach a mutual protocol by also offering an open one.
		GetConfigForClient: func(h *tls.ClientHelloInfo) (*tls.Config, error) {
			if len(h.SupportedProtos) == 1 && slices.Contains(open, h.SupportedProtos[0]) {
				return openConf, nil
			}
			return mutualConf, nil
		},
	}
}

// PeerName returns the node that a completed handshake authenticated. The error wraps ErrNoCert,
// ErrWrongCluster or ErrWrongName.
func (id *Identity) PeerName(cs tls.ConnectionState) (ids.Node, error) {
	if len(cs.PeerCertificates) == 0 {
		return "", ErrNoCert
	}
	return id.Verify(cs.PeerCertificates[0])
}

// checkALPN checks that a connection uses at least TLS 1.3 and one of the wanted protocols.
func checkALPN(cs tls.ConnectionState, want ...string) error {
	if cs.Version < tls.VersionTLS13 {
		return errors.New("the peer uses a TLS version older than 1.3")
	}
	if !slices.Contains(want, cs.NegotiatedProtocol) {
		return fmt.Errorf("the peer negotiated protocol %q instead of %s: it is not picket, or it is an incompatible version",
			cs.NegotiatedProtocol, strings.Join(want, ", "))
	}
	return nil
}

// PinnedClientConfig returns the TLS configuration for a node that has not joined yet and knows only the fingerprint of
// the cluster's CA. The client presents no certificate. The server's chain must contain the CA with that
// fingerprint, and that CA must have signed the server's certificate. Otherwise, the handshake fails with
// ErrWrongCluster.
func PinnedClientConfig(pin Fingerprint, alpn string) *tls.Config {
	return clientConfigWithVerifier(alpn, func(cs tls.ConnectionState) error { return verifyPin(cs.PeerCertificates, pin) })
}

// AnonymousClientConfig returns the TLS configuration for connecting to any node of the cluster with an open protocol, in
// which the client presents no certificate.
func (id *Identity) AnonymousClientConfig(alpn string) *tls.Config {
	return clientConfigWithVerifier(alpn, func(cs tls.ConnectionState) error {
		_, err := id.PeerName(cs)
		return err
	})
}

// UnverifiedClientConfig returns a TLS configuration that accepts any server. It is for a protocol that
// authenticates the server after the handshake, with a proof that is bound to the connection.
func UnverifiedClientConfig(alpn string) *tls.Config {
	return clientConfigWithVerifier(alpn, func(tls.ConnectionState) error { return nil })
}

func clientConfigWithVerifier(alpn string, verify func(tls.ConnectionState) error) *tls.Config {
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		NextProtos:             []string{alpn},
		InsecureSkipVerify:     true, // VerifyConnection verifies the server instead.
		SessionTicketsDisabled: true,
		VerifyConnection: func(cs tls.ConnectionState) error {
			if err := checkALPN(cs, alpn); err != nil {
				return err
			}
			return verify(cs)
		},
	}
}

// verifyPin checks that chain contains the CA with the fingerprint pin, and that this CA signed the first
// certificate.
func verifyPin(chain []*x509.Certificate, pin Fingerprint) error {
	if len(chain) == 0 {
		return ErrNoCert
	}
	for _, ca := range chain[1:] {
		if FingerprintOf(ca) != pin || !ca.IsCA {
			continue
		}
		roots := x509.NewCertPool()
		roots.AddCert(ca)
		_, err := verifyLeaf(chain[0], ca, roots)
		return err
	}
	seen := "none"
	if len(chain) > 1 {
		seen = FingerprintOf(chain[len(chain)-1]).String()
	}
	return fmt.Errorf("%w: its CA has fingerprint %s, but the token was created for %s", ErrWrongCluster, seen, pin)
}
