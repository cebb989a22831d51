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
	// ErrAway says that no launcher has answered in time.
	ErrAway = errors.New("the launcher did not respond in time (see systemctl status " + Unit + ")")
	// ErrLost says that the launcher has ended, or hung, before it told what became of a program.
	ErrLost = errors.New("the launcher exited or hung before it responded (on that node, see journalctl -u " + Unit + ")")
)

const (
	// patience is how long a launcher may be silent until it counts as hung, however little time an operation has: on a
	// machine that is merely slow, killing it makes everything slower.
	patience = 5 * time.Second
	// restartTime is how long systemd has to bring the launcher back before a spare one is asked for, and spareTime how
	// long that has before the next one is.
	restartTime, spareTime = 400 * time.Millisecond, 5 * time.Second
	// pause is the time between two tries to reach a launcher, and between two looks at a program.
	pause = 50 * time.Millisecond
)

// Client is the way from a confined process to a launcher.
type Client struct {
	// Sockets are tried in their order.
	Sockets []string
	// Spare has another launcher started, which will listen at one of them.
	Spare func() error
	Log   *slog.Logger

	testPatience time.Duration // replaces patience if it is not zero

	mu    sync.Mutex
	asked time.Time // when Spare was last called; guarded by mu
}

// maxSilence returns how long a launcher may be silent. The receiver may be nil.
func (c *Client) maxSilence() time.Duration {
	if c != nil && c.testPatience != 0 {
		return c.testPatience
	}
	return patience
}

var client atomic.Pointer[Client]

// Use has a launcher start all programs of this process, which is confined as a whole; nil ends that.
func Use(c *Client) { client.Store(c) }

// Used reports whether a launcher starts the programs of this process.
func Used() bool { return client.Load() != nil }

// answer is what a launcher says: first that the program runs, later how it ended.
type answer struct {
	PID   int
	Code  int
	Err   string
	Errno unix.Errno
}

// refusal is the error of a launcher, with its cause where that was the kernel's.
type refusal answer

func (r refusal) Error() string { return r.Err }
func (r refusal) Unwrap() error { return r.Errno }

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
		if time.Since(began) >= restartTime {
			c.askForSpare()
		}
		select {
		case <-ctx.Done():
			return nil, fmt.Errorf("%w: %w", ErrAway, err)
		case <-time.After(pause):
		}
	}
}

func (c *Client) askForSpare() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.asked) < spareTime {
		return
	}
	c.asked = time.Now()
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
	var a answer
	answers := gob.NewDecoder(conn)
	_ = conn.SetDeadline(time.Now().Add(c.maxSilence()))
	if _, _, err = conn.WriteMsgUnix([]byte{0}, unix.UnixRights(fds...), nil); err == nil {
		err = gob.NewEncoder(conn).Encode(p)
	}
	told := make(chan error, 1)
	go func(err error) {
		if err == nil {
			err = answers.Decode(&a)
		}
		if err != nil {
			c.giveUp(conn, err)
		}
		told <- err
	}(err)
	late := ctx.Done()
	if p.Tied {
		late = nil // it has no gate: nobody may go on while it might still begin
	}
	select {
	case <-late:
		go func() { <-told; _ = conn.Close() }()
		return nil, ErrAway
	case err := <-told:
		if err != nil {
			time.Sleep(pause) // its socket takes connections until it has ended
			return nil, ErrLost
		}
	}
	if a.Err != "" {
		_ = conn.Close()
		return nil, refusal(a)
	}
	_ = conn.SetDeadline(time.Time{})
	// The program is signalled and watched from here, so that neither depends on the launcher.
	proc, _ := os.FindProcess(a.PID) // it has no errors on Unix
	return &Process{
		PID:    a.PID,
		Wait:   func() (int, error) { return c.wait(conn, answers, proc, p.Tied) },
		Detach: func() { _ = conn.Close() },
		Kill:   func() { kill(proc) },
	}, nil
}

// wait waits until the launcher tells how a program has ended, or is lost and the program has ended.
func (c *Client) wait(conn *net.UnixConn, answers *gob.Decoder, proc *os.Process, tied bool) (int, error) {
	defer conn.Close()
	var a answer
	told := make(chan error, 1)
	go func() { told <- answers.Decode(&a) }()
	look := time.NewTicker(4 * pause)
	defer look.Stop()
	for {
		select {
		case <-look.C:
			if hasEnded(proc) {
				look.Stop()
				_ = conn.SetDeadline(time.Now().Add(c.maxSilence()))
			}
		case err := <-told:
			if err == nil {
				return a.Code, nil
			}
			c.giveUp(conn, err)
			if tied {
				kill(proc)
			}
			for !hasEnded(proc) {
				time.Sleep(pause)
			}
			return 0, ErrLost
		}
	}
}

// hasEnded is true of a zombie, too: a pidfd is readable then (pidfd_open(2)).
func hasEnded(proc *os.Process) (ended bool) {
	err := proc.WithHandle(func(fd uintptr) {
		n, _ := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
		ended = n > 0
	})
	return ended || err != nil && proc.Signal(unix.Signal(0)) != nil
}

// giveUp ends a connection that has failed. A launcher that hangs is killed: it must not start later what nobody waits
// for, and systemd starts another.
func (c *Client) giveUp(conn *net.UnixConn, why error) {
	defer conn.Close()
	if !errors.Is(why, os.ErrDeadlineExceeded) {
		return
	}
	if who, err := peer(conn); err == nil && who.Pid > 1 {
		c.Log.Warn("killing the launcher because it does not respond; services keep running",
			"code", reason.LauncherUnavailable, "pid", who.Pid)
		_ = unix.Kill(int(who.Pid), unix.SIGKILL)
	}
}

// peer is who is at the other end (SO_PEERCRED, unix(7)).
func peer(conn *net.UnixConn) (who *unix.Ucred, err error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return nil, err
	}
	cerr := raw.Control(func(fd uintptr) { who, err = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED) })
	return who, errors.Join(cerr, err)
}
