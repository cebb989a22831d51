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
	still    = 200 * time.Millisecond
	cpuEvery = 20 * time.Millisecond
	dskEvery = 200 * time.Millisecond
	maxKept  = 1024
	// maxSteal is the share of the processors that a host may take from a story that needs the whole computer.
	maxSteal = 0.2
)

// Watch watches the computer for as long as it is open.
type Watch struct {
	now    func() int64
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu    sync.Mutex
	stops []stop  // oldest first, the last maxKept
	taken []taken // likewise
	disk  int64   // since when the disk has not answered; 0: it has
}

// taken is how much of the processors' time, since the computer started, its host had given to others (steal,
// proc_stat(5)).
type taken struct {
	at           int64
	stolen, time float64 // in the kernel's ticks
}

type stop struct {
	what     string
	from, to int64
}

// Open begins to watch the processors, and the disk that carries dir. Times are those of now, in nanoseconds.
func Open(dir string, now func() int64) (*Watch, error) {
	f, err := os.Create(filepath.Join(dir, "disk-watch"))
	if err != nil {
		return nil, fmt.Errorf("watch the disk: %w", err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	w := &Watch{now: now, cancel: cancel}
	w.wg.Go(func() { w.processors(ctx) })
	w.wg.Go(func() { w.host(ctx) })
	w.wg.Go(func() {
		defer os.Remove(f.Name())
		defer f.Close()
		w.disks(ctx, f)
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
		for _, finding := range []string{w.Stood(0), w.Starved(0)} {
			if finding != "" && t.Failed() {
				t.Log(LogPrefix + finding)
			}
		}
	})
}

// LogPrefix begins the messages of Report.
const LogPrefix = "while this test ran, "

// Close ends the watch.
func (w *Watch) Close() {
	w.cancel()
	w.wg.Wait()
}

// Stood says in one sentence what stood still since a time; "" when nothing did.
func (w *Watch) Stood(since int64) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	longest, times := map[string]time.Duration{}, map[string]int{}
	note := func(s stop) {
		if s.to > since {
			times[s.what]++
			longest[s.what] = max(longest[s.what], time.Duration(s.to-s.from))
		}
	}
	for _, s := range w.stops {
		note(s)
	}
	if t := w.now(); w.disk != 0 && t-w.disk > int64(still) {
		note(stop{"disk", w.disk, t})
	}
	var said []string
	for _, what := range []string{"processors", "disk"} {
		if n := times[what]; n > 0 {
			said = append(said, fmt.Sprintf("its %s paused %d times, for up to %v", what, n, longest[what].Round(time.Millisecond)))
		}
	}
	if len(said) == 0 {
		return ""
	}
	return "the machine stalled: " + strings.Join(said, " and ")
}

// Starved says in one sentence that the host of this computer, a virtual one, gave more than a fifth of its processors
// to others since a time; "" where it did not. Three machines under TCG with nothing to do take three quarters of two
// processors.
func (w *Watch) Starved(since int64) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.taken) == 0 {
		return ""
	}
	first, last := w.taken[0], w.taken[len(w.taken)-1]
	for _, s := range w.taken {
		if s.at <= since {
			first = s
		}
	}
	share := (last.stolen - first.stolen) / max(last.time-first.time, 1)
	if share <= maxSteal {
		return ""
	}
	return fmt.Sprintf("the hypervisor took %.0f %% of this machine's CPU time", 100*share)
}

// host reads every second how much of the processors' time the host has given to others.
func (w *Watch) host(ctx context.Context) {
	for ctx.Err() == nil {
		if b, err := os.ReadFile("/proc/stat"); err == nil {
			s := processorTime(string(b))
			s.at = w.now()
			w.mu.Lock()
			if w.taken = append(w.taken, s); len(w.taken) > maxKept {
				w.taken = w.taken[1:]
			}
			w.mu.Unlock()
		}
		select {
		case <-ctx.Done():
		case <-time.After(time.Second):
		}
	}
}

// processorTime reads the first line of /proc/stat: user, nice, system, idle, iowait, irq, softirq, steal; guests are
// part of user.
func processorTime(text string) (s taken) {
	line, _, _ := strings.Cut(text, "\n")
	for i, f := range strings.Fields(line) {
		n, err := strconv.ParseFloat(f, 64)
		if err != nil || i > 8 {
			continue
		}
		if s.time += n; i == 8 {
			s.stolen = n
		}
	}
	return s
}

func (w *Watch) add(what string, from, to int64) {
	if time.Duration(to-from) < still {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.stops = append(w.stops, stop{what, from, to}); len(w.stops) > maxKept {
		w.stops = w.stops[1:]
	}
}

// processors notes when a timer comes late: whoever else was to run then came late too.
func (w *Watch) processors(ctx context.Context) {
	for ctx.Err() == nil {
		t := w.now()
		time.Sleep(cpuEvery)
		w.add("processors", t+int64(cpuEvery), w.now())
	}
}

// disks notes when a small write takes long to reach the disk.
func (w *Watch) disks(ctx context.Context, f *os.File) {
	for ctx.Err() == nil {
		t := w.now()
		w.asked(t)
		_, err := f.WriteAt([]byte(fmt.Sprintf("%20d\n", t)), 0)
		if err == nil {
			err = f.Sync()
		}
		w.asked(0)
		if err != nil {
			return // a full disk shows in the stories themselves
		}
		w.add("disk", t, w.now())
		select {
		case <-ctx.Done():
		case <-time.After(dskEvery):
		}
	}
}

func (w *Watch) asked(t int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.disk = t
}
