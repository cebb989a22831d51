//go:build integration

package ocf

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/internal/proctest"
)

// TestInconclusiveMonitor checks that a monitor that cannot run, cannot tell or times out does not count as a
// failure while the service's processes are alive.
func TestInconclusiveMonitor(t *testing.T) {
	t.Parallel()
	proctest.SkipUnlessInstalled(t, "setsid")
	s := newFixture(t)
	a := s.installAgent("monitor) [ -e $D/say ] && . $D/say; [ -e $D/pid ] && kill -0 $(cat $D/pid) 2>/dev/null && exit 0; exit 7 ;;", portParam)
	checkError(t, "start", a.Start(wait.Context(t, time.Minute), 1, false), "")
	checkError(t, "monitor", a.Monitor(wait.Context(t, time.Minute)), "")
	for command, want := range map[string]error{
		"exit 1":      nil,
		"exit 7":      nil,
		"exit 5":      resources.ErrUnsure,
		"kill -9 $$":  resources.ErrUnsure,
		"sleep 1000":  resources.ErrUnsure,
		"exit 127":    resources.ErrNotAsked,
		"if then":     resources.ErrNotAsked,
		". /nope/lib": resources.ErrNotAsked,
	} {
		if err := os.WriteFile(filepath.Join(s.dirs.Tmp, "say"), []byte(command+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
		limit := time.Minute
		if command == "sleep 1000" {
			limit = 3 * time.Second
		}
		err := a.Monitor(wait.Context(t, limit))
		if err == nil || errors.Is(err, resources.ErrUnsure) != (want != nil) ||
			errors.Is(err, resources.ErrNotAsked) != errors.Is(want, resources.ErrNotAsked) {
			t.Errorf("%s: %v, want %v", command, err, want)
		}
	}
	if err := os.Remove(filepath.Join(s.dirs.Tmp, "say")); err != nil {
		t.Fatal(err)
	}
	checkError(t, "stop", a.Stop(wait.Context(t, time.Minute)), "")
}

// TestMonitorRetriesAfterOneMiss checks that a negative monitor result is checked a second time while the
// service's processes are alive.
func TestMonitorRetriesAfterOneMiss(t *testing.T) {
	t.Parallel()
	proctest.SkipUnlessInstalled(t, "setsid")
	for _, code := range []string{"1", "7"} {
		s := newFixture(t)
		a := s.installAgent("monitor) [ -e $D/gone ] && exit 7; [ -e $D/miss ] && rm $D/miss && exit "+code+
			"; [ -e $D/pid ] && kill -0 $(cat $D/pid) 2>/dev/null && exit 0; exit 7 ;;", portParam)
		gone, miss := filepath.Join(s.dirs.Tmp, "gone"), filepath.Join(s.dirs.Tmp, "miss")
		checkError(t, "start", a.Start(wait.Context(t, time.Minute), 1, false), "")
		if err := os.WriteFile(miss, nil, 0o644); err != nil {
			t.Fatal(err)
		}
		checkError(t, "monitor that misses it once", a.Monitor(wait.Context(t, time.Minute)), "")
		if err := os.WriteFile(gone, nil, 0o644); err != nil {
			t.Fatal(err)
		}
		checkError(t, "monitor that goes on missing it", a.Monitor(wait.Context(t, time.Minute)), "(not running)")
		if err := os.Remove(gone); err != nil {
			t.Fatal(err)
		}
		checkError(t, "stop", a.Stop(wait.Context(t, time.Minute)), "")
	}
}
