package events

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/internal/config"
)

// loadEventsFile loads the events in dir as a new daemon would, and returns their texts.
func loadEventsFile(t *testing.T, dir string) (texts []string, c *EventsFile) {
	t.Helper()
	c = &EventsFile{Dir: dir, Log: slog.New(slog.DiscardHandler)}
	c.Load(func(e control.Event) {
		if e.Seq != 0 {
			t.Errorf("loaded event %q has sequence number %d from the previous daemon, want 0", e.Text, e.Seq)
		}
		texts = append(texts, e.Text)
	})
	return texts, c
}

// TestEventsFileSurvivesRestart checks that the next daemon loads the events of the previous one, even after a
// power failure during a write.
func TestEventsFileSurvivesRestart(t *testing.T) {
	dir := t.TempDir()
	_, c := loadEventsFile(t, dir)
	l := NewEventLog(8)
	kept := l.Subscribe()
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
	got, c := loadEventsFile(t, dir)
	if strings.Join(got, "; ") != "from the log; web runs on node1" || c.Known != 7 {
		t.Errorf("loaded events %q up to entry %d, want the two complete events up to entry 7", got, c.Known)
	}
	c.writeAndLogFailure(&control.Event{Time: time.UnixMilli(3000), Text: "after the tear"})
	if got, _ = loadEventsFile(t, dir); len(got) != 3 {
		t.Errorf("loaded events %q after appending to a torn file, want 3 events", got)
	}
}

// TestEventsFileIsBounded checks that the files stay within their size limit and contain the newest events.
func TestEventsFileIsBounded(t *testing.T) {
	dir := t.TempDir()
	_, c := loadEventsFile(t, dir)
	long := strings.Repeat("x", maxEventLineSize/2)
	for i := range 5 * maxEventsFileSize / len(long) {
		c.writeAndLogFailure(&control.Event{Time: time.UnixMilli(int64(i + 1)), Index: uint64(i + 1), Text: long})
	}
	c.writeAndLogFailure(&control.Event{Time: time.UnixMilli(1), Text: "last"})
	list, err := os.ReadDir(dir)
	if err != nil || len(list) != 2 {
		t.Fatalf("%v %v", list, err)
	}
	for _, e := range list {
		if fi, err := e.Info(); err != nil || fi.Size() > maxEventsFileSize+maxEventLineSize || fi.Mode().Perm() != 0o600 {
			t.Errorf("%s: %v %v", e.Name(), fi, err)
		}
	}
	if got, _ := loadEventsFile(t, dir); got[len(got)-1] != "last" {
		t.Errorf("the newest event is %.20q, want \"last\"", got[len(got)-1])
	}
}

// TestEventsFileDowntime checks that the downtime is derived from the file's modification time, and is unknown
// if the clock went backward.
func TestEventsFileDowntime(t *testing.T) {
	dir := t.TempDir()
	_, c := loadEventsFile(t, dir)
	if c.DaemonDowntime() != 0 {
		t.Errorf("Downtime at the first start = %s, want 0", c.DaemonDowntime())
	}
	c.writeAndLogFailure(&control.Event{Time: time.UnixMilli(1000), Text: "web runs on node1"})
	for ago, least := range map[time.Duration]time.Duration{2 * time.Hour: 2 * time.Hour, -time.Hour: 0} {
		at := time.Now().Add(-ago)
		if err := os.Chtimes(filepath.Join(dir, config.EventsFile), at, at); err != nil {
			t.Fatal(err)
		}
		if _, c = loadEventsFile(t, dir); c.DaemonDowntime().Truncate(time.Hour) != least {
			t.Errorf("file modified %s ago: got the wrong downtime %s", ago, c.DaemonDowntime())
		}
	}
}

type bootAnnounced bool

func (b bootAnnounced) IsBootAnnounced() bool { return bool(b) }

// TestDowntimeSpansFailedBoot checks that a boot that ends before the node has rejoined counts as part of its downtime.
func TestDowntimeSpansFailedBoot(t *testing.T) {
	for joined, want := range map[bool]time.Duration{false: 2 * time.Hour, true: 0} {
		dir, event := t.TempDir(), control.Event{Time: time.Now(), Text: "starting"}
		_, c := loadEventsFile(t, dir)
		c.writeAndLogFailure(&event)
		failedAt := time.Now().Add(-150 * time.Minute)
		if err := os.Chtimes(filepath.Join(dir, config.EventsFile), failedAt, failedAt); err != nil {
			t.Fatal(err)
		}
		_, c = loadEventsFile(t, dir)
		c.Node = bootAnnounced(joined)
		c.writeAndLogFailure(&event)
		if _, c = loadEventsFile(t, dir); c.DaemonDowntime().Truncate(time.Hour) != want {
			t.Errorf("joined %v: the downtime is %s, want about %s", joined, c.DaemonDowntime(), want)
		}
	}
}
