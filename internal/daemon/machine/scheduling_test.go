//go:build integration

package machine

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"
)

// raisePriorityEnv, if set, makes the test binary act as the child process that raises its priority. A child is
// needed because the change cannot be undone.
const raisePriorityEnv = "PICKET_TEST_URGENT"

// priorityReport is the output of the child process.
type priorityReport struct {
	Is  Scheduling
	Log string
}

func TestMain(m *testing.M) {
	if os.Getenv(raisePriorityEnv) == "" {
		os.Exit(m.Run())
	}
	if err := raisePriorityAndReport(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// raisePriorityAndReport is the main function of the child process that raisePriorityInChild starts.
func raisePriorityAndReport() error {
	var log bytes.Buffer
	TuneRuntime()
	RaisePriority(slog.New(slog.NewTextHandler(&log, nil)))
	// Create more threads after the change. Each goroutine occupies one.
	hold, held := make(chan struct{}), make(chan struct{})
	for range 8 {
		go func() {
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			held <- struct{}{}
			<-hold
		}()
		<-held
	}
	sched, err := ReadScheduling(os.Getpid())
	close(hold)
	if err != nil {
		return err
	}
	// The heap must still be able to grow and shrink while memory is locked.
	big := make([]byte, 100<<20)
	for i := range big {
		big[i] = 1
	}
	runtime.GC()
	return json.NewEncoder(os.Stderr).Encode(priorityReport{sched, log.String()})
}

// raisePriorityInChild starts a child process that tunes its runtime and raises its priority as the daemon
// does, and returns the child's report.
func raisePriorityInChild(t *testing.T, attr *syscall.SysProcAttr) priorityReport {
	t.Helper()
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), raisePriorityEnv+"=1", "GORACE=atexit_sleep_ms=0")
	cmd.SysProcAttr = attr
	var out, errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errs
	if err := cmd.Run(); err != nil {
		if attr.Cloneflags != 0 && cmd.Process == nil {
			t.Skipf("needs user namespaces: %v", err)
		}
		t.Fatalf("%v\n%s%s", err, out.String(), errs.String())
	}
	var u priorityReport
	if err := json.Unmarshal(errs.Bytes(), &u); err != nil {
		t.Fatalf("%v\n%s", err, errs.String())
	}
	return u
}

// TestRaisePriority checks that, given the privileges, every thread gets realtime priority, including threads
// that are created later, and that memory is locked.
func TestRaisePriority(t *testing.T) {
	u := raisePriorityInChild(t, &syscall.SysProcAttr{})
	t.Logf("%+v\n%s", u.Is, u.Log)
	if n := strings.Count(u.Log, "\n"); n != 1 {
		t.Errorf("%d lines were logged, want one", n)
	}
	if strings.Contains(u.Log, "cannot set SCHED_RR") {
		t.Skip("needs the right to SCHED_RR (CAP_SYS_NICE or LimitRTPRIO): " + u.Log)
	}
	if u.Is.Threads < 9 || u.Is.Urgent != u.Is.Threads {
		t.Errorf("%d of %d threads have real-time priority, want all of them and at least 9", u.Is.Urgent, u.Is.Threads)
	}
	if !u.Is.Locked && !strings.Contains(u.Log, "memory is not locked") {
		t.Errorf("the memory is not locked, and the log does not say so: %s", u.Log)
	}
}

// TestRaisePriorityRefused checks that without privileges, as in a user namespace, the daemon keeps running and
// logs what was refused and how to fix it.
func TestRaisePriorityRefused(t *testing.T) {
	u := raisePriorityInChild(t, &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWUSER,
		UidMappings: []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getgid(), Size: 1}},
	})
	if u.Is.RTPrioLimit > 0 {
		t.Skipf("needs a limit: RLIMIT_RTPRIO is %d here", u.Is.RTPrioLimit)
	}
	if n := strings.Count(u.Log, "\n"); n != 1 || u.Is.Urgent != 0 {
		t.Errorf("got %d log lines and %d real-time threads, want 1 and 0", n, u.Is.Urgent)
	}
	for _, want := range []string{"cannot set SCHED_RR", "memory is not locked", "LimitRTPRIO="} {
		if !strings.Contains(u.Log, want) {
			t.Errorf("no %q in %s", want, u.Log)
		}
	}
}
