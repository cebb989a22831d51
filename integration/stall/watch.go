// Package stall detects pauses of the machine that runs a test cluster: processors or a disk that do not respond, and
// processor time that a hypervisor takes away.
//
// A cluster reacts to such a pause as it would to a failure, so a test that fails reports the pauses that happened
// while it ran. The report helps to find the cause. AwaitSpareCPU keeps parallel tests from causing such pauses.
package stall

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/picket-ha/picket/internal/bounded"
)

// minStall is how long the processors or the disk must be unresponsive in order to be reported, and the
// intervals say how often they are probed. For comparison, the fast timing profile considers a node late after
// 250 ms and starts an election after 300 ms, and a daemon commits nothing while its disk is stalled.
const (
	minStall          = 200 * time.Millisecond
	cpuProbeInterval  = 20 * time.Millisecond
	diskProbeInterval = 200 * time.Millisecond
	maxKept           = 1024
	// maxSteal is the fraction of CPU time that a hypervisor may take from a test that needs the whole machine.
	maxSteal = 0.2
)

// A Watcher monitors the machine from Open until Close.
type Watcher struct {
	now    func() int64
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu             sync.Mutex
	stalls         []stall     // the last maxKept stalls, oldest first
	cpuSamples     []cpuSample // the last maxKept samples, oldest first
	diskWriteStart int64       // when the pending disk probe began; 0 if there is none
}

// A cpuSample holds the total CPU time since boot, the part of it that the hypervisor gave to other guests
// (steal in proc_stat(5)), and the part that was spare (nice, idle and iowait).
type cpuSample struct {
	at                   int64
	stolen, spare, total float64 // in kernel clock ticks
}

// A stall is an interval in which the processors or the disk did not respond.
type stall struct {
	resource string
	from, to int64
}

// StartWatcher starts monitoring the processors and the disk that holds dir. All times are read from now, which returns
// nanoseconds.
func StartWatcher(dir string, now func() int64) (*Watcher, error) {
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

// LogStallsOnFailure monitors the machine until the test ends, and logs any stalls if the test has failed.
func LogStallsOnFailure(t testing.TB) {
	t.Helper()
	began := time.Now()
	w, err := StartWatcher(t.TempDir(), func() int64 { return int64(time.Since(began)) })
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

// LogPrefix is the prefix of the messages that Report logs.
const LogPrefix = "while this test ran, "

// Close stops the monitoring and waits for the probes to finish.
func (w *Watcher) Close() {
	w.cancel()
	w.wg.Wait()
}

// EachStall calls f with the start and the end of each stall that has ended.
func (w *Watcher) EachStall(f func(from, to int64)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, s := range w.stalls {
		f(s.from, s.to)
	}
}

// DescribeStalls summarizes in one sentence the stalls that ended after since or are still in progress. It
// returns "" if there were none.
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

// DescribeSteal returns a sentence if the hypervisor has taken more than a fifth of this virtual machine's CPU
// time since the given time, and "" otherwise. For comparison, three idle virtual machines under QEMU's TCG
// emulation use three quarters of two processors.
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

// sampleSteal records a cpuSample every second until ctx is done.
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
		bounded.Sleep(ctx, time.Second)
	}
}

// parseCPUSample parses the first line of /proc/stat. Its fields are user, nice, system, idle, iowait, irq,
// softirq and steal. The guest times that follow are ignored, because they are already included in user time.
func parseCPUSample(text string) (s cpuSample) {
	line, _, _ := strings.Cut(text, "\n")
	for i, f := range strings.Fields(line) {
		n, err := strconv.ParseFloat(f, 64)
		if err != nil || i > 8 {
			continue
		}
		switch s.total += n; i {
		case 2, 4, 5:
			s.spare += n
		case 8:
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

// probeCPU records a stall whenever a short sleep ends late. Any other process that was due to run at that time
// was delayed as well.
func (w *Watcher) probeCPU(ctx context.Context) {
	for ctx.Err() == nil {
		t := w.now()
		time.Sleep(cpuProbeInterval)
		w.recordStall("processors", t+int64(cpuProbeInterval), w.now())
	}
}

// probeDisk records a stall whenever a small synchronous write to f is slow.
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
			return // A full disk makes the tests themselves fail.
		}
		w.recordStall("disk", t, w.now())
		bounded.Sleep(ctx, diskProbeInterval)
	}
}

func (w *Watcher) setDiskWriteStart(t int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.diskWriteStart = t
}

const (
	// minLabs is how many labs of one test program may run however busy the machine is.
	minLabs = 2
	// minSpare is the share of the processors that must be spare for another lab to start. It leaves room for the bursts of all labs.
	minSpare = 0.4
	// spareSampleTime is how long the processors are watched for each lab, so that the load of the previous one shows.
	spareSampleTime = 3 * time.Second
)

var (
	admission   sync.Mutex
	runningLabs atomic.Int32
)

// AwaitSpareCPU delays a test until the machine can run its lab beside the others. Labs differ widely in their
// load and machines in their speed, so no fixed value of -parallel both uses a fast machine and spares a slow one.
func AwaitSpareCPU(t testing.TB) { awaitSpareCPU(t, readCPUSample) }

func awaitSpareCPU(t testing.TB, sample func() cpuSample) {
	admission.Lock()
	defer admission.Unlock()
	began := time.Now()
	for runningLabs.Load() >= minLabs {
		before := sample()
		time.Sleep(spareSampleTime)
		if sample().spareSince(before) >= minSpare {
			break
		}
	}
	runningLabs.Add(1)
	t.Cleanup(func() { runningLabs.Add(-1) })
	t.Logf("waited %v for spare processor time", time.Since(began).Round(time.Second))
}

// readCPUSample returns the zero value if /proc/stat cannot be read.
func readCPUSample() cpuSample {
	b, _ := os.ReadFile("/proc/stat")
	return parseCPUSample(string(b))
}

// spareSince returns the share of the processor time since an earlier sample that was idle or went to processes with a low priority.
func (s cpuSample) spareSince(earlier cpuSample) float64 {
	return (s.spare - earlier.spare) / max(s.total-earlier.total, 1)
}
