package daemon

import (
	"context"
	"log/slog"
	"net"
	"path/filepath"
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/resources"
)

// TestStopExtendsTimeout checks that a stop asks the service manager for more time and reports its status while
// the node responds.
func TestStopExtendsTimeout(t *testing.T) {
	path := filepath.Join(t.TempDir(), "notify")
	ln, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	t.Setenv("NOTIFY_SOCKET", path)
	d := &daemon{log: slog.New(slog.DiscardHandler)}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		d.superviseGracefulStop(ctx, func() { t.Error("the stop was abandoned although the node responds") },
			func(context.Context) (core.View, error) { return core.View{}, nil })
	}()
	buf := make([]byte, 4096)
	n, err := ln.Read(buf)
	if got := string(buf[:n]); err != nil || !strings.HasPrefix(got, "EXTEND_TIMEOUT_USEC=30000000\nSTATUS=") {
		t.Errorf("%q, %v", got, err)
	}
	cancel()
	<-ended
}

// TestStopStatus checks the description of each phase of a graceful stop.
func TestStopStatus(t *testing.T) {
	for _, c := range []struct {
		v    core.View
		want string
	}{
		{core.View{Local: []core.LocalGroup{{Name: "db", Phase: resources.PhaseStopping}, {Name: "web", Phase: resources.PhaseStopped}}, LeaveWaits: "ftp"}, "stopping db"},
		{core.View{Local: []core.LocalGroup{{Name: "web", Phase: resources.PhaseStopped}}, LeaveWaits: "db, ftp"}, "waiting for the other nodes to stop db, ftp, because the cluster loses quorum without this node"},
		{core.View{}, "leaving the cluster"},
	} {
		if got := stopStatus(c.v); got != c.want {
			t.Errorf("%q, want %q", got, c.want)
		}
	}
}
