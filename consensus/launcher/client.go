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
)

// The names of units of systemd, without their type.
const (
	// Unit is the launcher's. The names of spare ones begin like that, too.
	Unit = "picket-launcher"
	// ServicesUnit has the control groups of resources below its own.
	ServicesUnit = "picket-services"
)

var (
	// ErrUnavailable says that no launcher has answered in time.
	ErrUnavailable = errors.New("the launcher did not respond in time (see systemctl status " + Unit + ")")
	// ErrLost says that the launcher has ended, or hung, before it told what became of a program.
	ErrLost = errors.New("the launcher exited or hung before it responded (on that node, see journalctl -u " + Unit + ")")
)

const (
	// hangTimeout is how long a launcher may be silent until it counts as hung, however little time an operation has: on a
	// machine that is merely slow, killing it makes everything slower.
	hangTimeout = 5 * time.Second
	// restartGrace is how long systemd has to bring the launcher back before a spare one is asked for, and spareRetryInterval how
	// long that has before the next one is.
	restartGrace, spareRetryInterval = 400 * time.Millisecond, 5 * time.Second
	// pollInterval is the time between two tries to reach a launcher, and between two looks at a program.
	pollInterval = 50 * time.Millisecond
)

// Client is the way from a confined process to a launcher.
type Client struct {
	// Sockets are tried in their order.
	Sockets []string
	// Spare has another launcher started, which will listen at one of them.
	Spare func() error
	Log   *slog.Logger

	testHangTimeout time.Duration // replaces patience if it is not zero

	mu               sync.Mutex
	spareRequestedAt time.Time // when Spare was last called; guarded by mu
}

// responseTimeout returns how long a launcher may be silent. The receiver may be nil.
func (c *Client) responseTimeout() time.Duration {
	if c != nil && c.testHangTimeout != 0 {
		return c.testHangTimeout
	}
	return hangTimeout
}

var defaultClient atomic.Pointer[Client]

// SetClient has a launcher start all programs of this process, which is confined as a whole; nil ends that.
func SetClient(c *Client) { defaultClient.Store(c) }

// InUse reports whether a launcher starts the programs of this process.
func InUse() bool { return defaultClient.Load() != nil }

// response is what a launcher says: first that the program runs, later how it ended.
type response struct {
	PID   int
	Code  int
	Err   string
	Errno unix.Errno
}

// startError is the error of a launcher, with its cause where that was the kernel's.
type startError response

func (r startError) Error() string { return r.Err }
func (r startError) Unwrap() error { return r.Errno }

// dial waits for a launcher that listens.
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
			c.requestSpare()
		}
		select {
		case <-ctx.Done():
			return nil, fmt.Errorf("%w: %w", ErrUnavailable, err)
		case <-time.After(pollInterval):
		}
	}
}

func (c *Client) requestSpare() {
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

// start asks a launcher. Each program has a connection of its own, whose end kills it if it is tied.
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
		fds[i] = int(f.Fd()) // which makes it blocking, as programs expect it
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
			c.abandon(conn, err)
		}
		done <- err
	}(err)
	canceled := ctx.Done()
	if p.Tied {
		canceled = nil // it has no gate: nobody may go on while it might still begin
	}
	select {
	case <-canceled:
		go func() { <-done; _ = conn.Close() }()
		return nil, ErrUnavailable
	case err := <-done:
		if err != nil {
			time.Sleep(pollInterval) // its socket takes connections until it has ended
			return nil, ErrLost
		}
	}
	if resp.Err != "" {
		_ = conn.Close()
		return nil, startError(resp)
	}
	_ = conn.SetDeadline(time.Time{})
	// The program is signalled and watched from here, so that neither depends on the launcher.
	proc, _ := os.FindProcess(resp.PID) // it has no errors on Unix
	return &Process{
		PID:    resp.PID,
		Wait:   func() (int, error) { return c.wait(conn, responses, proc, p.Tied) },
		Detach: func() { _ = conn.Close() },
		Kill:   func() { killGroup(proc) },
	}, nil
}

// wait waits until the launcher tells how a program has ended, or is lost and the program has ended.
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
			c.abandon(conn, err)
			if tied {
				killGroup(proc)
			}
			for !hasExited(proc) {
				time.Sleep(pollInterval)
			}
			return 0, ErrLost
		}
	}
}

// hasExited is true of a zombie, too: a pidfd is readable then (pidfd_open(2)).
func hasExited(proc *os.Process) (ended bool) {
	err := proc.WithHandle(func(fd uintptr) {
		n, _ := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
		ended = n > 0
	})
	return ended || err != nil && proc.Signal(unix.Signal(0)) != nil
}

// abandon ends a connection that has failed. A launcher that hangs is killed: it must not start later what nobody waits
// for, and systemd starts another.
func (c *Client) abandon(conn *net.UnixConn, cause error) {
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

// peerCredentials is who is at the other end (SO_PEERCRED, unix(7)).
func peerCredentials(conn *net.UnixConn) (cred *unix.Ucred, err error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return nil, err
	}
	cerr := raw.Control(func(fd uintptr) { cred, err = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED) })
	return cred, errors.Join(cerr, err)
}
