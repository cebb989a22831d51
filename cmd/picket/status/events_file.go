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
	maxEventsFile = 2 << 20 // of each of the two files, in bytes
	maxEventLine  = 64 << 10
	// gatherEvents is the time between two writes.
	gatherEvents = 50 * time.Millisecond
	// markEvery is how often the time of the newest file is renewed. By it the next daemon tells how long a power failure was.
	markEvery = 10 * time.Second
)

// EventsFile keeps events for the next daemon, because the log forgets its entries after some hours. Nothing
// depends on them: no write waits for the disk, and a failed one is only logged.
type EventsFile struct {
	Dir     string
	Log     *slog.Logger
	size    int64 // of the newest file
	failed  bool
	lastRan time.Time // when the daemon before this one left its last mark
	whole   bool      // the newest file ends with a whole line
	// Known is the newest log entry that the files cover.
	Known uint64
}

// Load calls f for each stored event, the oldest first. It skips a line that a power failure cut short.
func (c *EventsFile) Load(f func(control.Event)) {
	if info, err := os.Stat(filepath.Join(c.Dir, config.EventsFile)); err == nil {
		c.lastRan = info.ModTime()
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
		lines.Buffer(nil, maxEventLine)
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

// Away is how long ago the daemon before this one was last known to run, which is up to markEvery before its end; 0
// where that is not known.
func (c *EventsFile) Away() time.Duration {
	if c.lastRan.IsZero() {
		return 0
	}
	return max(time.Since(c.lastRan), 0)
}

// Run writes events until ctx ends, and then the waiting ones.
func (c *EventsFile) Run(ctx context.Context, events <-chan *control.Event) error {
	mark := time.NewTicker(markEvery)
	defer mark.Stop()
	for {
		select {
		case now := <-mark.C:
			_ = os.Chtimes(filepath.Join(c.Dir, config.EventsFile), now, now) // the next write says why it fails
		case e := <-events:
			c.keep(append([]control.Event{*e}, waiting(events)...)...)
		case <-ctx.Done():
			c.keep(waiting(events)...)
			return nil
		}
		select { // a thousand addresses that move cause a thousand events
		case <-time.After(gatherEvents):
		case <-ctx.Done():
		}
	}
}

// waiting returns the events that are in the channel.
func waiting(events <-chan *control.Event) (out []control.Event) {
	for {
		select {
		case e := <-events:
			out = append(out, *e)
		default:
			return out
		}
	}
}

func (c *EventsFile) keep(list ...control.Event) {
	if len(list) == 0 {
		return
	}
	err := c.write(list)
	if err != nil && !c.failed {
		c.Log.Warn("failed to save events; the cluster is not affected", "code", reason.StateFileNotSaved, "err", err)
	}
	c.failed = err != nil
}

// write adds events to the newest file. One write is at most as long as the longest line.
func (c *EventsFile) write(list []control.Event) error {
	var errs []error
	var lines []byte
	for _, e := range list {
		line, err := json.Marshal(e)
		if err != nil || len(line) >= maxEventLine {
			errs = append(errs, err)
			continue
		}
		if len(lines)+len(line) >= maxEventLine {
			errs, lines = append(errs, c.add(lines)), nil
		}
		lines = append(append(lines, line...), '\n')
	}
	return errors.Join(append(errs, c.add(lines))...)
}

func (c *EventsFile) add(lines []byte) error {
	if len(lines) == 0 {
		return nil
	}
	path := filepath.Join(c.Dir, config.EventsFile)
	if c.size > maxEventsFile {
		if err := os.Rename(path, filepath.Join(c.Dir, config.OldEventsFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		c.size = 0
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	if !c.whole { // otherwise this line would be joined to an incomplete one
		lines = append([]byte{'\n'}, lines...)
	}
	n, err := f.Write(lines)
	c.size, c.whole = c.size+int64(n), err == nil
	return errors.Join(err, f.Close())
}
