//go:build integration && slow

package bench

import (
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab"
)

// traceEvent is one line of a daemon's trace: an incoming event or an outgoing action.
type traceEvent struct {
	t    int64 // harness time in ns
	node string
	text string // such as "in applied state.Grant index=7 ok=true" or "out run start ip:..."
}

// traceReader collects the trace lines from the logs of all daemons.
type traceReader struct {
	files  map[string]*fileTail
	nodes  []string
	events []traceEvent
}

func newTraceReader(lab *netlab.Lab, nodes []string) *traceReader {
	t := &traceReader{files: map[string]*fileTail{}, nodes: nodes}
	for _, n := range nodes {
		t.files[n] = &fileTail{path: filepath.Join(lab.Dir(), "nodes", n, "daemon.log")}
	}
	return t
}

var traceLine = regexp.MustCompile(`msg=trace at=(\d+) dir=(in|out) what=(.*)$`)

// read consumes the lines that the daemons have written since the last call, and sorts all events by time.
func (t *traceReader) read() error {
	off := bootClockOffset()
	for _, n := range t.nodes {
		err := t.files[n].readNewLines(func(line []byte) error {
			m := traceLine.FindSubmatch(line)
			if m == nil {
				return nil
			}
			at, err := strconv.ParseInt(string(m[1]), 10, 64)
			if err != nil {
				return nil
			}
			what := string(m[3])
			if s, err := strconv.Unquote(what); err == nil {
				what = s
			}
			t.events = append(t.events, traceEvent{at + off, n, string(m[2]) + " " + what})
			return nil
		})
		if err != nil {
			return err
		}
	}
	slices.SortStableFunc(t.events, func(a, b traceEvent) int {
		switch {
		case a.t < b.t:
			return -1
		case a.t > b.t:
			return 1
		}
		return 0
	})
	return nil
}

// discard drops all events that have been written so far.
func (t *traceReader) discard() error {
	err := t.read()
	t.events = t.events[:0]
	return err
}

// findFirst returns the first event on node, at or after the harness time since, whose text begins with prefix.
// An empty node matches every node.
func (t *traceReader) findFirst(since int64, node, prefix string) (traceEvent, bool) {
	for _, s := range t.events {
		if s.t >= since && (node == "" || s.node == node) && strings.HasPrefix(s.text, prefix) {
			return s, true
		}
	}
	return traceEvent{}, false
}

// findLast is like findFirst but returns the last matching event in [since, before].
func (t *traceReader) findLast(since, before int64, node, prefix string) (traceEvent, bool) {
	var out traceEvent
	for _, s := range t.events {
		if s.t >= since && s.t <= before && (node == "" || s.node == node) && strings.HasPrefix(s.text, prefix) {
			out = s
		}
	}
	return out, out.t != 0
}

// bootClockOffset returns the offset that converts CLOCK_BOOTTIME, which the daemons' traces use, to harness
// time (CLOCK_MONOTONIC_RAW). Both are clocks of the host, which the lab's namespaces do not shift.
func bootClockOffset() int64 {
	best, off := int64(1<<62), int64(0)
	for range 5 {
		var ts unix.Timespec
		a := check.Now()
		if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &ts); err != nil {
			return 0
		}
		b := check.Now()
		if b-a < best {
			best, off = b-a, (a+b)/2-ts.Nano()
		}
	}
	return off
}
