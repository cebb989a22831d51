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

// Where ssh(1) of root looks. HOME is not set for every daemon.
var (
	knownFiles = []string{"/root/.ssh/known_hosts", "/etc/ssh/ssh_known_hosts"}
	keyFiles   = []string{"/root/.ssh/id_ed25519", "/root/.ssh/id_ecdsa", "/root/.ssh/id_rsa"}
)

// tunnel is a connection through ssh; its end is the end of the login, too.
type tunnel struct {
	net.Conn
	login *ssh.Client
}

func (t *tunnel) Close() error {
	_ = t.Conn.Close()
	return t.login.Close()
}

// keyFile is the private key of a target, or of this node's root; "" where there is none.
func (t *target) keyFile() string {
	if t.key != "" {
		return t.key
	}
	return firstOf(keyFiles)
}

func firstOf(files []string) string {
	for _, f := range files {
		if _, err := os.Stat(f); err == nil {
			return f
		}
	}
	return ""
}

// signer reads the private key.
func (t *target) signer() (ssh.Signer, error) {
	file := t.keyFile()
	if file == "" {
		return nil, localError(nil, "root has no SSH key; specify one with ?keyfile=FILE")
	}
	raw, err := readFile(file, 0o077) // as ssh(1) has it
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

// hostKeys reads the known hosts.
func (t *target) hostKeys() (ssh.HostKeyCallback, error) {
	var files []string
	for _, f := range append([]string{t.known}, knownFiles...) {
		if st, err := os.Stat(f); err == nil && st.Mode().IsRegular() {
			files = append(files, f)
		}
		if f != "" && f == t.known {
			break
		}
	}
	check, err := knownhosts.New(files...)
	if err != nil {
		return nil, localError(err, "the known_hosts file cannot be read: %v", err)
	}
	return check, nil
}

// ssh logs in over a connection and opens the socket at the other end, as ssh -L does.
func (t *target) ssh(c net.Conn, addr string) (net.Conn, error) {
	key, err := t.signer()
	if err != nil {
		return nil, err
	}
	check, err := t.hostKeys()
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
		HostKeyAlgorithms: algorithms(check, addr, c.RemoteAddr()),
		Auth:              []ssh.AuthMethod{ssh.PublicKeys(key)},
	})
	if err != nil {
		return nil, unknownHost(err, user)
	}
	login := ssh.NewClient(conn, chans, reqs)
	out, err := login.Dial("unix", t.socket)
	if err != nil {
		_ = login.Close()
		return nil, &dialError{call.FaultRefused, "lets " + user + " log in but not connect to " + t.socket + ": check that libvirtd is " +
			"running, the socket's mode, and sshd's AllowStreamLocalForwarding", err}
	}
	return &tunnel{out, login}, nil
}

func unknownHost(err error, user string) error {
	var known *knownhosts.KeyError
	switch {
	case errors.As(err, &known) && len(known.Want) > 0:
		return &dialError{call.FaultLogin,
			"has a changed SSH host key: it was reinstalled, or another machine is impersonating it", err}
	case errors.As(err, &known):
		return &dialError{call.FaultLogin,
			"has an SSH host key that this node does not know: connect to it once from this node with ssh, as root", err}
	case strings.Contains(err.Error(), "unable to authenticate"): // the package has no type for it
		return &dialError{call.FaultLogin, "refuses this node's key for " + user + ": add the key to authorized_keys on the host", err}
	}
	return &dialError{call.FaultProtocol, "does not use SSH on that port: check the port", err}
}

// algorithms are those of the host keys that are known: a server offers its favourite, which may be another of its
// keys, and the package would take that for a stranger's.
func algorithms(check ssh.HostKeyCallback, addr string, at net.Addr) (names []string) {
	var known *knownhosts.KeyError
	if !errors.As(check(addr, at, noKey{}), &known) {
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

// noKey is nobody's.
type noKey struct{}

func (noKey) Type() string                        { return "none" }
func (noKey) Marshal() []byte                     { return nil }
func (noKey) Verify([]byte, *ssh.Signature) error { return errors.New("no key") }
