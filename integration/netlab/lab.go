package netlab

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/bmcsim"
	"github.com/picket-ha/picket/integration/check"
)

// requestTimeout limits any control request other than exec.
const requestTimeout = 60 * time.Second

// maxOutput is the number of bytes that Run accepts on each output stream of a program.
const maxOutput = 32 << 20

// Lab is a handle to a running lab. It is safe for concurrent use.
type Lab struct {
	dir              string
	echo             io.Writer
	supervisorConn   *net.UnixConn // nil if the handle came from Open
	supervisorExited <-chan struct{}

	mu      sync.Mutex
	records *check.Reader // caches the records that History has read
}

// DefaultDir returns the current user's default lab directory.
func DefaultDir() string {
	if d := os.Getenv("XDG_RUNTIME_DIR"); d != "" {
		return filepath.Join(d, "picket-lab")
	}
	return fmt.Sprintf("/tmp/picket-lab-%d", os.Getuid())
}

// Open connects to the lab that is running in dir, or in DefaultDir if dir is empty. If echo is not nil, it
// receives the ip and nft commands that requests through this handle cause.
func Open(dir string, echo io.Writer) (*Lab, error) {
	if dir == "" {
		dir = DefaultDir()
	}
	l := &Lab{dir: dir, echo: echo}
	c, err := l.dial()
	if err != nil {
		return nil, err
	}
	return l, c.Close()
}

// Dir returns the lab's directory.
func (l *Lab) Dir() string { return l.dir }

// dial connects to the control socket. It goes through a file descriptor of the directory, because the path of
// a Unix socket is limited to 107 bytes and a test's directory may be longer.
func (l *Lab) dial() (*net.UnixConn, error) {
	d, err := os.OpenFile(l.dir, unix.O_PATH|unix.O_DIRECTORY, 0)
	if err != nil {
		return nil, fmt.Errorf("no lab is running in %s; start one with: picket-lab up", l.dir)
	}
	defer d.Close()
	path := fmt.Sprintf("/proc/self/fd/%d/%s", d.Fd(), controlSocket)
	c, err := net.DialUnix("unixpacket", nil, &net.UnixAddr{Net: "unixpacket", Name: path})
	if err != nil {
		return nil, fmt.Errorf("no lab is running in %s; start one with: picket-lab up", l.dir)
	}
	return c, nil
}

// call sends a request and waits for its final reply. If out is not nil, the reply's data is decoded into it.
func (l *Lab) call(ctx context.Context, req controlRequest, out any, files ...*os.File) error {
	timeout := requestTimeout
	if req.Op == "signal" {
		timeout += stopTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	c, err := l.dial()
	if err != nil {
		return err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.Close() })()
	req.Echo = l.echo != nil
	if err := send(c, req, files...); err != nil {
		return err
	}
	r, err := l.awaitReply(ctx, c)
	if err != nil {
		return err
	}
	if out != nil {
		if err := json.Unmarshal(r.Data, out); err != nil {
			return fmt.Errorf("decode the lab's response to %s: %w", req.Op, err)
		}
	}
	return nil
}

// awaitReply reads replies, passing echoed commands to l.echo, and returns the final one.
func (l *Lab) awaitReply(ctx context.Context, c *net.UnixConn) (controlReply, error) {
	for {
		var r controlReply
		files, err := receive(c, &r)
		if err != nil {
			if ctx.Err() != nil {
				return r, ctx.Err()
			}
			return r, fmt.Errorf("the lab exited before it responded: %w%s", err, l.logTail())
		}
		closeAll(files)
		switch {
		case r.Kind == replyEcho && l.echo != nil:
			fmt.Fprintln(l.echo, r.Text)
		case r.Kind == replyDone && r.Err != "":
			return r, errors.New(r.Err)
		case r.Kind == replyDone:
			return r, nil
		}
	}
}

// logTail returns the end of the lab's log as a suffix for an error message, or "" if there is none. The log
// explains why the supervisor exited, even after a panic.
func (l *Lab) logTail() string {
	const maxBytes = 4 << 10
	f, err := os.Open(filepath.Join(l.dir, "lab.log"))
	if err != nil {
		return ""
	}
	defer f.Close()
	if end, err := f.Seek(0, io.SeekEnd); err != nil || end == 0 {
		return ""
	} else if _, err := f.Seek(max(0, end-maxBytes), io.SeekStart); err != nil {
		return ""
	}
	b, err := io.ReadAll(io.LimitReader(f, maxBytes))
	if err != nil {
		return ""
	}
	return "; its log ends with:\n" + string(b)
}

// CheckNoPanic returns an error if the log of a daemon records a panic that the daemon has survived.
func (l *Lab) CheckNoPanic() error {
	logs, _ := filepath.Glob(filepath.Join(l.dir, "nodes", "*", "daemon.log")) // The pattern is valid.
	for _, path := range logs {
		log, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		for line := range bytes.Lines(log) {
			if bytes.Contains(line, []byte("panic: ")) && bytes.Contains(line, []byte("REPORTING_FAILED")) {
				return fmt.Errorf("%s: %s", path, line)
			}
		}
	}
	return nil
}

// Status returns the state of the lab and its nodes.
func (l *Lab) Status(ctx context.Context) (Status, error) {
	var s Status
	return s, l.call(ctx, controlRequest{Op: "status"}, &s)
}

// Node returns the status of one node.
func (l *Lab) Node(ctx context.Context, name string) (NodeStatus, error) {
	s, err := l.Status(ctx)
	if err != nil {
		return NodeStatus{}, err
	}
	for _, n := range s.Nodes {
		if n.Name == name {
			return n, nil
		}
	}
	return NodeStatus{}, fmt.Errorf("there is no node %q in this lab", name)
}

// Cut makes the switch drop the packets on one link of a node or of Client. The link keeps its carrier.
func (l *Lab) Cut(ctx context.Context, node, link string, d Direction) error {
	return l.call(ctx, controlRequest{Op: "cut", Node: node, Cut: &Cut{Link: link, Direction: d}}, nil)
}

// Impair applies any fault that a Cut can describe to a link of a node. Direction defaults to Both. A link has
// one fault at a time, so a second fault replaces the first. Heal removes the fault.
func (l *Lab) Impair(ctx context.Context, node string, c Cut) error {
	return l.call(ctx, controlRequest{Op: "cut", Node: node, Cut: &c}, nil)
}

// CutCarrier takes down the switch port of one link, so that the node sees a loss of carrier.
func (l *Lab) CutCarrier(ctx context.Context, node, link string) error {
	return l.call(ctx, controlRequest{Op: "cut", Node: node, Cut: &Cut{Link: link, Direction: Both, Carrier: true}}, nil)
}

// Heal removes the fault from one link. An empty link selects all links, and an empty node selects all nodes.
func (l *Lab) Heal(ctx context.Context, node, link string) error {
	return l.call(ctx, controlRequest{Op: "heal", Node: node, Link: link}, nil)
}

// SetPower switches a node on or off. Switching off returns when every process of the node has been reaped. The
// node's BMC keeps running.
func (l *Lab) SetPower(ctx context.Context, node string, on bool) error {
	return l.call(ctx, controlRequest{Op: "power", Node: node, On: on}, nil)
}

// UnplugPower simulates pulling a node's power cable: the node and its BMC go down together.
func (l *Lab) UnplugPower(ctx context.Context, node string) error {
	return l.call(ctx, controlRequest{Op: "unplug", Node: node}, nil)
}

// PlugPower restores power after Unplug: the BMC starts and the node boots.
func (l *Lab) PlugPower(ctx context.Context, node string) error {
	return l.call(ctx, controlRequest{Op: "plug", Node: node}, nil)
}

// StartDaemon starts the node's daemon and enables it for every later boot.
func (l *Lab) StartDaemon(ctx context.Context, node string) error {
	return l.call(ctx, controlRequest{Op: "start", Node: node}, nil)
}

// StopDaemon sends SIGTERM to the node's daemon and waits for it to exit. The daemon stays disabled until
// StartDaemon is called.
func (l *Lab) StopDaemon(ctx context.Context, node string) error {
	return l.call(ctx, controlRequest{Op: "signal", Node: node, Sig: int(unix.SIGTERM)}, nil)
}

// Kill sends SIGKILL to the node's daemon and waits for it to exit.
func (l *Lab) Kill(ctx context.Context, node string) error {
	return l.call(ctx, controlRequest{Op: "signal", Node: node, Sig: int(unix.SIGKILL)}, nil)
}

// PauseDaemon suspends the node's daemon with SIGSTOP.
func (l *Lab) PauseDaemon(ctx context.Context, node string) error {
	return l.call(ctx, controlRequest{Op: "signal", Node: node, Sig: int(unix.SIGSTOP)}, nil)
}

// ResumeDaemon continues a paused daemon with SIGCONT.
func (l *Lab) ResumeDaemon(ctx context.Context, node string) error {
	return l.call(ctx, controlRequest{Op: "signal", Node: node, Sig: int(unix.SIGCONT)}, nil)
}

// SetBMCFaults replaces the active faults of a node's BMC. The zero Faults makes the BMC healthy again.
func (l *Lab) SetBMCFaults(ctx context.Context, node string, f bmcsim.Faults) error {
	return l.call(ctx, controlRequest{Op: "bmc", Node: node, BMC: &f}, nil)
}

// ClearEventLog empties the event log of a node's BMC. The log otherwise persists, even across Unplug.
func (l *Lab) ClearEventLog(ctx context.Context, node string) error {
	return l.call(ctx, controlRequest{Op: "clear-log", Node: node}, nil)
}

// FillEventLog adds n events to the log of a node's BMC. The log holds 512 events and rejects further ones.
func (l *Lab) FillEventLog(ctx context.Context, node string, n int) error {
	return l.call(ctx, controlRequest{Op: "fill-log", Node: node, N: n}, nil)
}

// Processes lists the processes on a node.
func (l *Lab) Processes(ctx context.Context, node string) ([]Process, error) {
	var p []Process
	return p, l.call(ctx, controlRequest{Op: "list", Node: node}, &p)
}

// WatchVIP starts the neighbour prober (ARP or IPv6 neighbour discovery) and the echo prober for an address on the
// public network.
func (l *Lab) WatchVIP(ctx context.Context, vip netip.Addr) error {
	return l.call(ctx, controlRequest{Op: "watch", VIP: vip}, nil)
}

// History returns everything that the observers have recorded so far.
func (l *Lab) History(ctx context.Context) (check.History, error) {
	s, err := l.Status(ctx)
	if err != nil {
		return check.History{}, err
	}
	if err := l.call(ctx, controlRequest{Op: "flush"}, nil); err != nil {
		return check.History{}, err
	}
	l.mu.Lock()
	if l.records == nil {
		l.records = check.NewReader(s.Records)
	}
	r := l.records
	l.mu.Unlock()
	h, err := r.Read()
	if err != nil {
		return check.History{}, err
	}
	h.MACs = make(map[string]string)
	for i, n := range s.Nodes {
		h.MACs[MAC(i, LinkPublic)] = n.Name
	}
	return h, nil
}

// Exec runs a program on a node or on Client, with the given files as its standard streams. It returns the exit
// code, which is 128 plus the signal number if a signal killed the program. Signals received from sigs are
// forwarded to the program, and canceling ctx kills it.
func (l *Lab) Exec(ctx context.Context, node string, argv, env []string, stdio [3]*os.File, sigs <-chan os.Signal) (int, error) {
	c, err := l.dial()
	if err != nil {
		return 0, err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.Close() })()
	req := controlRequest{Op: "exec", Node: node, Argv: argv, Env: env, Echo: l.echo != nil}
	if err := send(c, req, stdio[:]...); err != nil {
		return 0, err
	}
	done := make(chan struct{})
	defer close(done)
	go func() {
		for {
			select {
			case <-done:
				return
			case s, ok := <-sigs:
				if !ok {
					return
				}
				if n, ok := s.(unix.Signal); ok {
					_ = send(c, controlRequest{Op: "signal", Sig: int(n)}) // the program may have exited already
				}
			}
		}
	}()
	r, err := l.awaitReply(ctx, c)
	return r.Code, err
}

// DialUnix connects to the Unix socket at path on a node. It costs far less than running a client there.
func (l *Lab) DialUnix(ctx context.Context, node, path string) (net.Conn, error) {
	// The node's init process must not block if the backlog of a paused server is full.
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("make a socket: %w", err)
	}
	socket := os.NewFile(uintptr(fd), path)
	defer socket.Close()
	if err := l.call(ctx, controlRequest{Op: opConnect, Node: node, Argv: []string{path}}, nil, socket); err != nil {
		return nil, fmt.Errorf("connect to %s on %s: %w", path, node, err)
	}
	return net.FileConn(socket)
}

// Output holds the output and the exit code of a program.
type Output struct {
	Stdout, Stderr string
	Code           int
}

// Run runs a program on a node or on Client, waits for it to exit and returns its output. A nonzero exit code
// is not an error.
func (l *Lab) Run(ctx context.Context, node string, argv ...string) (Output, error) {
	return l.RunInput(ctx, nil, node, argv...)
}

// RunInput is like Run but supplies stdin as the program's standard input.
func (l *Lab) RunInput(ctx context.Context, stdin []byte, node string, argv ...string) (Output, error) {
	// Use memory files rather than pipes. If the program leaves behind children that hold its output open, the
	// caller must not have to wait for them.
	var f [3]*os.File
	for i, name := range []string{"stdin", "stdout", "stderr"} {
		fd, err := unix.MemfdCreate("picket-lab-"+name, unix.MFD_CLOEXEC)
		if err != nil {
			return Output{}, fmt.Errorf("create a memory file: %w", err)
		}
		f[i] = os.NewFile(uintptr(fd), name)
		defer f[i].Close()
	}
	if _, err := f[0].WriteAt(stdin, 0); err != nil {
		return Output{}, fmt.Errorf("write the standard input: %w", err)
	}
	code, err := l.Exec(ctx, node, argv, nil, f, nil)
	if err != nil {
		return Output{Code: code}, fmt.Errorf("run %s on %s: %w", argv[0], node, err)
	}
	out := Output{Code: code}
	for i, s := range map[int]*string{1: &out.Stdout, 2: &out.Stderr} {
		var b bytes.Buffer
		if _, err := io.Copy(&b, io.NewSectionReader(f[i], 0, maxOutput+1)); err != nil {
			return out, fmt.Errorf("read the output of %s: %w", argv[0], err)
		}
		if b.Len() > maxOutput {
			return out, fmt.Errorf("the output of %s exceeds %d MiB: redirect it to a file", argv[0], maxOutput>>20)
		}
		*s = b.String()
	}
	return out, nil
}
