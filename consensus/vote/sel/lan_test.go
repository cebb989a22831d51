package sel

import (
	"bytes"
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// inBubble runs a test in a synctest bubble, in virtual time.
func inBubble(t *testing.T, test func(*testing.T)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		// The clock stops when the test ends, so let the logouts that run in the background finish first.
		t.Cleanup(func() { time.Sleep(time.Minute) })
		test(t)
	})
}

// memSocket is the UDP socket of a simulated BMC in a synctest bubble, where a goroutine that reads a real
// socket would stop the clock. Each client is connected by a net.Pipe, which preserves datagram boundaries.
type memSocket struct {
	requests chan datagram
	replies  sync.Map // maps a client's port to its chan []byte
	ports    atomic.Int32
	ctx      context.Context // canceled by Close
	cancel   func()
}

type datagram struct {
	from net.Addr
	data []byte
}

func newMemSocket() *memSocket {
	ctx, cancel := context.WithCancel(context.Background())
	return &memSocket{requests: make(chan datagram, 64), ctx: ctx, cancel: cancel}
}

// enqueue adds v to the queue, or drops it if the queue is full, as UDP does.
func enqueue[T any](queue chan T, v T) {
	select {
	case queue <- v:
	default:
	}
}

// dial connects a client to this socket, regardless of the address.
func (s *memSocket) dial(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	from := &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1), Port: int(s.ports.Add(1))}
	replies := make(chan []byte, 64)
	s.replies.Store(from.Port, replies)
	ctx, cancel := context.WithCancel(s.ctx)
	context.AfterFunc(ctx, func() { server.Close() })
	go func() {
		defer cancel()
		for buf := make([]byte, 1500); ; {
			n, err := server.Read(buf)
			if err != nil {
				return
			}
			enqueue(s.requests, datagram{from, bytes.Clone(buf[:n])})
		}
	}()
	go func() {
		for {
			select {
			case b := <-replies:
				_, _ = server.Write(b)
			case <-ctx.Done():
				return
			}
		}
	}()
	return client, nil
}

func (s *memSocket) ReadFrom(b []byte) (int, net.Addr, error) {
	select {
	case d := <-s.requests:
		return copy(b, d.data), d.from, nil
	case <-s.ctx.Done():
		return 0, nil, net.ErrClosed
	}
}

func (s *memSocket) WriteTo(b []byte, to net.Addr) (int, error) {
	if replies, ok := s.replies.Load(to.(*net.UDPAddr).Port); ok {
		enqueue(replies.(chan []byte), bytes.Clone(b))
	}
	return len(b), nil
}

func (s *memSocket) Close() error                   { s.cancel(); return nil }
func (*memSocket) LocalAddr() net.Addr              { return &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 623} }
func (*memSocket) SetDeadline(time.Time) error      { return nil }
func (*memSocket) SetReadDeadline(time.Time) error  { return nil }
func (*memSocket) SetWriteDeadline(time.Time) error { return nil }
