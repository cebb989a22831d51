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
	headerSize  = 28 // length, program, version, procedure, type, serial, status
	program     = 0x20008086
	typeReply   = 1
	statusOK    = 0
	statusError = 1
	// maxPacket is far above every answer to what is asked here. libvirt's own limit is 32 MiB.
	maxPacket = 64 << 10
	authSASL  = 1
)

// wire is the connection as the library sees it. The library trusts what it reads (DESIGN.md). So it is shown only
// whole answers of sane size to calls that wait, and every power command is counted when it leaves.
type wire struct {
	net.Conn
	call.Counter

	shut  sync.Once
	ready chan struct{} // closed when the library is through with its login
	rest  []byte        // of an answer that was checked; the reader's alone

	mu      sync.Mutex
	waiting map[uint32]uint32 // calls without an answer: their procedures
	left    int               // power commands
	opened  bool
	sasl    bool // the server takes nobody without SASL
	strange bool // it sent what libvirt does not
}

var errStrange = errors.New("the response is not in libvirt's protocol")

func newWire() *wire { return &wire{ready: make(chan struct{}), waiting: map[uint32]uint32{}} }

// Close may be called again, and is no error then: the library would leave its socket half open.
func (w *wire) Close() error {
	w.shut.Do(func() { _ = w.Conn.Close() })
	return nil
}

// Write sends a call, which the library hands over in one piece.
func (w *wire) Write(p []byte) (int, error) {
	if len(p) < headerSize || binary.BigEndian.Uint32(p) != uint32(len(p)) {
		return 0, errors.New("a request was written in several parts")
	}
	proc, serial := binary.BigEndian.Uint32(p[12:]), binary.BigEndian.Uint32(p[20:])
	command := proc == procCreate || proc == procDestroy
	if command && !w.TrySend() {
		return 0, net.ErrClosed
	}
	w.mu.Lock()
	w.waiting[serial] = proc
	if command {
		w.left++
	}
	w.mu.Unlock()
	n, err := w.Conn.Write(p)
	if err != nil {
		_ = w.Close() // half a call: nothing that comes now can be trusted to be its answer
	}
	return n, err
}

// Read gives the library the next answer. Every end is an EOF: it would read on after a timeout for ever.
func (w *wire) Read(p []byte) (int, error) {
	for len(w.rest) == 0 {
		b, err := w.packet()
		ours := err == nil && w.expected(b)
		if ours {
			err = checkLength(b)
		}
		if err != nil {
			_ = w.Close()
			if w.over(err) {
				<-w.ready // the library writes a field after its login that it reads, without a lock, after the end
			}
			return 0, io.EOF
		}
		if ours {
			w.MarkAnswered()
			w.rest = b
		}
	}
	n := copy(p, w.rest)
	w.rest = w.rest[n:]
	return n, nil
}

func (w *wire) over(err error) (opened bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.strange = w.strange || errors.Is(err, errStrange)
	return w.opened
}

// packet reads one, whatever it is.
func (w *wire) packet() ([]byte, error) {
	b := make([]byte, headerSize, 256)
	if _, err := io.ReadFull(w.Conn, b); err != nil {
		return nil, err
	}
	size := binary.BigEndian.Uint32(b)
	if size < headerSize || size > maxPacket {
		return nil, errStrange
	}
	b = append(b, make([]byte, size-headerSize)...)
	if _, err := io.ReadFull(w.Conn, b[headerSize:]); err != nil {
		return nil, err
	}
	return b, nil
}

// expected reports whether a packet answers a call that waits: a second answer would block the library for ever.
func (w *wire) expected(b []byte) bool {
	serial, status := binary.BigEndian.Uint32(b[20:]), binary.BigEndian.Uint32(b[24:])
	w.mu.Lock()
	defer w.mu.Unlock()
	proc, ok := w.waiting[serial]
	if !ok || binary.BigEndian.Uint32(b[4:]) != program || binary.BigEndian.Uint32(b[16:]) != typeReply ||
		binary.BigEndian.Uint32(b[12:]) != proc {
		return false
	}
	delete(w.waiting, serial)
	if status == statusOK {
		w.opened = w.opened || proc == procOpen
		w.sasl = w.sasl || proc == procAuthList && len(b) >= headerSize+8 &&
			binary.BigEndian.Uint32(b[headerSize+4:]) == authSASL
	}
	return true
}

// sent counts the power commands that have left.
func (w *wire) sent() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.left
}

// facts says why a connection is of no use.
func (w *wire) facts() (sasl, strange bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.sasl, w.strange
}

// checkLength refuses an answer whose text or list claims to be longer than the answer: the library allocates what is
// claimed before it reads. What has neither is numbers alone.
func checkLength(b []byte) error {
	at, each := -1, 1
	switch proc, status := binary.BigEndian.Uint32(b[12:]), binary.BigEndian.Uint32(b[24:]); {
	case status > statusError: // a stream goes on, and none was asked for
		return errStrange
	case status == statusError:
		at = 12 // code, domain, whether there is a message, its length
	case proc == procAuthList:
		at, each = 0, 4
	case proc == procLookupByName, proc == procLookupByUUID:
		at = 0
	}
	if at < 0 {
		return nil
	}
	body := b[headerSize:]
	if len(body) < at+4 || int64(binary.BigEndian.Uint32(body[at:]))*int64(each) > int64(len(body)-at-4) {
		return errStrange
	}
	return nil
}
