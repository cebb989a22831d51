package ping

import (
	"io"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"
	"golang.org/x/sys/unix"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func clock() time.Duration {
	var ts unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &ts)
	return time.Duration(ts.Nano())
}

// formatStates returns one character per target: "+" if it is reached, "-" if it is missing, and "?" if it is
// unknown.
func formatStates(v View) string {
	out := ""
	for _, x := range v.Targets {
		switch {
		case !x.Known:
			out += "?"
		case x.Reached:
			out += "+"
		default:
			out += "-"
		}
	}
	return out
}

func newTarget(name string, addrs ...string) Target {
	t := Target{Name: name}
	for _, a := range addrs {
		t.Addrs = append(t.Addrs, netip.MustParseAddr(a))
	}
	return t
}

// TestForbidden checks that a process that may not open ICMP sockets reports that error, and leaves the targets
// unknown rather than missing.
func TestForbidden(t *testing.T) {
	s, err := New(Options{Logger: slog.New(slog.NewTextHandler(io.Discard, nil)), Clock: clock, OnChange: func(View) {}})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.SetConfig(Config{Interval: ms, Timeout: 20 * ms, Targets: []Target{newTarget("gw", "192.0.2.1")}}); err != nil {
		t.Fatal(err)
	}
	s.socks[0] = &socket{err: errForbidden, retryAt: clock() + time.Hour}
	for range 10 {
		s.sendDueRequests()
		time.Sleep(5 * ms)
	}
	if v := s.View(); formatStates(v) != "?" || !strings.Contains(v.Err, "CAP_NET_RAW") {
		t.Errorf("%+v", v)
	}
}

func TestInvalidConfigs(t *testing.T) {
	many := slices.Repeat([]Target{newTarget("gw", "192.0.2.1")}, MaxTargets+1)
	for _, c := range []Config{{Targets: many, Interval: ms, Timeout: ms}, {Targets: []Target{{Name: "gw"}}, Interval: ms, Timeout: ms},
		{Targets: many[:1]}, {Targets: many[:1], Interval: 2 * ms, Timeout: ms}} {
		if c.validate() == nil {
			t.Errorf("accepted: %+v", c)
		}
	}
}

// FuzzAnswer checks that parseReply accepts only replies to the socket's own requests.
func FuzzAnswer(f *testing.F) {
	for _, v6 := range []bool{false, true} {
		k := &socket{v6: v6, raw: true, id: 7, nonce: 99}
		b, err := k.marshalRequest(65537, 0)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b, v6, true)
		b = slices.Clone(b)
		b[0] = map[bool]byte{false: 0, true: 129}[v6] // change the type to echo reply
		f.Add(b, v6, true)
		f.Add(b[:20], v6, false)
	}
	f.Fuzz(func(t *testing.T, b []byte, v6, raw bool) {
		k := &socket{v6: v6, raw: raw, id: 7, nonce: 99}
		seq, ok := k.parseReply(b)
		if !ok {
			return
		}
		want, err := k.marshalRequest(seq, 0)
		if err != nil {
			t.Fatal(err)
		}
		if len(b) < len(want) || !slices.Equal(b[8:8+bodyLen], want[8:]) || b[0] == want[0] {
			t.Fatalf("an invalid packet was accepted as an echo reply: %x", b)
		}
	})
}
