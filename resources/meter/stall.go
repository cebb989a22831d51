package meter

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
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

// WriteStep is the step, in bytes, to use with WriteCounter. A database that is flushing its pages reaches it,
// but one that only logs that it is waiting does not.
const WriteStep = 1 << 20

// maxGrace limits how long a stop is extended beyond its timeout because the service is writing. Without a
// limit, the stop of a service that waits for clients that keep writing would never end.
const maxGrace = 15 * time.Minute

// Grace tracks how long a stop has been extended beyond its timeout. Use one Grace per service, across all
// attempts to stop it. The zero value is ready to use.
type Grace struct{ since time.Time }

// ShouldExtend reports whether a stop whose timeout has expired should get that time again. That is the case
// while m shows progress, for up to 15 minutes. A false result resets g.
func (g *Grace) ShouldExtend(m *Meter) bool {
	if !m.IsProgressing() || !g.since.IsZero() && time.Since(g.since) > maxGrace {
		g.since = time.Time{}
		return false
	}
	if g.since.IsZero() {
		g.since = time.Now()
	}
	return true
}

// Reset forgets earlier extensions. Call it when the stop has ended.
func (g *Grace) Reset() { g.since = time.Time{} }

// WriteCounter returns a read function for Start that counts the bytes that the given processes have written to
// disk (write_bytes in /proc/PID/io; see proc(5)). While one of the processes is in a sync call, it also counts
// everything that the machine writes (pgpgout in /proc/vmstat, in KiB), because write_bytes counted that data
// earlier and does not rise while it is flushed.
func WriteCounter(processes func() []int) func() uint64 {
	var t writeTally
	return func() uint64 {
		own, syncing := uint64(0), false
		for _, pid := range processes() {
			dir := "/proc/" + strconv.Itoa(pid)
			if b, err := os.ReadFile(dir + "/io"); err == nil {
				own += parseCounter(string(b), "write_bytes:")
			}
			syncing = syncing || isSyncing(dir)
		}
		machine := t.machineBytes
		if b, err := os.ReadFile("/proc/vmstat"); err == nil {
			machine = parseCounter(string(b), "pgpgout") << 10
		}
		t.add(own, machine, syncing)
		return t.total
	}
}

// Transferred returns how many bytes a process has read and written, including pipes and cached files. ok is false if that is
// unknown, or does not reflect its progress because the process is flushing data to disk.
func Transferred(pid int) (n uint64, ok bool) {
	dir := "/proc/" + strconv.Itoa(pid)
	b, err := os.ReadFile(dir + "/io")
	return parseCounter(string(b), "rchar:") + parseCounter(string(b), "wchar:"), err == nil && !isSyncing(dir)
}

// maxThreads limits the number of threads that isSyncing examines per process.
const maxThreads = 256

// isSyncing reports whether a thread of the process with the given /proc directory is in a system call that
// flushes data to disk. /proc/PID/task/TID/syscall begins with the number of the call in which the thread is
// blocked (see proc(5)).
func isSyncing(dir string) bool {
	tasks, err := os.ReadDir(dir + "/task")
	if err != nil {
		return false
	}
	for _, t := range tasks[:min(len(tasks), maxThreads)] {
		b, err := os.ReadFile(dir + "/task/" + t.Name() + "/syscall")
		call, _, _ := strings.Cut(string(b), " ")
		if n, nerr := strconv.ParseInt(call, 10, 64); err == nil && nerr == nil && slices.Contains(syncSyscalls, n) {
			return true
		}
	}
	return false
}

var syncSyscalls = []int64{unix.SYS_FSYNC, unix.SYS_FDATASYNC, unix.SYS_SYNC, unix.SYS_SYNCFS, unix.SYS_MSYNC}

// writeTally accumulates the bytes written for one service. processBytes and machineBytes are the previous
// readings.
type writeTally struct{ processBytes, machineBytes, total uint64 }

// add records one sample. The processes' count falls when one of them exits, which does not reduce the total.
func (t *writeTally) add(own, machine uint64, syncing bool) {
	if t.machineBytes != 0 {
		if own > t.processBytes {
			t.total += own - t.processBytes
		}
		if syncing && machine > t.machineBytes {
			t.total += machine - t.machineBytes
		}
	}
	t.processBytes, t.machineBytes = own, machine
}

// parseCounter returns the value of key in a text of "KEY VALUE" lines, or 0 if it is missing.
func parseCounter(text, key string) uint64 {
	for line := range strings.Lines(text) {
		if w := strings.Fields(line); len(w) == 2 && w[0] == key {
			n, _ := strconv.ParseUint(w[1], 10, 64) // A malformed value yields 0, which shows no progress.
			return n
		}
	}
	return 0
}
