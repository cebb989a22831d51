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

// readyTimeout bounds how long a node's pid 1 may take to build its root.
const readyTimeout = 10 * time.Second

// errNodeDied says that a node ended while it was doing something for us.
var errNodeDied = errors.New("the node died")

// instance is one boot of one machine: its pid 1 and the channel to it. The channel is an inherited
// socket pair, which no cut of the lab's network touches.
type instance struct {
	name   string
	bootID string
	cmd    *exec.Cmd
	conn   *net.UnixConn
	ns     *netns
	// exited closes when pid 1 has been reaped, which the kernel allows only after every other
	// process of the node is gone (pid_namespaces(7)). status is valid from then on.
	exited     chan struct{}
	exitStatus unix.WaitStatus
	ready      chan initReply

	mu      sync.Mutex
	lastID  uint64
	pending map[uint64]chan initReply
}

// startInstance starts a pid 1 in namespaces of its own and hands it its configuration. The node is not
// ready before await returns, but its network namespace exists. where is the lab's directory.
func startInstance(name, bootID, labDir string, cfg initConfig, stderr *os.File) (*instance, error) {
	ours, theirs, err := socketpair()
	if err != nil {
		return nil, err
	}
	defer theirs.Close()
	cmd := exec.Command("/proc/self/exe", argInit, labDir) // for ps(1) only
	cmd.Args[0] = "picket-lab-init-" + name
	cmd.Env = append(os.Environ(), "PATH="+nodePath)
	cmd.ExtraFiles = []*os.File{theirs}
	cmd.Stderr = stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Setsid:     true,
		Cloneflags: unix.CLONE_NEWPID | unix.CLONE_NEWNS | unix.CLONE_NEWUTS | unix.CLONE_NEWNET | unix.CLONE_NEWIPC,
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
		_ = cmd.Wait() // the status says how
		if ws, ok := cmd.ProcessState.Sys().(syscall.WaitStatus); ok {
			l.exitStatus = unix.WaitStatus(ws)
		}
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

// awaitReady returns when the node's pid 1 takes orders.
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

// kill ends the node at once and returns when nothing of it runs.
func (l *instance) kill() {
	_ = l.cmd.Process.Kill() // an error means that it is dead already
	<-l.exited
	l.conn.Close()
	l.ns.close()
}

// dispatchReplies passes the answers of pid 1 to whoever waits for them.
func (l *instance) dispatchReplies() {
	for {
		var r initReply
		files, err := receive(l.conn, &r)
		if err != nil {
			return // dead says the rest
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
			c <- r // two answers at most, and room for two
		}
	}
}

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

// call asks pid 1 for one answer.
func (l *instance) call(req initRequest) (initReply, error) {
	c, err := l.sendRequest(req)
	if err != nil {
		return initReply{}, err
	}
	return l.awaitReply(c)
}

// task is a program that runs on a node.
type task struct {
	pid int
	// done closes when the program ended or its node died (code 137, as if killed).
	done chan struct{}
	code int
}

// run starts a program on the node with three files as its standard streams, which stay the
// caller's to close.
func (l *instance) run(req initRequest, files []*os.File) (*task, error) {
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

// signal sends a signal to a process of the node, or with a negative pid to a process group.
func (l *instance) signal(pid int, sig unix.Signal) error {
	_, err := l.call(initRequest{Op: opSignal, Pid: pid, Sig: int(sig)})
	return err
}
