package testns

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// What runs in namespaces of its own is told so by its environment: the whole program, or one test by its name.
const (
	programEnv = "PICKET_TEST_PROGRAM_APART"
	testEnv    = "PICKET_TEST_APART"
)

// ErrUnsupported means that namespaces cannot be made here.
var ErrUnsupported = errors.New("cannot create namespaces, even in a user namespace (unshare -Ur)")

// Run runs a command in new namespaces, given by flags of unshare(2), and waits for its end: with the rights there are,
// or else as the root of a user namespace. What it mounts is seen by nobody else. Its error wraps ErrUnsupported where it did
// not run.
func Run(cmd *exec.Cmd, flags uintptr) error {
	runtime.LockOSThread() // the death of this thread would be the death of the child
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
		// Go makes mounts private where it unshares them, not where it clones.
		c.SysProcAttr = &syscall.SysProcAttr{
			Cloneflags:   user,
			Unshareflags: flags &^ syscall.CLONE_NEWUSER,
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

// ReexecMain, called by TestMain, runs the whole test program again in namespaces of its own and ends this one with its
// exit code. It returns nil in that second run, and an error where there can be none: the tests then run here.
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
		os.Exit(max(exit.ExitCode(), 1)) // -1 after a signal
	case err != nil:
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
	return nil
}

// ReexecTest runs the calling test again, alone, in namespaces of its own, and reports whether this is that run: the other
// one has nothing left to do, and what became of the test is what became of it there.
func ReexecTest(t *testing.T, flags uintptr) bool {
	t.Helper()
	if os.Getenv(testEnv) == t.Name() {
		return true
	}
	args := []string{"-test.run=^" + t.Name() + "$", "-test.v", "-test.count=1"}
	if end, ok := t.Deadline(); ok {
		left := time.Until(end) // where that run hangs, it says so while this one can still tell
		args = append(args, fmt.Sprintf("-test.timeout=%v", (left-min(left/4, 10*time.Second)).Round(time.Second)))
	}
	flag.Visit(func(f *flag.Flag) {
		if f.Name == "test.short" || !strings.HasPrefix(f.Name, "test.") {
			args = append(args, fmt.Sprintf("-%s=%v", f.Name, f.Value))
		}
	})
	var output bytes.Buffer
	cmd := exec.Command(os.Args[0], args...)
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
	if bytes.Contains(output.Bytes(), []byte("--- SKIP: "+t.Name()+" ")) {
		t.Skipf("skipped in namespaces of its own: %s", bytes.TrimSpace(output.Bytes())) // the summary shows this line alone
	}
	return false
}
