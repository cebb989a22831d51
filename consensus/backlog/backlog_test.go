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

// valve is somebody who reads a log, or does not.
type valve struct {
	to   testlog.Log
	shut chan struct{} // nil: it is open
}

func (v *valve) Write(p []byte) (int, error) {
	if v.shut != nil {
		<-v.shut
	}
	return v.to.Write(p)
}

func logTo(w io.Writer) *slog.Logger {
	return Logger(slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}})))
}

// TestNobodyReads: who logs never waits. What had room comes later, in order, with the number of what had none.
func TestNobodyReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := &valve{shut: make(chan struct{})}
		log := logTo(v)
		began := time.Now()
		for i := range Room + 11 { // one is being written
			log.Info("line", "n", i)
			synctest.Wait()
		}
		Flush(log, time.Second)
		if took := time.Since(began); took != time.Second || v.to.String() != "" {
			t.Errorf("it took %v: %q", took, v.to.String())
		}
		close(v.shut)
		Flush(log, time.Hour)
		log.Info("after")
		Flush(log, time.Hour)
		if took := time.Since(began); took != time.Second {
			t.Errorf("somebody waited for a log that is written: %v", took)
		}
		lines := strings.Split(strings.TrimSpace(v.to.String()), "\n")
		for i := range Room + 1 {
			if want := fmt.Sprintf("level=INFO msg=line n=%d", i); lines[i] != want {
				t.Fatalf("line %d: %q", i, lines[i])
			}
		}
		want := []string{`level=WARN msg="log lines were dropped because the log destination was blocked" code=LOG_LINES_DROPPED lost=10`, "level=INFO msg=after"}
		if got := lines[Room+1:]; fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("at the end: %q", got)
		}
	})
}

// TestLostInPlace: the number stands where the lines are missing.
func TestLostInPlace(t *testing.T) {
	var l Lines[int]
	for i := range Room + 5 {
		l.Put(i)
	}
	l.Next()
	if l.Put(-1) {
		t.Error("two write")
	}
	for i := 1; i < Room; i++ {
		if x, lost, ok := l.Next(); x != i || lost != 0 || !ok {
			t.Fatalf("%d, %d, %t", x, lost, ok)
		}
	}
	if _, lost, ok := l.Next(); lost != 5 || !ok {
		t.Errorf("%d were lost, %t", lost, ok)
	}
	if x, lost, ok := l.Next(); x != -1 || lost != 0 || !ok {
		t.Errorf("%d, %d, %t", x, lost, ok)
	}
	if _, _, ok := l.Next(); ok || !l.Put(0) {
		t.Error("it does not end, or does not begin again")
	}
}

// named is text to slog only once it is asked.
type named struct{ name string }

func (n *named) LogValue() slog.Value { return slog.StringValue(n.name) }

// TestAsItWas: a line says what was so when it was logged, in the words of a text handler.
func TestAsItWas(t *testing.T) {
	v := &valve{shut: make(chan struct{})}
	log := logTo(v)
	list, n := []int{1, 2}, &named{"old"}
	log.With("of", "x").WithGroup("g").Error("it", "list", list, "named", n, "addr", netip.MustParseAddr("::1"), slog.Group("in", "err", io.EOF))
	list[0], n.name = 7, "new"
	close(v.shut)
	Flush(log, time.Minute)
	if want := "level=ERROR msg=it of=x g.list=\"[1 2]\" g.named=old g.addr=::1 g.in.err=EOF\n"; v.to.String() != want {
		t.Errorf("%q, want %q", v.to.String(), want)
	}
	if Logger(log) != log {
		t.Error("a log waits for another one")
	}
	Flush(slog.Default(), time.Hour)
}
