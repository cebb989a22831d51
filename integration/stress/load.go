package main

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/harness"
)

// The program re-executes itself with one of these hidden first arguments to generate load.
const (
	argBurn     = "__stress-burn"
	argWrite    = "__stress-write"
	argAllocate = "__stress-allocate"
)

const (
	// A writer fills a file of fileSize bytes, chunkSize bytes at a time. The file is more than a disk absorbs
	// at once, but small enough to fit on any disk.
	fileSize, chunkSize = 64 << 20, 1 << 20
	// allocationSize is the amount of memory that an allocator fills at a time.
	allocationSize = 512 << 20
	// wakeInterval is the period of the ticker that measures the scheduling delay of an ordinary process.
	wakeInterval = 10 * time.Millisecond
)

// distributionMS returns the distribution of the durations, in milliseconds.
func distributionMS(list []time.Duration) harness.Distribution {
	var ms []float64
	for _, d := range list {
		ms = append(ms, harness.Milliseconds(d))
	}
	return harness.NewDistribution(ms)
}

// runLoadIfRequested generates load if the process was started with one of the hidden arguments, and reports
// whether it was.
func runLoadIfRequested() bool {
	if len(os.Args) < 2 {
		return false
	}
	switch os.Args[1] {
	case argBurn:
		for x := uint64(1); ; x = x*6364136223846793005 + 1 { // Knuth's LCG, which the compiler cannot optimize away
			if x == 0 {
				return true
			}
		}
	case argAllocate:
		fmt.Fprintln(os.Stderr, "stress: the memory load stopped:", runMemoryLoad())
		os.Exit(1)
	case argWrite:
		if err := runFsyncLoad(os.Args[2], os.Args[3]); err != nil {
			fmt.Fprintln(os.Stderr, "stress: the fsync load stopped:", err)
			os.Exit(1)
		}
		return true
	}
	return false
}

// runMemoryLoad keeps mapping memory, touching each of its pages and unmapping it. It returns only after an error.
func runMemoryLoad() error {
	for {
		b, err := syscall.Mmap(-1, 0, allocationSize, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_PRIVATE|syscall.MAP_ANON)
		if err != nil {
			return err
		}
		for i := 0; i < len(b); i += os.Getpagesize() {
			b[i] = 1
		}
		if err := syscall.Munmap(b); err != nil {
			return err
		}
	}
}

// loadAverage returns the machine's load average over the last minute.
func loadAverage() float64 {
	var info unix.Sysinfo_t
	_ = unix.Sysinfo(&info) // It fails only for an invalid pointer.
	return float64(info.Loads[0]) / (1 << unix.SI_LOAD_SHIFT)
}

// runFsyncLoad writes to a file for the given number of seconds, with an fsync after each chunk. It re-creates
// the file whenever it is full, which keeps the file system's journal busy. At the end it prints the duration
// of each fsync as JSON.
func runFsyncLoad(path, seconds string) error {
	n, err := strconv.Atoi(seconds)
	if err != nil {
		return err
	}
	buf := make([]byte, chunkSize)
	var took []time.Duration
	for end := time.Now().Add(time.Duration(n) * time.Second); time.Now().Before(end); {
		f, err := os.Create(path)
		if err != nil {
			return err
		}
		for off := int64(0); off < fileSize && time.Now().Before(end); off += chunkSize {
			buf[0]++
			if _, err := f.WriteAt(buf, off); err != nil {
				f.Close()
				return err
			}
			begin := time.Now()
			if err := f.Sync(); err != nil {
				f.Close()
				return err
			}
			took = append(took, time.Since(begin))
		}
		if err := f.Close(); err != nil {
			return err
		}
	}
	if err := os.Remove(path); err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(took)
}

// A machineLoad is a running set of load processes.
type machineLoad struct {
	procs       []*exec.Cmd
	files       []*os.File // the standard output of each writer
	wakeDelays  []time.Duration
	quit        chan struct{}
	sleeperDone chan struct{}
}

// startLoad starts the load as ordinary processes at nice 0. The writers run for d, and the others until
// stop is called. All of them are killed if this process exits.
func startLoad(o options, dir string, d time.Duration) (*machineLoad, error) {
	l := &machineLoad{quit: make(chan struct{}), sleeperDone: make(chan struct{})}
	go l.measureWakeDelays()
	for _, arg := range slices.Concat(slices.Repeat([]string{argBurn}, o.burners), slices.Repeat([]string{argAllocate}, o.allocators)) {
		if err := l.start(nil, arg); err != nil {
			l.stop()
			return nil, err
		}
	}
	for i := range o.writers {
		f, err := os.CreateTemp(dir, "fsync-*.json")
		if err != nil {
			l.stop()
			return nil, err
		}
		l.files = append(l.files, f)
		if err := l.start(f, argWrite, filepath.Join(dir, fmt.Sprintf("storm-%d", i)), strconv.Itoa(int(d.Seconds()))); err != nil {
			l.stop()
			return nil, err
		}
	}
	return l, nil
}

func (l *machineLoad) start(out *os.File, args ...string) error {
	cmd := exec.Command("/proc/self/exe", args...)
	cmd.Env = append(os.Environ(), "GOMAXPROCS=1")
	cmd.Stdout, cmd.Stderr = out, os.Stderr
	// The scheduler would give all processes of one session a single share of the processors (see autogroup in sched(7)).
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setsid: true}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start the load: %w", err)
	}
	l.procs = append(l.procs, cmd)
	return nil
}

// measureWakeDelays sleeps repeatedly at ordinary priority, and records how late it wakes up each time.
func (l *machineLoad) measureWakeDelays() {
	defer close(l.sleeperDone)
	t := time.NewTicker(wakeInterval)
	defer t.Stop()
	last := time.Now()
	for {
		select {
		case <-l.quit:
			return
		case <-t.C:
			now := time.Now()
			l.wakeDelays = append(l.wakeDelays, max(0, now.Sub(last)-wakeInterval))
			last = now
		}
	}
}

// stop kills the busy loops and the allocators, and waits for the writers, which exit on their own. It returns the scheduling
// delays of an ordinary process and the durations of the writers' fsync calls.
func (l *machineLoad) stop() (wake, sync harness.Distribution) {
	close(l.quit)
	<-l.sleeperDone
	for _, c := range l.procs {
		if c.Args[1] != argWrite {
			_ = c.Process.Kill() // It never exits on its own.
		}
		_ = c.Wait() // A writer reports its errors on stderr.
	}
	var took []time.Duration
	for _, f := range l.files {
		var one []time.Duration
		if _, err := f.Seek(0, 0); err == nil && json.NewDecoder(f).Decode(&one) == nil {
			took = append(took, one...)
		}
		f.Close()
		_ = os.Remove(f.Name())
	}
	return distributionMS(l.wakeDelays), distributionMS(took)
}
