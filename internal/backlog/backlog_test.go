package backlog

import (
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/integration/testlog"
)

// blockingWriter is a log destination that blocks until unblock is closed.
type blockingWriter struct {
	log     testlog.Log
	unblock chan struct{} // if nil, writes never block
}

func (v *blockingWriter) Write(p []byte) (int, error) {
	if v.unblock != nil {
		<-v.unblock
	}
	return v.log.Write(p)
}

func newTestLogger(w io.Writer) *slog.Logger {
	return NonBlockingLogger(slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}})))
}

// TestLoggingDoesNotBlock checks that logging returns immediately while the destination is blocked, and that
// the queued lines are later written in order, followed by the number of dropped lines.
func TestLoggingDoesNotBlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := &blockingWriter{unblock: make(chan struct{})}
		log := newTestLogger(v)
		began := time.Now()
		for i := range MaxLines + 11 { // the writer holds one line, so ten are dropped
			log.Info("line", "n", i)
			synctest.Wait()
		}
		Flush(log, time.Second)
		if took := time.Since(began); took != time.Second || v.log.String() != "" {
			t.Errorf("logging to a blocked writer took %v and wrote %q, want 1s and no output", took, v.log.String())
		}
		close(v.unblock)
		Flush(log, time.Hour)
		log.Info("after")
		Flush(log, time.Hour)
		if took := time.Since(began); took != time.Second {
			t.Errorf("Flush waited although the writer was unblocked: total time %v, want 1s", took)
		}
		lines := strings.Split(strings.TrimSpace(v.log.String()), "\n")
		for i := range MaxLines + 1 {
			if want := fmt.Sprintf("level=INFO msg=line n=%d", i); lines[i] != want {
				t.Fatalf("line %d: %q", i, lines[i])
			}
		}
		want := []string{`level=WARN msg="log lines were dropped because the log destination was blocked" code=LOG_LINES_DROPPED lost=10`, "level=INFO msg=after"}
		if got := lines[MaxLines+1:]; fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("the last lines are %q, want the dropped-lines warning and then the new line", got)
		}
	})
}

// TestDropCountKeepsItsPosition checks that the number of dropped lines appears at the position where they are
// missing.
func TestDropCountKeepsItsPosition(t *testing.T) {
	var l Lines[int]
	for i := range MaxLines + 5 {
		l.Put(i)
	}
	l.Pop()
	if l.Put(-1) {
		t.Error("Put requested a second writer while one is active")
	}
	for i := 1; i < MaxLines; i++ {
		if x, dropped, ok := l.Pop(); x != i || dropped != 0 || !ok {
			t.Fatalf("%d, %d, %t", x, dropped, ok)
		}
	}
	if _, dropped, ok := l.Pop(); dropped != 5 || !ok {
		t.Errorf("Next returned dropped = %d, ok = %t; want 5, true", dropped, ok)
	}
	if x, dropped, ok := l.Pop(); x != -1 || dropped != 0 || !ok {
		t.Errorf("%d, %d, %t", x, dropped, ok)
	}
	if _, _, ok := l.Pop(); ok || !l.Put(0) {
		t.Error("Next did not report an empty queue, or Put did not request a new writer")
	}
}

// logValuer is a value that slog resolves lazily.
type logValuer struct{ name string }

func (n *logValuer) LogValue() slog.Value { return slog.StringValue(n.name) }

// TestAttrsAreSnapshotted checks that a record shows its attributes as they were when it was logged, formatted
// as a text handler would format them.
func TestAttrsAreSnapshotted(t *testing.T) {
	v := &blockingWriter{unblock: make(chan struct{})}
	log := newTestLogger(v)
	list, n := []int{1, 2}, &logValuer{"old"}
	log.With("of", "x").WithGroup("g").Error("it", "list", list, "named", n, "addr", netip.MustParseAddr("::1"), slog.Group("in", "err", io.EOF))
	list[0], n.name = 7, "new"
	close(v.unblock)
	Flush(log, time.Minute)
	if want := "level=ERROR msg=it of=x g.list=\"[1 2]\" g.named=old g.addr=::1 g.in.err=EOF\n"; v.log.String() != want {
		t.Errorf("%q, want %q", v.log.String(), want)
	}
	if NonBlockingLogger(log) != log {
		t.Error("Logger wrapped a logger that already has a backlog")
	}
	Flush(slog.Default(), time.Hour)
}
