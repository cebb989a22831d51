package netlab

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"sort"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/check"
)

// initConfig is the first message that a node's init process receives.
type initConfig struct {
	Hostname string     `json:"hostname"`
	Root     rootConfig `json:"root"`
}

// Operations of a node's init process.
const (
	opRun     = "run"     // start Argv with the three attached files; replies initStarted, then initExited
	opSignal  = "signal"  // send Sig to Pid, or to a process group if Pid is negative
	opList    = "list"    // list the node's processes
	opConnect = "connect" // connect the attached socket to the path Argv[0]
)

// initRequest is a request from the supervisor to a node's init process.
type initRequest struct {
	ID   uint64   `json:"id"`
	Op   string   `json:"op"`
	Argv []string `json:"argv,omitempty"`
	Env  []string `json:"env,omitempty"`
	Pid  int      `json:"pid,omitempty"`
	Sig  int      `json:"sig,omitempty"`
	Self bool     `json:"self,omitempty"` // run the current executable instead of looking up Argv[0]
}

// Kinds of replies from a node's init process.
const (
	initReady   = "ready"
	initStarted = "started"
	initExited  = "exited"
	initDone    = "done"
)

// initReply is a message from a node's init process to the supervisor. ID is the ID of the request.
type initReply struct {
	ID    uint64    `json:"id"`
	Kind  string    `json:"kind"`
	Pid   int       `json:"pid,omitempty"`
	Code  int       `json:"code,omitempty"`
	Err   string    `json:"err,omitempty"`
	Procs []Process `json:"procs,omitempty"`
}

// Process describes a process on a node. Its pids belong to the node's pid namespace.
type Process struct {
	PID     int    `json:"pid"`
	PPID    int    `json:"ppid"`
	State   string `json:"state"` // one letter, as in proc(5)
	Command string `json:"command"`
}

// initProcess is pid 1 of a node. It runs programs for the supervisor and reaps exited processes.
type initProcess struct {
	conn *net.UnixConn
	// mu is held while a child is started and added to children, so that reap never collects a child that has
	// not been registered yet.
	mu       sync.Mutex
	children map[int]uint64
	sendMu   sync.Mutex
}

// initMain is the main function of a node's init process. It returns when the supervisor disconnects, and the
// kernel then kills the node's other processes (pid_namespaces(7)).
func initMain() error {
	conn, err := fileToUnixConn(os.NewFile(3, "supervisor"))
	if err != nil {
		return err
	}
	var cfg initConfig
	if _, err := receive(conn, &cfg); err != nil {
		return fmt.Errorf("read from the supervisor: %w", err)
	}
	p := &initProcess{conn: conn, children: make(map[int]uint64)}
	err = errors.Join(unix.Sethostname([]byte(cfg.Hostname)), buildAndEnterRoot(cfg.Root))
	if err == nil {
		// ICMP datagram sockets (unprivileged ping) are disabled in a new namespace. Enable them for group 0.
		err = os.WriteFile("/proc/sys/net/ipv4/ping_group_range", []byte("0 0"), 0o644)
	}
	r := initReply{Kind: initReady}
	if err != nil {
		r.Err = err.Error()
	}
	if serr := p.sendReply(r); serr != nil || err != nil {
		return errors.Join(err, serr)
	}
	unix.Umask(0o022)
	chld := make(chan os.Signal, 1)
	signal.Notify(chld, unix.SIGCHLD)
	go p.reap(chld)
	for {
		var req initRequest
		files, err := receive(conn, &req)
		if err != nil {
			return nil // the supervisor has exited
		}
		p.handle(req, files)
	}
}

func (p *initProcess) sendReply(r initReply) error {
	p.sendMu.Lock()
	defer p.sendMu.Unlock()
	return send(p.conn, r)
}

func (p *initProcess) handle(req initRequest, files []*os.File) {
	defer closeAll(files)
	r := initReply{ID: req.ID, Kind: initDone}
	var err error
	switch req.Op {
	case opRun:
		err = p.startProgram(req, files)
		if err == nil {
			return // run has sent the reply
		}
	case opSignal:
		if err = unix.Kill(req.Pid, unix.Signal(req.Sig)); err != nil {
			err = fmt.Errorf("signal process %d: %w", req.Pid, err)
		}
	case opConnect:
		err = unix.Connect(int(files[0].Fd()), &unix.SockaddrUnix{Name: req.Argv[0]})
	case opList:
		r.Procs, err = listProcesses()
	default:
		err = fmt.Errorf("unknown operation %q", req.Op)
	}
	if err != nil {
		r.Err = err.Error()
	}
	_ = p.sendReply(r) // the next receive detects that the supervisor has exited
}

// startProgram starts a program in a new session, so that one signal reaches its whole process group.
func (p *initProcess) startProgram(req initRequest, files []*os.File) error {
	if len(req.Argv) == 0 || len(files) != 3 {
		return errors.New("a request to run a program requires a command line and three file descriptors")
	}
	path, err := lookPath(req)
	if err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	pid, err := syscall.ForkExec(path, req.Argv, &syscall.ProcAttr{
		Dir:   "/",
		Env:   req.Env,
		Sys:   &syscall.SysProcAttr{Setsid: true},
		Files: []uintptr{files[0].Fd(), files[1].Fd(), files[2].Fd()},
	})
	if err != nil {
		return fmt.Errorf("run %s: %w", req.Argv[0], err)
	}
	p.children[pid] = req.ID
	return p.sendReply(initReply{ID: req.ID, Kind: initStarted, Pid: pid})
}

// lookPath returns the path of the requested program, searching the PATH in the request's environment.
func lookPath(req initRequest) (string, error) {
	if req.Self {
		return "/proc/self/exe", nil
	}
	name := req.Argv[0]
	if strings.Contains(name, "/") {
		return name, nil
	}
	for _, e := range req.Env {
		path, ok := strings.CutPrefix(e, "PATH=")
		if !ok {
			continue
		}
		for _, dir := range filepath.SplitList(path) {
			full := filepath.Join(dir, name)
			if st, err := os.Stat(full); err == nil && !st.IsDir() && st.Mode()&0o111 != 0 {
				return full, nil
			}
		}
	}
	return "", fmt.Errorf("run %s: %w on the node", name, exec.ErrNotFound)
}

// reap collects every exited child, including adopted orphans, and reports the exit of those that run started.
func (p *initProcess) reap(chld <-chan os.Signal) {
	for range chld {
		for {
			var ws unix.WaitStatus
			p.mu.Lock()
			pid, err := unix.Wait4(-1, &ws, unix.WNOHANG, nil)
			id, known := p.children[pid]
			if pid > 0 {
				delete(p.children, pid)
			}
			p.mu.Unlock()
			if pid <= 0 || err != nil {
				break // no child has exited; after EINTR, the next signal causes a retry
			}
			if known {
				_ = p.sendReply(initReply{ID: id, Kind: initExited, Pid: pid, Code: exitCode(ws)})
			}
		}
	}
}

// exitCode converts a wait status to an exit code. As in the shell, death by a signal yields 128 plus the
// signal number.
func exitCode(ws unix.WaitStatus) int {
	if ws.Signaled() {
		return 128 + int(ws.Signal())
	}
	return ws.ExitStatus()
}

// listProcesses returns the node's processes from /proc (proc(5)), sorted by pid.
func listProcesses() ([]Process, error) {
	list, err := os.ReadDir("/proc")
	if err != nil {
		return nil, fmt.Errorf("list processes: %w", err)
	}
	const maxProcesses = 500 // the reply must fit into one message
	var out []Process
	for _, e := range list {
		pid, err := strconv.Atoi(e.Name())
		if err != nil || len(out) >= maxProcesses {
			continue
		}
		b, err := os.ReadFile("/proc/" + e.Name() + "/stat")
		if err != nil {
			continue // the process has exited
		}
		s := string(b)
		open, end := strings.IndexByte(s, '('), strings.LastIndexByte(s, ')')
		if open < 0 || end < open {
			continue
		}
		f := strings.Fields(s[end+1:])
		if len(f) < 2 {
			continue
		}
		ppid, _ := strconv.Atoi(f[1])
		out = append(out, Process{PID: pid, PPID: ppid, State: f[0], Command: s[open+1 : end]})
	}
	sort.Slice(out, func(i, j int) bool { return out[i].PID < out[j].PID })
	return out, nil
}

// agentMain is the main function of the address agent on a node. The second argument holds its configuration as
// JSON.
func agentMain() error {
	if len(os.Args) < 3 {
		return errors.New("the agent was started without its configuration")
	}
	var cfg check.AgentConfig
	if err := json.Unmarshal([]byte(os.Args[2]), &cfg); err != nil {
		return fmt.Errorf("read the agent's configuration: %w", err)
	}
	if cfg.Wire != nil {
		cfg.Wire.Socket = os.Stdin
	}
	return check.RunAgent(context.Background(), cfg)
}

// Hidden first arguments that make a binary that links this package run as one of the lab's processes.
const (
	argSupervisor = "__picket-lab-supervisor"
	argInit       = "__picket-lab-init"
	argAgent      = "__picket-lab-agent"
)

// Reexec must be the first statement of main or TestMain in every binary that starts a lab, because the lab
// re-executes that binary to run its supervisor, its init processes and its agents. Reexec never returns in
// those processes. In any other process it returns immediately.
func Reexec() {
	if len(os.Args) < 2 {
		return
	}
	log := slog.New(slog.NewTextHandler(os.Stderr, nil))
	var err error
	switch os.Args[1] {
	case argSupervisor:
		err = supervisorMain(log)
	case argInit:
		err = initMain()
	case argAgent:
		err = agentMain()
	default:
		return
	}
	if err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", os.Args[1], err)
		os.Exit(1)
	}
	os.Exit(0)
}
