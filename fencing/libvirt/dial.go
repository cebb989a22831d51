package libvirt

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"syscall"

	"github.com/picket-ha/picket/fencing/call"
	"github.com/picket-ha/picket/fencing/device"
	"github.com/picket-ha/picket/fencing/names"
)

// dialError is a failure to connect. Its text gives the cause and tells the operator what to check.
type dialError struct {
	fault call.Fault
	text  string
	err   error
}

func (u *dialError) Error() string { return u.text }
func (u *dialError) Unwrap() error { return u.err }

// dial connects to the target's libvirt daemon. It replaces go-libvirt's dialers, which apply their timeout
// only to the first packet and leak SSH connections.
func (t *target) dial(ctx context.Context, params device.Params) (net.Conn, error) {
	network, addr := "tcp", net.JoinHostPort(t.host, t.port)
	if t.transport == "unix" {
		network, addr = "unix", t.socket
	}
	c, err := params.Connect(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = c.Close() })
	defer stop()
	out := c
	switch t.transport {
	case "tls":
		out, err = t.handshakeTLS(ctx, c)
	case "ssh":
		out, err = t.openSSHTunnel(c, addr)
	}
	if err != nil {
		_ = c.Close()
		if ctx.Err() != nil {
			return nil, ctx.Err() // the handshake failed because ctx closed the connection
		}
		return nil, err
	}
	return out, nil
}

// translateDialError converts a failure to connect into a [*call.Error].
func (h *hypervisor) translateDialError(err error) error {
	var u *dialError
	switch {
	case errors.As(err, &u):
		return h.Errorf(u.fault, err, "%s", u.text)
	case names.ExplainLookupError(err) != "":
		return h.Errorf(call.FaultUnreachable, err, "cannot be resolved: %s", names.ExplainLookupError(err))
	case errors.Is(err, syscall.ECONNREFUSED), errors.Is(err, os.ErrNotExist):
		return h.Errorf(call.FaultRefused, err, "is not listening on %s: %s", h.describeEndpoint(), h.listenHint())
	case errors.Is(err, os.ErrPermission):
		return h.Errorf(call.FaultPrivilege, err, "allows only members of the socket's group to connect")
	}
	return h.Errorf(call.FaultUnreachable, err, "does not answer; %s", h.SilentHint)
}

func (t *target) describeEndpoint() string {
	if t.transport == "unix" {
		return "its socket"
	}
	return "port " + t.port
}

// listenHint returns the command that starts or inspects the service that should be listening at the target
// (see libvirt's remote.rst and the units in Debian's libvirt-daemon-system).
func (t *target) listenHint() string {
	switch t.transport {
	case "tls", "tcp":
		return "systemctl enable --now libvirtd-" + t.transport + ".socket"
	case "ssh":
		return "systemctl status ssh"
	}
	return "systemctl enable --now libvirtd.socket, or add ?mode=direct if only virtqemud is running"
}

// certificatePaths returns the paths of the CA certificate, the client certificate and the client key. They are
// in t.pkiDir if that is set, and otherwise in libvirt's default locations for root (see libvirt's
// tlscerts.rst).
func (t *target) certificatePaths() (ca, cert, key string) {
	if in := t.pkiDir; in != "" {
		return filepath.Join(in, "cacert.pem"), filepath.Join(in, "clientcert.pem"), filepath.Join(in, "clientkey.pem")
	}
	return "/etc/pki/CA/cacert.pem", "/etc/pki/libvirt/clientcert.pem", "/etc/pki/libvirt/private/clientkey.pem"
}

// loadTLSConfig reads this node's client certificate and key, and the CA that must have issued the hypervisor's
// certificate.
func (t *target) loadTLSConfig() (*tls.Config, error) {
	caFile, certFile, keyFile := t.certificatePaths()
	ca, err := readCredentialFile(caFile, 0)
	if err != nil {
		return nil, err
	}
	cert, err := readCredentialFile(certFile, 0)
	if err != nil {
		return nil, err
	}
	key, err := readCredentialFile(keyFile, 0o007) // Allow group access, because administrators run libvirt's own tools with this key.
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(ca) {
		return nil, localError(nil, "%s contains no certificate", caFile)
	}
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		return nil, localError(err, "%s and %s are not a matching key pair", certFile, keyFile)
	}
	return &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: pool, ServerName: t.host}, nil
}

func (t *target) handshakeTLS(ctx context.Context, c net.Conn) (net.Conn, error) {
	conf, err := t.loadTLSConfig()
	if err != nil {
		return nil, err
	}
	out := tls.Client(c, conf)
	if err := out.HandshakeContext(ctx); err != nil {
		return nil, translateTLSError(err)
	}
	// After the handshake, libvirt sends one byte that indicates whether it accepts the client certificate (see
	// virnettlscontext.c and virnetserverclient.c).
	ack := []byte{0}
	if _, err := out.Read(ack); err != nil || ack[0] != 1 {
		return nil, &dialError{call.FaultLogin, certRefusedText, err}
	}
	return out, nil
}

const certRefusedText = "refuses this node's certificate: check its authority, its dates, its key usage (encryption_key), and tls_allowed_dn_list there"

// translateTLSError converts a failed TLS handshake into a dialError.
func translateTLSError(err error) error {
	var hostErr x509.HostnameError
	var authorityErr x509.UnknownAuthorityError
	var invalid x509.CertificateInvalidError
	var alert tls.AlertError
	text := ""
	switch {
	case errors.As(err, &hostErr):
		text = "has a certificate for another name: use a name or address from its subjectAltName in the URI"
	case errors.As(err, &authorityErr):
		text = "has a certificate that is not signed by the CA in this node's cacert.pem"
	case errors.As(err, &invalid):
		text = "has a certificate that is expired or not yet valid: check its dates and this node's clock"
	case errors.As(err, &alert):
		text = certRefusedText
	default:
		return &dialError{call.FaultProtocol,
			"does not use TLS on that port: check the port, and that libvirtd listens with TLS", err}
	}
	return &dialError{call.FaultLogin, text, err}
}

// maxFileSize limits how much of a key or certificate file is read. Real files are much smaller.
const maxFileSize = 1 << 20

// readCredentialFile reads a key or a certificate. It is called on every use, so that a changed file takes effect without
// a restart. It returns an error if the file's mode has any of the bits in forbiddenPerm. Errors name the file
// but never include its content.
func readCredentialFile(path string, forbiddenPerm os.FileMode) ([]byte, error) {
	// O_NONBLOCK prevents a named pipe without a writer from blocking the fence.
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0)
	if err != nil {
		return nil, localError(err, "%v", err)
	}
	defer f.Close()
	st, err := f.Stat()
	if err != nil {
		return nil, localError(err, "%v", err)
	}
	if !st.Mode().IsRegular() {
		return nil, localError(nil, "%s is not a regular file", path)
	}
	if st.Mode().Perm()&forbiddenPerm != 0 {
		return nil, localError(nil, "%s has mode %04o, so other users can access it: run 'chmod 600 %s'", path, st.Mode().Perm(), path)
	}
	b, err := io.ReadAll(io.LimitReader(f, maxFileSize))
	if err != nil {
		return nil, localError(err, "%v", err)
	}
	return b, nil
}

// localError returns a dialError for a problem on this node, such as an unreadable key.
func localError(err error, format string, args ...any) error {
	return &dialError{call.FaultPassword, "cannot be used from this node: " + fmt.Sprintf(format, args...), err}
}
