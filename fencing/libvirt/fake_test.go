package libvirt

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"path/filepath"
	"sync"
	"testing"

	"github.com/digitalocean/go-libvirt"

	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/fencing/internal/memnet"
)

const (
	nodeUUID  = "8f3a5c1e-0d2b-4e6f-9a7c-1b2d3e4f5a6b"
	otherUUID = "0f3a5c1e-0d2b-4e6f-9a7c-1b2d3e4f5a6c"

	procClose    = 2
	procGetState = 212
)

// fakeGuest is a virtual machine on a fakeLibvirtd.
type fakeGuest struct {
	name, uuid    string
	state, reason uint32
	transient     bool
	unkillable    bool // a destroy request fails and has no effect
}

// fakeLibvirtd is a libvirt daemon whose machines are in whatever state a test sets. It implements the protocol
// in libvirt's virnetprotocol.x and remote_protocol.x.
type fakeLibvirtd struct {
	t    testing.TB
	path string
	dial func(ctx context.Context, network, addr string) (net.Conn, error) // nil with a real socket

	mu        sync.Mutex
	guests    []*fakeGuest
	auth      []uint32
	calls     map[uint32]int
	intercept func(c net.Conn, proc, serial uint32) bool // returns true if it has handled the request
}

// newFake starts a fakeLibvirtd on an in-memory network, for tests in virtual time.
func newFake(t testing.TB, guests ...*fakeGuest) *fakeLibvirtd {
	network := &memnet.Network{}
	l := network.Listen()
	f := serveFake(t, l, guests)
	f.path = "/libvirt-sock"
	f.dial = func(ctx context.Context, kind, _ string) (net.Conn, error) {
		return network.Dial(ctx, kind, l.Addr().String())
	}
	return f
}

// newUnixFake starts a fakeLibvirtd on a real Unix socket.
func newUnixFake(t testing.TB, guests ...*fakeGuest) *fakeLibvirtd {
	t.Helper()
	l, err := net.Listen("unix", filepath.Join(t.TempDir(), "sock"))
	if err != nil {
		t.Fatal(err)
	}
	return serveFake(t, l, guests)
}

func serveFake(t testing.TB, l net.Listener, guests []*fakeGuest) *fakeLibvirtd {
	f := &fakeLibvirtd{t: t, path: l.Addr().String(), guests: guests, auth: []uint32{0}, calls: map[uint32]int{}}
	f.serve(l)
	return f
}

func (f *fakeLibvirtd) serve(l net.Listener) {
	var wg sync.WaitGroup
	var mu sync.Mutex
	var conns []net.Conn
	wg.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			mu.Lock()
			conns = append(conns, c)
			mu.Unlock()
			wg.Go(func() { defer c.Close(); f.serveConn(c) })
		}
	})
	f.t.Cleanup(func() {
		l.Close()
		mu.Lock()
		for _, c := range conns {
			c.Close()
		}
		mu.Unlock()
		wg.Wait()
	})
}

func (f *fakeLibvirtd) serveConn(c net.Conn) {
	for {
		h := make([]byte, headerSize)
		if _, err := io.ReadFull(c, h); err != nil {
			return
		}
		body := make([]byte, binary.BigEndian.Uint32(h)-headerSize)
		if _, err := io.ReadFull(c, body); err != nil {
			return
		}
		proc, serial := binary.BigEndian.Uint32(h[12:]), binary.BigEndian.Uint32(h[20:])
		f.mu.Lock()
		f.calls[proc]++
		special := f.intercept
		f.mu.Unlock()
		if special != nil && special(c, proc, serial) {
			continue
		}
		f.mu.Lock()
		out, code, text := f.handleCall(proc, body)
		f.mu.Unlock()
		status := uint32(statusOK)
		if code != 0 {
			status = 1
			out = encodeXDR(uint32(code), uint32(10), uint32(1), text, uint32(2))
		}
		if _, err := c.Write(replyPacket(proc, serial, status, out)); err != nil || proc == procClose {
			return
		}
	}
}

// handleCall executes a procedure. A nonzero code is an error code from virterror.h.
func (f *fakeLibvirtd) handleCall(proc uint32, body []byte) (out []byte, code libvirt.ErrorNumber, text string) {
	if proc == procAuthList {
		out = encodeXDR(uint32(len(f.auth)))
		for _, a := range f.auth {
			out = append(out, encodeXDR(a)...)
		}
		return out, 0, ""
	}
	if f.auth[0] == authSASL {
		return nil, libvirt.ErrRPC, "authentication required"
	}
	if proc == procOpen || proc == procClose {
		return nil, 0, ""
	}
	g := f.findGuest(proc, body)
	if g == nil {
		return nil, libvirt.ErrNoDomain, "Domain not found: no domain with matching uuid"
	}
	running := g.state != uint32(libvirt.DomainShutoff)
	switch {
	case proc == procLookupByName, proc == procLookupByUUID:
		u := fencing.UUIDByteOrders(g.uuid)[0]
		return append(append(encodeXDR(g.name), u[:]...), encodeXDR(uint32(7))...), 0, ""
	case proc == procGetState:
		return encodeXDR(g.state, g.reason), 0, ""
	case proc == procDestroy && g.unkillable:
		return nil, libvirt.ErrSystemError, "Failed to terminate process 4711 with SIGKILL: Device or resource busy"
	case proc == procDestroy && !running:
		return nil, libvirt.ErrOperationInvalid, "Requested operation is not valid: domain is not running"
	case proc == procDestroy:
		g.state, g.reason = uint32(libvirt.DomainShutoff), uint32(libvirt.DomainShutoffDestroyed)
		if g.transient {
			f.guests = nil
		}
	case proc == procCreate && running:
		return nil, libvirt.ErrOperationInvalid, "Requested operation is not valid: domain is already running"
	case proc == procCreate:
		g.state, g.reason = uint32(libvirt.DomainRunning), 1
	default:
		return nil, libvirt.ErrNoSupport, "unknown procedure"
	}
	return nil, 0, ""
}

// findGuest returns the machine that a request refers to, or nil. The request body contains a name, a UUID, or
// both followed by an ID.
func (f *fakeLibvirtd) findGuest(proc uint32, body []byte) *fakeGuest {
	name, uuid := "", ""
	if proc != procLookupByUUID {
		n := binary.BigEndian.Uint32(body)
		name, body = string(body[4:4+n]), body[4+(n+3)/4*4:]
	}
	if len(body) >= 16 {
		name, uuid = "", fencing.FormatUUID([16]byte(body[:16]))
	}
	for _, g := range f.guests {
		if g.name == name || g.uuid == uuid {
			return g
		}
	}
	return nil
}

func (f *fakeLibvirtd) callCount(proc uint32) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.calls[proc]
}

// encodeXDR encodes uint32 and string values as specified in RFC 4506.
func encodeXDR(values ...any) (b []byte) {
	for _, v := range values {
		switch v := v.(type) {
		case uint32:
			b = binary.BigEndian.AppendUint32(b, v)
		case string:
			b = binary.BigEndian.AppendUint32(b, uint32(len(v)))
			b = append(b, v...)
			b = append(b, make([]byte, (4-len(v)%4)%4)...)
		}
	}
	return b
}

func replyPacket(proc, serial, status uint32, body []byte) []byte {
	return append(encodeXDR(uint32(headerSize+len(body)), uint32(remoteProgram), uint32(1), proc, uint32(typeReply), serial,
		status), body...)
}
