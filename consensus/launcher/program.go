// Package launcher starts other people's programs with none of the daemon's limits. A daemon that is not confined
// forks them itself; a confined one asks the launcher, a process in a unit of its own. Linux only.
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

// Self is the path of the running program, also when an upgrade has replaced its file.
const Self = "/proc/self/exe"

// Program is what to start. It begins in /, in a session of its own, with ordinary scheduling.
type Program struct {
	Path string
	Args []string // from its name on
	Env  []string // the whole environment
	// Group is the directory of the control group in which it is born, made where missing; empty: its parent's.
	Group string
	// Tied says that it is killed when who asked for it ends, and may be killed for memory.
	Tied bool
	// Apart makes it the first process of a pid namespace where one can be made, so that the kernel kills all that it
	// started when it ends (pid_namespaces(7)).
	Apart bool
}

// Process is a program that was started. One of Wait and Detach is to be called, once.
type Process struct {
	PID int
	// Wait waits for its end and returns the exit code, or 128 plus the signal that ended it. With ErrLost it has ended,
	// too.
	Wait func() (int, error)
	// Detach gives up the exit code of a program that is not tied.
	Detach func()
	// Kill sends SIGKILL to it and to its process group.
	Kill func()
}

// Start starts a program with those files as its descriptors, from 0 on; ctx bounds the wait for a launcher. After
// ErrLost or ErrUnavailable it may run although nobody knows its pid: so it must be tied, or do nothing until it is told to
// through one of its files.
func Start(ctx context.Context, p Program, files ...*os.File) (*Process, error) {
	if c := defaultClient.Load(); c != nil {
		return c.start(ctx, p, files)
	}
	return fork(p, files)
}

// fork starts a program as a child of this process.
func fork(p Program, files []*os.File) (*Process, error) {
	var child *os.Process
	started, ended := make(chan error), make(chan struct{})
	go func() {
		// Scheduling is inherited, so it is given up on a thread that ends with this goroutine. That thread is the parent
		// whose end kills a tied program (PR_SET_PDEATHSIG, prctl(2)).
		runtime.LockOSThread()
		if resp, err := unix.SchedGetAttr(0, 0); err == nil && (resp.Policy != unix.SCHED_NORMAL || resp.Nice < 0) {
			_ = unix.SchedSetAttr(0, &unix.SchedAttr{Size: unix.SizeofSchedAttr, Policy: unix.SCHED_NORMAL}, 0) // giving up is always allowed
		}
		var err error
		child, err = p.startProcess(files)
		switch {
		case p.Apart && (errors.Is(err, unix.EPERM) || errors.Is(err, unix.ENOSPC)):
			p.Apart = false
			child, err = p.startProcess(files)
		case p.Group != "" && (errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ENODEV)):
			child, err = p.startProcess(files) // systemd removes the empty control groups of a unit that ends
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
		_ = os.WriteFile(fmt.Sprintf("/proc/%d/oom_score_adj", child.Pid), []byte("0"), 0) // it may have ended already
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
		Kill:   func() { killGroup(child) },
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
	env := append([]string{}, p.Env...) // nil would stand for this process's own
	return os.StartProcess(p.Path, p.Args, &os.ProcAttr{Dir: "/", Env: env, Files: files, Sys: sys})
}

// killGroup ends a process group whose leader has not been reaped: later its number may be another's.
func killGroup(leader *os.Process) {
	if leader.Signal(unix.SIGKILL) == nil {
		_ = unix.Kill(-leader.Pid, unix.SIGKILL)
	}
}

// ExitCode is the shell's convention: 128 plus the signal that ended it.
func ExitCode(ws syscall.WaitStatus) int {
	if ws.Signaled() {
		return 128 + int(ws.Signal())
	}
	return ws.ExitStatus()
}
