package daemon

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/tempdir"
)

// handoverTestEnv is the environment variable that makes the test binary call runHandoverChild.
const handoverTestEnv = "PICKET_TEST_HANDOVER"

// runHandoverChild runs in place of the tests. On its first run, it re-executes the binary and hands over
// descriptor 3. On its second run, it checks the inherited descriptor and writes to it.
func runHandoverChild() {
	h, err := adoptInheritedFDs()
	if err != nil {
		os.Stderr.WriteString(err.Error())
		os.Exit(1)
	}
	if fd, ok := h["watchdog"]; ok {
		flags, err := unix.FcntlInt(uintptr(fd), unix.F_GETFD, 0)
		if err != nil || flags&unix.FD_CLOEXEC == 0 || os.Getenv(handoverEnv) != "" {
			os.Stderr.WriteString("a child would inherit it")
			os.Exit(1)
		}
		if _, err := unix.Write(fd, []byte("second run")); err != nil {
			os.Exit(1)
		}
		os.Exit(0)
	}
	env, _, err := handover{"watchdog": 3}.prepareExec()
	if err == nil {
		err = unix.Exec("/proc/self/exe", os.Args, env)
	}
	os.Stderr.WriteString(err.Error())
	os.Exit(1)
}

func TestMain(m *testing.M) {
	tempdir.UseShort()
	if os.Getenv(handoverTestEnv) != "" {
		runHandoverChild()
	}
	os.Exit(m.Run())
}

// TestHandover checks that a descriptor refers to the same open file after a re-execution and is close-on-exec
// again, and that an invalid handover is rejected.
func TestHandover(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), handoverTestEnv+"=1")
	cmd.ExtraFiles = []*os.File{w}
	out, err := cmd.CombinedOutput()
	w.Close()
	b := make([]byte, 64)
	n, _ := r.Read(b)
	if err != nil || string(b[:n]) != "second run" {
		t.Errorf("the child wrote %q, %v: %s", b[:n], err, out)
	}
	for _, v := range []string{"watchdog", "watchdog=2", "=7", "watchdog=999", "a=5,a=5", "watchdog=x"} {
		t.Setenv(handoverEnv, v)
		if h, err := adoptInheritedFDs(); err == nil {
			t.Errorf("%q was accepted: %v", v, h)
		}
	}
}

// TestAddStoredFDs checks that the service manager's descriptors are adopted by name, only if they are meant
// for this process, and without replacing existing entries.
func TestAddStoredFDs(t *testing.T) {
	h := handover{"a": 9}
	t.Setenv("LISTEN_PID", strconv.Itoa(os.Getpid()+1))
	t.Setenv("LISTEN_FDS", "1")
	t.Setenv("LISTEN_FDNAMES", "watchdog")
	h.addStoredFDs()
	if len(h) != 1 || os.Getenv("LISTEN_FDS") != "" {
		t.Errorf("adopted the descriptors of another process: %v", h)
	}
	t.Setenv("LISTEN_PID", strconv.Itoa(os.Getpid()))
	t.Setenv("LISTEN_FDS", "2")
	t.Setenv("LISTEN_FDNAMES", "a:watchdog")
	h.addStoredFDs()
	_, open := unix.FcntlInt(4, unix.F_GETFD, 0)
	if h["a"] != 9 || (h["watchdog"] == 4) != (open == nil) {
		t.Errorf("wrong descriptors after addStoredFDs: %v (fcntl on descriptor 4 returned %v)", h, open)
	}
	for _, n := range []string{"", "x", "-1"} {
		t.Setenv("LISTEN_PID", strconv.Itoa(os.Getpid()))
		t.Setenv("LISTEN_FDS", n)
		handover{}.addStoredFDs()
	}
}

// TestNotifyFD checks that the service manager receives the message and a duplicate of the descriptor.
func TestNotifyFD(t *testing.T) {
	path := filepath.Join(t.TempDir(), "notify")
	c, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	t.Setenv("NOTIFY_SOCKET", path)
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	defer w.Close()
	if err := notifySystemdWithFD(int(w.Fd()), "FDSTORE=1", "FDNAME=watchdog"); err != nil {
		t.Fatal(err)
	}
	b, oob := make([]byte, 256), make([]byte, 256)
	n, on, _, _, err := c.ReadMsgUnix(b, oob)
	if err != nil || string(b[:n]) != "FDSTORE=1\nFDNAME=watchdog" {
		t.Fatalf("%q, %v", b[:n], err)
	}
	msgs, err := unix.ParseSocketControlMessage(oob[:on])
	if err != nil || len(msgs) != 1 {
		t.Fatal(err, len(msgs))
	}
	fds, err := unix.ParseUnixRights(&msgs[0])
	if err != nil || len(fds) != 1 {
		t.Fatal(err, fds)
	}
	defer unix.Close(fds[0])
	if _, err := unix.Write(fds[0], []byte("x")); err != nil {
		t.Error(err)
	}
	if _, err := r.Read(b[:1]); err != nil || b[0] != 'x' {
		t.Errorf("the descriptor refers to a different file: %q, %v", b[0], err)
	}
}
