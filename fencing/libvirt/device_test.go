package libvirt

import (
	"context"
	"encoding/binary"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/digitalocean/go-libvirt"
	"go.uber.org/goleak"

	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/fencing/call"
	"github.com/picket-ha/picket/fencing/device"
	"github.com/picket-ha/picket/integration/tempdir"
	"github.com/picket-ha/picket/integration/wait"
)

func TestMain(m *testing.M) {
	tempdir.UseShort()
	goleak.VerifyTestMain(m)
}

func openGate(context.Context) error { return nil }

// runningGuest returns the virtual machine of node1 in the running state.
func runningGuest() *fakeGuest {
	return &fakeGuest{name: "node1-vm", uuid: nodeUUID, state: uint32(libvirt.DomainRunning), reason: 1}
}

// newTestDevice returns the device for node1 on a fake libvirtd, set up as for a failover shortly after a check
// that saw the machine on.
func newTestDevice(f *fakeLibvirtd, domain string) *Device {
	return New(Options{URI: "qemu+unix:///system?socket=" + f.path, Domain: domain, Node: "node1"}, false,
		device.Params{Dial: f.dial, Node: "node1", UUID: func() string { return nodeUUID }, Takeover: true, SeenOn: true, Awake: true})
}

// runPower performs one operation, checks that the report is valid, and waits for the logout.
func runPower(t *testing.T, d *Device, op fencing.Op, within time.Duration) fencing.Report {
	t.Helper()
	r := d.Power(wait.Context(t, within), op, openGate)
	if err := r.Check(); err != nil {
		t.Errorf("%v: %+v", err, r)
	}
	if err := d.Close(wait.Context(t, 10*time.Second)); err != nil {
		t.Error(err)
	}
	return r
}

func TestOffAndOn(t *testing.T) {
	g := runningGuest()
	f := newUnixFake(t, g)
	d := newTestDevice(f, "")
	st, err := d.Verify(wait.Context(t, time.Minute))
	if err != nil || !st.On || st.Identity != fencing.IdentityMatched || st.GUID != nodeUUID {
		t.Fatalf("%+v, %v", st, err)
	}
	r := runPower(t, d, fencing.OpOff, time.Minute)
	if r.Outcome != fencing.OutcomeOff || r.Identity != fencing.IdentityMatched || r.Sent != 1 || r.AlreadyOff {
		t.Errorf("%+v", r)
	}
	r = runPower(t, d, fencing.OpOn, time.Minute)
	if r.Outcome != fencing.OutcomeOn || r.Sent != 1 {
		t.Errorf("%+v", r)
	}
	if n := f.callCount(procClose); n != 3 {
		t.Errorf("libvirtd received %d close calls, want 3", n)
	}
}

// TestMachineLookup checks that the machine is found by the node's UUID in any byte order, and by the
// configured name or UUID.
func TestMachineLookup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		orders := fencing.UUIDByteOrders(nodeUUID)
		for _, o := range orders {
			g := &fakeGuest{name: "x", uuid: fencing.FormatUUID(o), state: 1}
			f := newFake(t, &fakeGuest{name: "other", uuid: otherUUID}, g)
			if r := runPower(t, newTestDevice(f, ""), fencing.OpOff, 10*time.Second); r.Outcome != fencing.OutcomeOff {
				t.Errorf("%+v", r)
			}
		}
		for _, name := range []string{"node1-vm", nodeUUID, strings.ToUpper(nodeUUID)} {
			f := newFake(t, runningGuest())
			if r := runPower(t, newTestDevice(f, name), fencing.OpOff, 10*time.Second); r.Outcome != fencing.OutcomeOff {
				t.Errorf("%s: %+v", name, r)
			}
		}
	})
}

// TestOtherMachineIsNotTouched checks that a machine with another UUID receives no command, whatever the 'port'
// key specifies.
func TestOtherMachineIsNotTouched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t, &fakeGuest{name: "node1-vm", uuid: otherUUID, state: 1})
		for _, name := range []string{"node1-vm", otherUUID, "", "node9", nodeUUID} {
			r := runPower(t, newTestDevice(f, name), fencing.OpOff, 10*time.Second)
			if r.Outcome == fencing.OutcomeOff || r.Sent != 0 || f.callCount(procDestroy) != 0 {
				t.Errorf("%q: %+v", name, r)
			}
			t.Log(r.Detail)
		}
	})
}

// TestUndeclaredUUID checks that if a node has never declared its UUID, its machine can be found only by name,
// and the identity is then unproven.
func TestUndeclaredUUID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t, runningGuest())
		for _, name := range []string{"", "node1-vm"} {
			d := New(Options{URI: "qemu+unix:///system?socket=" + f.path, Domain: name, Node: "node1"}, false,
				device.Params{Dial: f.dial, Node: "node1"})
			st, err := d.Verify(wait.Context(t, 10*time.Second))
			if (err == nil) != (name != "") || st.Identity != fencing.IdentityUnproven {
				t.Errorf("%q: %+v, %v", name, st, err)
			}
			_ = d.Close(wait.Context(t, 10*time.Second))
		}
	})
}

// TestInconclusiveStates checks that no command is sent and fencing is not confirmed if the state does not
// prove that the machine's latest run ended on this host.
func TestInconclusiveStates(t *testing.T) {
	for _, c := range []struct {
		name          string
		state, reason int32
		fault         call.Fault
	}{
		{"migrated", int32(libvirt.DomainShutoff), int32(libvirt.DomainShutoffMigrated), call.FaultIdentity},
		{"never started", int32(libvirt.DomainShutoff), int32(libvirt.DomainShutoffUnknown), call.FaultIdentity},
		{"could not be started", int32(libvirt.DomainShutoff), int32(libvirt.DomainShutoffFailed), call.FaultIdentity},
		{"saved", int32(libvirt.DomainShutoff), int32(libvirt.DomainShutoffSaved), call.FaultIdentity},
		{"leaving", int32(libvirt.DomainPaused), int32(libvirt.DomainPausedMigration), call.FaultBusy},
		{"coming", int32(libvirt.DomainPaused), int32(libvirt.DomainPausedStartingUp), call.FaultBusy},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFake(t, &fakeGuest{name: "node1-vm", uuid: nodeUUID, state: uint32(c.state), reason: uint32(c.reason)})
				d := newTestDevice(f, "")
				_, err := d.Verify(wait.Context(t, 10*time.Second))
				if call.FaultOf(err) != c.fault || len(err.Error()) > fencing.MaxDetail {
					t.Errorf("%v (%s)", err, call.FaultOf(err))
				}
				t.Log(err)
				for _, op := range []fencing.Op{fencing.OpOff, fencing.OpOn} {
					if r := runPower(t, d, op, 10*time.Second); r.Outcome != fencing.OutcomeFailed || r.Sent != 0 {
						t.Errorf("%+v", r)
					}
				}
				if n := f.callCount(procDestroy) + f.callCount(procCreate); n != 0 {
					t.Errorf("libvirtd received %d power commands, want 0", n)
				}
			})
		})
	}
}

// TestOffLongAgo checks that a machine that is already shut off counts as down only if it was seen on recently
// or in the same boot. Otherwise, another host may have started it since.
func TestOffLongAgo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := runningGuest()
		g.state, g.reason = uint32(libvirt.DomainShutoff), uint32(libvirt.DomainShutoffShutdown)
		f := newFake(t, g)
		r := runPower(t, newTestDevice(f, ""), fencing.OpOff, 10*time.Second)
		if r.Outcome != fencing.OutcomeOff || !r.AlreadyOff || r.Sent != 1 {
			t.Errorf("Power on a shut-off machine that was recently seen on = %+v, want off, AlreadyOff and one command sent", r)
		}
		d := New(Options{URI: "qemu+unix:///system?socket=" + f.path, Node: "node1"}, false,
			device.Params{Dial: f.dial, Node: "node1", UUID: func() string { return nodeUUID }, Takeover: true, Awake: true})
		if r := runPower(t, d, fencing.OpOff, 30*time.Second); r.Outcome != fencing.OutcomeFailed || r.Sent != 0 {
			t.Errorf("%+v", r)
		} else {
			t.Log(r.Detail)
		}
		seen := device.Params{Dial: f.dial, Node: "node1", UUID: func() string { return nodeUUID }, Takeover: true, SeenBoot: true}
		if r := runPower(t, New(Options{URI: "qemu+unix:///system?socket=" + f.path, Node: "node1"}, false, seen), fencing.OpOff,
			30*time.Second); r.Outcome != fencing.OutcomeOff {
			t.Errorf("Power on a machine whose current boot was seen on this host = %+v, want off", r)
		}
		if r := runPower(t, d, fencing.OpOn, 30*time.Second); r.Outcome != fencing.OutcomeOn {
			t.Errorf("%+v", r)
		}
	})
}

// TestMigratedMachine checks that if a machine has a device on each of two hosts, only the device on the host
// where it runs powers it off.
func TestMigratedMachine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		oldGuest, newGuest := runningGuest(), runningGuest()
		oldGuest.state, oldGuest.reason = uint32(libvirt.DomainShutoff), uint32(libvirt.DomainShutoffMigrated)
		source, destination := newFake(t, oldGuest), newFake(t, newGuest)
		if r := runPower(t, newTestDevice(source, ""), fencing.OpOff, 10*time.Second); r.Outcome != fencing.OutcomeFailed || r.Sent != 0 {
			t.Errorf("%+v", r)
		}
		if r := runPower(t, newTestDevice(destination, ""), fencing.OpOff, 10*time.Second); r.Outcome != fencing.OutcomeOff {
			t.Errorf("%+v", r)
		}
	})
}

// TestMigrationBeforeCommand checks that no command is sent if the machine's memory reaches another host
// between the status query and the command.
func TestMigrationBeforeCommand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := runningGuest()
		f := newFake(t, g)
		r := newTestDevice(f, "").Power(wait.Context(t, 10*time.Second), fencing.OpOff, func(context.Context) error {
			f.mu.Lock()
			defer f.mu.Unlock()
			g.state, g.reason = uint32(libvirt.DomainPaused), uint32(libvirt.DomainPausedMigration)
			return nil
		})
		if r.Outcome != fencing.OutcomeFailed || r.Sent != 0 || f.callCount(procDestroy) != 0 {
			t.Errorf("%+v", r)
		}
	})
}

// TestTransient checks that the disappearance of a transient machine confirms fencing only for the session that
// destroyed it.
func TestTransient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := runningGuest()
		g.transient = true
		f := newFake(t, g)
		d := newTestDevice(f, "")
		if r := runPower(t, d, fencing.OpOff, 10*time.Second); r.Outcome != fencing.OutcomeOff || r.OffReadings < 2 {
			t.Errorf("%+v", r)
		}
		if r := runPower(t, d, fencing.OpOff, 10*time.Second); r.Outcome != fencing.OutcomeFailed || r.Sent != 0 {
			t.Errorf("%+v", r)
		}
		f = newFake(t, g)
		g.state = uint32(libvirt.DomainRunning)
		r := newTestDevice(f, "").Power(wait.Context(t, 2*time.Second), fencing.OpOff, func(context.Context) error {
			f.mu.Lock()
			defer f.mu.Unlock()
			f.guests = nil // another client destroyed or migrated it
			return nil
		})
		if r.Outcome == fencing.OutcomeOff {
			t.Errorf("%+v", r)
		}
		t.Log(r.Detail)
	})
}

// TestUnkillableMachine checks that a machine whose QEMU process cannot be killed is not reported as off.
func TestUnkillableMachine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := runningGuest()
		g.unkillable = true
		r := runPower(t, newTestDevice(newFake(t, g), ""), fencing.OpOff, 2*time.Second)
		if r.Outcome == fencing.OutcomeOff || r.Sent == 0 {
			t.Errorf("%+v", r)
		}
		t.Log(r.Detail)
	})
}

func TestSASLIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t, runningGuest())
		f.auth = []uint32{authSASL}
		d := newTestDevice(f, "")
		_, err := d.Verify(wait.Context(t, 10*time.Second))
		if call.FaultOf(err) != call.FaultLogin || !strings.Contains(err.Error(), "SASL") || !d.LoginRefused() {
			t.Error(err)
		}
		_ = d.Close(wait.Context(t, 10*time.Second))
	})
}

// TestBadServer checks that whatever the server sends or fails to send, the call ends in time, reports the
// right fault and leaks no goroutine.
func TestBadServer(t *testing.T) {
	hostile := func(size uint32, more ...byte) func(net.Conn, uint32, uint32) bool {
		return func(c net.Conn, proc, serial uint32) bool {
			p := replyPacket(proc, serial, 0, more)
			binary.BigEndian.PutUint32(p, size)
			_, _ = c.Write(p)
			return true
		}
	}
	on := func(which uint32, do func(net.Conn, uint32, uint32) bool) func(net.Conn, uint32, uint32) bool {
		return func(c net.Conn, proc, serial uint32) bool { return proc == which && do(c, proc, serial) }
	}
	for name, c := range map[string]struct {
		answer func(net.Conn, uint32, uint32) bool
		fault  call.Fault
	}{
		"silent":            {func(net.Conn, uint32, uint32) bool { return true }, call.FaultUnreachable},
		"silent after open": {on(procGetState, func(net.Conn, uint32, uint32) bool { return true }), call.FaultTimeout},
		"hangs up":          {func(c net.Conn, _, _ uint32) bool { c.Close(); return true }, call.FaultUnreachable},
		"short":             {hostile(3), call.FaultProtocol},
		"huge":              {hostile(0xfffffff0), call.FaultProtocol},
		"a web server": {func(c net.Conn, _, _ uint32) bool {
			_, _ = c.Write([]byte("HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\n\r\n"))
			return true
		}, call.FaultProtocol},
		"long list": {hostile(headerSize+8, 0x7f, 0xff, 0xff, 0xff, 0, 0, 0, 0), call.FaultProtocol},
		"long name": {on(procLookupByUUID, hostile(headerSize+8, 0x7f, 0xff, 0xff, 0xff, 0, 0, 0, 0)),
			call.FaultProtocol},
		"hangs up after open": {on(procOpen, func(c net.Conn, proc, serial uint32) bool {
			_, _ = c.Write(replyPacket(proc, serial, 0, nil))
			c.Close()
			return true
		}), call.FaultUnreachable},
		"answers twice": {on(procOpen, func(c net.Conn, proc, serial uint32) bool {
			p := replyPacket(proc, serial, 0, nil)
			_, _ = c.Write(append(append(p, p...), p...))
			return true
		}), ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFake(t, runningGuest())
				f.intercept = c.answer
				d := newTestDevice(f, "")
				within := 10 * time.Second
				if strings.HasPrefix(name, "silent") {
					within = 200 * time.Millisecond
				}
				_, err := d.Verify(wait.Context(t, within))
				if call.FaultOf(err) != c.fault {
					t.Errorf("%v (%s)", err, call.FaultOf(err))
				}
				t.Log(err)
				if err := d.Close(wait.Context(t, 10*time.Second)); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// TestCanceledCallSendsNothing checks that no command is sent if the caller gives up before the connection is
// established or the gate refuses.
func TestCanceledCallSendsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t, runningGuest())
		ctx, cancel := context.WithCancel(context.Background())
		cancel()
		if r := newTestDevice(f, "").Power(ctx, fencing.OpOff, openGate); r.Outcome != fencing.OutcomeExpired || r.Sent != 0 {
			t.Errorf("%+v", r)
		}
		r := newTestDevice(f, "").Power(wait.Context(t, 10*time.Second), fencing.OpOff,
			func(context.Context) error { return context.Canceled })
		if r.Outcome != fencing.OutcomeRefused || f.callCount(procDestroy) != 0 {
			t.Errorf("%+v", r)
		}
	})
}
