package daemon

import (
	"net"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"
)

// TestLiveness checks that each report sets the service manager's timeout, never above the unit's, and that no
// reports are sent after stop.
func TestLiveness(t *testing.T) {
	path := filepath.Join(t.TempDir(), "notify")
	ln, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	expectMessage := func(want string) {
		t.Helper()
		buf := make([]byte, 4096)
		if n, err := ln.Read(buf); string(buf[:n]) != want || err != nil {
			t.Errorf("%q, %v, want %q", buf[:n], err, want)
		}
	}
	t.Setenv("NOTIFY_SOCKET", path)
	for _, env := range [][2]string{{"", ""}, {"0", ""}, {"x", ""}, {"30000000", strconv.Itoa(os.Getpid() + 1)}} {
		t.Setenv("WATCHDOG_USEC", env[0])
		t.Setenv("WATCHDOG_PID", env[1])
		if a := newLiveness(); a != nil || a.keepaliveCallback() != nil {
			t.Errorf("%q: liveness reporting is enabled", env)
		}
		newLiveness().disableSystemdWatchdog()
	}
	t.Setenv("WATCHDOG_PID", strconv.Itoa(os.Getpid()))
	a := newLiveness()
	report := a.keepaliveCallback()
	report(2800 * time.Millisecond)
	expectMessage("WATCHDOG=1\nWATCHDOG_USEC=2800000")
	report(time.Hour)
	expectMessage("WATCHDOG=1\nWATCHDOG_USEC=30000000")
	a.disableSystemdWatchdog()
	expectMessage("WATCHDOG_USEC=0")
	report(time.Hour)
	// Datagrams arrive in order, so a report that was sent after stop would be read before this marker.
	if err := sendNotification(true, -1, "STATUS=marker"); err != nil {
		t.Fatal(err)
	}
	expectMessage("STATUS=marker")

	// The service manager now reads nothing, so its socket fills up. Reporting must not block.
	a = newLiveness()
	report = a.keepaliveCallback()
	for range 10_000 {
		report(time.Second)
	}
}
