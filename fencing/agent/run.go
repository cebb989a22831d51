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

// ownNamespace says that an agent gets a pid namespace. Tests also do without, as some machines have to.
var ownNamespace = true

const (
	// maxOut is how much is kept of what an agent prints: the begin, since a list of machines is read from it; maxErr
	// of its errors: the end. The rest is read and dropped.
	maxOut, maxErr = 1 << 20, 16 << 10
	// killTimeout is how long after SIGKILL an agent that hangs in the kernel is waited for.
	killTimeout = time.Second
)

// job is one run of an agent.
type job struct {
	path  string
	args  []string // never a secret: everybody on the machine can read them
	input string
	env   []string
}

// outcome is how it ended.
type outcome struct {
	code     int // 128 and more: a signal
	out, err string
}

// errLate says that an agent was ended because its time was over. It is never a success.
var errLate = errors.New("timed out and was killed")

// run runs an agent until it ends or ctx does, and then ends whatever it has started. The agent is the first process of
// a pid namespace, so the kernel kills all the others with it (pid_namespaces(7)). If namespaces cannot be made, its
// process group is killed.
func run(ctx context.Context, j job) (outcome, error) {
	if ctx.Err() != nil {
		return outcome{}, errLate
	}
	out, said := &head{most: maxOut}, &tail{most: maxErr}
	done := make(chan error, 1)
	var code int
	go func() {
		// It is tied to the daemon. A power command must not outlive who ordered it: it could arrive when the machine
		// works again.
		env := []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/root", "LC_ALL=C.UTF-8", "PYTHONWARNINGS=ignore"}
		p := launcher.Program{Path: j.path, Args: append([]string{j.path}, j.args...), Env: append(env, j.env...), Apart: ownNamespace}
		var err error
		code, err = launcher.Run(ctx, p, j.input, out, said)
		done <- err
	}()
	var err error
	select {
	case err = <-done:
	case <-ctx.Done():
		select {
		case err = <-done:
		case <-time.After(killTimeout):
			return outcome{}, fmt.Errorf("%w, but is still blocked in the kernel", errLate)
		}
	}
	if ctx.Err() != nil {
		return outcome{err: said.text()}, errLate
	}
	if errors.Is(err, launcher.ErrLost) {
		return outcome{}, fmt.Errorf("was interrupted: %w", err)
	}
	if err != nil {
		return outcome{}, fmt.Errorf("cannot be run: %w", err)
	}
	return outcome{code: code, out: out.text(), err: said.text()}, nil
}

// head keeps the begin of a stream.
type head struct {
	most int
	buf  bytes.Buffer
	cut  bool
}

func (h *head) Write(b []byte) (int, error) {
	n := min(len(b), h.most-h.buf.Len())
	h.cut = h.cut || n < len(b)
	h.buf.Write(b[:n])
	return len(b), nil
}

// text is what is kept, in whole lines.
func (h *head) text() string {
	s := h.buf.String()
	if h.cut {
		s = s[:strings.LastIndexByte(s, '\n')+1]
	}
	return strings.ToValidUTF8(s, "?")
}

// tail keeps the end of a stream.
type tail struct {
	most int
	buf  []byte
	cut  bool
}

func (t *tail) Write(b []byte) (int, error) {
	n := len(b)
	if len(b) > t.most {
		b, t.cut = b[len(b)-t.most:], true
	}
	if over := len(t.buf) + len(b) - t.most; over > 0 {
		t.buf, t.cut = t.buf[:copy(t.buf, t.buf[over:])], true
	}
	t.buf = append(t.buf, b...)
	return n, nil
}

func (t *tail) text() string {
	s := string(t.buf)
	if t.cut {
		_, s, _ = strings.Cut(s, "\n")
	}
	return strings.ToValidUTF8(s, "?")
}

// errMissing says that an agent is not installed.
var errMissing = errors.New("is not installed on this node")

// program returns the path of an agent, or why it must not be run as root.
func program(name string) (string, os.FileInfo, error) {
	path := filepath.Join(Dir, name)
	st, err := os.Stat(path)
	if errors.Is(err, os.ErrNotExist) {
		return "", nil, fmt.Errorf("%w: run 'apt-get install %s', or check the agent's name", errMissing, packageOf(name))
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
