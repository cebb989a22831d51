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

	"github.com/picket-ha/picket/internal/bounded"
)

// maxFiles is the maximum number of descriptors that can be passed to a program.
const maxFiles = 8

// Serve runs a launcher on the given socket, and starts programs for clients that have the same user ID. It
// stops accepting requests when ctx is done, or when the socket is removed or replaced by another launcher. It
// returns once all clients have closed their connections.
func Serve(ctx context.Context, socket string) error {
	l, socketInfo, err := listen(socket)
	if err != nil {
		return fmt.Errorf("cannot listen on %s: %w", socket, err)
	}
	go func() {
		defer l.Close()
		for {
			if !bounded.Sleep(ctx, time.Second) {
				return
			}
			if current, err := os.Stat(socket); err != nil || !os.SameFile(current, socketInfo) {
				return
			}
		}
	}()
	var conns sync.WaitGroup
	defer conns.Wait()
	for {
		conn, err := l.AcceptUnix()
		switch {
		case errors.Is(err, net.ErrClosed):
			return nil
		case err != nil: // out of descriptors or memory
			time.Sleep(pollInterval)
		default:
			conns.Go(func() { serveConn(conn) })
		}
	}
}

// listen creates a socket that other users cannot access, and renames it to the given path. It also returns the
// FileInfo of the socket, so that the caller can detect its replacement.
func listen(socket string) (*net.UnixListener, os.FileInfo, error) {
	tempPath := fmt.Sprintf("%s.%d", socket, os.Getpid())
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: tempPath})
	if err != nil {
		return nil, nil, err
	}
	socketInfo, err := os.Stat(tempPath)
	if err = errors.Join(err, os.Chmod(tempPath, 0o600), os.Rename(tempPath, socket)); err != nil {
		return nil, nil, errors.Join(err, l.Close())
	}
	return l, socketInfo, nil
}

// serveConn starts the program that a client requests, and reports its PID and exit code. When the client
// closes the connection, serveConn kills the program if it is tied, and returns.
func serveConn(conn *net.UnixConn) {
	defer conn.Close()
	if cred, err := peerCredentials(conn); err != nil || int(cred.Uid) != os.Geteuid() {
		return
	}
	responses := gob.NewEncoder(conn)
	p, proc, err := startRequested(conn)
	if err != nil {
		resp := response{Err: err.Error()}
		_ = errors.As(err, &resp.Errno) // otherwise Errno stays 0
		_ = responses.Encode(resp)
		return
	}
	_ = responses.Encode(response{PID: proc.PID}) // a closed connection is detected below
	go func() {
		if code, err := proc.Wait(); err == nil {
			_ = responses.Encode(response{Code: code})
		}
		_ = conn.CloseWrite()
	}()
	_, _ = io.Copy(io.Discard, conn)
	if p.Tied {
		proc.Kill()
	}
}

// startRequested reads a request and starts its program. A request is one byte that carries the file
// descriptors, followed by a gob-encoded Program.
func startRequested(conn *net.UnixConn) (p Program, proc *Process, err error) {
	oob := make([]byte, unix.CmsgSpace(4*maxFiles))
	_, n, flags, _, err := conn.ReadMsgUnix(make([]byte, 1), oob)
	if err != nil {
		return p, nil, err
	}
	var files []*os.File
	messages, _ := unix.ParseSocketControlMessage(oob[:n]) // the kernel generates them, so they are valid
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
	// A request stays in the socket buffer after its sender has exited or given up. An empty write fails in
	// that case.
	if _, err := conn.Write(nil); err != nil {
		return p, nil, err
	}
	proc, err = fork(p, files)
	return p, proc, err
}
