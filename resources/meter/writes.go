package meter

import (
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// WriteStep is the step for what a service writes. A database that writes its pages reaches it; one that logs that it waits
// does not.
const WriteStep = 1 << 20

// maxGrace is for how long after its time a stop is given more because its service writes. One that waits for clients
// which go on writing would never end.
const maxGrace = 15 * time.Minute

// Grace remembers since when a stop is given more time. It belongs to one service, over all attempts to stop it.
type Grace struct{ since time.Time }

// ShouldExtend reports whether a stop whose time is over gets that time again.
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

// Reset forgets it: the stop has ended.
func (g *Grace) Reset() { g.since = time.Time{} }

// WriteCounter returns a reading for Follow: the bytes that processes have given to disks (write_bytes in /proc/PID/io,
// proc(5)). While one of them syncs, everything that the machine writes is counted (pgpgout in /proc/vmstat, KiB): what
// reaches the disk then was counted before.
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

// maxThreads bounds how many threads of a process are looked at.
const maxThreads = 256

// isSyncing reports whether a thread of a process is in a call that writes what is in memory only
// (/proc/PID/task/TID/syscall begins with the number of the call that it waits in, proc(5)).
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

// writeTally adds up what goes to disks for a service.
type writeTally struct{ processBytes, machineBytes, total uint64 }

// add takes in one look. A process that has ended takes its count along: that is no step back.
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

// parseCounter finds the value of a key in a text of "KEY VALUE" lines.
func parseCounter(text, key string) uint64 {
	for line := range strings.Lines(text) {
		if w := strings.Fields(line); len(w) == 2 && w[0] == key {
			n, _ := strconv.ParseUint(w[1], 10, 64) // 0 moves nothing
			return n
		}
	}
	return 0
}
