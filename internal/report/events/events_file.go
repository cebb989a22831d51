package events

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

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/report/history"
)

const (
	maxEventsFileSize = 2 << 20 // bytes, for each of the two files
	maxEventLineSize  = 64 << 10
	typicalEventSize  = 512
	// eventBatchInterval is the minimum time between two writes.
	eventBatchInterval = 50 * time.Millisecond
	// touchInterval is how often the modification time of the current file is updated. The next daemon uses
	// that time to estimate how long a power failure lasted.
	touchInterval = history.AliveInterval
)

// EventsFile saves events for the next daemon process, because the Raft log discards its entries after a few
// hours. Nothing depends on the saved events, so writes are not synced to disk and a failed write is only
// logged.
type EventsFile struct {
	// the directory that holds the files
	Dir             string
	Log             *slog.Logger
	size            int64 // size of the current file, in bytes
	lastWriteFailed bool
	previousModTime time.Time // when the previous daemon last touched the file
	endsWithNewline bool      // whether the current file is known to end with a complete line
	// Known is the highest Raft log index among the events that Load has read.
	Known uint64
	// Node, if not nil, reports whether it has rejoined the cluster since it booted. Until then, the file keeps
	// its modification time, so that a second failure does not hide when the first one occurred.
	Node interface{ IsBootAnnounced() bool }
}

// Load calls f for each saved event, oldest first. It skips lines that a power failure has truncated.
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

// DaemonDowntime returns the time since the previous daemon was last known to be running, which may be up to
// touchInterval before it ended. It returns 0 if that time is unknown. Load must be called first.
func (c *EventsFile) DaemonDowntime() time.Duration {
	if c.previousModTime.IsZero() {
		return 0
	}
	return max(time.Since(c.previousModTime), 0)
}

// Run saves the events from the channel until ctx is done. It saves any queued events before it returns.
func (c *EventsFile) Run(ctx context.Context, events <-chan *control.Event) error {
	touch := time.NewTicker(touchInterval)
	defer touch.Stop()
	for {
		select {
		case <-touch.C:
			c.touch()
		case e := <-events:
			c.writeAndLogFailure(drainEvents(events, e)...)
		case <-ctx.Done():
			c.writeAndLogFailure(drainEvents(events)...)
			return nil
		}
		select { // Batch the writes, because moving a thousand addresses causes a thousand events.
		case <-time.After(eventBatchInterval):
		case <-ctx.Done():
		}
	}
}

// drainEvents appends the events that are queued in the channel to out, without blocking.
func drainEvents(events <-chan *control.Event, out ...*control.Event) []*control.Event {
	for {
		select {
		case e := <-events:
			out = append(out, e)
		default:
			return out
		}
	}
}

// writeAndLogFailure writes events and logs the first of a series of failures.
func (c *EventsFile) writeAndLogFailure(list ...*control.Event) {
	if len(list) == 0 {
		return
	}
	err := c.write(list)
	if err != nil && !c.lastWriteFailed {
		c.Log.Warn("failed to save events; the cluster is not affected", "code", reason.StateFileNotSaved, "err", err)
	}
	c.lastWriteFailed = err != nil
	c.touch()
}

// touch sets the modification time of the current file to the last time at which the node may have run a group.
func (c *EventsFile) touch() {
	at := time.Now()
	if c.Node != nil && !c.Node.IsBootAnnounced() && !c.previousModTime.IsZero() {
		at = c.previousModTime
	}
	_ = os.Chtimes(filepath.Join(c.Dir, config.EventsFile), at, at) // The next write reports any error.
}

// write appends events to the current file, in writes of at most maxEventLineSize bytes. It skips events that
// do not fit in one line.
func (c *EventsFile) write(list []*control.Event) error {
	var errs []error
	var line bytes.Buffer
	encoder, lines := json.NewEncoder(&line), make([]byte, 0, min(maxEventLineSize, len(list)*typicalEventSize))
	for _, e := range list {
		line.Reset()
		if err := encoder.Encode(e); err != nil || line.Len() > maxEventLineSize {
			errs = append(errs, err)
			continue
		}
		if len(lines)+line.Len() > maxEventLineSize {
			errs, lines = append(errs, c.appendLines(lines)), lines[:0]
		}
		lines = append(lines, line.Bytes()...)
	}
	return errors.Join(append(errs, c.appendLines(lines))...)
}

// appendLines appends lines to the current file, after rotating the file if it exceeds maxEventsFileSize.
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
	if !c.endsWithNewline { // Avoid joining the first line to a truncated one.
		lines = append([]byte{'\n'}, lines...)
	}
	n, err := f.Write(lines)
	c.size, c.endsWithNewline = c.size+int64(n), err == nil
	return errors.Join(err, f.Close())
}
