package ipmi

import (
	"context"
	"net"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/fencing/device"
	"github.com/picket-ha/picket/integration/bmcsim"
)

// newBenchDevice returns a device and its machine. The simulated BMC and the machine add no delay.
func newBenchDevice(b *testing.B) (*Device, *fakeMachine) {
	b.Helper()
	m := &fakeMachine{}
	sim, err := bmcsim.New(bmcsim.Options{Addr: "127.0.0.1:0", User: testUser, Password: testPass, GUID: testGUID, Chassis: m})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = sim.Close() })
	file := b.TempDir() + "/pass"
	if err := os.WriteFile(file, []byte(testPass), 0o600); err != nil {
		b.Fatal(err)
	}
	a := sim.Addr().(*net.UDPAddr)
	return New(state.IPMIOpts{Host: a.IP.String(), Port: uint16(a.Port), User: testUser, PasswordFile: file},
		device.Params{Node: "node2", UUID: func() string { return testGUID }}), m
}

// BenchmarkVerify measures one of the periodic checks that every node makes of every other node's BMC. The CPU
// time includes both the client and the simulated BMC.
func BenchmarkVerify(b *testing.B) {
	d, m := newBenchDevice(b)
	m.on.Store(true)
	var before, after unix.Rusage
	_ = unix.Getrusage(unix.RUSAGE_SELF, &before)
	for b.Loop() {
		if st, err := d.Verify(context.Background()); err != nil || !st.On {
			b.Fatalf("%+v, %v", st, err)
		}
	}
	_ = unix.Getrusage(unix.RUSAGE_SELF, &after)
	used := after.Utime.Nano() + after.Stime.Nano() - before.Utime.Nano() - before.Stime.Nano()
	b.ReportMetric(float64(used)/1e6/float64(b.N), "cpu-ms/op")
}

// BenchmarkOff measures a complete power-off with a BMC and a machine that add no delay: the login, the
// identity and status queries, the command, and two "off" readings. It deliberately includes ConfirmGap (25
// ms).
func BenchmarkOff(b *testing.B) {
	d, m := newBenchDevice(b)
	var login, power time.Duration
	for b.Loop() {
		m.on.Store(true)
		rep := d.Power(context.Background(), fencing.OpOff, openGate)
		if rep.Outcome != fencing.OutcomeOff {
			b.Fatalf("%+v", rep)
		}
		login += rep.Login
		power += rep.Power
	}
	b.ReportMetric(float64(login.Microseconds())/float64(b.N)/1000, "login-ms")
	b.ReportMetric(float64(power.Microseconds())/float64(b.N)/1000, "power-ms")
	_ = d.Close(context.Background())
}
