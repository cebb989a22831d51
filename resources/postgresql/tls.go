package postgresql

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"debug/elf"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/resources"
)

// A standby verifies its primary by SCRAM channel binding, which works with any certificate. See DESIGN.md.

// certificateFile, in picketDir, holds the key and the certificate of a server for which the user has not enabled TLS.
const certificateFile = "picket-server.pem"

// The values of primaryInfo.ChannelBinding, as libpq spells them. It is empty if the primary may not offer TLS.
const bindingRequired, bindingImpossible = "require", "disable"

// offValue matches the spellings of a Boolean parameter that is off or not set.
var offValue = lazyregexp.New(`(?i)^(of|f|n|0|$)`)

// needsOwnCertificate reports whether picket enables TLS itself.
func (s *diskState) needsOwnCertificate() bool {
	return offValue.MatchString(s.localSettings["ssl"]) && s.supportsTLS()
}

// tlsSettings returns the settings that enable TLS with certificateFile, or nil if the server does not use that.
func (s *diskState) tlsSettings() settings {
	file := filepath.Join(s.picketDir, certificateFile)
	if !s.needsOwnCertificate() || !exists(file) {
		return nil
	}
	set := settings{"ssl": "on", "ssl_cert_file": file, "ssl_key_file": file}
	for _, name := range []string{"ssl_ca_file", "ssl_crl_file", "ssl_crl_dir", "ssl_dh_params_file"} {
		if s.localSettings[name] != "" { // The file has had no effect, so it may be missing, which would prevent the start.
			set[name] = ""
		}
	}
	return set
}

// writeCertificate creates certificateFile if the server needs it, and replaces one with which the server would not start.
func (w *configWriter) writeCertificate() {
	if !w.needsOwnCertificate() {
		return
	}
	text, err := readFileIn(w.picketDir, certificateFile)
	if !w.ok(err) {
		return
	}
	info, err := os.Stat(filepath.Join(w.picketDir, certificateFile))
	if err == nil && info.Mode().Perm() == 0o600 {
		if _, err := tls.X509KeyPair([]byte(text), []byte(text)); err == nil {
			return
		}
	}
	if text, err = newCertificate(); w.ok(err) && w.ok(w.makePicketDir()) {
		w.write(w.picketDir, certificateFile, text, 0o600)
	}
}

// newCertificate returns a key and a self-signed certificate that never expires (RFC 5280, section 4.1.2.5), in PEM.
func newCertificate() (string, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return "", err
	}
	template := &x509.Certificate{
		Subject:   pkix.Name{CommonName: "PostgreSQL replication (picket)"},
		NotBefore: time.Unix(0, 0), NotAfter: time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC),
	}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return "", err
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert})) + string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})), err
}

// tlsSupport caches the results of supportsTLS, by the path and the modification time of the program.
var tlsSupport sync.Map

// supportsTLS returns false only if the server has certainly been built without TLS. Such a server does not start with ssl = on.
func (l layout) supportsTLS() bool {
	path := l.programPath("postgres")
	info, err := os.Stat(path)
	if err != nil {
		return true
	}
	key := fmt.Sprint(path, info.ModTime().UnixNano())
	if supports, known := tlsSupport.Load(key); known {
		return supports.(bool)
	}
	var symbols []elf.Symbol
	if f, err := elf.Open(path); err == nil {
		symbols, _ = f.DynamicSymbols() // The server exports all of its functions to extensions.
		_ = f.Close()
	}
	has := func(name string) bool {
		return slices.ContainsFunc(symbols, func(s elf.Symbol) bool { return s.Name == name })
	}
	supports := has("be_tls_init") || !has("secure_initialize")
	tlsSupport.Store(key, supports)
	return supports
}

// channelBinding returns the value of primaryInfo.ChannelBinding.
func (s *diskState) channelBinding() string {
	switch {
	case !s.supportsTLS():
		return ""
	case s.unbindableCertificate() != "":
		return bindingImpossible
	}
	return bindingRequired
}

// unbindableCertificate returns the path of the user's certificate if its signature has no hash function, from which a channel
// binding would be computed (RFC 5929, section 4.1). Otherwise it returns "".
func (s *diskState) unbindableCertificate() string {
	if offValue.MatchString(s.localSettings["ssl"]) {
		return ""
	}
	path := resolvePath(s.dataDir, cmp.Or(s.localSettings["ssl_cert_file"], "server.crt"))
	text, _ := readServerFile(path) // startupProblem reports a missing file.
	for block, rest := pem.Decode([]byte(text)); block != nil; block, rest = pem.Decode(rest) {
		if cert, err := x509.ParseCertificate(block.Bytes); err == nil {
			if cert.SignatureAlgorithm == x509.PureEd25519 || cert.SignatureAlgorithm == x509.UnknownSignatureAlgorithm {
				return path
			}
			break
		}
	}
	return ""
}

// tlsObstacle refuses a server that its standbys could not verify.
func (s *diskState) tlsObstacle() *resources.Obstacle {
	text := ""
	switch s.channelBinding() {
	case "":
		text = s.programPath("postgres") + " was built without TLS, so replication is not encrypted: install a build with OpenSSL"
	case bindingImpossible:
		text = "the signature algorithm of " + s.unbindableCertificate() + " does not support channel binding, so standbys cannot verify " +
			"this server: use a certificate that is signed with RSA or ECDSA"
	default:
		return nil
	}
	return &resources.Obstacle{Text: text, Unsafe: true, Works: true}
}

// tlsOptions returns the options with which libpq must connect to the primary. The paths cannot exist, which keeps libpq from using
// the files in ~postgres/.postgresql that are meant for other servers.
func (o *primaryInfo) tlsOptions() []string {
	if o.ChannelBinding == "" {
		return nil
	}
	return []string{"sslmode=require", "channel_binding=" + o.ChannelBinding, "gssencmode=disable", "sslrootcert=/dev/null/none", "sslcert=/dev/null/none"}
}

var bindingOption = lazyregexp.New(`\bchannel_binding=(\w+)|$`)

// hasCurrentTLSOptions reports whether the standby's connection string matches what the primary offers, as far as that is known.
func (sb *standby) hasCurrentTLSOptions() bool {
	return sb.link.info == nil || bindingOption.FindStringSubmatch(sb.configuredUpstream())[1] == sb.link.info.ChannelBinding
}
