//go:build integration

package ping

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/testns"
)

// serviceHarness runs a Service in a network namespace. The kernel answers its requests from other namespaces.
type serviceHarness struct {
	*testing.T
	s     *Service
	views chan View
	ns    *testns.NS
}

func newServiceHarness(t *testing.T, ns *testns.NS) *serviceHarness {
	l := &serviceHarness{T: t, views: make(chan View, 1024), ns: ns}
	s, err := New(Options{Logger: slog.New(slog.NewTextHandler(io.Discard, nil)), Clock: clock, OnChange: func(v View) { l.views <- v }, inNamespace: ns.Do})
	if err != nil {
		t.Fatal(err)
	}
	l.s = s
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	t.Cleanup(func() {
		stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return l
}

// waitForStates waits until the ping nodes have the wanted states, in the notation of formatStates.
func (l *serviceHarness) waitForStates(want string) {
	l.Helper()
	end := time.After(30 * time.Second) // a test timeout, not a guarantee of the product
	for {
		got := formatStates(l.s.View())
		if got == want {
			return
		}
		select {
		case <-l.views:
		case <-end:
			l.Fatalf("ping nodes are %q, want %q: %+v", got, want, l.s.View())
		}
	}
}

// setNetSysctl sets a parameter under /proc/sys/net in a namespace.
func setNetSysctl(t *testing.T, ns *testns.NS, name, value string) {
	t.Helper()
	err := ns.Do(func() error { return os.WriteFile("/proc/sys/net/"+name, []byte(value), 0o644) })
	if errors.Is(err, unix.EROFS) || errors.Is(err, unix.EACCES) {
		t.Skipf("needs a writable /proc/sys/net: %v", err)
	} else if err != nil {
		t.Fatal(err)
	}
}

// TestPing checks IPv4 and IPv6, with both ping sockets and raw sockets. It covers ping nodes that reply, ping
// nodes that do not exist, and a NIC that is removed and recreated.
func TestPing(t *testing.T) {
	t.Parallel()
	for kind, groups := range map[string]string{"ping-socket": "0 0", "raw": "1 0"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			a, b, other := testns.New(t), testns.New(t), testns.New(t)
			setNetSysctl(t, a, "ipv4/ping_group_range", groups)
			for _, ns := range []*testns.NS{a, b} {
				setNetSysctl(t, ns, "ipv6/conf/default/accept_dad", "0") // make addresses usable immediately
			}
			connect := func() {
				testns.Veth(t, a, "eth0", "192.0.2.11/24", b, "far0", "192.0.2.1/24")
				a.AddrAdd(t, "eth0", "fd00:2::11/64")
				b.AddrAdd(t, "far0", "fd00:2::1/64")
			}
			connect()
			testns.Veth(t, a, "eth1", "198.51.100.11/24", other, "far1", "198.51.100.1/24")
			l := newServiceHarness(t, a)
			c := Config{Interface: "eth0", Interval: 50 * time.Millisecond, Timeout: 400 * time.Millisecond, Targets: []Target{
				newTarget("v4", "192.0.2.1"), newTarget("v6", "fd00:2::1"), newTarget("none", "192.0.2.99"), newTarget("any", "192.0.2.98", "fd00:2::1"),
				newTarget("other-nic", "198.51.100.1")}}
			if err := l.s.SetConfig(c); err != nil {
				t.Fatal(err)
			}
			l.waitForStates("++-+-")
			if l.s.socks[0].raw != (kind == "raw") {
				t.Errorf("socket is raw = %v, want the opposite", l.s.socks[0].raw)
			}
			b.Down(t, "far0") // eth0 loses carrier
			l.waitForStates("-----")
			b.Up(t, "far0")
			b.AddrAdd(t, "far0", "fd00:2::1/64") // the kernel removed the IPv6 address when the NIC went down
			l.waitForStates("++-+-")
			a.Del(t, "eth0")
			l.waitForStates("-----")
			connect() // same name but a new index, so the sockets must be reopened
			l.waitForStates("++-+-")
			c.Targets = c.Targets[:1]
			if err := l.s.SetConfig(c); err != nil {
				t.Fatal(err)
			}
			l.waitForStates("+")
			if err := l.s.SetConfig(Config{}); err != nil {
				t.Fatal(err)
			}
			l.waitForStates("")
		})
	}
}
