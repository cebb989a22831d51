package launcher

import (
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/bounded"
)

// Names of systemd units, without the type suffix.
const (
	// Unit is the name of the launcher's unit. It is also the prefix of the names of spare launchers.
	Unit = "picket-launcher"
	// ServicesUnit is the unit under whose control group the control groups of resources are created.
	ServicesUnit = "picket-services"
)

var (
	// ErrUnavailable means that no launcher responded in time.
	ErrUnavailable = errors.New("the launcher did not respond in time (see systemctl status " + Unit + ")")
	// ErrLost means that the launcher exited or hung before it reported whether a program had started, or how
	// it had exited.
	ErrLost = errors.New("the launcher exited or hung before it responded (on that node, see journalctl -u " + Unit + ")")
)

const (
	// hangTimeout is how long a launcher may take to respond before it counts as hung. It applies even to
	// operations with a shorter timeout, because killing the launcher on a machine that is merely slow would
	// cause further delays.
	hangTimeout = 5 * time.Second
	// restartGrace is how long systemd has to restart the launcher before a spare is requested.
	// spareRetryInterval is the minimum time between two requests for a spare.
	restartGrace, spareRetryInterval = 400 * time.Millisecond, 5 * time.Second
	// pollInterval is the time between two attempts to connect to a launcher, and between two checks for a
	// program's exit.
	pollInterval = 50 * time.Millisecond
)

// Client connects a sandboxed process to a launcher.
type Client struct {
	// Sockets lists the paths of the launchers' sockets, in the order in which they are tried.
	Sockets []string
	// Spare starts a spare launcher that listens on one of Sockets.
	Spare func() error
	Log   *slog.Logger

	testHangTimeout time.Duration // replaces hangTimeout if it is not zero

	mu               sync.Mutex
	spareRequestedAt time.Time // when Spare was last called; guarded by mu
}

// responseTimeout returns how long a launcher may take to respond. The receiver may be nil.
func (c *Client) responseTimeout() time.Duration {
	if c != nil && c.testHangTimeout != 0 {
		return c.testHangTimeout
	}
	return hangTimeout
}

var defaultClient atomic.Pointer[Client]

// SetClient makes Start and Run use a launcher through c. The setting is global because the sandbox applies to
// the whole process. If c is nil, programs are forked directly.
func SetClient(c *Client) { defaultClient.Store(c) }

// InUse reports whether this process starts its programs through a launcher.
func InUse() bool { return defaultClient.Load() != nil }

// response is a message from the launcher. The first response has the program's PID or an error, and the second
// has its exit code.
type response struct {
	PID   int
	Code  int
	Err   string
	Errno unix.Errno
}

// startError is the launcher's report that it could not start a program. It wraps the errno, if the cause was a
// failed system call.
type startError response

func (r startError) Error() string { return r.Err }
func (r startError) Unwrap() error { return r.Errno }

// dial connects to a launcher, retrying until ctx is done. After restartGrace, it also requests a spare
// launcher.
func (c *Client) dial(ctx context.Context) (*net.UnixConn, error) {
	for began := time.Now(); ; {
		var err error
		for _, path := range c.Sockets {
			conn, derr := net.DialUnix("unix", nil, &net.UnixAddr{Name: path})
			if derr == nil {
				return conn, nil
			}
			err = derr
		}
		if time.Since(began) >= restartGrace {
			c.requestSpareLauncher()
		}
		if !bounded.Sleep(ctx, pollInterval) {
			return nil, fmt.Errorf("%w: %w", ErrUnavailable, err)
		}
	}
}

func (c *Client) requestSpareLauncher() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.spareRequestedAt) < spareRetryInterval {
		return
	}
	c.spareRequestedAt = time.Now()
	c.Log.Warn("the launcher is not running; starting a spare launcher",
		"code", reason.LauncherUnavailable, "see", "systemctl status "+Unit)
	go func() {
		if err := c.Spare(); err != nil {
			c.Log.Error("failed to start a spare launcher; scripts and agents cannot be run",
				"code", reason.LauncherUnavailable, "err", err)
		}
	}()
}

// start asks a launcher to start p. Each program has its own connection, and closing that connection kills the
// program if it is tied.
func (c *Client) start(ctx context.Context, p Program, files []*os.File) (*Process, error) {
	if p.Path == Self {
		p.Path = fmt.Sprintf("/proc/%d/exe", os.Getpid())
	}
	conn, err := c.dial(ctx)
	if err != nil {
		return nil, err
	}
	fds := make([]int, len(files))
	for i, f := range files {
		fds[i] = int(f.Fd()) // Fd also sets blocking mode, which programs expect
	}
	var resp response
	responses := gob.NewDecoder(conn)
	_ = conn.SetDeadline(time.Now().Add(c.responseTimeout()))
	if _, _, err = conn.WriteMsgUnix([]byte{0}, unix.UnixRights(fds...), nil); err == nil {
		err = gob.NewEncoder(conn).Encode(p)
	}
	done := make(chan error, 1)
	go func(err error) {
		if err == nil {
			err = responses.Decode(&resp)
		}
		if err != nil {
			c.closeAndKillIfHung(conn, err)
		}
		done <- err
	}(err)
	canceled := ctx.Done()
	if p.Tied {
		// A tied program does not wait for a go-ahead, so the caller must not continue while the launcher might
		// still start it.
		canceled = nil
	}
	select {
	case <-canceled:
		go func() { <-done; _ = conn.Close() }()
		return nil, ErrUnavailable
	case err := <-done:
		if err != nil {
			time.Sleep(pollInterval) // a dying launcher accepts connections until it has exited
			return nil, ErrLost
		}
	}
	if resp.Err != "" {
		_ = conn.Close()
		return nil, startError(resp)
	}
	_ = conn.SetDeadline(time.Time{})
	// This process signals and watches the program itself, so that neither operation depends on the launcher.
	proc, _ := os.FindProcess(resp.PID) // never fails on Unix
	return &Process{
		PID:    resp.PID,
		Wait:   func() (int, error) { return c.wait(conn, responses, proc, p.Tied) },
		Detach: func() { _ = conn.Close() },
		Kill:   func() { killProcessGroup(proc) },
	}, nil
}

// wait returns the exit code that the launcher reports. If the launcher is lost, wait kills the program if it
// is tied, waits for it to exit, and returns ErrLost.
func (c *Client) wait(conn *net.UnixConn, responses *gob.Decoder, proc *os.Process, tied bool) (int, error) {
	defer conn.Close()
	var resp response
	done := make(chan error, 1)
	go func() { done <- responses.Decode(&resp) }()
	ticker := time.NewTicker(4 * pollInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			if hasExited(proc) {
				ticker.Stop()
				_ = conn.SetDeadline(time.Now().Add(c.responseTimeout()))
			}
		case err := <-done:
			if err == nil {
				return resp.Code, nil
			}
			c.closeAndKillIfHung(conn, err)
			if tied {
				killProcessGroup(proc)
			}
			for !hasExited(proc) {
				time.Sleep(pollInterval)
			}
			return 0, ErrLost
		}
	}
}

// hasExited reports whether proc has exited. That includes a zombie, whose pidfd is already readable
// (pidfd_open(2)).
func hasExited(proc *os.Process) (ended bool) {
	err := proc.WithHandle(func(fd uintptr) {
		n, _ := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
		ended = n > 0
	})
	return ended || err != nil && proc.Signal(unix.Signal(0)) != nil
}

// closeAndKillIfHung closes a connection that has failed. If the cause is a timeout, it also kills the hung launcher,
// which might otherwise start a program after its requester has given up. systemd then starts a new launcher.
func (c *Client) closeAndKillIfHung(conn *net.UnixConn, cause error) {
	defer conn.Close()
	if !errors.Is(cause, os.ErrDeadlineExceeded) {
		return
	}
	if cred, err := peerCredentials(conn); err == nil && cred.Pid > 1 {
		c.Log.Warn("killing the launcher because it does not respond; services keep running",
			"code", reason.LauncherUnavailable, "pid", cred.Pid)
		_ = unix.Kill(int(cred.Pid), unix.SIGKILL)
	}
}

// peerCredentials returns the credentials of the process at the other end of conn (SO_PEERCRED in unix(7)).
func peerCredentials(conn *net.UnixConn) (cred *unix.Ucred, err error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return nil, err
	}
	cerr := raw.Control(func(fd uintptr) { cred, err = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED) })
	return cred, errors.Join(cerr, err)
}
