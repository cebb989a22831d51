package agent

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/picket-ha/picket/consensus/launcher"
)

// Dir is where fence agents are installed. Tests have others.
var Dir = "/usr/sbin"

// usePIDNamespace says that an agent gets a pid namespace. Tests also do without, as some machines have to.
var usePIDNamespace = true

const (
	// maxStdout is how much is kept of what an agent prints: the begin, since a list of machines is read from it; maxStderr
	// of its errors: the end. The rest is read and dropped.
	maxStdout, maxStderr = 1 << 20, 16 << 10
	// killTimeout is how long after SIGKILL an agent that hangs in the kernel is waited for.
	killTimeout = time.Second
)

// invocation is one run of an agent.
type invocation struct {
	path  string
	args  []string // never a secret: everybody on the machine can read them
	input string
	env   []string
}

// runResult is how it ended.
type runResult struct {
	code           int // 128 and more: a signal
	stdout, stderr string
}

// errTimedOut says that an agent was ended because its time was over. It is never a success.
var errTimedOut = errors.New("timed out and was killed")

// runAgent runs an agent until it ends or ctx does, and then ends whatever it has started. The agent is the first process of
// a pid namespace, so the kernel kills all the others with it (pid_namespaces(7)). If namespaces cannot be made, its
// process group is killed.
func runAgent(ctx context.Context, j invocation) (runResult, error) {
	if ctx.Err() != nil {
		return runResult{}, errTimedOut
	}
	stdout, stderr := &headBuffer{limit: maxStdout}, &tailBuffer{limit: maxStderr}
	done := make(chan error, 1)
	var code int
	go func() {
		// It is tied to the daemon. A power command must not outlive who ordered it: it could arrive when the machine
		// works again.
		env := []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/root", "LC_ALL=C.UTF-8", "PYTHONWARNINGS=ignore"}
		p := launcher.Program{Path: j.path, Args: append([]string{j.path}, j.args...), Env: append(env, j.env...), Apart: usePIDNamespace}
		var err error
		code, err = launcher.Run(ctx, p, j.input, stdout, stderr)
		done <- err
	}()
	var err error
	select {
	case err = <-done:
	case <-ctx.Done():
		select {
		case err = <-done:
		case <-time.After(killTimeout):
			return runResult{}, fmt.Errorf("%w, but is still blocked in the kernel", errTimedOut)
		}
	}
	if ctx.Err() != nil {
		return runResult{stderr: stderr.text()}, errTimedOut
	}
	if errors.Is(err, launcher.ErrLost) {
		return runResult{}, fmt.Errorf("was interrupted: %w", err)
	}
	if err != nil {
		return runResult{}, fmt.Errorf("cannot be run: %w", err)
	}
	return runResult{code: code, stdout: stdout.text(), stderr: stderr.text()}, nil
}

// headBuffer keeps the begin of a stream.
type headBuffer struct {
	limit     int
	buf       bytes.Buffer
	truncated bool
}

func (h *headBuffer) Write(b []byte) (int, error) {
	n := min(len(b), h.limit-h.buf.Len())
	h.truncated = h.truncated || n < len(b)
	h.buf.Write(b[:n])
	return len(b), nil
}

// text is what is kept, in whole lines.
func (h *headBuffer) text() string {
	s := h.buf.String()
	if h.truncated {
		s = s[:strings.LastIndexByte(s, '\n')+1]
	}
	return strings.ToValidUTF8(s, "?")
}

// tailBuffer keeps the end of a stream.
type tailBuffer struct {
	limit     int
	buf       []byte
	truncated bool
}

func (t *tailBuffer) Write(b []byte) (int, error) {
	n := len(b)
	if len(b) > t.limit {
		b, t.truncated = b[len(b)-t.limit:], true
	}
	if over := len(t.buf) + len(b) - t.limit; over > 0 {
		t.buf, t.truncated = t.buf[:copy(t.buf, t.buf[over:])], true
	}
	t.buf = append(t.buf, b...)
	return n, nil
}

func (t *tailBuffer) text() string {
	s := string(t.buf)
	if t.truncated {
		_, s, _ = strings.Cut(s, "\n")
	}
	return strings.ToValidUTF8(s, "?")
}

// errNotInstalled says that an agent is not installed.
var errNotInstalled = errors.New("is not installed on this node")

// findProgram returns the path of an agent, or why it must not be run as root.
func findProgram(name string) (string, os.FileInfo, error) {
	path := filepath.Join(Dir, name)
	st, err := os.Stat(path)
	if errors.Is(err, os.ErrNotExist) {
		return "", nil, fmt.Errorf("%w: run 'apt-get install %s', or check the agent's name", errNotInstalled, debianPackageOf(name))
	}
	if err != nil {
		return "", nil, fmt.Errorf("cannot be accessed: %w", err)
	}
	owner, ok := st.Sys().(*syscall.Stat_t)
	switch {
	case !st.Mode().IsRegular():
		return "", nil, errors.New("is not a regular file")
	case st.Mode().Perm()&0o111 == 0:
		return "", nil, fmt.Errorf("is not executable: run 'chmod +x %s'", path)
	case st.Mode().Perm()&0o022 != 0:
		return "", nil, fmt.Errorf("is writable by users other than its owner: run 'chmod go-w %s'", path)
	case ok && owner.Uid != 0 && int(owner.Uid) != os.Geteuid():
		return "", nil, fmt.Errorf("is owned by user %d, who could make picket run anything: run 'chown root %s'", owner.Uid, path)
	}
	return path, st, nil
}
