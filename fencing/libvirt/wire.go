package libvirt

import (
	"encoding/binary"
	"errors"
	"io"
	"net"
	"sync"

	"github.com/picket-ha/picket/fencing/call"
)

// The calls that are told apart on the wire (remote_protocol.x, enum remote_procedure).
const (
	procOpen         = 1
	procCreate       = 9
	procDestroy      = 12
	procLookupByName = 23
	procLookupByUUID = 24
	procAuthList     = 66
)

const (
	headerSize    = 28 // length, program, version, procedure, type, serial, status
	remoteProgram = 0x20008086
	typeReply     = 1
	statusOK      = 0
	statusError   = 1
	// maxPacket is far above every answer to what is asked here. libvirt's own limit is 32 MiB.
	maxPacket = 64 << 10
	authSASL  = 1
)

// guardedConn is the connection as the library sees it. The library trusts what it reads (DESIGN.md). So it is shown only
// whole answers of sane size to calls that wait, and every power command is counted when it leaves.
type guardedConn struct {
	net.Conn
	call.Counter

	closeOnce sync.Once
	loginDone chan struct{} // closed when the library is through with its login
	unread    []byte        // of an answer that was checked; the reader's alone

	mu                sync.Mutex
	pending           map[uint32]uint32 // calls without an answer: their procedures
	commandsSent      int               // power commands
	opened            bool
	needsSASL         bool // the server takes nobody without SASL
	protocolViolation bool // it sent what libvirt does not
}

var errProtocol = errors.New("the response is not in libvirt's protocol")

func newGuardedConn() *guardedConn {
	return &guardedConn{loginDone: make(chan struct{}), pending: map[uint32]uint32{}}
}

// Close may be called again, and is no error then: the library would leave its socket half open.
func (w *guardedConn) Close() error {
	w.closeOnce.Do(func() { _ = w.Conn.Close() })
	return nil
}

// Write sends a call, which the library hands over in one piece.
func (w *guardedConn) Write(p []byte) (int, error) {
	if len(p) < headerSize || binary.BigEndian.Uint32(p) != uint32(len(p)) {
		return 0, errors.New("a request was written in several parts")
	}
	proc, serial := binary.BigEndian.Uint32(p[12:]), binary.BigEndian.Uint32(p[20:])
	command := proc == procCreate || proc == procDestroy
	if command && !w.TrySend() {
		return 0, net.ErrClosed
	}
	w.mu.Lock()
	w.pending[serial] = proc
	if command {
		w.commandsSent++
	}
	w.mu.Unlock()
	n, err := w.Conn.Write(p)
	if err != nil {
		_ = w.Close() // half a call: nothing that comes now can be trusted to be its answer
	}
	return n, err
}

// Read gives the library the next answer. Every end is an EOF: it would read on after a timeout for ever.
func (w *guardedConn) Read(p []byte) (int, error) {
	for len(w.unread) == 0 {
		b, err := w.readPacket()
		expected := err == nil && w.matchPendingCall(b)
		if expected {
			err = checkLength(b)
		}
		if err != nil {
			_ = w.Close()
			if w.recordReadError(err) {
				<-w.loginDone // the library writes a field after its login that it reads, without a lock, after the end
			}
			return 0, io.EOF
		}
		if expected {
			w.MarkAnswered()
			w.unread = b
		}
	}
	n := copy(p, w.unread)
	w.unread = w.unread[n:]
	return n, nil
}

func (w *guardedConn) recordReadError(err error) (opened bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.protocolViolation = w.protocolViolation || errors.Is(err, errProtocol)
	return w.opened
}

// readPacket reads one, whatever it is.
func (w *guardedConn) readPacket() ([]byte, error) {
	b := make([]byte, headerSize, 256)
	if _, err := io.ReadFull(w.Conn, b); err != nil {
		return nil, err
	}
	size := binary.BigEndian.Uint32(b)
	if size < headerSize || size > maxPacket {
		return nil, errProtocol
	}
	b = append(b, make([]byte, size-headerSize)...)
	if _, err := io.ReadFull(w.Conn, b[headerSize:]); err != nil {
		return nil, err
	}
	return b, nil
}

// matchPendingCall reports whether a packet answers a call that waits: a second answer would block the library for ever.
func (w *guardedConn) matchPendingCall(b []byte) bool {
	serial, status := binary.BigEndian.Uint32(b[20:]), binary.BigEndian.Uint32(b[24:])
	w.mu.Lock()
	defer w.mu.Unlock()
	proc, ok := w.pending[serial]
	if !ok || binary.BigEndian.Uint32(b[4:]) != remoteProgram || binary.BigEndian.Uint32(b[16:]) != typeReply ||
		binary.BigEndian.Uint32(b[12:]) != proc {
		return false
	}
	delete(w.pending, serial)
	if status == statusOK {
		w.opened = w.opened || proc == procOpen
		w.needsSASL = w.needsSASL || proc == procAuthList && len(b) >= headerSize+8 &&
			binary.BigEndian.Uint32(b[headerSize+4:]) == authSASL
	}
	return true
}

// commandCount counts the power commands that have left.
func (w *guardedConn) commandCount() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.commandsSent
}

// failureCauses says why a connection is of no use.
func (w *guardedConn) failureCauses() (sasl, violation bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.needsSASL, w.protocolViolation
}

// checkLength refuses an answer whose text or list claims to be longer than the answer: the library allocates what is
// claimed before it reads. What has neither is numbers alone.
func checkLength(b []byte) error {
	offset, elemSize := -1, 1
	switch proc, status := binary.BigEndian.Uint32(b[12:]), binary.BigEndian.Uint32(b[24:]); {
	case status > statusError: // a stream goes on, and none was asked for
		return errProtocol
	case status == statusError:
		offset = 12 // code, domain, whether there is a message, its length
	case proc == procAuthList:
		offset, elemSize = 0, 4
	case proc == procLookupByName, proc == procLookupByUUID:
		offset = 0
	}
	if offset < 0 {
		return nil
	}
	body := b[headerSize:]
	if len(body) < offset+4 || int64(binary.BigEndian.Uint32(body[offset:]))*int64(elemSize) > int64(len(body)-offset-4) {
		return errProtocol
	}
	return nil
}
