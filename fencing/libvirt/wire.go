package libvirt

import (
	"encoding/binary"
	"errors"
	"io"
	"net"
	"sync"

	"github.com/picket-ha/picket/fencing/call"
)

// The procedure numbers that guardedConn needs to recognize (see enum remote_procedure in libvirt's
// remote_protocol.x).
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
	// maxPacket is the maximum size of a response. It far exceeds any response to the requests of this package.
	// libvirt's own limit is 32 MiB.
	maxPacket = 64 << 10
	authSASL  = 1
)

// guardedConn is the connection that go-libvirt uses. go-libvirt does not validate what it reads (see
// DESIGN.md), so guardedConn passes on only complete responses of a reasonable size to pending requests. It
// also counts each power command as it is sent.
type guardedConn struct {
	net.Conn
	call.Counter

	closeOnce sync.Once
	loginDone chan struct{} // closed when go-libvirt has finished its login
	unread    []byte        // rest of a validated response; used only by Read

	mu                sync.Mutex
	pending           map[uint32]uint32 // procedure of each unanswered request, by serial number
	commandsSent      int               // number of power commands written
	opened            bool
	needsSASL         bool // the server requires SASL
	protocolViolation bool // the server sent data that libvirt never would
}

var errProtocol = errors.New("the response is not in libvirt's protocol")

func newGuardedConn() *guardedConn {
	return &guardedConn{loginDone: make(chan struct{}), pending: map[uint32]uint32{}}
}

// Close closes the connection and always returns nil, even if it is called again. After an error, go-libvirt
// would leave its socket half open.
func (w *guardedConn) Close() error {
	w.closeOnce.Do(func() { _ = w.Conn.Close() })
	return nil
}

// Write sends one request, which go-libvirt must pass in a single call. It refuses a power command after the
// call has ended.
func (w *guardedConn) Write(p []byte) (int, error) {
	if len(p) < headerSize || binary.BigEndian.Uint32(p) != uint32(len(p)) {
		return 0, errors.New("a request was written in several parts")
	}
	proc, serial := binary.BigEndian.Uint32(p[12:]), binary.BigEndian.Uint32(p[20:])
	command := proc == procCreate || proc == procDestroy
	if command && !w.PermitSend() {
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
		_ = w.Close() // after a partial request, no later response can be trusted
	}
	return n, err
}

// Read returns data from the next validated response. It reports every failure as io.EOF, because go-libvirt
// would keep reading forever after a timeout.
func (w *guardedConn) Read(p []byte) (int, error) {
	for len(w.unread) == 0 {
		b, err := w.readPacket()
		expected := err == nil && w.matchPendingCall(b)
		if expected {
			err = checkEmbeddedLengths(b)
		}
		if err != nil {
			_ = w.Close()
			if w.recordReadError(err) {
				// Avoid a data race: go-libvirt writes a field after its login, and reads it without a lock
				// when the connection ends.
				<-w.loginDone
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

// recordReadError records whether err is a protocol violation, and reports whether the server had already
// accepted the login.
func (w *guardedConn) recordReadError(err error) (opened bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.protocolViolation = w.protocolViolation || errors.Is(err, errProtocol)
	return w.opened
}

// readPacket reads the next packet of any type. It returns errProtocol if the packet's size is out of range.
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

// matchPendingCall reports whether the packet b answers a pending request, and if so marks that request as
// answered. A second response to the same request would block go-libvirt forever.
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

// powerCommandCount returns the number of power commands that have been sent.
func (w *guardedConn) powerCommandCount() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.commandsSent
}

// failureCauses reports whether the server requires SASL and whether it has violated the protocol.
func (w *guardedConn) failureCauses() (sasl, violation bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.needsSASL, w.protocolViolation
}

// checkEmbeddedLengths returns an error if a string or list in the response claims to be longer than the response
// itself, because go-libvirt allocates the claimed length before it reads. The responses that are not checked
// contain only numbers.
func checkEmbeddedLengths(b []byte) error {
	offset, elemSize := -1, 1
	switch proc, status := binary.BigEndian.Uint32(b[12:]), binary.BigEndian.Uint32(b[24:]); {
	case status > statusError: // stream data, which picket never requests
		return errProtocol
	case status == statusError:
		offset = 12 // the message length follows the code, the domain and a presence flag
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
