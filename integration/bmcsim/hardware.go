package bmcsim

import (
	"context"
	"encoding/hex"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/bougou/go-ipmi/pkg/command/chassis"
	"github.com/bougou/go-ipmi/pkg/hal"
	"github.com/bougou/go-ipmi/pkg/handlers"
	"github.com/bougou/go-ipmi/pkg/types"
)

// hardware implements go-ipmi's hardware abstraction layer. It provides only a chassis.
type hardware struct{ b *BMC }

func (h hardware) Chassis() hal.ChassisHAL { return h }
func (hardware) Sensors() hal.SensorHAL    { return nil }
func (hardware) Storage() hal.StorageHAL   { return nil }
func (hardware) Network() hal.NetworkHAL   { return nil }
func (hardware) GPIO() hal.GPIOHAL         { return nil }
func (hardware) I2C() hal.I2CHAL           { return nil }
func (hardware) Console() hal.ConsoleHAL   { return nil }
func (hardware) Close() error              { return nil }

// PowerState returns the power state for Get Chassis Status.
func (h hardware) PowerState(context.Context) (bool, error) {
	h.b.mu.Lock()
	defer h.b.mu.Unlock()
	return h.b.reportsOn(), nil
}

// reportsOn returns the power state that the BMC reports, which a fault may make differ from the real one. The
// caller must hold b.mu.
func (b *BMC) reportsOn() bool {
	switch {
	case b.reportsFalseOff, b.faults.StaleOff:
		return false
	case b.poweringOff: // never report "off" before PowerOff has returned, even if Chassis.IsOn does
		return true
	}
	return b.opt.Chassis.IsOn()
}

// SetPower and the other power methods are never called, because handleControl, which knows the client's
// address, handles Chassis Control. They return an error so that they cannot switch the machine without a
// record.

func (hardware) SetPower(context.Context, bool) error         { return hal.ErrNotSupported }
func (hardware) PowerCycle(context.Context) error             { return hal.ErrNotSupported }
func (hardware) ColdReset(context.Context) error              { return hal.ErrNotSupported }
func (hardware) WarmReset(context.Context) error              { return hal.ErrNotSupported }
func (hardware) Identify(context.Context, uint8) error        { return nil }
func (hardware) IntrusionState(context.Context) (bool, error) { return false, hal.ErrNotSupported }
func (hardware) SetBootFlags(context.Context, *types.BootOptionParam_BootFlags) error {
	return hal.ErrNotSupported
}
func (hardware) GetBootFlags(context.Context) (*types.BootOptionParam_BootFlags, error) {
	return nil, hal.ErrNotSupported
}
func (hardware) SetBootInfoAcknowledge(context.Context, *types.BootOptionParam_BootInfoAcknowledge) error {
	return nil
}
func (hardware) GetBootInfoAcknowledge(context.Context) (*types.BootOptionParam_BootInfoAcknowledge, error) {
	return nil, hal.ErrNotSupported
}

// registerOverrides adds the GUID commands, which go-ipmi's server lacks, and replaces Chassis Control, which
// the BMC must record.
func (b *BMC) registerOverrides(reg *handlers.Registry) {
	reg.RegisterFunc(types.CommandGetSystemGUID, b.handleGUID)
	reg.RegisterFunc(types.CommandGetDeviceGUID, b.handleGUID)
	reg.RegisterFunc(types.CommandChassisControl, b.handleControl)
}

// handleGUID handles Get System GUID (IPMI 2.0 section 22.14) and Get Device GUID.
func (b *BMC) handleGUID(context.Context, *handlers.HandlerContext, []byte) ([]byte, types.CompletionCode, error) {
	f := b.Faults()
	if f.NoGUID || !b.hasGUID {
		return nil, types.CodeInvalidCommand, nil
	}
	if f.FailGUID {
		return nil, types.CodeUnspecifiedError, nil
	}
	g := b.guid
	if f.WrongGUID {
		for i := range g {
			g[i] ^= byte(0x5a + i)
		}
	}
	return g[:], types.CodeOK, nil
}

// handleControl handles Chassis Control (IPMI 2.0 section 28.3). Like a real BMC, it replies as soon as it has
// accepted the command and switches the machine afterward.
func (b *BMC) handleControl(_ context.Context, hctx *handlers.HandlerContext, req []byte) ([]byte, types.CompletionCode, error) {
	var typed chassis.ChassisControlRequest
	if err := typed.Unpack(req); err != nil {
		return nil, types.CodeRequestDataTruncated, nil
	}
	name, steps := "", []string(nil)
	switch typed.ChassisControl {
	case chassis.ChassisControlPowerDown:
		name, steps = "down", []string{"down"}
	case chassis.ChassisControlPowerUp:
		name, steps = "up", []string{"up"}
	case chassis.ChassisControlPowerCycle:
		name, steps = "cycle", []string{"down", "up"}
	case chassis.ChassisControlHardReset:
		name, steps = "reset", []string{"down", "up"}
	case chassis.ChassisControlSoftShutdown:
		name = "soft"
	default:
		name = fmt.Sprintf("control-%d", typed.ChassisControl)
	}
	code, lied := b.acceptCommand(name, steps)
	b.record(Event{Kind: EventPower, Op: name, From: remoteAddr(hctx), Lied: lied})
	if code == types.CodeOK && !lied {
		for _, s := range steps {
			b.powerSteps <- s // never blocks, because acceptCommand reserved the capacity
		}
	}
	return nil, code, nil
}

// acceptCommand returns the completion code for a power command and reports whether the BMC only pretends to
// execute it. If the command will be executed, acceptCommand reserves queue capacity for its steps.
func (b *BMC) acceptCommand(name string, steps []string) (types.CompletionCode, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case len(steps) == 0: // soft shutdown or NMI: there is no operating system to notify
		return types.CodeParameterOutOfRange, false
	case b.faults.RefuseControl != 0:
		return types.CompletionCode(b.faults.RefuseControl), false
	case b.faults.RefuseOff && name == "down" && !b.reportsOn():
		return types.CodeNotSupported, false
	case b.faults.LieOff:
		b.reportsFalseOff = name == "down"
		return types.CodeOK, true
	case b.faults.LieOK:
		return types.CodeOK, true
	case b.pending+len(steps) > maxQueued:
		return types.CodeNodeBusy, false
	}
	b.pending += len(steps)
	if steps[0] == "down" && b.pending == len(steps) {
		// From now on the BMC must not report "off" until PowerOff has returned. runPowerSteps sets the flag
		// for a command that is queued behind others.
		b.poweringOff = b.opt.Chassis.IsOn()
	}
	return types.CodeOK, false
}

// runPowerSteps executes the queued power steps one at a time until ctx is done.
func (b *BMC) runPowerSteps(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case op := <-b.powerSteps:
			if ctx.Err() != nil {
				return
			}
			var err error
			if op == "down" {
				b.mu.Lock()
				b.poweringOff = b.opt.Chassis.IsOn()
				b.mu.Unlock()
				err = b.opt.Chassis.PowerOff()
			} else {
				err = b.opt.Chassis.PowerOn()
			}
			b.mu.Lock()
			b.pending--
			b.poweringOff, b.faults.StaleOff = false, false
			b.mu.Unlock()
			e := Event{Kind: EventChassis, Op: op}
			if err != nil {
				e.Err = err.Error()
				b.log.Error("bmcsim: the machine did not switch", "op", op, "err", err)
			}
			b.record(e)
		}
	}
}

// trackSessions is middleware for all commands. It records the opening and closing of sessions and the time of
// their last use.
func (b *BMC) trackSessions(next handlers.Handler) handlers.Handler {
	return handlers.HandlerFunc(func(ctx context.Context, hctx *handlers.HandlerContext, req []byte) ([]byte, types.CompletionCode, error) {
		data, code, err := next.Handle(ctx, hctx, req)
		if hctx == nil || hctx.Session == nil {
			return data, code, err
		}
		id := hctx.Session.BMCID
		closing := hctx.Command.NetFn == types.NetFnAppRequest && hctx.Command.ID == types.CommandCloseSession.ID
		b.mu.Lock()
		_, known := b.sessions[id]
		if closing {
			delete(b.sessions, id)
		} else {
			b.sessions[id] = time.Now()
		}
		b.mu.Unlock()
		switch {
		case closing:
			b.record(Event{Kind: EventClose, From: remoteAddr(hctx)})
		case !known:
			b.record(Event{Kind: EventSession, From: remoteAddr(hctx)})
		}
		return data, code, err
	})
}

// evictOldestSessionIfFull closes the least recently used session if established sessions occupy all slots. go-ipmi's
// server evicts only incomplete logins, so after four clients had crashed it would reject all logins for a
// minute.
func (b *BMC) evictOldestSessionIfFull() {
	b.mu.Lock()
	var oldest uint32
	var oldestUse time.Time
	for id, used := range b.sessions {
		if _, err := b.bmc.Sessions.Get(id); err != nil { // the session has expired
			delete(b.sessions, id)
			continue
		}
		if oldest == 0 || used.Before(oldestUse) {
			oldest, oldestUse = id, used
		}
	}
	full := len(b.sessions) >= b.bmc.Sessions.Cap()
	if full {
		delete(b.sessions, oldest)
	}
	b.mu.Unlock()
	if full {
		_ = b.bmc.Sessions.Close(oldest) // an error means that the session is already closed
	}
}

func remoteAddr(hctx *handlers.HandlerContext) string {
	if hctx == nil || hctx.Session == nil {
		return ""
	}
	var a net.Addr = hctx.Session.GetAddr()
	if a == nil {
		return ""
	}
	return a.String()
}

func parseCanonicalUUID(c string) (g [16]byte, err error) {
	raw, err := hex.DecodeString(strings.ReplaceAll(c, "-", ""))
	if err != nil || len(raw) != len(g) {
		return g, fmt.Errorf("guid %q is not 16 bytes of hex", c)
	}
	copy(g[:], raw)
	return g, nil
}
