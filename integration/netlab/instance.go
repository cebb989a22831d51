package netlab

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// readyTimeout limits how long a node's init process may take to build its root file system or to reply to a
// request.
const readyTimeout = 10 * time.Second

// errNodeDied indicates that a node went down while a request or a program was in progress.
var errNodeDied = errors.New("the node died")

// instance is one boot of a machine: its init process and the connection to it. The connection is an inherited
// socket pair, so faults in the lab's network do not affect it.
type instance struct {
	name   string
	bootID string
	cmd    *exec.Cmd
	conn   *net.UnixConn
	ns     *netns
	// exited is closed when the init process has been reaped, which the kernel allows only after all other
	// processes of the node have exited (pid_namespaces(7)). exitStatus is valid from then on.
	exited     chan struct{}
	exitStatus unix.WaitStatus
	ready      chan initReply

	mu      sync.Mutex
	lastID  uint64
	pending map[uint64]chan initReply
}

// startInstance starts an init process in new namespaces and sends it its configuration. The network namespace
// exists when startInstance returns, but the node is not ready until awaitReady returns.
func startInstance(name, bootID, labDir string, cfg initConfig, stderr *os.File) (*instance, error) {
	ours, theirs, err := socketpair()
	if err != nil {
		return nil, err
	}
	defer theirs.Close()
	cmd := exec.Command("/proc/self/exe", argInit, labDir) // the directory only identifies the process in ps(1)
	cmd.Args[0] = "picket-lab-init-" + name
	cmd.Env = append(os.Environ(), "PATH="+nodePath)
	cmd.ExtraFiles = []*os.File{theirs}
	cmd.Stderr = stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Setsid:     true,
		Cloneflags: unix.CLONE_NEWPID | unix.CLONE_NEWNS | unix.CLONE_NEWUTS | unix.CLONE_NEWNET | unix.CLONE_NEWIPC,
	}
	if cfg.Root.Cgroup != "" {
		cgroup, err := openNewCgroup(cfg.Root.Cgroup)
		if err != nil {
			ours.Close()
			return nil, err
		}
		defer cgroup.Close()
		cmd.SysProcAttr.UseCgroupFD, cmd.SysProcAttr.CgroupFD = true, int(cgroup.Fd())
		cmd.SysProcAttr.Cloneflags |= unix.CLONE_NEWCGROUP
	}
	if err := cmd.Start(); err != nil {
		ours.Close()
		return nil, fmt.Errorf("start %s: %w", name, err)
	}
	l := &instance{
		name:    name,
		bootID:  bootID,
		cmd:     cmd,
		conn:    ours,
		exited:  make(chan struct{}),
		ready:   make(chan initReply, 1),
		pending: make(map[uint64]chan initReply),
	}
	go l.dispatchReplies()
	go func() {
		_ = cmd.Wait() // the wait status is read below
		if ws, ok := cmd.ProcessState.Sys().(syscall.WaitStatus); ok {
			l.exitStatus = unix.WaitStatus(ws)
		}
		_ = removeCgroup(cfg.Root.Cgroup) // the supervisor tries again when the lab stops
		close(l.exited)
	}()
	if l.ns, err = openProcessNetns(name, cmd.Process.Pid); err == nil {
		err = send(ours, cfg)
	}
	if err != nil {
		l.kill()
		return nil, err
	}
	return l, nil
}

// awaitReady waits until the node's init process accepts requests.
func (l *instance) awaitReady() error {
	select {
	case r := <-l.ready:
		if r.Err != "" {
			return fmt.Errorf("set up %s: %s", l.name, r.Err)
		}
		return nil
	case <-l.exited:
		return fmt.Errorf("set up %s: its init process exited: %s", l.name, l.cmd.ProcessState)
	case <-time.After(readyTimeout):
		return fmt.Errorf("set up %s: no response within %s", l.name, readyTimeout)
	}
}

// kill kills the node and returns when none of its processes is left.
func (l *instance) kill() {
	_ = l.cmd.Process.Kill() // an error means that the process has already exited
	<-l.exited
	l.conn.Close()
	l.ns.close()
}

// dispatchReplies passes each reply from the init process to the goroutine that waits for it.
func (l *instance) dispatchReplies() {
	for {
		var r initReply
		files, err := receive(l.conn, &r)
		if err != nil {
			return // waiters learn of the exit through l.exited
		}
		closeAll(files)
		if r.Kind == initReady {
			l.ready <- r
			continue
		}
		l.mu.Lock()
		c := l.pending[r.ID]
		if r.Kind != initStarted {
			delete(l.pending, r.ID)
		}
		l.mu.Unlock()
		if c != nil {
			c <- r // never blocks: a request has at most two replies, and c buffers two
		}
	}
}

// sendRequest sends a request to the init process and returns the channel on which its replies arrive.
func (l *instance) sendRequest(req initRequest, files ...*os.File) (<-chan initReply, error) {
	c := make(chan initReply, 2)
	l.mu.Lock()
	l.lastID++
	req.ID = l.lastID
	l.pending[req.ID] = c
	l.mu.Unlock()
	if err := send(l.conn, req, files...); err != nil {
		l.mu.Lock()
		delete(l.pending, req.ID)
		l.mu.Unlock()
		return nil, fmt.Errorf("send request %s to %s: %w", req.Op, l.name, err)
	}
	return c, nil
}

// awaitReply returns the next reply from c. It fails if the reply carries an error, the node goes down or
// readyTimeout passes.
func (l *instance) awaitReply(c <-chan initReply) (initReply, error) {
	select {
	case r := <-c:
		if r.Err != "" {
			return r, errors.New(r.Err)
		}
		return r, nil
	case <-l.exited:
		return initReply{}, errNodeDied
	case <-time.After(readyTimeout):
		return initReply{}, fmt.Errorf("%s did not respond within %s", l.name, readyTimeout)
	}
}

// call sends a request to the init process and returns its single reply.
func (l *instance) call(req initRequest, files ...*os.File) (initReply, error) {
	c, err := l.sendRequest(req, files...)
	if err != nil {
		return initReply{}, err
	}
	return l.awaitReply(c)
}

// task is a program that was started on a node.
type task struct {
	pid int
	// done is closed when the program exits or its node goes down. In the latter case code is 137, as if the
	// program had been killed.
	done chan struct{}
	code int
}

// startProgram starts a program on the node with three files as its standard streams. The caller remains responsible for
// closing the files.
func (l *instance) startProgram(req initRequest, files []*os.File) (*task, error) {
	req.Op = opRun
	c, err := l.sendRequest(req, files...)
	if err != nil {
		return nil, err
	}
	r, err := l.awaitReply(c)
	if err != nil {
		return nil, err
	}
	t := &task{pid: r.Pid, done: make(chan struct{}), code: 128 + int(unix.SIGKILL)}
	go func() {
		defer close(t.done)
		select {
		case r := <-c:
			t.code = r.Code
		case <-l.exited:
		}
	}()
	return t, nil
}

// signal sends a signal to a process on the node, or to a process group if pid is negative.
func (l *instance) signal(pid int, sig unix.Signal) error {
	_, err := l.call(initRequest{Op: opSignal, Pid: pid, Sig: int(sig)})
	return err
}
