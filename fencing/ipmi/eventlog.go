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

// First stands for the id of the oldest entry, and End for the one after the newest.
const First, End = 0x0000, 0xffff

// What an event log answers. These errors do not name the BMC.
var (
	ErrNoEntry = errors.New("no such entry")
	ErrFull    = errors.New("the event log is full")
	ErrClosed  = errors.New("the event log does not accept entries from other software")
)

// linger is how long a session waits for the next command. A BMC has few, and a fence needs one.
const linger = 2 * time.Second

// channel carries commands to a BMC.
type channel interface {
	// ask returns the answer without its completion code, which is a [types.ResponseError] unless it is 0.
	ask(ctx context.Context, c types.Command, data []byte) ([]byte, error)
	// Close may take a while.
	Close()
}

// EventLog reads the event log of a BMC and adds to it (IPMI 2.0 section 31). It sends no other command: it cannot delete,
// clear or switch. A login is made when one is needed, and kept for commands that follow each other.
type EventLog struct {
	d   *Device
	own bool

	mu       sync.Mutex
	open     channel
	idle     *time.Timer
	lanFirst bool // the kernel has used up the time of a call
	refusals int  // logins in a row
	refusal  error
	password [sha256.Size]byte // the one that was refused
	again    time.Time
}

// EventLog returns the BMC's event log, and opens nothing. own says that the BMC is this machine's: then it is asked
// through the kernel, where that has a driver for it.
func (d *Device) EventLog(own bool) *EventLog { return &EventLog{d: d, own: own} }

// String names the BMC.
func (l *EventLog) String() string { return l.d.Device.Describe() }

// Free is the number of entries that the log has room for.
func (l *EventLog) Free(ctx context.Context) (int, error) {
	b, err := l.ask(ctx, types.CommandGetSELInfo, nil, 5)
	if err != nil {
		return 0, err
	}
	return int(binary.LittleEndian.Uint16(b[3:])) / len(Record{}), nil
}

// Entry reads an entry, and the id of the one after it. Whole entries are read without a reservation.
func (l *EventLog) Entry(ctx context.Context, id uint16) (r Record, next uint16, err error) {
	// Some firmware names 0 as the next entry, at the end of the log or at random. Following it would start again at the
	// first entry, and taking it for the end could hide entries, so only the last entry may pass with it.
	for range zeroRetries {
		if r, next, err = l.readEntry(ctx, id); err != nil || next != First {
			return r, next, err
		}
		if last, _, err := l.readEntry(ctx, End); err != nil || last == r {
			return r, End, err
		}
	}
	return r, 0, l.d.fail(call.FaultProtocol, nil, "reports no entry after %#x in its event log, although more follow; check its firmware",
		r.ID())
}

// zeroRetries is how often an entry is read while the BMC names 0 as the next one.
const zeroRetries = 3

func (l *EventLog) readEntry(ctx context.Context, id uint16) (r Record, next uint16, err error) {
	b, err := l.ask(ctx, types.CommandGetSELEntry, []byte{0, 0, byte(id), byte(id >> 8), 0, 0xff}, 2+len(r))
	var refused *types.ResponseError
	if id == First && errors.As(err, &refused) { // an empty log may answer with any code
		if info, _ := l.ask(ctx, types.CommandGetSELInfo, nil, 5); len(info) >= 5 && info[1]|info[2] == 0 {
			err = ErrNoEntry
		}
	}
	if err != nil {
		return r, 0, err
	}
	if r = Record(b[2:]); id != First && id != End && r.ID() != id {
		return r, 0, l.d.fail(call.FaultProtocol, nil, "returned event log entry %#x instead of %#x; check its firmware", r.ID(), id)
	}
	return r, binary.LittleEndian.Uint16(b), nil
}

// Add appends an entry, whose id the BMC chooses. It may be stored twice, later, or never.
func (l *EventLog) Add(ctx context.Context, r Record) error {
	_, err := l.ask(ctx, types.CommandAddSELEntry, r[:], 0)
	return err
}

// Local reports whether the BMC is asked through the kernel.
func (l *EventLog) Local(ctx context.Context) (bool, error) {
	l.mu.Lock()
	defer l.release()
	err := l.connect(ctx)
	_, local := l.open.(*inBand)
	return local, err
}

// Close logs out, in the background.
func (l *EventLog) Close() { go l.expire() }

func (l *EventLog) expire() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.drop()
}

// drop ends the session. l.mu is held.
func (l *EventLog) drop() {
	if l.open != nil {
		go func(c channel) {
			defer func() { _ = recover() }() // of the library, with nobody to tell
			c.Close()
		}(l.open)
	}
	l.open = nil
}

// release unlocks l.mu, and gives the session its time.
func (l *EventLog) release() {
	if l.idle == nil {
		l.idle = time.AfterFunc(linger, l.expire)
	}
	l.idle.Reset(linger)
	l.mu.Unlock()
}

// ask sends one command, whose answer has at least that many bytes.
func (l *EventLog) ask(ctx context.Context, c types.Command, data []byte, least int) (b []byte, err error) {
	l.mu.Lock()
	defer l.release()
	defer l.survive(&err)
	if err := l.connect(ctx); err != nil {
		return nil, err
	}
	b, err = l.open.ask(ctx, c, data)
	var refused *types.ResponseError
	switch {
	case errors.As(err, &refused):
		return nil, l.explain(c, refused)
	case err != nil:
		l.drop()
	case len(b) < least:
		err = l.d.fail(call.FaultProtocol, nil, "sent a truncated response to %s; check its firmware", c.Name)
	}
	return b, err
}

// survive turns a panic of the library into an error. It is deferred.
func (l *EventLog) survive(err *error) {
	if recover() != nil {
		l.drop()
		*err = l.d.fail(call.FaultProtocol, nil, "sent a response that crashed the client library; check its firmware")
	}
}

// explain explains the completion codes that have a meaning of their own here (IPMI 2.0 tables 5-2, 31-5 and 31-6).
func (l *EventLog) explain(c types.Command, e *types.ResponseError) error {
	const typeNotSupported, erasing, notPresent = 0x80, 0x81, 0xcb
	add := c == types.CommandAddSELEntry
	switch cc := e.CompletionCode(); {
	case cc == notPresent:
		return ErrNoEntry
	case cc == erasing:
		return l.d.fail(call.FaultBusy, e, "is clearing its event log; wait until it has finished")
	case add && cc == types.CodeOutOfSpace:
		return ErrFull
	case add && (cc == typeNotSupported || cc == types.CodeInvalidCommand):
		return ErrClosed
	}
	l.drop() // the kernel makes up a code where it has lost the BMC, which may answer over LAN
	return l.d.explainCode(c.Name, e)
}

// connect opens a channel to the right BMC, unless one is open. l.mu is held.
func (l *EventLog) connect(ctx context.Context) (err error) {
	defer l.survive(&err)
	if l.open != nil {
		return nil
	}
	kernel := l.own && !l.lanFirst
	if kernel {
		if l.open = l.d.openInBand(ctx); l.open != nil {
			return nil
		}
	}
	l.lanFirst = kernel && ctx.Err() != nil
	s, err := l.login(ctx)
	if err != nil {
		return err
	}
	l.open = s
	guid, err := s.UUID(ctx)
	if u := l.d.use; err == nil && !l.d.belongs(guid) {
		err = l.d.fail(call.FaultIdentity, nil, "reports the machine UUID %q, but %s is %q; %s", guid, u.Node, u.UUID(), l.d.server.OtherHint)
	}
	if err != nil {
		l.drop()
	}
	return err
}

// belongs reports whether a BMC with that GUID is the node's.
func (d *Device) belongs(guid string) bool {
	return d.opts.TrustIdentity || fencing.MatchUUID(guid, d.use.UUID())
}

// login opens a session that lets no power command out. After a refusal it pauses, unless the password has changed.
func (l *EventLog) login(ctx context.Context) (*session, error) {
	password, _ := l.d.readPassword() // the login says what is wrong with it
	sum := sha256.Sum256([]byte(password))
	if sum == l.password && time.Now().Before(l.again) {
		return nil, l.refusal
	}
	s, err := l.d.login(ctx, func(w *wire) bool { w.Forbid(); return true })
	switch k := call.FaultOf(err); {
	case err == nil:
		l.refusals, l.again = 0, time.Time{}
	case k == call.FaultLogin || k == call.FaultPrivilege:
		l.refusals++
		l.refusal, l.password, l.again = err, sum, time.Now().Add(call.LoginBackoff(l.refusals))
	}
	return s, err
}

func (s *session) ask(ctx context.Context, c types.Command, data []byte) ([]byte, error) {
	r, err := s.c.RawCommand(ctx, c.NetFn, c.ID, data, c.Name)
	if err != nil {
		return nil, s.d.explain(ctx, s.w, c.Name, err)
	}
	return r.Response, nil
}

// whoIsThere is Get Channel Authentication Capabilities outside of a session, which is how every login begins (IPMI
// 2.0 sections 13.15 and 22.13).
const whoIsThere = "\x06\x00\xff\x07" + "\x00\x00\x00\x00\x00\x00\x00\x00\x00\x09" + "\x20\x18\xc8\x81\x00\x38\x8e\x03\xb6"

// Answers reports whether anything comes back from the BMC over LAN before the context ends. It does not log in.
func (d *Device) Answers(ctx context.Context) bool {
	const every = 200 * time.Millisecond
	for {
		next := time.Now().Add(every)
		if c, err := d.use.Connect(ctx, "udp", d.addr); err == nil {
			stop := context.AfterFunc(ctx, func() { c.Close() })
			_ = c.SetDeadline(time.Now().Add(d.opts.Interval))
			if _, err = c.Write([]byte(whoIsThere)); err == nil {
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
