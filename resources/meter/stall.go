package meter

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

// stallSamples is how many times the progress of an operation is tested within its limit.
const stallSamples = 60

// ErrStalled is wrapped by the error of an operation that RunUntilStalled has canceled.
var ErrStalled = errors.New("made no progress")

// RunUntilStalled calls run, and cancels its context once none of the tests has returned true for the given limit. A test
// reports whether there was progress since its previous call. Each runs in its own goroutine, so it may block.
func RunUntilStalled(ctx context.Context, limit time.Duration, run func(context.Context) error, tests ...func() bool) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	repeat := func(f func()) {
		for {
			select {
			case <-ctx.Done():
				return
			case <-time.After(limit / stallSamples):
				f()
			}
		}
	}
	var idle atomic.Int32 // Samples are counted instead of time, so that a pause of the machine is not held against the operation.
	for _, hasProgressed := range tests {
		go repeat(func() {
			if hasProgressed() {
				idle.Store(0)
			}
		})
	}
	stalled := fmt.Errorf("%w for %s", ErrStalled, limit)
	go repeat(func() {
		if idle.Add(1) > stallSamples {
			cancel(stalled)
		}
	})
	err := run(ctx)
	if err != nil && errors.Is(context.Cause(ctx), stalled) {
		return stalled
	}
	return err
}

// Changes returns a test for RunUntilStalled that passes if the result of read has changed, or is unknown.
func Changes[T comparable](read func() (value T, known bool)) func() bool {
	var last T
	return func() bool {
		value, known := read()
		changed := !known || value != last
		last = value
		return changed
	}
}

// Working returns a test for RunUntilStalled that passes if one of the processes is new, has transferred data, is flushing data,
// or has used more than 1% of a processor. It also passes if that cannot be determined.
func Working(processes func() ([]int, error)) func() bool {
	type usage struct {
		bytes uint64
		cpu   time.Duration
	}
	var last map[int]usage
	var lastAt time.Time
	return func() bool {
		pids, err := processes()
		working, now := err != nil, map[int]usage{}
		for _, pid := range pids {
			n, known := Transferred(pid)
			_, cpu := readStat(pid)
			was, seen := last[pid]
			working = working || !known || !seen || n != was.bytes || cpu-was.cpu > clockTick+time.Since(lastAt)/100
			now[pid] = usage{n, cpu}
		}
		last, lastAt = now, time.Now()
		return working
	}
}

// WithDescendants appends the descendants of the given processes to the list.
func WithDescendants(pids []int) ([]int, error) {
	entries, err := os.ReadDir("/proc")
	children := map[int][]int{}
	for _, e := range entries {
		if pid, err := strconv.Atoi(e.Name()); err == nil {
			parent, _ := readStat(pid)
			children[parent] = append(children[parent], pid)
		}
	}
	for i := 0; i < len(pids); i++ {
		pids = append(pids, children[pids[i]]...)
		delete(children, pids[i])
	}
	return pids, err
}

// clockTick is the unit of the times in /proc/PID/stat.
const clockTick = 10 * time.Millisecond

// readStat returns the parent and the processor time of a process (see proc(5)), or zeros if it is gone.
func readStat(pid int) (parent int, cpu time.Duration) {
	b, _ := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	f := strings.Fields(string(b[strings.LastIndexByte(string(b), ')')+1:]))
	if len(f) < 13 {
		return 0, 0
	}
	parent, _ = strconv.Atoi(f[1])
	user, _ := strconv.Atoi(f[11])
	system, _ := strconv.Atoi(f[12])
	return parent, time.Duration(user+system) * clockTick
}
