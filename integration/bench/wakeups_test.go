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

// executionTraceDuration is the length of the execution trace that shows wake-ups. In an idle daemon, tracing
// costs more than the work that it records.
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

// wakeupCounts counts how often goroutines blocked, which equals how often they had woken up. The counts are
// grouped by profile category, and by the function of picket or of a library that blocked.
type wakeupCounts struct{ byCategory, byFunction map[string]int }

// closureSuffix matches the part of a function's name that identifies a nested closure.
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
	var stack []string // stack of the current event, or nil if the event is of no interest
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
		case line == "Stack=": // The same stack follows a second time.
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

// innermostNonStdFunc returns the innermost function on the stack that is outside the standard library. If
// there is none, it returns the outermost function.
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

// reportWakeups prints a daemon's wake-ups per second by cause, and saves the execution trace for "go tool
// trace".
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
