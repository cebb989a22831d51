package ipmi

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"sync"
	"time"

	openipmi "github.com/bougou/go-ipmi/pkg/open"
	"github.com/bougou/go-ipmi/pkg/types"

	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/fencing/call"
)

// Record is one entry in a BMC's system event log (IPMI 2.0 section 32). It consists of a two-byte ID, a type
// byte and type-specific data.
type Record [16]byte

// ID returns the ID that the BMC assigned to the entry.
func (r Record) ID() uint16 { return binary.LittleEndian.Uint16(r[:]) }

// FirstEntryID and LastEntryID are special IDs that select the oldest and the newest entry. As the ID of the
// next entry, LastEntryID marks the end of the log.
const FirstEntryID, LastEntryID = 0x0000, 0xffff

// Errors that an [EventLog] returns. Unlike the other errors, they do not name the BMC.
var (
	ErrNoEntry = errors.New("no such entry")
	ErrFull    = errors.New("the event log is full")
	ErrClosed  = errors.New("the event log does not accept entries from other software")
)

// sessionIdleTimeout is how long an idle event log session stays open. It is short because a BMC has few
// session slots and fencing needs one.
const sessionIdleTimeout = 2 * time.Second

// commandChannel carries IPMI commands to a BMC, either over the LAN or through the kernel.
type commandChannel interface {
	// sendCommand sends a command and returns the response data without the completion code. It returns a
	// nonzero completion code as a [types.ResponseError].
	sendCommand(ctx context.Context, c types.Command, data []byte) ([]byte, error)
	// Close closes the channel. It may block for some time.
	Close()
}

// EventLog reads and appends to the system event log of a BMC (IPMI 2.0 section 31). It cannot delete entries,
// clear the log or control the power. It logs in on demand and reuses the session for commands that follow each
// other closely.
type EventLog struct {
	d        *Device
	isOwnBMC bool

	mu                  sync.Mutex
	conn                commandChannel
	idleTimer           *time.Timer
	skipInBand          bool // the last in-band attempt used up its caller's deadline
	refusals            int  // number of consecutive refused logins
	refusalErr          error
	refusedPasswordHash [sha256.Size]byte // hash of the password that was last refused
	nextLogin           time.Time
}

// EventLog returns the BMC's event log without contacting the BMC. isOwnBMC indicates that the BMC belongs to
// this machine, in which case commands go through the kernel's IPMI driver if one is available.
func (d *Device) EventLog(isOwnBMC bool) *EventLog { return &EventLog{d: d, isOwnBMC: isOwnBMC} }

// String returns the name of the BMC.
func (l *EventLog) String() string { return l.d.Device.Describe() }

// FreeEntryCount returns the number of entries that still fit in the log.
func (l *EventLog) FreeEntryCount(ctx context.Context) (int, error) {
	b, err := l.runCommand(ctx, types.CommandGetSELInfo, nil, 5)
	if err != nil {
		return 0, err
	}
	return int(binary.LittleEndian.Uint16(b[3:])) / len(Record{}), nil
}

// Entry returns the entry with the given ID and the ID of the next entry. It reads whole entries, which
// requires no reservation.
func (l *EventLog) Entry(ctx context.Context, id uint16) (r Record, next uint16, err error) {
	// Some firmware returns 0 as the next ID, either at the end of the log or at random. Following that ID
	// would start over at the first entry, and treating it as the end could hide entries, so accept it only for
	// the last entry.
	for range maxZeroNextReads {
		if r, next, err = l.readEntry(ctx, id); err != nil || next != FirstEntryID {
			return r, next, err
		}
		if last, _, err := l.readEntry(ctx, LastEntryID); err != nil || last == r {
			return r, LastEntryID, err
		}
	}
	return r, 0, l.d.errorf(call.FaultProtocol, nil, "reports no entry after %#x in its event log, although more follow; check its firmware",
		r.ID())
}

// maxZeroNextReads is the maximum number of times that Entry reads an entry for which the BMC returns 0 as the
// next ID.
const maxZeroNextReads = 3

func (l *EventLog) readEntry(ctx context.Context, id uint16) (r Record, next uint16, err error) {
	b, err := l.runCommand(ctx, types.CommandGetSELEntry, []byte{0, 0, byte(id), byte(id >> 8), 0, 0xff}, 2+len(r))
	var refused *types.ResponseError
	if id == FirstEntryID && errors.As(err, &refused) { // an empty log may return any completion code
		if info, _ := l.runCommand(ctx, types.CommandGetSELInfo, nil, 5); len(info) >= 5 && info[1]|info[2] == 0 {
			err = ErrNoEntry
		}
	}
	if err != nil {
		return r, 0, err
	}
	if r = Record(b[2:]); id != FirstEntryID && id != LastEntryID && r.ID() != id {
		return r, 0, l.d.errorf(call.FaultProtocol, nil, "returned event log entry %#x instead of %#x; check its firmware", r.ID(), id)
	}
	return r, binary.LittleEndian.Uint16(b), nil
}

// Add appends an entry, for which the BMC chooses the ID. The BMC may store the entry twice, late or not at
// all.
func (l *EventLog) Add(ctx context.Context, r Record) error {
	_, err := l.runCommand(ctx, types.CommandAddSELEntry, r[:], 0)
	return err
}

// IsInBand connects to the BMC if necessary, and reports whether commands go through the kernel's IPMI driver
// instead of the LAN.
func (l *EventLog) IsInBand(ctx context.Context) (bool, error) {
	l.mu.Lock()
	defer l.resetIdleAndUnlock()
	err := l.connect(ctx)
	_, local := l.conn.(*inBandChannel)
	return local, err
}

// Close logs out in the background.
func (l *EventLog) Close() { go l.closeSession() }

func (l *EventLog) closeSession() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closeSessionLocked()
}

// closeSessionLocked closes the current session, if any, in the background. The caller must hold l.mu.
func (l *EventLog) closeSessionLocked() {
	if l.conn != nil {
		go func(c commandChannel) {
			defer func() { _ = recover() }() // there is no caller to report a library panic to
			c.Close()
		}(l.conn)
	}
	l.conn = nil
}

// resetIdleAndUnlock restarts the session's idle timer and unlocks l.mu.
func (l *EventLog) resetIdleAndUnlock() {
	if l.idleTimer == nil {
		l.idleTimer = time.AfterFunc(sessionIdleTimeout, l.closeSession)
	}
	l.idleTimer.Reset(sessionIdleTimeout)
	l.mu.Unlock()
}

// runCommand sends one command, connecting first if necessary. It returns an error if the response has fewer
// than minLen bytes.
func (l *EventLog) runCommand(ctx context.Context, c types.Command, data []byte, minLen int) (b []byte, err error) {
	l.mu.Lock()
	defer l.resetIdleAndUnlock()
	defer l.recoverPanic(&err)
	if err := l.connect(ctx); err != nil {
		return nil, err
	}
	b, err = l.conn.sendCommand(ctx, c, data)
	var refused *types.ResponseError
	switch {
	case errors.As(err, &refused):
		return nil, l.completionCodeError(c, refused)
	case err != nil:
		l.closeSessionLocked()
	case len(b) < minLen:
		err = l.d.errorf(call.FaultProtocol, nil, "sent a truncated response to %s; check its firmware", c.Name)
	}
	return b, err
}

// recoverPanic converts a panic in go-ipmi into an error and closes the session. It must be called directly by
// a defer statement.
func (l *EventLog) recoverPanic(err *error) {
	if recover() != nil {
		l.closeSessionLocked()
		*err = l.d.errorf(call.FaultProtocol, nil, "sent a response that crashed the client library; check its firmware")
	}
}

// completionCodeError returns the error for a completion code, including the codes that have a special meaning
// for event log commands (IPMI 2.0 tables 5-2, 31-5 and 31-6).
func (l *EventLog) completionCodeError(c types.Command, e *types.ResponseError) error {
	const typeNotSupported, erasing, notPresent = 0x80, 0x81, 0xcb
	add := c == types.CommandAddSELEntry
	switch cc := e.CompletionCode(); {
	case cc == notPresent:
		return ErrNoEntry
	case cc == erasing:
		return l.d.errorf(call.FaultBusy, e, "is clearing its event log; wait until it has finished")
	case add && cc == types.CodeOutOfSpace:
		return ErrFull
	case add && (cc == typeNotSupported || cc == types.CodeInvalidCommand):
		return ErrClosed
	}
	// The kernel synthesizes a completion code when it loses contact with the BMC, which may still answer over
	// the LAN.
	l.closeSessionLocked()
	return l.d.completionCodeError(c.Name, e)
}

// connect opens a channel, unless one is already open, and verifies that the BMC belongs to the node. The
// caller must hold l.mu.
func (l *EventLog) connect(ctx context.Context) (err error) {
	defer l.recoverPanic(&err)
	if l.conn != nil {
		return nil
	}
	tryInBand := l.isOwnBMC && !l.skipInBand
	if tryInBand {
		if l.conn = l.d.openInBand(ctx); l.conn != nil {
			return nil
		}
	}
	l.skipInBand = tryInBand && ctx.Err() != nil
	s, err := l.login(ctx)
	if err != nil {
		return err
	}
	l.conn = s
	guid, err := s.UUID(ctx)
	if u := l.d.params; err == nil && !l.d.isNodeGUID(guid) {
		err = l.d.errorf(call.FaultIdentity, nil, "reports the machine UUID %q, but %s is %q; %s", guid, u.Node, u.UUID(), l.d.server.OtherHint)
	}
	if err != nil {
		l.closeSessionLocked()
	}
	return err
}

// isNodeGUID reports whether a BMC with the given GUID belongs to the node. It always does if the identity is
// trusted.
func (d *Device) isNodeGUID(guid string) bool {
	return d.opts.TrustIdentity || fencing.MatchUUID(guid, d.params.UUID())
}

// login opens a session that cannot send power commands. After a refused login, it returns the same error
// without contacting the BMC until the backoff has passed or the password has changed.
func (l *EventLog) login(ctx context.Context) (*session, error) {
	password, _ := l.d.readPassword() // Device.login reports any error
	sum := sha256.Sum256([]byte(password))
	if sum == l.refusedPasswordHash && time.Now().Before(l.nextLogin) {
		return nil, l.refusalErr
	}
	s, err := l.d.login(ctx, func(w *guardedConn) bool { w.Forbid(); return true })
	switch fault := call.FaultOf(err); {
	case err == nil:
		l.refusals, l.nextLogin = 0, time.Time{}
	case fault == call.FaultLogin || fault == call.FaultPrivilege:
		l.refusals++
		l.refusalErr, l.refusedPasswordHash, l.nextLogin = err, sum, time.Now().Add(call.LoginBackoff(l.refusals))
	}
	return s, err
}

func (s *session) sendCommand(ctx context.Context, c types.Command, data []byte) ([]byte, error) {
	r, err := s.c.RawCommand(ctx, c.NetFn, c.ID, data, c.Name)
	if err != nil {
		return nil, s.d.translateError(ctx, s.w, c.Name, err)
	}
	return r.Response, nil
}

// inBandTimeout is how long to wait for the kernel driver to return a response.
const inBandTimeout = 2 * time.Second

// inBandChannel sends commands to this machine's own BMC through /dev/ipmi0, which needs neither a network nor
// a login.
type inBandChannel struct {
	d   *Device
	mu  sync.Mutex // held during a library call, which no context can interrupt
	dev openipmi.DeviceBackend
}

// openInBand opens /dev/ipmi0. It returns nil if the device does not exist, does not answer or reports another
// machine's GUID. A BMC that does not support the GUID command is accepted, because it is necessarily this
// machine's.
func (d *Device) openInBand(ctx context.Context) commandChannel {
	c := &inBandChannel{d: d}
	if c.dev.Connect(ctx, 0) != nil {
		return nil
	}
	b, err := c.sendCommand(ctx, types.CommandGetSystemGUID, nil)
	var refused *types.ResponseError
	unknown := errors.As(err, &refused) && refused.CompletionCode() == types.CodeInvalidCommand
	if unknown || len(b) >= 16 && d.isNodeGUID(fencing.FormatUUID([16]byte(b))) {
		return c
	}
	go c.Close()
	return nil
}

func (c *inBandChannel) sendCommand(ctx context.Context, cmd types.Command, data []byte) ([]byte, error) {
	answer := make(chan []byte, 1)
	c.mu.Lock()
	go func() {
		defer c.mu.Unlock()
		b, _ := c.dev.Send(ctx, &openipmi.Request{NetFn: uint8(cmd.NetFn), Cmd: cmd.ID, Data: data}, inBandTimeout)
		answer <- b
	}()
	var b []byte
	select {
	case b = <-answer:
	case <-ctx.Done():
	}
	switch {
	case len(b) == 0:
		return nil, c.d.errorf(call.FaultTimeout, ctx.Err(), "does not answer through /dev/ipmi0; check it with: ipmitool sel info")
	case b[0] != 0:
		return nil, types.NewResponseError(types.CompletionCode(b[0]), cmd.Name)
	}
	return b[1:], nil
}

func (c *inBandChannel) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	_ = c.dev.Close(context.Background())
}
