package server

import (
	"bytes"
	"context"
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/internal/report/events"
)

// TestProfile checks that root can fetch heap and CPU profiles, and that invalid requests and other users are
// rejected.
func TestProfile(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	path := startServer(t, &fakeBackend{EventLog: events.NewEventLog(8)}, Options{PeerOf: peerWithUID(0)})
	c := control.NewClient(path)
	for _, kind := range []string{"heap", "cpu"} {
		if b, err := c.Profile(ctx, kind, 1); err != nil || !bytes.HasPrefix(b, []byte{0x1f, 0x8b}) { // the gzip magic number
			t.Errorf("%s: %d bytes, %v", kind, len(b), err)
		}
	}
	for _, bad := range []struct {
		kind    string
		seconds int
	}{{"", 0}, {"goroutine", 0}, {"cpu", 0}, {"cpu", control.MaxProfile + 1}} {
		if _, err := c.Profile(ctx, bad.kind, bad.seconds); control.ExitCode(err) != control.ExitUsage {
			t.Errorf("%v: %v", bad, err)
		}
	}
	reader := control.NewClient(startServer(t, &fakeBackend{EventLog: events.NewEventLog(8)}, Options{PeerOf: peerWithUID(1000)}))
	if _, err := reader.Profile(ctx, "heap", 0); control.ExitCode(err) != control.ExitRefused || !strings.Contains(err.Error(), "only root") {
		t.Errorf("Profile as a non-root user: got error %v, want ExitRefused with \"only root\"", err)
	}
}
