package ipmi

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"sync"
	"time"

	"github.com/bougou/go-ipmi/pkg/types"

	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/fencing/call"
)

// Record is one entry of an event log (IPMI 2.0 section 32): two bytes of id, its type, and what the type says.
type Record [16]byte

// ID is the number by which the BMC knows the entry.
func (r Record) ID() uint16 { return binary.LittleEndian.Uint16(r[:]) }

// FirstEntryID stands for the id of the oldest entry, and End for the one after the newest.
const FirstEntryID, LastEntryID = 0x0000, 0xffff

// What an event log answers. These errors do not name the BMC.
var (
	ErrNoEntry = errors.New("no such entry")
	ErrFull    = errors.New("the event log is full")
	ErrClosed  = errors.New("the event log does not accept entries from other software")
)

// sessionIdleTimeout is how long a session waits for the next command. A BMC has few, and a fence needs one.
const sessionIdleTimeout = 2 * time.Second

// commandChannel carries commands to a BMC.
type commandChannel interface {
	// sendCommand returns the answer without its completion code, which is a [types.ResponseError] unless it is 0.
	sendCommand(ctx context.Context, c types.Command, data []byte) ([]byte, error)
	// Close may take a while.
	Close()
}

// EventLog reads the event log of a BMC and adds to it (IPMI 2.0 section 31). It sends no other command: it cannot delete,
// clear or switch. A login is made when one is needed, and kept for commands that follow each other.
type EventLog struct {
	d        *Device
	isOwnBMC bool

	mu                  sync.Mutex
	conn                commandChannel
	idleTimer           *time.Timer
	skipInBand          bool // the kernel has used up the time of a call
	refusals            int  // logins in a row
	refusalErr          error
	refusedPasswordHash [sha256.Size]byte // the one that was refused
	nextLogin           time.Time
}

// EventLog returns the BMC's event log, and opens nothing. own says that the BMC is this machine's: then it is asked
// through the kernel, where that has a driver for it.
func (d *Device) EventLog(isOwnBMC bool) *EventLog { return &EventLog{d: d, isOwnBMC: isOwnBMC} }

// String names the BMC.
func (l *EventLog) String() string { return l.d.Device.Describe() }

// FreeEntries is the number of entries that the log has room for.
func (l *EventLog) FreeEntries(ctx context.Context) (int, error) {
	b, err := l.runCommand(ctx, types.CommandGetSELInfo, nil, 5)
	if err != nil {
		return 0, err
	}
	return int(binary.LittleEndian.Uint16(b[3:])) / len(Record{}), nil
}

// Entry reads an entry, and the id of the one after it. Whole entries are read without a reservation.
func (l *EventLog) Entry(ctx context.Context, id uint16) (r Record, next uint16, err error) {
	// Some firmware names 0 as the next entry, at the end of the log or at random. Following it would start again at the
	// first entry, and taking it for the end could hide entries, so only the last entry may pass with it.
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

// maxZeroNextReads is how often an entry is read while the BMC names 0 as the next one.
const maxZeroNextReads = 3

func (l *EventLog) readEntry(ctx context.Context, id uint16) (r Record, next uint16, err error) {
	b, err := l.runCommand(ctx, types.CommandGetSELEntry, []byte{0, 0, byte(id), byte(id >> 8), 0, 0xff}, 2+len(r))
	var refused *types.ResponseError
	if id == FirstEntryID && errors.As(err, &refused) { // an empty log may answer with any code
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

// Add appends an entry, whose id the BMC chooses. It may be stored twice, later, or never.
func (l *EventLog) Add(ctx context.Context, r Record) error {
	_, err := l.runCommand(ctx, types.CommandAddSELEntry, r[:], 0)
	return err
}

// IsInBand reports whether the BMC is asked through the kernel.
func (l *EventLog) IsInBand(ctx context.Context) (bool, error) {
	l.mu.Lock()
	defer l.resetIdleAndUnlock()
	err := l.connect(ctx)
	_, local := l.conn.(*inBandChannel)
	return local, err
}

// Close logs out, in the background.
func (l *EventLog) Close() { go l.closeSession() }

func (l *EventLog) closeSession() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closeSessionLocked()
}

// closeSessionLocked ends the session. l.mu is held.
func (l *EventLog) closeSessionLocked() {
	if l.conn != nil {
		go func(c commandChannel) {
			defer func() { _ = recover() }() // of the library, with nobody to tell
			c.Close()
		}(l.conn)
	}
	l.conn = nil
}

// resetIdleAndUnlock unlocks l.mu, and gives the session its time.
func (l *EventLog) resetIdleAndUnlock() {
	if l.idleTimer == nil {
		l.idleTimer = time.AfterFunc(sessionIdleTimeout, l.closeSession)
	}
	l.idleTimer.Reset(sessionIdleTimeout)
	l.mu.Unlock()
}

// runCommand sends one command, whose answer has at least that many bytes.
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

// recoverPanic turns a panic of the library into an error. It is deferred.
func (l *EventLog) recoverPanic(err *error) {
	if recover() != nil {
		l.closeSessionLocked()
		*err = l.d.errorf(call.FaultProtocol, nil, "sent a response that crashed the client library; check its firmware")
	}
}

// completionCodeError explains the completion codes that have a meaning of their own here (IPMI 2.0 tables 5-2, 31-5 and 31-6).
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
	l.closeSessionLocked() // the kernel makes up a code where it has lost the BMC, which may answer over LAN
	return l.d.completionCodeError(c.Name, e)
}

// connect opens a channel to the right BMC, unless one is open. l.mu is held.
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

// isNodeGUID reports whether a BMC with that GUID is the node's.
func (d *Device) isNodeGUID(guid string) bool {
	return d.opts.TrustIdentity || fencing.MatchUUID(guid, d.params.UUID())
}

// login opens a session that lets no power command out. After a refusal it pauses, unless the password has changed.
func (l *EventLog) login(ctx context.Context) (*session, error) {
	password, _ := l.d.readPassword() // the login says what is wrong with it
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

// authCapabilitiesRequest is Get Channel Authentication Capabilities outside of a session, which is how every login begins (IPMI
// 2.0 sections 13.15 and 22.13).
const authCapabilitiesRequest = "\x06\x00\xff\x07" + "\x00\x00\x00\x00\x00\x00\x00\x00\x00\x09" + "\x20\x18\xc8\x81\x00\x38\x8e\x03\xb6"

// IsReachable reports whether anything comes back from the BMC over LAN before the context ends. It does not log in.
func (d *Device) IsReachable(ctx context.Context) bool {
	const every = 200 * time.Millisecond
	for {
		next := time.Now().Add(every)
		if c, err := d.params.Connect(ctx, "udp", d.addr); err == nil {
			stop := context.AfterFunc(ctx, func() { c.Close() })
			_ = c.SetDeadline(time.Now().Add(d.opts.Interval))
			if _, err = c.Write([]byte(authCapabilitiesRequest)); err == nil {
				_, err = c.Read(make([]byte, 64))
			}
			stop()
			c.Close()
			if err == nil {
				return true
			}
		}
		if !call.Pause(ctx, time.Until(next)) {
			return false
		}
	}
}
