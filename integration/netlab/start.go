package netlab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// startTimeout limits how long a lab may take to start or stop.
const startTimeout = 30 * time.Second

// Start starts a lab and returns when all nodes are running. The program must have called Reexec. If this host
// cannot run a lab, the error wraps ErrUnsupported.
func Start(ctx context.Context, o Options) (*Lab, error) {
	o, err := o.withDefaults()
	if err != nil {
		return nil, err
	}
	if o.Dir, err = filepath.Abs(o.Dir); err != nil {
		return nil, fmt.Errorf("find the lab directory: %w", err)
	}
	for _, t := range []string{"ip", "nft"} {
		if _, err := findTool(t); err != nil {
			return nil, err
		}
	}
	if c, err := (&Lab{dir: o.Dir}).dial(); err == nil {
		c.Close()
		return nil, fmt.Errorf("a lab is already running in %s; stop it with: picket-lab down", o.Dir)
	}
	if err := prepareDir(o); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if o.Privileged && os.Getuid() == 0 && !o.Rootless {
		if l, err := launchSupervisor(ctx, o, false); !errors.Is(err, ErrUnsupported) {
			return l, err
		}
	}
	l, err := launchSupervisor(ctx, o, true)
	if errors.Is(err, ErrUnsupported) && os.Getuid() == 0 && !o.Rootless {
		// If the kernel forbids user namespaces, root can run without one. The other namespaces still isolate
		// the lab from the host.
		if l2, err2 := launchSupervisor(ctx, o, false); err2 == nil {
			return l2, nil
		}
	}
	return l, err
}

// prepareDir creates the lab's directory, adds the marker file and copies the picket binary into it.
func prepareDir(o Options) error {
	if err := os.MkdirAll(o.Dir, 0o700); err != nil {
		return fmt.Errorf("create the lab directory: %w", err)
	}
	// The name of the default directory is predictable, so another user could have created it.
	var st unix.Stat_t
	if err := unix.Lstat(o.Dir, &st); err != nil {
		return fmt.Errorf("check the lab directory: %w", err)
	}
	if st.Mode&unix.S_IFMT != unix.S_IFDIR || int(st.Uid) != os.Getuid() {
		return fmt.Errorf("%s is not a directory that you own; choose another with --dir", o.Dir)
	}
	if list, err := os.ReadDir(o.Dir); err != nil {
		return fmt.Errorf("read the lab directory: %w", err)
	} else if _, err := os.Stat(filepath.Join(o.Dir, markerFile)); err != nil && len(list) > 0 {
		return fmt.Errorf("%s is not empty and is not a lab directory; choose another with --dir", o.Dir)
	}
	if err := os.WriteFile(filepath.Join(o.Dir, markerFile), nil, 0o644); err != nil {
		return fmt.Errorf("mark the lab directory: %w", err)
	}
	if o.Picket == "" {
		return nil
	}
	bin := filepath.Join(o.Dir, "bin")
	if err := os.MkdirAll(bin, 0o755); err != nil {
		return fmt.Errorf("create the program directory: %w", err)
	}
	// The lab has its own name for the binary, so that rebuilding it does not change what the nodes of a running lab execute.
	return copyPicketBinary(o.Picket, filepath.Join(bin, "picket"))
}

func copyPicketBinary(from, to string) error {
	src, err := os.Open(from)
	if err != nil {
		return fmt.Errorf("open the picket binary: %w", err)
	}
	defer src.Close()
	_ = os.Remove(to)                                                                         // left by an earlier lab
	if target, err := filepath.EvalSymlinks(from); err == nil && os.Link(target, to) == nil { // Labs then share its pages.
		return nil
	}
	dst, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o755)
	if err != nil {
		return fmt.Errorf("copy the picket binary: %w", err)
	}
	_, err = io.Copy(dst, src)
	if err := errors.Join(err, dst.Close()); err != nil {
		return fmt.Errorf("copy the picket binary: %w", err)
	}
	return nil
}

// oneProcessor is for the environment of the lab's own processes. They mostly wait, and Go would wake a second thread for each event.
const oneProcessor = "GOMAXPROCS=1"

// launchSupervisor starts the supervisor in new namespaces and waits until it is ready.
func launchSupervisor(ctx context.Context, o Options, userNS bool) (*Lab, error) {
	ours, theirs, err := socketpair()
	if err != nil {
		return nil, err
	}
	defer theirs.Close()
	log, err := os.OpenFile(filepath.Join(o.Dir, "lab.log"), os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o644)
	if err != nil {
		ours.Close()
		return nil, fmt.Errorf("open the lab's log: %w", err)
	}
	defer log.Close()
	cmd := exec.Command("/proc/self/exe", argSupervisor, o.Dir) // the directory only identifies the process in ps(1)
	cmd.Args[0] = "picket-lab-supervisor"
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "LANG=C.UTF-8", oneProcessor}
	for _, k := range []string{"GORACE", "GOTRACEBACK"} { // needed by the lab's own tests
		if v := os.Getenv(k); v != "" {
			cmd.Env = append(cmd.Env, k+"="+v)
		}
	}
	cmd.Dir = "/"
	cmd.Stdout, cmd.Stderr = log, log
	cmd.ExtraFiles = []*os.File{theirs}
	cmd.SysProcAttr = supervisorProcAttr(userNS, len(o.Own) > 0)
	start := (*exec.Cmd).Start
	if !userNS {
		start = startWithoutHostCapabilities
	}
	if err := start(cmd); err != nil {
		ours.Close()
		return nil, namespaceError(err)
	}
	theirs.Close() // Otherwise the handshake would not notice that the supervisor has exited.
	ended := make(chan struct{})
	go func() {
		_ = cmd.Wait() // the cause of the exit is in the log
		close(ended)
	}()
	l := &Lab{dir: o.Dir, echo: o.Echo, supervisorConn: ours, supervisorExited: ended}
	defer context.AfterFunc(ctx, func() { _ = cmd.Process.Kill() })()
	err = handshake(ours, startRequest{Options: o, UserNS: userNS})
	if err != nil {
		_ = cmd.Process.Kill()
		<-ended
		ours.Close()
		return nil, fmt.Errorf("start the lab (its log is %s): %w", log.Name(), err)
	}
	if o.Echo != nil {
		b, err := os.ReadFile(log.Name())
		if err == nil {
			_, _ = o.Echo.Write(b)
		}
	}
	return l, nil
}

// supervisorProcAttr returns the attributes that start the supervisor in new namespaces.
func supervisorProcAttr(userNS, mapAllUsers bool) *syscall.SysProcAttr {
	a := &syscall.SysProcAttr{
		// In a new session, Ctrl-C reaches only the parent. The lab then stops because its parent exits.
		Setsid:     true,
		Cloneflags: unix.CLONE_NEWPID | unix.CLONE_NEWNS | unix.CLONE_NEWNET | unix.CLONE_NEWUTS | unix.CLONE_NEWIPC,
	}
	if userNS {
		a.Cloneflags |= unix.CLONE_NEWUSER
		// Map only the caller, to root, which is all that an unprivileged user may do (user_namespaces(7)).
		// Root gets the same mapping, so that both run the same lab.
		a.UidMappings = []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getuid(), Size: 1}}
		a.GidMappings = []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getgid(), Size: 1}}
		if mapAllUsers {
			a.UidMappings[0].Size, a.GidMappings[0].Size, a.GidMappingsEnableSetgroups = 1<<16, 1<<16, true
		}
	}
	return a
}

func namespaceError(err error) error {
	return fmt.Errorf("%w: the kernel does not allow user, network or pid namespaces (check the sysctl settings kernel.unprivileged_userns_clone, kernel.apparmor_restrict_unprivileged_userns and user.max_user_namespaces): %w", ErrUnsupported, err)
}

// handshake sends the start request to the supervisor and waits until the lab has started or failed to start.
func handshake(c *net.UnixConn, h startRequest) error {
	if err := send(c, h); err != nil {
		return err
	}
	var w startReply
	if _, err := receive(c, &w); err != nil {
		return fmt.Errorf("the supervisor exited: %w", err)
	}
	switch {
	case w.Unsupported:
		return fmt.Errorf("%w: %s", ErrUnsupported, w.Err)
	case w.Err != "":
		return errors.New(w.Err)
	}
	return nil
}

// Done returns a channel that is closed when a lab that this handle started has stopped. It is nil for a handle from Open.
func (l *Lab) Done() <-chan struct{} { return l.supervisorExited }

// Close stops the lab and returns when all of its processes have exited. It does not remove the directory.
func (l *Lab) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()
	pidfd, perr := l.openSupervisorPidfd()
	err := l.call(ctx, controlRequest{Op: "down"}, nil)
	if l.supervisorConn != nil {
		l.supervisorConn.Close() // stops the supervisor even if it no longer serves requests
	}
	switch {
	case l.supervisorExited != nil:
		select {
		case <-l.supervisorExited:
			return nil
		case <-ctx.Done():
			return fmt.Errorf("stop the lab: %w", errors.Join(err, ctx.Err()))
		}
	case err != nil:
		return err
	case perr != nil:
		return perr
	}
	defer unix.Close(pidfd)
	// Pid 1 of a pid namespace finishes exiting only after all other processes in the namespace have exited.
	fds := []unix.PollFd{{Fd: int32(pidfd), Events: unix.POLLIN}}
	for {
		n, err := unix.Poll(fds, int(startTimeout.Milliseconds()))
		switch {
		case errors.Is(err, unix.EINTR):
		case err != nil:
			return fmt.Errorf("wait for the lab to stop: %w", err)
		case n == 0:
			return fmt.Errorf("the lab did not stop within %s", startTimeout)
		default:
			return nil
		}
	}
}

// openSupervisorPidfd returns a pidfd of the supervisor, which it identifies as the peer of the control socket
// (SO_PEERCRED in unix(7)). It returns -1 if this handle started the supervisor and can wait for it directly.
func (l *Lab) openSupervisorPidfd() (int, error) {
	if l.supervisorExited != nil {
		return -1, nil
	}
	c, err := l.dial()
	if err != nil {
		return -1, err
	}
	defer c.Close()
	raw, err := c.SyscallConn()
	if err != nil {
		return -1, err
	}
	var cred *unix.Ucred
	var cerr error
	err = raw.Control(func(fd uintptr) { cred, cerr = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED) })
	if err := errors.Join(err, cerr); err != nil {
		return -1, fmt.Errorf("find the supervisor: %w", err)
	}
	fd, err := unix.PidfdOpen(int(cred.Pid), 0)
	if err != nil {
		return -1, fmt.Errorf("watch the supervisor: %w", err)
	}
	return fd, nil
}

// Remove deletes the directory of a stopped lab. It fails if the directory lacks the lab's marker file or if a
// lab is running in it.
func Remove(dir string) error {
	if _, err := os.Stat(filepath.Join(dir, markerFile)); err != nil {
		return fmt.Errorf("%s is not a lab directory", dir)
	}
	if c, err := (&Lab{dir: dir}).dial(); err == nil {
		c.Close()
		return fmt.Errorf("a lab is running in %s; stop it with: picket-lab down", dir)
	}
	if err := os.RemoveAll(dir); err != nil {
		return fmt.Errorf("remove the lab directory: %w", err)
	}
	return nil
}
