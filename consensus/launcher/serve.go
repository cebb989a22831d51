package launcher

import (
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// maxFiles is the most descriptors that a program is given.
const maxFiles = 8

// Serve is a launcher: it starts programs for processes of its own user until ctx ends, or the socket is removed or
// taken by another launcher. It returns when nobody waits for a program any more.
func Serve(ctx context.Context, socket string) error {
	l, mine, err := listen(socket)
	if err != nil {
		return fmt.Errorf("cannot listen on %s: %w", socket, err)
	}
	go func() {
		defer l.Close()
		for {
			select {
			case <-ctx.Done():
				return
			case <-time.After(time.Second):
			}
			if now, err := os.Stat(socket); err != nil || !os.SameFile(now, mine) {
				return
			}
		}
	}()
	var waiting sync.WaitGroup
	defer waiting.Wait()
	for {
		conn, err := l.AcceptUnix()
		switch {
		case errors.Is(err, net.ErrClosed):
			return nil
		case err != nil: // short of descriptors or memory
			time.Sleep(pause)
		default:
			waiting.Go(func() { serve(conn) })
		}
	}
}

// listen puts a socket in place that is closed to other users.
func listen(socket string) (*net.UnixListener, os.FileInfo, error) {
	fresh := fmt.Sprintf("%s.%d", socket, os.Getpid())
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: fresh})
	if err != nil {
		return nil, nil, err
	}
	mine, err := os.Stat(fresh)
	if err = errors.Join(err, os.Chmod(fresh, 0o600), os.Rename(fresh, socket)); err != nil {
		return nil, nil, errors.Join(err, l.Close())
	}
	return l, mine, nil
}

// serve starts one program, and returns when who asked for it has closed the connection.
func serve(conn *net.UnixConn) {
	defer conn.Close()
	if who, err := peer(conn); err != nil || int(who.Uid) != os.Geteuid() {
		return
	}
	answers := gob.NewEncoder(conn)
	p, proc, err := begin(conn)
	if err != nil {
		a := answer{Err: err.Error()}
		_ = errors.As(err, &a.Errno) // else 0
		_ = answers.Encode(a)
		return
	}
	_ = answers.Encode(answer{PID: proc.PID}) // who is gone is noticed below
	go func() {
		if code, err := proc.Wait(); err == nil {
			_ = answers.Encode(answer{Code: code})
		}
		_ = conn.CloseWrite()
	}()
	_, _ = io.Copy(io.Discard, conn)
	if p.Tied {
		proc.Kill()
	}
}

// begin reads an order and carries it out: one byte that carries the descriptors, then the program.
func begin(conn *net.UnixConn) (p Program, proc *Process, err error) {
	oob := make([]byte, unix.CmsgSpace(4*maxFiles))
	_, n, flags, _, err := conn.ReadMsgUnix(make([]byte, 1), oob)
	if err != nil {
		return p, nil, err
	}
	var files []*os.File
	messages, _ := unix.ParseSocketControlMessage(oob[:n]) // they are the kernel's
	for _, m := range messages {
		fds, _ := unix.ParseUnixRights(&m)
		for _, fd := range fds {
			files = append(files, os.NewFile(uintptr(fd), "given"))
		}
	}
	defer closeAll(files)
	if flags&unix.MSG_CTRUNC != 0 {
		return p, nil, fmt.Errorf("the launcher cannot receive the program's file descriptors: %w", unix.EMFILE)
	}
	if err := gob.NewDecoder(conn).Decode(&p); err != nil {
		return p, nil, fmt.Errorf("the launcher cannot read the request: %w", err)
	}
	// An order outlives its sender in the socket. A write of nothing tells whether that is still there.
	if _, err := conn.Write(nil); err != nil {
		return p, nil, err
	}
	proc, err = fork(p, files)
	return p, proc, err
}
