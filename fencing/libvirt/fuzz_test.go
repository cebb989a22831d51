package libvirt

import (
	"encoding/binary"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/digitalocean/go-libvirt"
	"github.com/digitalocean/go-libvirt/socket/dialers"
)

// scriptedConn is a connection that answers each request with the next piece of its input. It sends the piece
// either with a matching header, or raw and followed by the end of the connection.
type scriptedConn struct {
	net.Conn
	mu      sync.Mutex
	changed *sync.Cond
	input   []byte
	out     []byte
	closed  bool
}

func (s *scriptedConn) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.changed.Broadcast()
	if len(s.input) < 2 {
		s.closed = true
		return len(p), nil
	}
	kind, n := s.input[0], min(int(s.input[1]), len(s.input)-2)
	body := s.input[2 : 2+n]
	s.input = s.input[2+n:]
	if kind < 0x80 {
		body = replyPacket(binary.BigEndian.Uint32(p[12:]), binary.BigEndian.Uint32(p[20:]), uint32(kind%3), body)
	}
	s.closed = kind >= 0x80
	for range 1 + kind%2 {
		s.out = append(s.out, body...)
	}
	return len(p), nil
}

func (s *scriptedConn) Read(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.out) == 0 && !s.closed {
		s.changed.Wait()
	}
	if len(s.out) == 0 {
		return 0, io.EOF
	}
	n := copy(p, s.out)
	s.out = s.out[n:]
	return n, nil
}

func (s *scriptedConn) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	s.changed.Broadcast()
	return nil
}

// FuzzAnswers checks that no response can make go-libvirt block or panic in its own goroutines.
func FuzzAnswers(f *testing.F) {
	piece := func(kind byte, body ...byte) []byte { return append([]byte{kind, byte(len(body))}, body...) }
	join := func(p ...[]byte) (all []byte) {
		for _, b := range p {
			all = append(all, b...)
		}
		return all
	}
	login := join(piece(0, 0, 0, 0, 1, 0, 0, 0, 0), piece(0))
	machine := append(encodeXDR("vm"), make([]byte, 20)...)
	f.Add(join(login, piece(0, machine...), piece(0, 0, 0, 0, 5, 0, 0, 0, 4), piece(0), piece(0)))
	f.Add(join(login, piece(1, encodeXDR(uint32(42), uint32(10), uint32(1), "Domain not found", uint32(2))...)))
	f.Add(join(login, piece(0, 0x7f, 0xff, 0xff, 0xff)))
	f.Add(join(login, piece(2, 0x7f, 0xff, 0xff, 0xff))) // stream data
	f.Add(join(login, piece(0x80, 0, 0, 0, 3)))
	f.Add(piece(0, 0xff, 0xff, 0xff, 0xff, 0, 0, 0, 1))
	f.Fuzz(func(t *testing.T, input []byte) {
		s := &scriptedConn{input: input}
		s.changed = sync.NewCond(&s.mu)
		w := newGuardedConn()
		w.Conn = s
		l := libvirt.NewWithDialer(dialers.NewAlreadyConnected(w))
		late := time.AfterFunc(20*time.Second, func() { panic("the library blocks") })
		defer late.Stop()
		err := l.ConnectToURI("qemu:///system")
		close(w.loginDone)
		if err != nil {
			_ = w.Close()
			return
		}
		if m, err := l.DomainLookupByUUID(libvirt.UUID{}); err == nil {
			_, _, _ = l.DomainGetState(m, 0)
			_ = l.DomainDestroy(m)
		}
		_ = l.Disconnect()
		_ = w.Close()
		<-l.Disconnected()
	})
}

// FuzzParse checks that every accepted URI gives a complete target, and that every rejected URI gives an error
// with a suggested fix.
func FuzzParse(f *testing.F) {
	for _, s := range []string{uriExample, "qemu:///system", "qemu+ssh://a@b:22/system?keyfile=/k&known_hosts=/h",
		"test+tcp://[::1]:1/d"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		switch at, _, inputErr := parseURI(s); {
		case inputErr != nil && (inputErr.text == "" || inputErr.fix == ""):
			t.Errorf("%q was rejected without a message or a suggested fix", s)
		case inputErr == nil && (at.transport == "" || at.remoteURI == "" || at.displayAddress() == "" || at.transport != "unix" && at.port == ""):
			t.Errorf("%q was parsed to an incomplete address: %+v", s, at)
		}
	})
}
