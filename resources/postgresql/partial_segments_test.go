package postgresql

import (
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/resources"
)

func TestIsPartialCopy(t *testing.T) {
	const original = "abcd\x00\x00"
	for file, want := range map[string]bool{
		"\x00\x00\x00\x00\x00\x00": true,
		"ab\x00\x00\x00\x00":       true,
		"a\x00cd\x00\x00":          true,
		"ab":                       true,
		original:                   false,
		"abcde\x00":                false,
		"a\x00cX\x00\x00":          false,
		"ab\x00\x00\x00\x00more":   false,
	} {
		for _, prefix := range []string{"", strings.Repeat("w", 64<<10-2)} {
			if got, err := isPartialCopy(strings.NewReader(prefix+file), strings.NewReader(prefix+original)); got != want || err != nil {
				t.Errorf("%q after %d equal bytes: got %v, %v, want %v", file, len(prefix), got, err, want)
			}
		}
	}
}

func TestIsPartialCopyReportsReadErrors(t *testing.T) {
	for failing := range 2 {
		r := []io.Reader{strings.NewReader("a\x00"), strings.NewReader("ab")}
		r[failing] = io.MultiReader(r[failing], iotest.ErrReader(unix.EIO))
		if _, err := isPartialCopy(r[0], r[1]); !errors.Is(err, unix.EIO) {
			t.Errorf("reader %d fails: got %v, want EIO", failing, err)
		}
	}
}

const (
	segmentBeforeSwitch = "pg_wal/000000010000000000000001"
	segmentAfterSwitch  = "pg_wal/000000020000000000000001"
	historyOfSwitch     = "pg_wal/00000002.history"

	completeSegment = "abcdWXYZ"
	segmentWithGap  = "ab\x00\x00\x00\x00\x00\x00"
)

// newSwitchingStandby returns a standby with segments of 8 bytes, whose timeline 2 begins in the middle of the received one.
func newSwitchingStandby(t *testing.T, received string) *Database {
	d := newDatabase(diskState{}, nil)
	d.dataDir = writeTree(t, historyOfSwitch+":1\t0/C\tx\n", segmentBeforeSwitch+":abcdefgh", segmentAfterSwitch+":"+received)
	d.control.timeline, d.rec.Epoch, d.node.Log = 1, 1, slog.New(slog.DiscardHandler)
	return d
}

func TestSetPartialSegmentsAside(t *testing.T) {
	for received, want := range map[string]bool{completeSegment: false, segmentWithGap: true, "ab": true, "": true} {
		d := newSwitchingStandby(t, received)
		err := d.setPartialSegmentsAside()
		if moved := !exists(filepath.Join(d.dataDir, segmentAfterSwitch)); moved != want || err != nil {
			t.Errorf("%q: got %v, %v, want %v", received, moved, err, want)
		}
	}
}

// TestUnreadableWALPreventsStart checks that a file that cannot be examined is neither trusted nor moved, for as long as it matters.
func TestUnreadableWALPreventsStart(t *testing.T) {
	for damage, replace := range map[string]func(moved, path string) error{
		"link":      os.Symlink,
		"directory": func(_, path string) error { return os.Mkdir(path, 0o755) },
	} {
		for _, name := range []string{segmentBeforeSwitch, segmentAfterSwitch, historyOfSwitch} {
			t.Run(damage+"/"+name, func(t *testing.T) {
				d := newSwitchingStandby(t, segmentWithGap)
				path, moved := filepath.Join(d.dataDir, name), filepath.Join(d.dataDir, "moved")
				if err := errors.Join(os.Rename(path, moved), replace(moved, path)); err != nil {
					t.Fatal(err)
				}
				if !d.mayHavePartialSegments() {
					t.Error("the standby could be promoted without a restart")
				}
				if err := d.setPartialSegmentsAside(); err == nil || !strings.Contains(err.Error(), path) {
					t.Errorf("got %v, want an error that names the file", err)
				}
				if !exists(filepath.Join(d.dataDir, segmentAfterSwitch)) {
					t.Error("the segment was moved")
				}
				d.control.timeline = 2
				if err := d.setPartialSegmentsAside(); err != nil {
					t.Errorf("after a checkpoint on the new timeline: %v", err)
				}
			})
		}
	}
}

// eventRecorder is a cluster that only records the code of the latest event.
type eventRecorder struct {
	resources.Cluster
	latest reason.Code
}

func (*eventRecorder) View() resources.View   { return resources.View{} }
func (e *eventRecorder) Tell(r reason.Reason) { e.latest = r.Code }

func TestNeedsRestartWithPartialSegment(t *testing.T) {
	newPrimary := resources.View{Self: "b", Owner: "a", Epoch: 2}
	for name, c := range map[string]struct {
		received        string
		view            resources.View
		streaming, want bool
	}{
		"new primary":      {segmentWithGap, newPrimary, false, true},
		"complete segment": {completeSegment, newPrimary, false, false},
		"still receiving":  {segmentWithGap, newPrimary, true, false},
		"same primary":     {segmentWithGap, resources.View{Self: "b", Owner: "a", Epoch: 1}, false, false},
		"no primary":       {segmentWithGap, resources.View{Self: "b", Epoch: 2}, false, false},
		"being promoted":   {segmentWithGap, resources.View{Self: "b", Owner: "b", Epoch: 2}, false, false},
	} {
		d, events := newSwitchingStandby(t, c.received), &eventRecorder{}
		d.cluster = events
		got := d.standby.needsRestart(t.Context(), c.view, serverStatus{streaming: c.streaming}, false)
		if got != c.want || (events.latest == reason.DatabaseStandbyRestart) != c.want {
			t.Errorf("%s: got %v and the event %q, want %v", name, got, events.latest, c.want)
		}
	}
}
