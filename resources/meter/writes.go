package meter

import (
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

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
