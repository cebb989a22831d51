package libvirt

import (
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/pem"
	"io"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/knownhosts"
)

func writeFile(t testing.TB, name string, text []byte) {
	t.Helper()
	if err := os.WriteFile(name, text, 0o600); err != nil {
		t.Fatal(err)
	}
}

// sshd is an SSH server that accepts the user "ha" with one key and forwards connections to Unix sockets, as
// OpenSSH does (see its PROTOCOL file, section 2.4). It has two host keys, and the known_hosts file at known
// contains only the less preferred one.
type sshd struct {
	addr, key, known string
}

func newSSHD(t testing.TB, dir string) *sshd {
	t.Helper()
	pair := func(file string) ssh.Signer {
		_, secret, err := ed25519.GenerateKey(rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		block, err := ssh.MarshalPrivateKey(secret, "")
		if err != nil {
			t.Fatal(err)
		}
		writeFile(t, file, pem.EncodeToMemory(block))
		s, err := ssh.NewSignerFromKey(secret)
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	s := &sshd{key: filepath.Join(dir, "id_ed25519"), known: filepath.Join(dir, "known_hosts")}
	user, host := pair(s.key), pair(filepath.Join(dir, "host"))
	ec, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	other, err := ssh.NewSignerFromKey(ec)
	if err != nil {
		t.Fatal(err)
	}
	conf := &ssh.ServerConfig{PublicKeyCallback: func(c ssh.ConnMetadata, k ssh.PublicKey) (*ssh.Permissions, error) {
		if c.User() != "ha" || string(k.Marshal()) != string(user.PublicKey().Marshal()) {
			return nil, os.ErrPermission
		}
		return nil, nil
	}}
	conf.AddHostKey(other)
	conf.AddHostKey(host)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s.addr = l.Addr().String()
	writeFile(t, s.known, []byte(knownhosts.Line([]string{s.addr}, host.PublicKey())+"\n"))
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			wg.Go(func() { defer c.Close(); serveSSHConn(c, conf) })
		}
	})
	t.Cleanup(func() { l.Close(); wg.Wait() })
	return s
}

// serveSSHConn serves one SSH connection.
func serveSSHConn(c net.Conn, conf *ssh.ServerConfig) {
	conn, chans, reqs, err := ssh.NewServerConn(c, conf)
	if err != nil {
		return
	}
	defer conn.Close()
	go ssh.DiscardRequests(reqs)
	var wg sync.WaitGroup
	defer wg.Wait()
	for ch := range chans {
		var to struct {
			Path, Reserved string
			Port           uint32
		}
		if ch.ChannelType() != "direct-streamlocal@openssh.com" || ssh.Unmarshal(ch.ExtraData(), &to) != nil {
			_ = ch.Reject(ssh.UnknownChannelType, "")
			continue
		}
		out, err := net.Dial("unix", to.Path)
		if err != nil {
			_ = ch.Reject(ssh.ConnectionFailed, err.Error())
			continue
		}
		in, more, err := ch.Accept()
		if err != nil {
			out.Close()
			continue
		}
		go ssh.DiscardRequests(more)
		wg.Go(func() { _, _ = io.Copy(out, in); out.Close() })
		wg.Go(func() { _, _ = io.Copy(in, out); in.Close() })
	}
}
