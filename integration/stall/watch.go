// Package stall detects pauses of the machine that runs a test cluster: processors or a disk that do not respond, and
// processor time that a hypervisor takes away.
//
// A cluster reacts to such a pause as it would to a failure, so a test that fails reports the pauses that happened
// while it ran. The report helps to find the cause. It never changes the result of a test.
package stall

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// How long a processor or the disk must fail to answer in order to be reported, and how often they are asked. The
// fast profile calls a node late after 250 ms and elects after 300 ms; a daemon commits nothing while its disk stands
// still.
const (
	minStall          = 200 * time.Millisecond
	cpuProbeInterval  = 20 * time.Millisecond
	diskProbeInterval = 200 * time.Millisecond
	maxKept           = 1024
	// maxSteal is the share of the processors that a host may take from a story that needs the whole computer.
	maxSteal = 0.2
)

// Watcher watches the computer for as long as it is open.
type Watcher struct {
	now    func() int64
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu             sync.Mutex
	stalls         []stall     // oldest first, the last maxKept
	cpuSamples     []cpuSample // likewise
	diskWriteStart int64       // since when the disk has not answered; 0: it has
}

// cpuSample is how much of the processors' time, since the computer started, its host had given to others (steal,
// proc_stat(5)).
type cpuSample struct {
	at            int64
	stolen, total float64 // in the kernel's ticks
}

type stall struct {
	resource string
	from, to int64
}

// Open begins to watch the processors, and the disk that carries dir. Times are those of now, in nanoseconds.
func Open(dir string, now func() int64) (*Watcher, error) {
	f, err := os.Create(filepath.Join(dir, "disk-watch"))
	if err != nil {
		return nil, fmt.Errorf("watch the disk: %w", err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	w := &Watcher{now: now, cancel: cancel}
	w.wg.Go(func() { w.probeCPU(ctx) })
	w.wg.Go(func() { w.sampleSteal(ctx) })
	w.wg.Go(func() {
		defer os.Remove(f.Name())
		defer f.Close()
		w.probeDisk(ctx, f)
	})
	return w, nil
}

// Report watches the machine until the test ends, and logs what stalled if the test has failed.
func Report(t testing.TB) {
	t.Helper()
	began := time.Now()
	w, err := Open(t.TempDir(), func() int64 { return int64(time.Since(began)) })
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		w.Close()
		for _, finding := range []string{w.DescribeStalls(0), w.DescribeSteal(0)} {
			if finding != "" && t.Failed() {
				t.Log(LogPrefix + finding)
			}
		}
	})
}

// LogPrefix begins the messages of Report.
const LogPrefix = "while this test ran, "

// Close ends the watch.
func (w *Watcher) Close() {
	w.cancel()
	w.wg.Wait()
}

// DescribeStalls says in one sentence what stood still since a time; "" when nothing did.
func (w *Watcher) DescribeStalls(since int64) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	longest, times := map[string]time.Duration{}, map[string]int{}
	count := func(s stall) {
		if s.to > since {
			times[s.resource]++
			longest[s.resource] = max(longest[s.resource], time.Duration(s.to-s.from))
		}
	}
	for _, s := range w.stalls {
		count(s)
	}
	if t := w.now(); w.diskWriteStart != 0 && t-w.diskWriteStart > int64(minStall) {
		count(stall{"disk", w.diskWriteStart, t})
	}
	var parts []string
	for _, resource := range []string{"processors", "disk"} {
		if n := times[resource]; n > 0 {
			parts = append(parts, fmt.Sprintf("its %s paused %d times, for up to %v", resource, n, longest[resource].Round(time.Millisecond)))
		}
	}
	if len(parts) == 0 {
		return ""
	}
	return "the machine stalled: " + strings.Join(parts, " and ")
}

// DescribeSteal says in one sentence that the host of this computer, a virtual one, gave more than a fifth of its processors
// to others since a time; "" where it did not. Three machines under TCG with nothing to do take three quarters of two
// processors.
func (w *Watcher) DescribeSteal(since int64) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.cpuSamples) == 0 {
		return ""
	}
	first, last := w.cpuSamples[0], w.cpuSamples[len(w.cpuSamples)-1]
	for _, s := range w.cpuSamples {
		if s.at <= since {
			first = s
		}
	}
	share := (last.stolen - first.stolen) / max(last.total-first.total, 1)
	if share <= maxSteal {
		return ""
	}
	return fmt.Sprintf("the hypervisor took %.0f %% of this machine's CPU time", 100*share)
}

// sampleSteal reads every second how much of the processors' time the host has given to others.
func (w *Watcher) sampleSteal(ctx context.Context) {
	for ctx.Err() == nil {
		if b, err := os.ReadFile("/proc/stat"); err == nil {
			s := parseCPUSample(string(b))
			s.at = w.now()
			w.mu.Lock()
			if w.cpuSamples = append(w.cpuSamples, s); len(w.cpuSamples) > maxKept {
				w.cpuSamples = w.cpuSamples[1:]
			}
			w.mu.Unlock()
		}
		select {
		case <-ctx.Done():
		case <-time.After(time.Second):
		}
	}
}

// parseCPUSample reads the first line of /proc/stat: user, nice, system, idle, iowait, irq, softirq, steal; guests are
// part of user.
func parseCPUSample(text string) (s cpuSample) {
	line, _, _ := strings.Cut(text, "\n")
	for i, f := range strings.Fields(line) {
		n, err := strconv.ParseFloat(f, 64)
		if err != nil || i > 8 {
			continue
		}
		if s.total += n; i == 8 {
			s.stolen = n
		}
	}
	return s
}

func (w *Watcher) recordStall(resource string, from, to int64) {
	if time.Duration(to-from) < minStall {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.stalls = append(w.stalls, stall{resource, from, to}); len(w.stalls) > maxKept {
		w.stalls = w.stalls[1:]
	}
}

// probeCPU notes when a timer comes late: whoever else was to run then came late too.
func (w *Watcher) probeCPU(ctx context.Context) {
	for ctx.Err() == nil {
		t := w.now()
		time.Sleep(cpuProbeInterval)
		w.recordStall("processors", t+int64(cpuProbeInterval), w.now())
	}
}

// probeDisk notes when a small write takes long to reach the disk.
func (w *Watcher) probeDisk(ctx context.Context, f *os.File) {
	for ctx.Err() == nil {
		t := w.now()
		w.setDiskWriteStart(t)
		_, err := f.WriteAt([]byte(fmt.Sprintf("%20d\n", t)), 0)
		if err == nil {
			err = f.Sync()
		}
		w.setDiskWriteStart(0)
		if err != nil {
			return // a full disk shows in the stories themselves
		}
		w.recordStall("disk", t, w.now())
		select {
		case <-ctx.Done():
		case <-time.After(diskProbeInterval):
		}
	}
}

func (w *Watcher) setDiskWriteStart(t int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.diskWriteStart = t
}
