//go:build integration

package bmcsim

import (
	"context"
	"errors"
	"net"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/picket-ha/picket/integration/wait"
)

const (
	testUser = "admin"
	testPass = "s3cret-of-the-bmc"
	testGUID = "8f3a5c1e-0d2b-4e6f-9a7c-1b2d3e4f5a6b"
)

// fakeChassis is an in-memory Chassis.
type fakeChassis struct {
	on   atomic.Bool
	hold chan struct{} // if not nil, PowerOff blocks until it is closed
	fail atomic.Bool
}

func (m *fakeChassis) IsOn() bool { return m.on.Load() }

func (m *fakeChassis) PowerOff() error {
	if m.fail.Load() {
		return errors.New("relay stuck")
	}
	if m.hold != nil {
		<-m.hold
	}
	m.on.Store(false)
	return nil
}

func (m *fakeChassis) PowerOn() error { m.on.Store(true); return nil }

func startBMC(t *testing.T, opt Options) (*BMC, *fakeChassis) {
	t.Helper()
	m, _ := opt.Chassis.(*fakeChassis)
	if m == nil {
		m = &fakeChassis{}
		m.on.Store(true)
		opt.Chassis = m
	}
	if opt.Addr == "" && opt.Conn == nil {
		opt.Addr = "127.0.0.1:0"
	}
	opt.User, opt.Password = testUser, testPass
	if opt.GUID == "" {
		opt.GUID = testGUID
	}
	b, err := New(opt)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { b.Close() })
	return b, m
}

// runIpmitool runs ipmitool against b and returns its output. It skips the test if ipmitool is not installed.
func runIpmitool(t *testing.T, b *BMC, args ...string) (string, error) {
	t.Helper()
	bin, err := exec.LookPath("ipmitool")
	if err != nil {
		t.Skip("needs ipmitool: it is the independent client (apt install ipmitool)")
	}
	host, port, err := net.SplitHostPort(b.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	all := append([]string{"-I", "lanplus", "-H", host, "-p", port, "-U", testUser, "-P", testPass, "-N", "1", "-R", "2"}, args...)
	out, err := exec.CommandContext(ctx, bin, all...).CombinedOutput()
	return string(out), err
}

func TestIpmitool(t *testing.T) {
	for _, extra := range [][]string{{"-C", "3"}, {"-C", "17"}, {"-C", "17", "-L", "OPERATOR"}, {"-C", "3", "-L", "ADMINISTRATOR"}} {
		t.Run(strings.Join(extra, " "), func(t *testing.T) {
			b, m := startBMC(t, Options{})
			out, err := runIpmitool(t, b, append(extra, "chassis", "power", "status")...)
			if err != nil || !strings.Contains(out, "Chassis Power is on") {
				t.Fatalf("status: %q, %v", out, err)
			}
			if out, err = runIpmitool(t, b, append(extra, "chassis", "power", "off")...); err != nil {
				t.Fatalf("off: %q, %v", out, err)
			}
			wait.Until(t, 5*time.Second, "machine off", func() bool { return !m.IsOn() })
			if out, err = runIpmitool(t, b, append(extra, "chassis", "power", "status")...); err != nil || !strings.Contains(out, "is off") {
				t.Fatalf("status: %q, %v", out, err)
			}
			if out, err = runIpmitool(t, b, append(extra, "chassis", "power", "on")...); err != nil {
				t.Fatalf("on: %q, %v", out, err)
			}
			wait.Until(t, 5*time.Second, "machine on", m.IsOn)
			if got := powerOps(b); got != "down up" {
				t.Errorf("recorded commands = %q, want \"down up\"", got)
			}
			if b.SessionCount() != 0 {
				t.Errorf("%d sessions left open", b.SessionCount())
			}
		})
	}
}

func powerOps(b *BMC) string {
	var names []string
	for _, e := range b.PowerCommands() {
		names = append(names, e.Op)
	}
	return strings.Join(names, " ")
}

func TestIpmitoolGUID(t *testing.T) {
	b, _ := startBMC(t, Options{Order: OrderRFC4122})
	out, err := runIpmitool(t, b, "-C", "17", "mc", "guid", "rfc4122")
	if err != nil || !strings.Contains(strings.ToLower(out), testGUID) {
		t.Fatalf("guid: %q, %v", out, err)
	}
	b.SetFaults(Faults{NoGUID: true})
	if out, err = runIpmitool(t, b, "-C", "17", "mc", "guid"); err == nil && strings.Contains(strings.ToLower(out), testGUID) {
		t.Fatalf("ipmitool read the GUID despite NoGUID: %q, %v", out, err)
	}
}

func TestIpmitoolCycle(t *testing.T) {
	b, m := startBMC(t, Options{})
	if out, err := runIpmitool(t, b, "-C", "17", "chassis", "power", "cycle"); err != nil {
		t.Fatalf("cycle: %q, %v", out, err)
	}
	switched := func() (n int) {
		for _, e := range b.Events() {
			if e.Kind == EventChassis {
				n++
			}
		}
		return n
	}
	wait.Until(t, 5*time.Second, "two switches", func() bool { return switched() == 2 })
	if !m.IsOn() {
		t.Error("machine is off after a cycle")
	}
}

// TestStatusIsOnUntilPowerOffReturns checks that the BMC does not report "off" while PowerOff is in progress.
func TestStatusIsOnUntilPowerOffReturns(t *testing.T) {
	m := &fakeChassis{hold: make(chan struct{})}
	m.on.Store(true)
	b, _ := startBMC(t, Options{Chassis: m})
	if out, err := runIpmitool(t, b, "-C", "17", "chassis", "power", "off"); err != nil {
		t.Fatalf("off: %q, %v", out, err)
	}
	if out, err := runIpmitool(t, b, "-C", "17", "chassis", "power", "status"); err != nil || !strings.Contains(out, "is on") {
		t.Fatalf("status during PowerOff = %q, %v; want on", out, err)
	}
	close(m.hold)
	wait.Until(t, 5*time.Second, "machine off", func() bool { return !m.IsOn() })
	out, err := runIpmitool(t, b, "-C", "17", "chassis", "power", "status")
	if err != nil || !strings.Contains(out, "is off") {
		t.Fatalf("status after PowerOff = %q, %v; want off", out, err)
	}
}

func TestIgnoredPowerCommands(t *testing.T) {
	for _, c := range []struct {
		name   string
		f      Faults
		status string
	}{{"LieOK", Faults{LieOK: true}, "is on"}, {"LieOff", Faults{LieOff: true}, "is off"}} {
		t.Run(c.name, func(t *testing.T) {
			b, m := startBMC(t, Options{})
			b.SetFaults(c.f)
			if out, err := runIpmitool(t, b, "-C", "17", "chassis", "power", "off"); err != nil {
				t.Fatalf("off: %q, %v", out, err)
			}
			out, err := runIpmitool(t, b, "-C", "17", "chassis", "power", "status")
			if err != nil || !strings.Contains(out, c.status) {
				t.Fatalf("status: %q, %v", out, err)
			}
			if !m.IsOn() {
				t.Error("the machine was powered off although the BMC should ignore the command")
			}
			if cmds := b.PowerCommands(); len(cmds) != 1 || !cmds[0].Lied || cmds[0].From == "" {
				t.Errorf("record: %+v", cmds)
			}
		})
	}
}

func TestRejectLoginAndHeal(t *testing.T) {
	b, _ := startBMC(t, Options{})
	b.SetFaults(Faults{RejectLogin: true})
	if out, err := runIpmitool(t, b, "-C", "17", "chassis", "power", "status"); err == nil {
		t.Fatalf("the login succeeded despite RejectLogin: %q", out)
	}
	b.SetFaults(Faults{})
	if out, err := runIpmitool(t, b, "-C", "17", "chassis", "power", "status"); err != nil {
		t.Fatalf("the login failed after the fault was cleared: %q, %v", out, err)
	}
}

func TestDeadBMC(t *testing.T) {
	b, m := startBMC(t, Options{})
	b.SetFaults(Faults{Dead: true})
	if out, err := runIpmitool(t, b, "-C", "17", "chassis", "power", "off"); err == nil {
		t.Fatalf("a dead BMC answered: %q", out)
	}
	if !m.IsOn() || len(b.Events()) != 0 {
		t.Errorf("machine on = %v, events = %+v; want true and no events", m.IsOn(), b.Events())
	}
}

func TestChassisFailureIsRecorded(t *testing.T) {
	b, m := startBMC(t, Options{})
	m.fail.Store(true)
	if out, err := runIpmitool(t, b, "-C", "17", "chassis", "power", "off"); err != nil {
		t.Fatalf("off: %q, %v", out, err)
	}
	wait.Until(t, 5*time.Second, "failure recorded", func() bool {
		for _, e := range b.Events() {
			if e.Kind == EventChassis && e.Err != "" {
				return true
			}
		}
		return false
	})
	out, err := runIpmitool(t, b, "-C", "17", "chassis", "power", "status")
	if err != nil || !strings.Contains(out, "is on") {
		t.Fatalf("status: %q, %v", out, err)
	}
}

func TestRecordSeesEventsInOrder(t *testing.T) {
	var mu sync.Mutex
	var seen []EventKind
	b, _ := startBMC(t, Options{Record: func(e Event) {
		mu.Lock()
		defer mu.Unlock()
		seen = append(seen, e.Kind)
	}})
	if out, err := runIpmitool(t, b, "-C", "17", "chassis", "power", "off"); err != nil {
		t.Fatalf("off: %q, %v", out, err)
	}
	wait.Until(t, 5*time.Second, "all events", func() bool { mu.Lock(); defer mu.Unlock(); return len(seen) == 4 })
	mu.Lock()
	defer mu.Unlock()
	if seen[0] != EventSession || seen[1] != EventPower {
		t.Errorf("order %v", seen)
	}
}

// TestMalformedPackets checks that the BMC keeps working after it receives malformed packets.
func TestMalformedPackets(t *testing.T) {
	b, _ := startBMC(t, Options{})
	c, err := net.Dial("udp", b.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for _, p := range []string{"", "x", "\x06\x00\xff\x07", "\x06\x00\xff\x07\x06\x10", "\x06\x00\xff\x07\x06\x12\x00\x00\x00\x00\x00\x00\x00\x00\x04\x00abcd", strings.Repeat("\xff", 1400)} {
		if _, err := c.Write([]byte(p)); err != nil {
			t.Fatal(err)
		}
	}
	if out, err := runIpmitool(t, b, "-C", "17", "chassis", "power", "status"); err != nil {
		t.Fatalf("the status query failed after malformed packets: %q, %v", out, err)
	}
}

func TestCallerSocketAndClose(t *testing.T) {
	defer goleak.VerifyNone(t)
	pc, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	b, _ := startBMC(t, Options{Conn: pc})
	if b.Addr().String() != pc.LocalAddr().String() {
		t.Errorf("addr %v", b.Addr())
	}
	if err := b.Close(); err != nil {
		t.Errorf("close: %v", err)
	}
	if err := b.Close(); err != nil {
		t.Errorf("second close: %v", err)
	}
}

func TestIpmitoolReadsTheLog(t *testing.T) {
	l := &Log{Capacity: 3}
	b, _ := startBMC(t, Options{Log: l})
	expectOutput := func(want, args string) {
		t.Helper()
		if out, _ := runIpmitool(t, b, strings.Fields("-C 17 "+args)...); !strings.Contains(out, want) {
			t.Errorf("%s: %q, want %q", args, out, want)
		}
	}
	const add = "raw 0x0a 0x44 0 0 0xea 1 2 3 4 5 6 7 8 9 10 11 12 13"
	l.AddFillerEvents(2)
	expectOutput("Insufficient privilege", "-L USER "+add)
	expectOutput("03 00", add)
	expectOutput("Out of space", add)
	expectOutput("Temperature #0x30", "sel list")
	expectOutput("3 | OEM record ea | 0102030405060708090a0b0c0d", "sel list")
	expectOutput("Overflow         : true", "sel info")
	expectOutput("Clearing SEL", "sel clear")
	expectOutput("SEL has no entries", "sel list")
}

func TestBadOptions(t *testing.T) {
	m := &fakeChassis{}
	for name, opt := range map[string]Options{
		"no chassis":    {Addr: "127.0.0.1:0", User: "u", Password: "p"},
		"no user":       {Addr: "127.0.0.1:0", Password: "p", Chassis: m},
		"long password": {Addr: "127.0.0.1:0", User: "u", Password: strings.Repeat("x", 21), Chassis: m},
		"bad guid":      {Addr: "127.0.0.1:0", User: "u", Password: "p", Chassis: m, GUID: "nope"},
		"bad address":   {Addr: "192.0.2.1:1", User: "u", Password: "p", Chassis: m},
	} {
		if b, err := New(opt); err == nil {
			b.Close()
			t.Errorf("%s: accepted", name)
		}
	}
}
