// Package witness keeps the votes of a cluster at a machine that runs `picket witness serve`. It is the side of the
// nodes, and what both sides say; the server is cmd/picket/witnessd.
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
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
)

// DefaultPort is the TCP port of a witness.
const DefaultPort = 6943

// Fingerprint names the key of a witness.
type Fingerprint [20]byte

// FingerprintOf is the beginning of the SHA-256 of a certificate's public key.
func FingerprintOf(cert *x509.Certificate) Fingerprint {
	sum := sha256.Sum256(cert.RawSubjectPublicKeyInfo)
	return Fingerprint(sum[:])
}

// Token gives an entry of a witness to the first cluster that shows it.
type Token [16]byte

// Address says where the votes of a cluster lie.
type Address struct {
	// Host is a name or an IP address.
	Host string
	Port uint16
	// Name is the cluster's entry there.
	Name   string
	Server Fingerprint
	Token  Token
}

// checksumLen bytes of checksum tell a typing error from a witness that was replaced.
const checksumLen = 4

var (
	codeEncoding    = base32.NewEncoding("abcdefghijklmnopqrstuvwxyz234567").WithPadding(base32.NoPadding)
	hostNamePattern = regexp.MustCompile(`^([a-z0-9_-]{1,63}\.)*[0-9_-]*[a-z][a-z0-9_-]*\.?$`)
)

// Parse reads picket:HOST[:PORT]/NAME/CODE. Quotes, upper case, and the blanks and line ends of a paste are forgiven.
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
	if !bytes.Equal(code, a.code()) {
		return a, errors.New("the name or the code at the end is mistyped")
	}
	return a, ids.CheckName("name", a.Name)
}

// ParseHost reads HOST or HOST:PORT, and returns the port that is given where the text has none.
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

func (a Address) code() []byte {
	sum := sha256.Sum256(slices.Concat(a.Server[:], a.Token[:], []byte(a.Name)))
	return slices.Concat(a.Server[:], a.Token[:], sum[:checksumLen])
}

func (a Address) hostPort() string { return net.JoinHostPort(a.Host, strconv.Itoa(int(a.Port))) }

// String is the address without its code, to be shown.
func (a Address) String() string {
	return "picket:" + strings.TrimSuffix(a.hostPort(), ":"+strconv.Itoa(DefaultPort)) + "/" + a.Name
}

// FullString is the address as Parse reads it.
func (a Address) FullString() string { return a.String() + "/" + codeEncoding.EncodeToString(a.code()) }
