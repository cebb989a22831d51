//go:build integration && slow

package bench

import (
	"bufio"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime/trace"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/harness"
)

// executionTraceDuration is how long it is recorded who wakes: an execution trace costs more than what it shows at rest.
const executionTraceDuration = 10 * time.Second

// writeExecutionTrace records an execution trace of this process.
func writeExecutionTrace() error {
	f, err := os.Create(filepath.Join(profileDir, "wakes.trace"))
	if err != nil {
		return err
	}
	defer f.Close()
	if err := trace.Start(f); err != nil {
		return err
	}
	t := time.NewTimer(executionTraceDuration)
	<-t.C
	trace.Stop()
	return nil
}

// wakeupCounts counts how often goroutines went to sleep, each of which is a wake-up before it: by room, and by the function of
// picket or of a library that then slept.
type wakeupCounts struct{ byCategory, byFunction map[string]int }

// closureSuffix are the parts of a function's name that say only how often it is nested.
var closureSuffix = regexp.MustCompile(`(\.func\d+|\.gowrap\d+|\.\d+|-range\d+)+$`)

func countWakeups(path string) (wakeupCounts, error) {
	w := wakeupCounts{map[string]int{}, map[string]int{}}
	c := exec.Command("go", "tool", "trace", "-d=parsed", path)
	out, err := c.StdoutPipe()
	if err != nil {
		return w, err
	}
	if err := c.Start(); err != nil {
		return w, fmt.Errorf("go tool trace: %w", err)
	}
	var stack []string // of the event that is being read; nil: it is another one
	end := func() {
		if stack != nil {
			w.byCategory[classifyStack(strings.Join(stack, "\n"))]++
			w.byFunction[innermostNonStdFunc(stack)]++
		}
		stack = nil
	}
	s := bufio.NewScanner(out)
	s.Buffer(nil, 1<<20)
	for s.Scan() {
		line := s.Text()
		switch {
		case strings.HasPrefix(line, "M="):
			if end(); strings.Contains(line, " GoID=") && strings.Contains(line, "Running->Waiting") {
				stack = []string{}
			}
		case line == "Stack=": // the same one again
			end()
		case stack != nil && strings.Contains(line, " @ 0x"):
			f, _, _ := strings.Cut(strings.TrimSpace(line), " @ ")
			stack = append(stack, f)
		}
	}
	end()
	if err := c.Wait(); err != nil || s.Err() != nil {
		return w, fmt.Errorf("read %s: %w, %w", path, err, s.Err())
	}
	return w, nil
}

// innermostNonStdFunc is the innermost function that is neither the runtime's nor the standard library's.
func innermostNonStdFunc(stack []string) string {
	for _, f := range stack {
		if head, _, ok := strings.Cut(f, "/"); ok && strings.Contains(head, ".") {
			return closureSuffix.ReplaceAllString(strings.TrimPrefix(f, "github.com/"), "")
		}
	}
	if len(stack) == 0 {
		return "?"
	}
	return stack[len(stack)-1]
}

// reportWakeups prints who wakes a daemon, per second, and keeps the trace for go tool trace.
func reportWakeups(b *testing.B, node, role, etc string) {
	b.Helper()
	raw, err := os.ReadFile(filepath.Join(etc, "wakes.trace"))
	if err != nil {
		b.Fatal(err)
	}
	path := filepath.Join(opt.out, "profiles", strings.ReplaceAll(role, " ", "-")+"-wakes.trace")
	if err := os.WriteFile(path, raw, 0o644); err != nil {
		b.Fatal(err)
	}
	w, err := countWakeups(path)
	if err != nil {
		b.Fatal(err)
	}
	for _, t := range []struct {
		head string
		m    map[string]int
		most int
	}{{"who wakes " + node, w.byCategory, len(w.byCategory)}, {"and sleeps again in", w.byFunction, 25}} {
		names := slices.SortedFunc(maps.Keys(t.m), func(x, y string) int { return t.m[y] - t.m[x] })
		rows := [][]string{{t.head, "wake-ups of goroutines / s"}}
		for _, n := range names[:min(len(names), t.most)] {
			rows = append(rows, []string{n, fmt.Sprintf("%.1f", float64(t.m[n])/executionTraceDuration.Seconds())})
		}
		printLine("%s", harness.Table(rows...))
	}
	appendRecord(b, "wakes", map[string]any{"node": node, "role": role, "commit": harness.Commit(),
		"length_s": executionTraceDuration.Seconds(), "rooms": w.byCategory, "places": w.byFunction})
}
