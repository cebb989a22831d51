// Package bmcsim simulates a BMC for labs and tests. It serves RMCP+ (IPMI 2.0 section 13) on a real UDP
// socket, switches a Chassis that the caller supplies, and supports faults that can be changed while it runs.
// It records every power command, so that tests need not rely on what the fencing code reports.
//
// The protocol is implemented by go-ipmi's server. This package adds only the hardware behind the server, the
// socket in front of it and the faults.
package bmcsim

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/bougou/go-ipmi/pkg/bmc"
	"github.com/bougou/go-ipmi/pkg/handlers"
	"github.com/bougou/go-ipmi/pkg/server"
	"github.com/bougou/go-ipmi/pkg/types"

	"github.com/picket-ha/picket/fencing"
)

const (
	// MaxEvents is the number of events that a BMC keeps. Older ones are discarded, but Options.Record receives
	// them all.
	MaxEvents = 4096
	// maxQueued limits the power steps that have been accepted but not yet executed. Beyond it, the BMC replies
	// that it is busy.
	maxQueued = 16
	// lanUser is the slot of the only user. Slot 1 is the anonymous user (IPMI 2.0 section 22.27).
	lanUser = 2
)

// Chassis is the machine that a BMC controls. PowerOff and PowerOn are never called concurrently, but IsOn may be
// called at any time.
type Chassis interface {
	// IsOn reports whether the machine is running. It must not block.
	IsOn() bool
	// PowerOff stops the machine and returns when nothing on it is running. The BMC keeps reporting "on" until
	// then. PowerOff succeeds if the machine is already off.
	PowerOff() error
	// PowerOn starts the machine. It succeeds if the machine is already on.
	PowerOn() error
}

// GUIDOrder is the byte order in which a BMC sends its GUID. Real BMCs use all three.
type GUIDOrder int

// Byte orders of a GUID.
const (
	OrderSMBIOS  GUIDOrder = iota // first three fields little-endian (DSP0134 section 7.2.1); used by most vendors
	OrderRFC4122                  // the order of the text form
	OrderIPMI                     // completely reversed (IPMI 2.0 section 20.8)
)

// Options configures a BMC.
type Options struct {
	// Addr is the "ip:port" to listen on. Port 0 selects a free port, which BMC.Addr returns. Addr is ignored
	// if Conn is set.
	Addr string
	// Conn is a socket that the caller has bound, for example in another network namespace. BMC.Close closes
	// it.
	Conn net.PacketConn
	// User (at most 16 bytes) and Password (at most 20 bytes) are the credentials of the only account.
	User, Password string
	// GUID is the machine's UUID in text form. If it is empty, the BMC behaves as with Faults.NoGUID.
	GUID  string
	Order GUIDOrder
	// Sessions is the number of session slots. The default is 4, the minimum in IPMI 2.0 section 6.12.15. When
	// all slots are in use, the BMC drops the least recently used session, as most BMCs do.
	Sessions int
	// OperatorOnly limits the account to the Operator privilege.
	OperatorOnly bool
	// Lockout is the number of consecutive failed logins after which a client's IP address is blocked for
	// BlockFor. Zero disables the lockout.
	Lockout  int
	BlockFor time.Duration
	// Suites lists the RMCP+ cipher suites to offer. The valid suites are 3 and 17, and the default is both.
	Suites  []int
	Chassis Chassis
	// Log is the BMC's system event log. If it is nil, the BMC starts with an empty one.
	Log *Log
	// Logger receives diagnostic messages. It may be nil.
	Logger *slog.Logger
	// Record, if not nil, is called with every event, in order and never concurrently. It must not call the
	// BMC. It must not block for long, because the BMC replies only after it returns.
	Record func(Event)
}

// EventKind is the type of an Event.
type EventKind string

// Kinds of events.
const (
	EventSession EventKind = "session" // a session was opened
	EventClose   EventKind = "close"   // a client closed its session
	EventPower   EventKind = "power"   // a chassis control command arrived, possibly as a retransmission
	EventChassis EventKind = "chassis" // the machine was switched, or Event.Err explains the failure
)

// Event is an entry in the simulator's record of what the BMC received and did. It is unrelated to the system
// event log (see Log).
type Event struct {
	Time time.Time
	Kind EventKind
	// Op is "down", "up", "cycle", "reset", "soft", or "control-N" for any other control code. For EventChassis
	// it is "down" or "up".
	Op string
	// From is the client's address. It is empty for EventChassis.
	From string
	// Lied is true if the BMC acknowledged the command without executing it.
	Lied bool
	Err  string
}

// Faults describes how a BMC misbehaves. The faults can be changed while the BMC runs. The zero value is a
// healthy BMC.
type Faults struct {
	// Dead makes the BMC ignore all packets.
	Dead bool
	// Slow is the delay before each response.
	Slow time.Duration
	// LieOK makes the BMC acknowledge power commands without executing them. The power status remains accurate.
	LieOK bool
	// LieOff is like LieOK, but after a power-off command the BMC also reports "off" while the machine keeps
	// running.
	LieOff bool
	// StaleOff makes the BMC report "off" until it next switches the machine, like a restarted BMC that has not
	// read the power state yet. Commands are still executed.
	StaleOff bool
	// RefuseOff makes the BMC reject a power-off command with completion code D5h while it reports "off", as
	// Dell's BMCs do.
	RefuseOff bool
	// RefuseControl, if not 0, is the completion code with which the BMC rejects every power command.
	RefuseControl uint8
	// WrongGUID makes the BMC report a GUID that is not the machine's, such as another machine's or its own.
	// NoGUID makes it reject the command as unknown. FailGUID makes it reply with error FFh, as OpenBMC does if
	// no GUID has been set.
	WrongGUID, NoGUID, FailGUID bool
	// RejectLogin makes the BMC reject the correct password.
	RejectLogin bool
	// DropResponses is the number of responses that the BMC drops before it works normally again.
	DropResponses int
	// ForgetEntries makes the BMC acknowledge a new event log entry without storing it, as OpenBMC does.
	// DoubleEntries makes it store the entry twice. StampEntries makes it write a timestamp into the entry
	// regardless of the record type.
	ForgetEntries, DoubleEntries, StampEntries bool
	// LateEntries is the delay between acknowledging an event log entry and storing it.
	LateEntries time.Duration
	// RefuseEntries, if not 0, is the completion code with which the BMC rejects every new event log entry.
	RefuseEntries uint8
}

// BMC is a running simulated BMC.
type BMC struct {
	opt        Options
	log        *slog.Logger
	guid       [16]byte
	hasGUID    bool
	conn       *faultConn
	bmc        *bmc.BMC
	srv        *server.Server
	cancel     context.CancelFunc
	powerSteps chan string
	done       sync.WaitGroup

	mu              sync.Mutex
	faults          Faults
	events          []Event
	pending         int                  // power steps that have been accepted but not yet executed
	poweringOff     bool                 // PowerOff is pending or in progress
	reportsFalseOff bool                 // a power-off command was acknowledged under LieOff
	sessions        map[uint32]time.Time // time of each session's last use, for eviction
	consoles        map[string]*console  // by IP address
	logins          int

	recMu sync.Mutex // serializes calls of Options.Record
}

// New starts a BMC, which is ready for packets when New returns. It fails if the options are invalid or the
// address cannot be bound.
func New(opt Options) (*BMC, error) {
	if opt.Chassis == nil {
		return nil, errors.New("bmcsim: no chassis given")
	}
	if opt.User == "" || len(opt.User) > 16 || opt.Password == "" || len(opt.Password) > 20 {
		return nil, errors.New("bmcsim: user must be 1 to 16 bytes and password 1 to 20")
	}
	for _, n := range opt.Suites {
		if n != 3 && n != 17 {
			return nil, fmt.Errorf("bmcsim: cipher suite %d is not offered: use 3 or 17", n)
		}
	}
	if opt.Sessions <= 0 {
		opt.Sessions = bmc.MaxSessions
	}
	if opt.Log == nil {
		opt.Log = &Log{}
	}
	if opt.Logger == nil {
		opt.Logger = slog.New(slog.DiscardHandler)
	}
	b := &BMC{
		opt:        opt,
		log:        opt.Logger,
		powerSteps: make(chan string, 2*maxQueued),
		sessions:   map[uint32]time.Time{},
		consoles:   map[string]*console{},
	}
	if opt.GUID != "" {
		g, err := encodeGUID(opt.GUID, opt.Order)
		if err != nil {
			return nil, fmt.Errorf("bmcsim: %w", err)
		}
		b.guid, b.hasGUID = g, true
	}
	pc := opt.Conn
	if pc == nil {
		var err error
		if pc, err = net.ListenPacket("udp", opt.Addr); err != nil {
			return nil, fmt.Errorf("bmcsim: listen on %s: %w", opt.Addr, err)
		}
	}
	b.conn = newFaultConn(pc, b)
	if err := b.serve(); err != nil {
		pc.Close()
		return nil, err
	}
	return b, nil
}

// serve configures go-ipmi's server and starts two goroutines: one serves packets and the other executes power
// commands.
func (b *BMC) serve() error {
	info := bmc.DeviceInfo{DeviceID: 0x20, DeviceRevision: 1, FirmwareMajor: 1, IPMIVersion: 0x20, AdditionalDeviceSupport: 0x84}
	b.bmc = bmc.New(info, b.guid, hardware{b}, bmc.WithV15Disabled())
	store := bmc.NewSessionStoreWithOptions(b.bmc.Clock(), bmc.WithMaxSessions(b.opt.Sessions))
	store.SetOnRemove(b.bmc.SOL.DeactivateBySession)
	b.bmc.Sessions = store
	u, err := b.bmc.Users.Add(lanUser, b.opt.User)
	if err != nil {
		return fmt.Errorf("bmcsim: add user: %w", err)
	}
	u.SetPassword([]byte(b.opt.Password))
	u.Enabled = true
	level := bmc.PrivilegeLevelAdministrator
	if b.opt.OperatorOnly {
		level = bmc.PrivilegeLevelOperator
	}
	u.ChannelAccess[1] = bmc.UserChannelAccess{MaxPrivilege: level, Enabled: true}
	suites := []types.CipherSuiteID{types.CipherSuiteID3, types.CipherSuiteID17}
	if len(b.opt.Suites) > 0 {
		suites = nil
		for _, n := range b.opt.Suites {
			suites = append(suites, types.CipherSuiteID(n))
		}
	}
	b.bmc.SetCipherSuites(suites)

	reg := handlers.NewRegistry()
	reg.Use(b.trackSessions) // must precede Register, which binds the middleware
	handlers.RegisterAllHandlers(reg)
	b.registerOverrides(reg)
	b.registerEventLog(reg)
	b.srv = server.NewServer(b.bmc, b.conn, server.WithHandlerRegistry(reg))

	ctx, cancel := context.WithCancel(context.Background())
	b.cancel = cancel
	b.done.Add(2)
	go func() {
		defer b.done.Done()
		if err := b.srv.Serve(ctx); err != nil && ctx.Err() == nil {
			b.log.Error("bmcsim stopped serving", "err", err)
		}
	}()
	go func() {
		defer b.done.Done()
		b.runPowerSteps(ctx)
	}()
	return nil
}

// Addr returns the address that the BMC listens on.
func (b *BMC) Addr() net.Addr { return b.conn.LocalAddr() }

// Close stops the BMC and discards any queued power commands. It waits for a Chassis call that is in progress,
// so a Chassis must not call it. Further calls do nothing.
func (b *BMC) Close() error {
	b.cancel()
	err := b.srv.Close()
	b.done.Wait()
	return err
}

// Faults returns the active faults. DropResponses holds the number of responses that remain to be dropped.
func (b *BMC) Faults() Faults {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.faults
}

// SetFaults replaces the active faults. The zero Faults makes the BMC healthy again.
func (b *BMC) SetFaults(f Faults) {
	b.mu.Lock()
	old := b.faults
	b.faults = f
	if !f.LieOff {
		b.reportsFalseOff = false
	}
	b.mu.Unlock()
	if old.RejectLogin == f.RejectLogin {
		return
	}
	pass := []byte(b.opt.Password)
	if f.RejectLogin {
		pass = []byte(rand.Text())[:20]
	}
	err := b.bmc.Users.Update(lanUser, func(u *bmc.User) error { u.SetPassword(pass); return nil })
	if err != nil {
		b.log.Error("bmcsim cannot change the password", "err", err)
	}
}

// Events returns up to MaxEvents of the most recent events, oldest first.
func (b *BMC) Events() []Event {
	b.mu.Lock()
	defer b.mu.Unlock()
	return append([]Event(nil), b.events...)
}

// PowerCommands returns the chassis control commands among Events, oldest first. Tests compare this independent
// record with what the fencing code reports.
func (b *BMC) PowerCommands() []Event {
	var out []Event
	for _, e := range b.Events() {
		if e.Kind == EventPower {
			out = append(out, e)
		}
	}
	return out
}

// SessionCount returns the number of session slots in use.
func (b *BMC) SessionCount() int { return b.bmc.Sessions.Count() }

// record timestamps and stores an event and passes it to Options.Record.
func (b *BMC) record(e Event) {
	b.recMu.Lock()
	defer b.recMu.Unlock()
	e.Time = time.Now()
	b.mu.Lock()
	if len(b.events) >= MaxEvents {
		b.events = append(b.events[:0], b.events[1:]...)
	}
	b.events = append(b.events, e)
	b.mu.Unlock()
	b.log.Debug("bmcsim", "kind", e.Kind, "op", e.Op, "from", e.From, "lied", e.Lied, "err", e.Err)
	if b.opt.Record != nil {
		b.opt.Record(e)
	}
}

// encodeGUID converts the text form of a UUID to the bytes that a BMC with the given byte order sends.
func encodeGUID(text string, order GUIDOrder) ([16]byte, error) {
	c, err := fencing.CanonicalUUID(text)
	if err != nil {
		return [16]byte{}, err
	}
	g, err := parseCanonicalUUID(c)
	if err != nil {
		return g, err
	}
	switch order {
	case OrderSMBIOS:
		g[0], g[1], g[2], g[3] = g[3], g[2], g[1], g[0]
		g[4], g[5] = g[5], g[4]
		g[6], g[7] = g[7], g[6]
	case OrderIPMI:
		for i, j := 0, 15; i < j; i, j = i+1, j-1 {
			g[i], g[j] = g[j], g[i]
		}
	case OrderRFC4122:
	default:
		return g, fmt.Errorf("guid order %d is not known", order)
	}
	return g, nil
}
