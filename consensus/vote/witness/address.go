// Package witness stores the witness vote on a machine that runs "picket witness serve". It contains the client
// and the wire protocol. The server is in internal/witnessd.
package witness

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base32"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/internal/lazyregexp"
)

// DefaultPort is the default TCP port of a witness server.
const DefaultPort = 6943

// Fingerprint identifies the public key of a witness server.
type Fingerprint [20]byte

// FingerprintOf returns the first 20 bytes of the SHA-256 of a certificate's public key.
func FingerprintOf(cert *x509.Certificate) Fingerprint {
	sum := sha256.Sum256(cert.RawSubjectPublicKeyInfo)
	return Fingerprint(sum[:])
}

// Token is the secret that binds an entry on a witness server to the first cluster that presents it.
type Token [16]byte

// Address identifies a witness server and a cluster's entry on it.
type Address struct {
	// Host is a host name or an IP address.
	Host string
	Port uint16
	// Name is the name of the cluster's entry on the server.
	Name   string
	Server Fingerprint
	Token  Token
}

// checksumLen is the length in bytes of the checksum in an address, which distinguishes a typing error from a
// server whose key has changed.
const checksumLen = 4

var (
	codeEncoding    = base32.NewEncoding("abcdefghijklmnopqrstuvwxyz234567").WithPadding(base32.NoPadding)
	hostNamePattern = lazyregexp.New(`^([a-z0-9_-]{1,63}\.)*[0-9_-]*[a-z][a-z0-9_-]*\.?$`)
)

// Parse parses an address of the form picket:HOST[:PORT]/NAME/CODE. It ignores surrounding quotes, letter case,
// and any whitespace or line breaks that pasting introduced.
func Parse(address string) (Address, error) {
	a, err := parse(address)
	if err != nil {
		return Address{}, fmt.Errorf("invalid witness address: %w; copy the complete address that picket witness add printed on "+
			"the witness host", err)
	}
	return a, nil
}

func parse(text string) (a Address, err error) {
	text = strings.Trim(strings.ToLower(strings.Join(strings.Fields(text), "")), "\ufeff\"'")
	text, ok := strings.CutPrefix(text, "picket:")
	parts := strings.Split(strings.Trim(text, "/"), "/")
	if !ok || len(parts) != 3 {
		return a, errors.New("the form must be picket:HOST[:PORT]/NAME/CODE")
	}
	if a.Host, a.Port, err = ParseHost(parts[0], DefaultPort); err != nil {
		return a, err
	}
	code, err := codeEncoding.DecodeString(parts[2])
	if err != nil || len(code) != len(a.Server)+len(a.Token)+checksumLen {
		return a, errors.New("the code at the end is truncated or mistyped")
	}
	a.Name, a.Server, a.Token = parts[1], Fingerprint(code), Token(code[len(a.Server):])
	if !bytes.Equal(code, a.secretCode()) {
		return a, errors.New("the name or the code at the end is mistyped")
	}
	return a, ids.CheckName("name", a.Name)
}

// ParseHost parses HOST or HOST:PORT. If text has no port, it returns the given port.
func ParseHost(text string, port uint16) (string, uint16, error) {
	host, digits, err := net.SplitHostPort(text)
	if err != nil {
		host = strings.TrimSuffix(strings.TrimPrefix(text, "["), "]")
	} else {
		n, err := strconv.ParseUint(digits, 10, 16)
		if err != nil || n == 0 {
			return "", 0, fmt.Errorf("%.10q is not a port from 1 to 65535", digits)
		}
		port = uint16(n)
	}
	if ip, err := netip.ParseAddr(host); err == nil && ip.Zone() == "" && !ip.IsUnspecified() {
		return ip.String(), port, nil
	}
	if host = strings.ToLower(host); len(host) > 253 || !hostNamePattern.MatchString(host) {
		return "", 0, fmt.Errorf("%.40q is not a host name or an IP address", host)
	}
	return host, port, nil
}

// secretCode returns the CODE part of the address before encoding: the server's fingerprint, the token and a
// checksum.
func (a Address) secretCode() []byte {
	sum := sha256.Sum256(slices.Concat(a.Server[:], a.Token[:], []byte(a.Name)))
	return slices.Concat(a.Server[:], a.Token[:], sum[:checksumLen])
}

func (a Address) hostPort() string { return net.JoinHostPort(a.Host, strconv.Itoa(int(a.Port))) }

// String returns the address without its secret code, for display.
func (a Address) String() string {
	return "picket:" + strings.TrimSuffix(a.hostPort(), ":"+strconv.Itoa(DefaultPort)) + "/" + a.Name
}

// StringWithSecret returns the address including its secret code, in the form that Parse accepts.
func (a Address) StringWithSecret() string {
	return a.String() + "/" + codeEncoding.EncodeToString(a.secretCode())
}
