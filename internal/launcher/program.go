// Package launcher starts external programs outside the daemon's sandbox. A daemon that is not sandboxed forks
// them itself. A sandboxed daemon sends a request to the launcher, which is a process in a separate systemd
// unit. The package works only on Linux.
package launcher

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"
)

// Self is a path to the running executable that remains valid after an upgrade has replaced the file.
const Self = "/proc/self/exe"

// Program describes a program to start. The program runs in the root directory, in a new session, and with
// normal scheduling.
type Program struct {
	Path string
	Args []string // includes the program's name
	Env  []string // the complete environment; nothing is inherited
	// Group is the directory of the control group in which the program starts. The directory is created if
	// necessary. If Group is empty, the program stays in its parent's control group.
	Group string
	// Tied ties the program to the requesting process, so that it is killed when that process exits. A tied
	// program is also not protected from the OOM killer.
	Tied bool
	// Apart runs the program as the first process of a new PID namespace, if one can be created. The kernel
	// then kills all of its descendants when it exits (pid_namespaces(7)).
	Apart bool
}

// Process is a program that has been started. The caller must call either Wait or Detach exactly once.
type Process struct {
	PID int
	// Wait waits for the program to exit, and returns its exit code as defined by ExitCode. If Wait returns
	// ErrLost, the program has exited but its exit code is unknown.
	Wait func() (int, error)
	// Detach lets a program that is not tied keep running, and discards its exit code.
	Detach func()
	// Kill sends SIGKILL to the program and its process group.
	Kill func()
}

// Start starts p with files as its descriptors 0, 1, 2 and so on. ctx limits the wait for a launcher.
//
// If Start returns ErrLost or ErrUnavailable, the program may be running even though its PID is unknown. A
// program must therefore either be tied, or do nothing until it receives a go-ahead through one of its files.
func Start(ctx context.Context, p Program, files ...*os.File) (*Process, error) {
	if c := defaultClient.Load(); c != nil {
		return c.start(ctx, p, files)
	}
	return fork(p, files)
}

// fork starts p as a child of this process.
func fork(p Program, files []*os.File) (*Process, error) {
	var child *os.Process
	started, ended := make(chan error), make(chan struct{})
	go func() {
		// A child inherits the scheduling policy, so reset the policy on a locked thread, which exits with this
		// goroutine. The exit of that thread also kills a tied program (PR_SET_PDEATHSIG in prctl(2)), so the
		// goroutine must outlive such a program.
		runtime.LockOSThread()
		if resp, err := unix.SchedGetAttr(0, 0); err == nil && (resp.Policy != unix.SCHED_NORMAL || resp.Nice < 0) {
			// lowering the priority is always permitted
			_ = unix.SchedSetAttr(0, &unix.SchedAttr{Size: unix.SizeofSchedAttr, Policy: unix.SCHED_NORMAL}, 0)
		}
		var err error
		child, err = p.startProcess(files)
		switch {
		case p.Apart && (errors.Is(err, unix.EPERM) || errors.Is(err, unix.ENOSPC)):
			p.Apart = false
			child, err = p.startProcess(files)
		case p.Group != "" && (errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ENODEV)):
			child, err = p.startProcess(files) // systemd removes empty control groups when a unit stops
		}
		started <- err
		if err == nil && p.Tied {
			<-ended
		}
	}()
	if err := <-started; err != nil {
		return nil, err
	}
	if p.Tied {
		_ = os.WriteFile(fmt.Sprintf("/proc/%d/oom_score_adj", child.Pid), []byte("0"), 0) // the child may already have exited
	}
	wait := func() (int, error) {
		defer close(ended)
		st, err := child.Wait()
		if err != nil {
			return 0, err
		}
		return ExitCode(st.Sys().(syscall.WaitStatus)), nil
	}
	return &Process{
		PID:    child.Pid,
		Wait:   wait,
		Detach: func() { go func() { _, _ = wait() }() },
		Kill:   func() { killProcessGroup(child) },
	}, nil
}

func (p Program) startProcess(files []*os.File) (*os.Process, error) {
	sys := &syscall.SysProcAttr{Setsid: true}
	if p.Tied {
		sys.Pdeathsig = unix.SIGKILL
	}
	if p.Apart {
		sys.Cloneflags = unix.CLONE_NEWPID
	}
	if p.Group != "" {
		if err := os.MkdirAll(p.Group, 0o755); err != nil {
			return nil, fmt.Errorf("cannot create the program's cgroup: %w", err)
		}
		fd, err := unix.Open(p.Group, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
		if err != nil {
			return nil, fmt.Errorf("cannot open the program's cgroup: %w", err)
		}
		defer unix.Close(fd)
		sys.UseCgroupFD, sys.CgroupFD = true, fd
	}
	env := append([]string{}, p.Env...) // a nil Env would inherit this process's environment
	return os.StartProcess(p.Path, p.Args, &os.ProcAttr{Dir: "/", Env: env, Files: files, Sys: sys})
}

// killProcessGroup kills a process and its process group. It does nothing once the leader has been reaped, because the
// ID may then have been reused.
func killProcessGroup(leader *os.Process) {
	if leader.Signal(unix.SIGKILL) == nil {
		_ = unix.Kill(-leader.Pid, unix.SIGKILL)
	}
}

// ExitCode converts a wait status to an exit code as a shell does. For a process that a signal has killed, it
// returns 128 plus the signal number.
func ExitCode(ws syscall.WaitStatus) int {
	if ws.Signaled() {
		return 128 + int(ws.Signal())
	}
	return ws.ExitStatus()
}
