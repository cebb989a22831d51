package https

import (
	"net"
	"net/netip"
	"net/url"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/internal/schema"
)

// Address is the host and port of a server.
type Address struct {
	Host string `json:"host"`
	Port uint16 `json:"port"`
}

// String returns the address in the host:port form that URLs use.
func (a Address) String() string { return net.JoinHostPort(a.Host, strconv.Itoa(int(a.Port))) }

var hostNamePattern = lazyregexp.New(`^[A-Za-z0-9_]([A-Za-z0-9_.-]{0,251}[A-Za-z0-9_])?$`)

// ParseAddress parses https://HOST or https://HOST:PORT. The scheme is optional, and port is the default port.
// Errors have type *clusterfile.ValueError and do not quote the input, because users sometimes put a password
// in it.
func ParseAddress(s string, port uint16) (Address, error) {
	if !strings.Contains(s, "://") {
		s = "https://" + s
	}
	u, err := url.Parse(s)
	switch {
	case err != nil:
		return Address{}, clusterfile.NewValueError("write https://HOST or https://HOST:PORT, such as https://10.20.30.101",
			"the address is invalid")
	case strings.EqualFold(u.Scheme, "http"):
		return Address{}, clusterfile.NewValueError("write https://",
			"http is unencrypted and would expose the password on the network")
	case u.User != nil:
		return Address{}, clusterfile.NewValueError("specify the user and the password file with their own keys",
			"the address contains a user name")
	case !strings.EqualFold(u.Scheme, "https"):
		return Address{}, clusterfile.NewValueError("begin it with https://", "the address is not an HTTPS URL")
	case strings.Trim(u.Path, "/") != "" || u.RawQuery != "" || u.Fragment != "":
		return Address{}, clusterfile.NewValueError("write https://"+u.Host, "the address must not have a path")
	}
	a := Address{Host: strings.ToLower(u.Hostname()), Port: port}
	if ip, err := netip.ParseAddr(a.Host); err == nil {
		a.Host = ip.String()
	} else if !hostNamePattern.MatchString(a.Host) {
		return Address{}, clusterfile.NewValueError("write https://HOST, such as https://10.20.30.101",
			"the address has no host")
	}
	if p := u.Port(); p != "" {
		n, err := strconv.ParseUint(p, 10, 16)
		if err != nil || n == 0 {
			return Address{}, clusterfile.NewValueError("use a port from 1 to 65535", "the port is invalid")
		}
		a.Port = uint16(n)
	}
	return a, nil
}

// Keys returns the keys that all devices with an HTTPS API have. trust and timeout select the fields that they set.
func Keys[T any](trust func(*T) *Trust, timeout func(*T) *time.Duration) clusterfile.Keys[T] {
	return clusterfile.Keys[T]{
		{
			Name:  "fingerprint",
			Doc:   "The SHA-256 fingerprint of the server's certificate, or a list of fingerprints.",
			Value: clusterfile.Custom(schema.Texts(0, 0), func(e *clusterfile.Entry, f clusterfile.Field, r *T) { trust(r).readFingerprints(e, f) }),
		},
		{
			Name: "ca_file", Default: "The system's certificates",
			Doc: "A PEM file with the CA certificates to trust. It cannot be combined with `fingerprint`.",
			Value: clusterfile.Custom(schema.Path, func(e *clusterfile.Entry, f clusterfile.Field, r *T) {
				trust(r).CAFile = ReadFilePath(e, f, "a file of PEM certificates, such as /etc/picket/bmc-ca.pem")
			}),
		},
		{
			Name: "insecure",
			Doc: "`true` disables certificate verification. An attacker on the network path can then read the password and report a " +
				"running machine as off.",
			Value: clusterfile.Bool(false, func(r *T, v bool) { trust(r).Insecure = v }),
		},
		{
			Name: "timeout", Default: "`15s`",
			Doc:   "The time allowed for one power operation, {range}.",
			Value: clusterfile.Duration(15*time.Second, 5*time.Minute, 0, func(r *T, v time.Duration) { *timeout(r) = v }),
		},
	}
}

func (t *Trust) readFingerprints(e *clusterfile.Entry, f clusterfile.Field) {
	for _, s := range e.Texts(f, "fingerprint", "the SHA-256 fingerprint of the device's certificate, or a list of fingerprints", "a fingerprint") {
		p, err := ParseFingerprint(s)
		e.FailIfError(f.Pos(), err)
		if err == nil {
			t.Fingerprints = append(t.Fingerprints, p)
		}
	}
}

// ReportConfigProblems reports an error for conflicting keys and a warning for 'insecure'. Call it after all keys have been
// read.
func (t *Trust) ReportConfigProblems(e *clusterfile.Entry) {
	switch {
	case t.Insecure && (t.CAFile != "" || len(t.Fingerprints) > 0):
		e.Fail(e.At, "remove 'insecure'", "%s combines 'insecure' with a 'ca_file' or 'fingerprint'", e.What)
	case t.CAFile != "" && len(t.Fingerprints) > 0:
		e.Fail(e.At, "keep one of them", "%s has both a 'ca_file' and a 'fingerprint'", e.What)
	case t.Insecure:
		e.Warn(e.At, "remove 'insecure' and set 'fingerprint'; status then shows the fingerprint that the device presents",
			"the certificate of %s is not verified, so an attacker on the network could read the password and report a running "+
				"machine as off", e.What)
	}
}

// ReadFilePath parses f as the absolute path of a file that each node reads locally. If the value is invalid,
// it reports an error and returns "".
func ReadFilePath(e *clusterfile.Entry, f clusterfile.Field, example string) string {
	s, ok := e.Text(f, f.Name, example)
	if !ok {
		return ""
	}
	if !filepath.IsAbs(s) {
		e.Fail(f.Pos(), "write the full path, such as /etc/picket/"+filepath.Base(clusterfile.Clip(s)),
			"%s is '%s', which is not an absolute path", f.Name, clusterfile.Clip(s))
		return ""
	}
	return filepath.Clean(s)
}

// sha256HexPattern matches a SHA-256 sum in lowercase hex.
var sha256HexPattern = lazyregexp.New(`^[0-9a-f]{64}$`)

// ParseFingerprint parses a SHA-256 fingerprint in the format of picket, a browser or openssl, and returns it
// as lowercase hex. Errors have type *clusterfile.ValueError.
func ParseFingerprint(s string) (string, error) {
	p := strings.ToLower(s)
	if _, after, ok := strings.Cut(p, "="); ok { // the output of openssl x509 -fingerprint
		p = after
	}
	p = strings.TrimPrefix(strings.TrimSpace(p), "sha256:")
	p = strings.NewReplacer(":", "", " ", "").Replace(p)
	switch {
	case sha256HexPattern.MatchString(p):
		return p, nil
	case len(p) == 40:
		return "", clusterfile.NewValueError("use the SHA-256 fingerprint (openssl x509 -noout -fingerprint -sha256)",
			"a 20-byte fingerprint is SHA-1")
	}
	return "", clusterfile.NewValueError("write sha256: followed by 64 hexadecimal digits",
		"the fingerprint has %d characters", len(p))
}
