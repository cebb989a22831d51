package status

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/config"
	"github.com/picket-ha/picket/cmd/picket/control"
)

func chronicleOf(t *testing.T, dir string) (texts []string, c *EventsFile) {
	t.Helper()
	c = &EventsFile{Dir: dir, Log: slog.New(slog.DiscardHandler)}
	c.Load(func(e control.Event) {
		if e.Seq != 0 {
			t.Errorf("%q comes with the number %d of another daemon", e.Text, e.Seq)
		}
		texts = append(texts, e.Text)
	})
	return texts, c
}

// The next daemon has the events of the last one, with their own times, even after a power failure during a
// write.
func TestChronicle(t *testing.T) {
	dir := t.TempDir()
	_, c := chronicleOf(t, dir)
	l := control.NewEventLog(8)
	kept := l.Tap()
	ctx, cancel := context.WithCancel(t.Context())
	l.AppendHistory(control.Event{Time: time.UnixMilli(1000), Index: 4, Text: "from the log"})
	l.Append(control.Event{Time: time.UnixMilli(2000), Index: 7, Text: "web runs on node1"})
	cancel()
	if err := c.Run(ctx, kept); err != nil {
		t.Fatal(err)
	}
	f, err := os.OpenFile(filepath.Join(dir, config.EventsFile), os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	_, _ = f.WriteString(`{"time":"2026-`)
	f.Close()
	got, c := chronicleOf(t, dir)
	if strings.Join(got, "; ") != "from the log; web runs on node1" || c.Known != 7 {
		t.Errorf("remembered %q up to entry %d", got, c.Known)
	}
	c.keep(control.Event{Time: time.UnixMilli(3000), Text: "after the tear"})
	if got, _ = chronicleOf(t, dir); len(got) != 3 {
		t.Errorf("after the tear %q", got)
	}
}

// The files stay within their limits, and contain the newest events.
func TestChronicleIsBounded(t *testing.T) {
	dir := t.TempDir()
	_, c := chronicleOf(t, dir)
	long := strings.Repeat("x", maxEventLine/2)
	for i := range 5 * maxEventsFile / len(long) {
		c.keep(control.Event{Time: time.UnixMilli(int64(i + 1)), Index: uint64(i + 1), Text: long})
	}
	c.keep(control.Event{Time: time.UnixMilli(1), Text: "last"})
	list, err := os.ReadDir(dir)
	if err != nil || len(list) != 2 {
		t.Fatalf("%v %v", list, err)
	}
	for _, e := range list {
		if fi, err := e.Info(); err != nil || fi.Size() > maxEventsFile+maxEventLine || fi.Mode().Perm() != 0o600 {
			t.Errorf("%s: %v %v", e.Name(), fi, err)
		}
	}
	if got, _ := chronicleOf(t, dir); got[len(got)-1] != "last" {
		t.Errorf("the newest is %.20q", got[len(got)-1])
	}
}

// The next daemon knows by the time of the file how long ago this one ran; a calendar that went back tells nothing.
func TestAway(t *testing.T) {
	dir := t.TempDir()
	_, c := chronicleOf(t, dir)
	if c.Away() != 0 {
		t.Errorf("a first start after %s", c.Away())
	}
	c.keep(control.Event{Time: time.UnixMilli(1000), Text: "web runs on node1"})
	for ago, least := range map[time.Duration]time.Duration{2 * time.Hour: 2 * time.Hour, -time.Hour: 0} {
		at := time.Now().Add(-ago)
		if err := os.Chtimes(filepath.Join(dir, config.EventsFile), at, at); err != nil {
			t.Fatal(err)
		}
		if _, c = chronicleOf(t, dir); c.Away().Truncate(time.Hour) != least {
			t.Errorf("a mark of %s ago: away for %s", ago, c.Away())
		}
	}
}
