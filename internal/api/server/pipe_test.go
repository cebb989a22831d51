package server

import (
	"context"
	"net"
	"sync"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// pipeListener is an in-memory listener, which lets a server's timeouts run in virtual time.
type pipeListener struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

func (l *pipeListener) Addr() net.Addr { return &net.UnixAddr{Name: "pipe", Net: "unix"} }

func (l *pipeListener) dial() net.Conn {
	client, server := net.Pipe()
	l.conns <- server
	return client
}

func (l *pipeListener) client() *control.Client {
	return control.NewClient("pipe").WithDialer(func(context.Context) (net.Conn, error) { return l.dial(), nil })
}

// servePipes serves a backend in memory until the test ends. It treats every client as root.
func servePipes(t *testing.T, b Backend, opt Options) *pipeListener {
	t.Helper()
	l := &pipeListener{conns: make(chan net.Conn), closed: make(chan struct{})}
	opt.PeerOf = peerWithUID(0)
	s := NewServer(b, discardLogger(), opt)
	done := make(chan error, 1)
	go func() { done <- s.Serve(l) }()
	t.Cleanup(func() {
		if err := s.Close(context.Background()); err != nil {
			t.Errorf("close: %v", err)
		}
		if err := <-done; err != nil {
			t.Errorf("serve: %v", err)
		}
	})
	return l
}
