package testns

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// Environment variables that tell a re-executed test binary that it is running in new namespaces. programEnv
// applies to the whole binary, and testEnv holds the name of a single test.
const (
	programEnv = "PICKET_TEST_PROGRAM_APART"
	testEnv    = "PICKET_TEST_APART"
)

// ErrUnsupported indicates that namespaces cannot be created on this host.
var ErrUnsupported = errors.New("cannot create namespaces, even in a user namespace (unshare -Ur)")

// Run runs a command in the new namespaces that the unshare(2) flags select, and waits for it to exit. It first
// tries with the caller's privileges and then as root of a new user namespace. Mounts in a new mount namespace
// are private to the command. If the command cannot be started, the error wraps ErrUnsupported.
func Run(cmd *exec.Cmd, flags uintptr) error {
	runtime.LockOSThread() // Pdeathsig kills the child if this thread exits
	defer runtime.UnlockOSThread()
	var startErr error
	for _, user := range []uintptr{0, syscall.CLONE_NEWUSER} {
		c := &exec.Cmd{
			Path:   cmd.Path,
			Args:   cmd.Args,
			Env:    cmd.Env,
			Dir:    cmd.Dir,
			Stdin:  cmd.Stdin,
			Stdout: cmd.Stdout,
			Stderr: cmd.Stderr,
		}
		// Go makes the mounts private only for Unshareflags, not for Cloneflags.
		c.SysProcAttr = &syscall.SysProcAttr{
			Cloneflags:   user | flags&syscall.CLONE_NEWPID,
			Unshareflags: flags &^ (syscall.CLONE_NEWUSER | syscall.CLONE_NEWPID),
			Pdeathsig:    syscall.SIGKILL,
		}
		if user != 0 {
			c.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}}
			c.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}}
		} else if flags&syscall.CLONE_NEWUSER != 0 {
			continue
		}
		if startErr = c.Start(); startErr == nil {
			return c.Wait()
		}
	}
	return fmt.Errorf("%w: %w", ErrUnsupported, startErr)
}

// ReexecMain re-executes the test binary in new namespaces and exits with its exit code. Call it from TestMain.
// It returns nil in the re-executed process. If re-execution is impossible, it returns an error, and the tests
// run in the current process.
func ReexecMain(flags uintptr) error {
	if os.Getenv(programEnv) != "" {
		return nil
	}
	if slices.ContainsFunc(os.Args, func(a string) bool { return strings.HasPrefix(a, "-test.fuzz") }) {
		return errors.New("cannot run under the fuzzer, whose workers use file descriptors that a child process would not inherit")
	}
	cmd := exec.Command(os.Args[0], os.Args[1:]...)
	cmd.Env = append(os.Environ(), programEnv+"=1")
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	err := Run(cmd, flags)
	var exit *exec.ExitError
	switch {
	case errors.Is(err, ErrUnsupported):
		return err
	case errors.As(err, &exit):
		os.Exit(max(exit.ExitCode(), 1)) // ExitCode is -1 after a signal
	case err != nil:
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
	return nil
}

// ReexecTest reruns only the calling test in a child process with new namespaces. It returns true in the child,
// which then runs the body of the test. In the parent it fails or skips the test if the child's test failed or
// was skipped, and otherwise returns false, after which the test should return.
func ReexecTest(t *testing.T, flags uintptr) bool {
	t.Helper()
	if os.Getenv(testEnv) == t.Name() {
		return true
	}
	args := []string{"-test.run=^" + strings.ReplaceAll(regexp.QuoteMeta(t.Name()), "/", "$/^") + "$", "-test.v", "-test.count=1"}
	if end, ok := t.Deadline(); ok {
		left := time.Until(end) // a hung child must time out early enough for the parent to show its output
		args = append(args, fmt.Sprintf("-test.timeout=%v", (left-min(left/4, 10*time.Second)).Round(time.Second)))
	}
	flag.Visit(func(f *flag.Flag) {
		if f.Name == "test.short" || !strings.HasPrefix(f.Name, "test.") {
			args = append(args, fmt.Sprintf("-%s=%v", f.Name, f.Value))
		}
	})
	var output bytes.Buffer
	cmd := exec.Command(os.Args[0], args...)
	if flags&syscall.CLONE_NEWPID != 0 { // The shell stays, because process 1 must reap orphans.
		flags |= syscall.CLONE_NEWNS // The new /proc must not cover the host's.
		cmd = exec.Command("/bin/sh", append([]string{"-c", `mount -t proc proc /proc && "$@"; exit`, "sh"}, cmd.Args...)...)
	}
	cmd.Env = append(os.Environ(), testEnv+"="+t.Name())
	cmd.Stdout, cmd.Stderr = &output, &output
	err := Run(cmd, flags)
	if errors.Is(err, ErrUnsupported) {
		t.Skip(err)
	}
	t.Logf("in namespaces of its own:\n%s", &output)
	if err != nil {
		t.Fatal(err)
	}
	repeatResult(t, output.String())
	return false
}

// repeatResult gives t the skips in the verbose output of a child that has not failed, so that the summary of the tests counts them.
func repeatResult(t *testing.T, output string) {
	t.Helper()
	if strings.Contains(output, "--- SKIP: "+t.Name()+" ") {
		// the test summary shows only this message
		t.Skipf("skipped in namespaces of its own: %s", strings.TrimSpace(output))
	}
	if !strings.Contains(output, "--- PASS: "+t.Name()+" ") {
		t.Fatal("the test did not run in its namespaces")
	}
	for _, skipped := range regexp.MustCompile(`--- SKIP: `+regexp.QuoteMeta(t.Name())+`/(\S+)`).FindAllStringSubmatch(output, -1) {
		_, log, _ := strings.Cut(output, "=== RUN   "+t.Name()+"/"+skipped[1]+"\n")
		reason, _, _ := strings.Cut(log, "\n")
		t.Run(skipped[1], func(t *testing.T) { t.Skip("skipped in namespaces of its own:", strings.TrimSpace(reason)) })
	}
}
