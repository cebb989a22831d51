package status

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/picket-ha/picket/cmd/picket/config"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
)

const (
	maxEventsFileSize = 2 << 20 // of each of the two files, in bytes
	maxEventLineSize  = 64 << 10
	// eventBatchInterval is the time between two writes.
	eventBatchInterval = 50 * time.Millisecond
	// touchInterval is how often the time of the newest file is renewed. By it the next daemon tells how long a power failure was.
	touchInterval = 10 * time.Second
)

// EventsFile keeps events for the next daemon, because the log forgets its entries after some hours. Nothing
// depends on them: no write waits for the disk, and a failed one is only logged.
type EventsFile struct {
	Dir             string
	Log             *slog.Logger
	size            int64 // of the newest file
	lastWriteFailed bool
	previousModTime time.Time // when the daemon before this one left its last mark
	endsWithNewline bool      // the newest file ends with a whole line
	// Known is the newest log entry that the files cover.
	Known uint64
}

// Load calls f for each stored event, the oldest first. It skips a line that a power failure cut short.
func (c *EventsFile) Load(f func(control.Event)) {
	if info, err := os.Stat(filepath.Join(c.Dir, config.EventsFile)); err == nil {
		c.previousModTime = info.ModTime()
	}
	for _, name := range []string{config.OldEventsFile, config.EventsFile} {
		b, err := os.ReadFile(filepath.Join(c.Dir, name))
		if err != nil {
			if !errors.Is(err, fs.ErrNotExist) {
				c.Log.Warn("failed to read the saved events; the cluster is not affected",
					"code", reason.StateFileUnreadable, "err", err)
			}
			continue
		}
		c.size = int64(len(b))
		lines := bufio.NewScanner(bytes.NewReader(b))
		lines.Buffer(nil, maxEventLineSize)
		for lines.Scan() {
			var e control.Event
			if json.Unmarshal(lines.Bytes(), &e) != nil || e.Time.IsZero() {
				continue
			}
			c.Known = max(c.Known, e.Index)
			e.Seq = 0
			f(e)
		}
	}
}

// Downtime is how long ago the daemon before this one was last known to run, which is up to touchInterval before its end; 0
// where that is not known.
func (c *EventsFile) Downtime() time.Duration {
	if c.previousModTime.IsZero() {
		return 0
	}
	return max(time.Since(c.previousModTime), 0)
}

// Run writes events until ctx ends, and then the waiting ones.
func (c *EventsFile) Run(ctx context.Context, events <-chan *control.Event) error {
	touch := time.NewTicker(touchInterval)
	defer touch.Stop()
	for {
		select {
		case now := <-touch.C:
			_ = os.Chtimes(filepath.Join(c.Dir, config.EventsFile), now, now) // the next write says why it fails
		case e := <-events:
			c.save(append([]control.Event{*e}, drainEvents(events)...)...)
		case <-ctx.Done():
			c.save(drainEvents(events)...)
			return nil
		}
		select { // a thousand addresses that move cause a thousand events
		case <-time.After(eventBatchInterval):
		case <-ctx.Done():
		}
	}
}

// drainEvents returns the events that are in the channel.
func drainEvents(events <-chan *control.Event) (out []control.Event) {
	for {
		select {
		case e := <-events:
			out = append(out, *e)
		default:
			return out
		}
	}
}

func (c *EventsFile) save(list ...control.Event) {
	if len(list) == 0 {
		return
	}
	err := c.write(list)
	if err != nil && !c.lastWriteFailed {
		c.Log.Warn("failed to save events; the cluster is not affected", "code", reason.StateFileNotSaved, "err", err)
	}
	c.lastWriteFailed = err != nil
}

// write adds events to the newest file. One write is at most as long as the longest line.
func (c *EventsFile) write(list []control.Event) error {
	var errs []error
	var lines []byte
	for _, e := range list {
		line, err := json.Marshal(e)
		if err != nil || len(line) >= maxEventLineSize {
			errs = append(errs, err)
			continue
		}
		if len(lines)+len(line) >= maxEventLineSize {
			errs, lines = append(errs, c.appendLines(lines)), nil
		}
		lines = append(append(lines, line...), '\n')
	}
	return errors.Join(append(errs, c.appendLines(lines))...)
}

func (c *EventsFile) appendLines(lines []byte) error {
	if len(lines) == 0 {
		return nil
	}
	path := filepath.Join(c.Dir, config.EventsFile)
	if c.size > maxEventsFileSize {
		if err := os.Rename(path, filepath.Join(c.Dir, config.OldEventsFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		c.size = 0
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	if !c.endsWithNewline { // otherwise this line would be joined to an incomplete one
		lines = append([]byte{'\n'}, lines...)
	}
	n, err := f.Write(lines)
	c.size, c.endsWithNewline = c.size+int64(n), err == nil
	return errors.Join(err, f.Close())
}
