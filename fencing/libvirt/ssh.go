package libvirt

import (
	"errors"
	"net"
	"os"
	"strings"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/knownhosts"

	"github.com/picket-ha/picket/fencing/call"
)

// These are the files that ssh(1) uses by default for root. The paths are absolute because the daemon may run
// without HOME.
var (
	defaultKnownHostsFiles = []string{"/root/.ssh/known_hosts", "/etc/ssh/ssh_known_hosts"}
	defaultKeyFiles        = []string{"/root/.ssh/id_ed25519", "/root/.ssh/id_ecdsa", "/root/.ssh/id_rsa"}
)

// sshTunnel is a connection that is forwarded through SSH. Closing it also closes the SSH client.
type sshTunnel struct {
	net.Conn
	client *ssh.Client
}

func (t *sshTunnel) Close() error {
	_ = t.Conn.Close()
	return t.client.Close()
}

// keyFile returns the path of the private key: the one in the URI, or else root's default key on this node. It
// returns "" if there is none.
func (t *target) keyFile() string {
	if t.keyPath != "" {
		return t.keyPath
	}
	return firstExistingFile(defaultKeyFiles)
}

func firstExistingFile(files []string) string {
	for _, f := range files {
		if _, err := os.Stat(f); err == nil {
			return f
		}
	}
	return ""
}

// loadSigner reads the SSH private key.
func (t *target) loadSigner() (ssh.Signer, error) {
	file := t.keyFile()
	if file == "" {
		return nil, localError(nil, "root has no SSH key; specify one with ?keyfile=FILE")
	}
	raw, err := readCredentialFile(file, 0o077) // the same permission check as in ssh(1)
	if err != nil {
		return nil, err
	}
	s, err := ssh.ParsePrivateKey(raw)
	var locked *ssh.PassphraseMissingError
	if errors.As(err, &locked) {
		return nil, localError(err, "%s has a passphrase; create a key without one for fencing", file)
	}
	if err != nil {
		return nil, localError(err, "%s is not a private key", file)
	}
	return s, nil
}

// loadKnownHosts reads the known_hosts file that the URI specifies, or else the default files.
func (t *target) loadKnownHosts() (ssh.HostKeyCallback, error) {
	var files []string
	for _, f := range append([]string{t.knownHostsPath}, defaultKnownHostsFiles...) {
		if st, err := os.Stat(f); err == nil && st.Mode().IsRegular() {
			files = append(files, f)
		}
		if f != "" && f == t.knownHostsPath {
			break
		}
	}
	check, err := knownhosts.New(files...)
	if err != nil {
		return nil, localError(err, "the known_hosts file cannot be read: %v", err)
	}
	return check, nil
}

// openSSHTunnel logs in over c and connects to the libvirt socket on the remote host, as ssh -L does.
func (t *target) openSSHTunnel(c net.Conn, addr string) (net.Conn, error) {
	key, err := t.loadSigner()
	if err != nil {
		return nil, err
	}
	check, err := t.loadKnownHosts()
	if err != nil {
		return nil, err
	}
	user := t.user
	if user == "" {
		user = "root"
	}
	conn, chans, reqs, err := ssh.NewClientConn(c, addr, &ssh.ClientConfig{
		User:              user,
		HostKeyCallback:   check,
		HostKeyAlgorithms: knownHostKeyAlgorithms(check, addr, c.RemoteAddr()),
		Auth:              []ssh.AuthMethod{ssh.PublicKeys(key)},
	})
	if err != nil {
		return nil, translateSSHError(err, user)
	}
	login := ssh.NewClient(conn, chans, reqs)
	out, err := login.Dial("unix", t.socket)
	if err != nil {
		_ = login.Close()
		return nil, &dialError{call.FaultRefused, "lets " + user + " log in but not connect to " + t.socket + ": check that libvirtd is " +
			"running, the socket's mode, and sshd's AllowStreamLocalForwarding", err}
	}
	return &sshTunnel{out, login}, nil
}

func translateSSHError(err error, user string) error {
	var known *knownhosts.KeyError
	switch {
	case errors.As(err, &known) && len(known.Want) > 0:
		return &dialError{call.FaultLogin,
			"has a changed SSH host key: it was reinstalled, or another machine is impersonating it", err}
	case errors.As(err, &known):
		return &dialError{call.FaultLogin,
			"has an SSH host key that this node does not know: connect to it once from this node with ssh, as root", err}
	case strings.Contains(err.Error(), "unable to authenticate"): // package ssh has no error type for this
		return &dialError{call.FaultLogin, "refuses this node's key for " + user + ": add the key to authorized_keys on the host", err}
	}
	return &dialError{call.FaultProtocol, "does not use SSH on that port: check the port", err}
}

// knownHostKeyAlgorithms returns the algorithms of the keys that are known for the host. Without this
// restriction, the server could present a different one of its keys, which package knownhosts would treat as a
// changed key.
func knownHostKeyAlgorithms(check ssh.HostKeyCallback, addr string, at net.Addr) (names []string) {
	var known *knownhosts.KeyError
	if !errors.As(check(addr, at, placeholderKey{}), &known) {
		return nil
	}
	for _, k := range known.Want {
		if t := k.Key.Type(); t == ssh.KeyAlgoRSA {
			names = append(names, ssh.KeyAlgoRSASHA512, ssh.KeyAlgoRSASHA256)
		} else {
			names = append(names, t)
		}
	}
	return names
}

// placeholderKey is a public key that matches no host. Checking it yields an error that lists the host's known
// keys.
type placeholderKey struct{}

func (placeholderKey) Type() string                        { return "none" }
func (placeholderKey) Marshal() []byte                     { return nil }
func (placeholderKey) Verify([]byte, *ssh.Signature) error { return errors.New("no key") }
