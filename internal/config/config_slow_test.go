//go:build slow

package config

import (
	"bytes"
	"runtime"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/state"
)

// TestBigInputs checks that files of the maximum size are parsed or rejected in bounded time.
func TestBigInputs(t *testing.T) {
	n := state.MaxConfigSource
	fill := func(unit string) []byte { return bytes.Repeat([]byte(unit), n/len(unit)) }
	for name, data := range map[string][]byte{
		"too big":  bytes.Repeat([]byte("#"), n+1),
		"brackets": fill("["), "braces": fill("{a: "), "dashes": fill("- "), "questions": fill("? "),
		"lines": fill("\n"), "comments": fill("# x\n"), "keys": fill("a: 1\n"), "items": fill("- a\n"),
		"flow lines": append([]byte("cluster: ["), fill("a,\n")...), "quotes": fill("\"\n"), "text": fill("word\n"),
		"blocks": fill("a: |\n  x\n"), "nested": []byte(deeplyNestedFile()),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			before := threadTime(t)
			_, _ = ParseCluster("big.yaml", data)
			if took := threadTime(t) - before; took > 90*time.Second {
				t.Errorf("reading took %v of processor time", took)
			}
		})
	}
}

// deeplyNestedFile returns a file in which each line is indented by one more space than the previous line.
func deeplyNestedFile() string {
	var b strings.Builder
	for i := range 1000 {
		b.WriteString(strings.Repeat(" ", i) + "a:\n")
	}
	return b.String()
}

// threadTime returns the CPU time that the calling thread has used, which does not depend on the machine's
// load.
func threadTime(t *testing.T) time.Duration {
	t.Helper()
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &ts); err != nil {
		t.Fatal(err)
	}
	return time.Duration(ts.Nano())
}
