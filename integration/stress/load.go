package main

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/picket-ha/picket/integration/harness"
)

// Hidden first arguments: this binary is also the load.
const (
	argBurn  = "__stress-burn"
	argWrite = "__stress-write"
)

const (
	// fileSize is what a writer overwrites, chunk at a time: more than a disk takes at once, and
	// little enough for any disk.
	fileSize, chunkSize = 64 << 20, 1 << 20
	// wakeInterval is the sleep of the sleeper, which measures how late an ordinary program is woken.
	wakeInterval = 10 * time.Millisecond
)

// distributionMS is that of durations, in ms.
func distributionMS(list []time.Duration) harness.Distribution {
	var ms []float64
	for _, d := range list {
		ms = append(ms, harness.Milliseconds(d))
	}
	return harness.NewDistribution(ms)
}

// runLoadIfRequested runs the load if this process was started for that.
func runLoadIfRequested() bool {
	if len(os.Args) < 2 {
		return false
	}
	switch os.Args[1] {
	case argBurn:
		for x := uint64(1); ; x = x*6364136223846793005 + 1 { // Knuth's LCG: work that cannot be left out
			if x == 0 {
				return true
			}
		}
	case argWrite:
		if err := runFsyncLoad(os.Args[2], os.Args[3]); err != nil {
			fmt.Fprintln(os.Stderr, "stress: the fsync load stopped:", err)
			os.Exit(1)
		}
		return true
	}
	return false
}

// runFsyncLoad overwrites a file, a chunk and an fsync at a time, and now and then makes it anew, which
// keeps the file system's journal busy; for so many seconds. It prints how long the fsyncs took.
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

// machineLoad is the load while it runs.
type machineLoad struct {
	procs       []*exec.Cmd
	files       []*os.File // what the writers print
	wakeDelays  []time.Duration
	quit        chan struct{}
	sleeperDone chan struct{}
}

// startLoad starts it for a time: ordinary programs, at nice 0. It ends with this process.
func startLoad(o options, dir string, d time.Duration) (*machineLoad, error) {
	l := &machineLoad{quit: make(chan struct{}), sleeperDone: make(chan struct{})}
	go l.measureWakeDelays()
	for range o.burners {
		if err := l.start(nil, argBurn); err != nil {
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
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start the load: %w", err)
	}
	l.procs = append(l.procs, cmd)
	return nil
}

// measureWakeDelays is an ordinary program that sleeps and looks how late it is woken.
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

// stop ends the busy loops, waits for the writers, which end by themselves, and tells how late an
// ordinary program was woken and how long the storm's own fsyncs took.
func (l *machineLoad) stop() (wake, sync harness.Distribution) {
	close(l.quit)
	<-l.sleeperDone
	for _, c := range l.procs {
		if c.Args[1] == argBurn {
			_ = c.Process.Kill() // it does not end otherwise
		}
		_ = c.Wait() // what a writer had to say is on stderr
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
