package agent

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/internal/launcher"
)

// Dir is the directory in which fence agents are installed. Tests override it.
var Dir = "/usr/sbin"

// usePIDNamespace makes each agent run in its own PID namespace. Tests turn it off to cover machines that
// cannot create namespaces.
var usePIDNamespace = true

const (
	// maxStdout and maxStderr limit how much of an agent's output is kept. For standard output the beginning is
	// kept, because the list of machines is parsed from it, and for standard error the end. The rest is read
	// and discarded.
	maxStdout, maxStderr = 1 << 20, 16 << 10
	// killTimeout is how long to wait after SIGKILL for an agent that is blocked in the kernel.
	killTimeout = time.Second
)

// invocation specifies one run of an agent.
type invocation struct {
	path  string
	args  []string // never a secret, because every local user can read arguments
	input string
	env   []string
}

// runResult holds the exit code and the output of an agent.
type runResult struct {
	code           int // 128 or more if a signal killed the agent
	stdout, stderr string
}

// errTimedOut reports that an agent was killed because its deadline passed. Such a run never counts as a
// success.
var errTimedOut = errors.New("timed out and was killed")

// runAgent runs an agent until it exits or ctx is done, and then kills every process that the agent started.
// The agent is the first process in a new PID namespace, so the kernel kills all the others when it exits (see
// pid_namespaces(7)). If no namespace can be created, its process group is killed instead.
func runAgent(ctx context.Context, j invocation) (runResult, error) {
	if ctx.Err() != nil {
		return runResult{}, errTimedOut
	}
	stdout, stderr := &bounded.Head{Limit: maxStdout}, &bounded.Tail{Limit: maxStderr}
	done := make(chan error, 1)
	var code int
	go func() {
		// The launcher ties the agent's lifetime to the daemon's. A power command must not outlive the daemon
		// that ordered it, because it could arrive after the machine is back in service.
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
		return runResult{stderr: lastLines(stderr)}, errTimedOut
	}
	if errors.Is(err, launcher.ErrLost) {
		return runResult{}, fmt.Errorf("was interrupted: %w", err)
	}
	if err != nil {
		return runResult{}, fmt.Errorf("cannot be run: %w", err)
	}
	return runResult{code: code, stdout: firstLines(stdout), stderr: lastLines(stderr)}, nil
}

// firstLines returns the kept output as valid UTF-8. If the output was truncated, it omits the incomplete last line.
func firstLines(h *bounded.Head) string {
	s := h.String()
	if h.Truncated {
		s = s[:strings.LastIndexByte(s, '\n')+1]
	}
	return strings.ToValidUTF8(s, "?")
}

// lastLines is like firstLines for the end of the output.
func lastLines(t *bounded.Tail) string {
	s := t.String()
	if t.Truncated {
		_, s, _ = strings.Cut(s, "\n")
	}
	return strings.ToValidUTF8(s, "?")
}

// errNotInstalled reports that an agent is not installed.
var errNotInstalled = errors.New("is not installed on this node")

// findProgram returns the path and the file information of the named agent. It returns an error if the agent is
// missing or is not safe to run as root.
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

// debianPackageOf returns the name of the Debian package that contains the agent.
func debianPackageOf(name string) string {
	if name == "fence_virt" || name == "fence_xvm" {
		return "fence-virt"
	}
	return "fence-agents"
}
