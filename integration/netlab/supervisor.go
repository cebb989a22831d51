package netlab

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"sort"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/check"
)

// Files in a lab directory.
const (
	controlSocket = "control.sock"
	lockFile      = "lock"
	markerFile    = ".picket-lab" // Remove deletes only a directory that has this file
	recordDir     = "records"
)

// startRequest is the first message that the supervisor receives.
type startRequest struct {
	Options Options `json:"options"`
	UserNS  bool    `json:"user_ns"`
}

// startReply is the supervisor's reply to a startRequest. It is the zero value if the lab has started.
type startReply struct {
	Err         string `json:"err,omitempty"`
	Unsupported bool   `json:"unsupported,omitempty"`
}

// supervisor is pid 1 of the lab's pid namespace. Its network namespace acts as the switch.
type supervisor struct {
	labState
	userNS      bool
	cgroupError string     // see Status.CgroupError
	machines    []*machine // in the order of Options.Nodes
	client      *machine
	hosts       []*machine // the machines that are not nodes: the client and, in a routed lab, the router
	observer    *netns
	oracle      *check.Oracle
	stopped     chan struct{}
	stopOnce    sync.Once

	mu   sync.Mutex
	vips map[netip.Addr]bool
}

// supervisorMain is the main function of the supervisor. When it returns or the process is killed, the kernel
// removes every process and namespace of the lab.
func supervisorMain(log *slog.Logger) error {
	conn, err := fileToUnixConn(os.NewFile(3, "starter"))
	if err != nil {
		return err
	}
	var h startRequest
	if _, err := receive(conn, &h); err != nil {
		return fmt.Errorf("read from the parent process: %w", err)
	}
	s, ln, err := newSupervisor(h, log)
	if err != nil {
		w := startReply{Err: err.Error(), Unsupported: errors.Is(err, ErrUnsupported)}
		return errors.Join(err, send(conn, w))
	}
	go s.serve(ln)
	if err := send(conn, startReply{}); err != nil {
		return err
	}
	sigs := make(chan os.Signal, 1)
	signal.Notify(sigs, unix.SIGINT, unix.SIGTERM)
	if !h.Options.Detach {
		go func() {
			var v struct{}
			// The parent sends nothing more, so receive returns when the parent exits or closes the connection.
			// The lab then stops.
			_, _ = receive(conn, &v)
			s.requestStop()
		}()
	}
	select {
	case <-s.stopped:
	case <-sigs:
	}
	return s.shutdown()
}

// newSupervisor builds the lab and opens its control socket.
func newSupervisor(h startRequest, log *slog.Logger) (_ *supervisor, _ net.Listener, err error) {
	if err := os.Chdir(h.Options.Dir); err != nil {
		return nil, nil, fmt.Errorf("enter the lab directory: %w", err)
	}
	if err := lockLabDir(); err != nil {
		return nil, nil, err
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return nil, nil, fmt.Errorf("make mounts private: %w", err)
	}
	if err := unix.Mount("proc", "/proc", "proc", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, ""); err != nil {
		return nil, nil, fmt.Errorf("%w: mount /proc: %w", ErrUnsupported, err)
	}
	s := &supervisor{stopped: make(chan struct{}), vips: make(map[netip.Addr]bool), userNS: h.UserNS}
	s.opt, s.dir, s.log = h.Options, h.Options.Dir, log
	s.opt.Privileged = s.opt.Privileged || !h.UserNS // the daemons can load eBPF programs in either case
	s.tools = &netTools{log: os.Stderr}
	if s.rec, err = check.NewRecorder(recordDir); err != nil {
		return nil, nil, err
	}
	if s.sw, err = newSwitch(s.tools, s.opt); err != nil {
		return nil, nil, err
	}
	if err := os.MkdirAll("shared", 0o755); err != nil {
		return nil, nil, fmt.Errorf("create the shared directory: %w", err)
	}
	if s.oracle, err = check.NewOracle("shared", s.rec, log); err != nil {
		return nil, nil, err
	}
	if s.opt.Cgroups {
		s.cgroup, err = createLabCgroup(s.dir, s.userNS)
		if err != nil {
			s.cgroupError = err.Error()
		}
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, s.shutdown())
		}
	}()
	if err := s.startMachines(); err != nil {
		return nil, nil, err
	}
	for _, v := range s.opt.VIPs {
		if err := s.watchVIP(v); err != nil {
			return nil, nil, err
		}
	}
	// The path is relative to the lab's directory, so it fits into sun_path (108 bytes).
	_ = os.Remove(controlSocket)
	ln, err := net.Listen("unixpacket", controlSocket)
	if err != nil {
		return nil, nil, fmt.Errorf("open the control socket: %w", err)
	}
	return s, ln, nil
}

// lockLabDir ensures that only one lab runs in the working directory. The lock is released when the process
// exits.
func lockLabDir() error {
	fd, err := unix.Open(lockFile, unix.O_CREAT|unix.O_RDWR|unix.O_CLOEXEC, 0o644)
	if err != nil {
		return fmt.Errorf("open the lab's lock: %w", err)
	}
	if err := unix.Flock(fd, unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return errors.New("a lab is already running in this directory; stop it with: picket-lab down")
	}
	return nil // fd stays open to hold the lock
}

// startMachines starts the nodes, their BMCs, the client, the router and the observer concurrently.
func (s *supervisor) startMachines() error {
	if err := os.MkdirAll("bin", 0o755); err != nil {
		return fmt.Errorf("create the program directory: %w", err)
	}
	secrets := make(map[string]string)
	for _, n := range s.opt.Nodes {
		secrets[n+".bmc"] = BMCPassword
	}
	for i, n := range s.opt.Nodes {
		m := s.newMachine(n, i)
		m.daemonEnabled = s.opt.Autostart
		s.machines = append(s.machines, m)
	}
	s.client = s.newMachine(Client, -1)
	s.hosts = []*machine{s.client}
	if s.opt.Routed {
		s.hosts = append(s.hosts, s.newMachine(Router, -1))
	}
	var jobs []func() error
	jobs = append(jobs, s.connectObserver)
	for _, m := range slices.Concat(s.hosts, s.machines) {
		machineSecrets := secrets
		if m.index < 0 {
			machineSecrets = nil
		}
		jobs = append(jobs, func() error {
			if err := m.createStateDirs(machineSecrets); err != nil {
				return err
			}
			return m.powerOn("lab")
		})
		if m.index >= 0 {
			jobs = append(jobs, m.startBMC)
		}
	}
	errs := make([]error, len(jobs))
	var wg sync.WaitGroup
	for i, j := range jobs {
		wg.Go(func() { errs[i] = j() })
	}
	wg.Wait()
	return errors.Join(errs...)
}

func (s *supervisor) newMachine(name string, index int) *machine {
	return &machine{name: name, index: index, dir: filepath.Join(s.dir, "nodes", name), lab: &s.labState, plugged: true}
}

// connectObserver creates the namespace in which the neighbour probers run and connects it to the public
// network.
func (s *supervisor) connectObserver() (err error) {
	if s.observer, err = newNetns("observer"); err != nil {
		return err
	}
	return s.sw.connect("observer", s.observer, []cable{{link: LinkPublic, name: LinkPublic, mac: "02:00:00:00:60:fb", addr: observerAddr(), addr6: observerAddr6()}})
}

// watchVIP starts the neighbour prober and the echo prober for vip. It does nothing if vip is already being
// watched.
func (s *supervisor) watchVIP(vip netip.Addr) error {
	const maxVIPs = 32
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.vips[vip] {
		return nil
	}
	if len(s.vips) >= maxVIPs {
		return fmt.Errorf("watch %s: the lab watches at most %d addresses", vip, maxVIPs)
	}
	source := observerAddr()
	if vip.Is6() {
		source = observerAddr6()
	}
	var neighbour *check.NeighbourProber
	err := s.observer.do(func() (err error) {
		neighbour, err = check.NewNeighbourProber(LinkPublic, source, vip, s.rec)
		return err
	})
	if err != nil {
		return fmt.Errorf("watch %s: %w", vip, err)
	}
	l, err := s.client.currentInstance()
	if err != nil {
		return err
	}
	var echo *check.EchoProber
	err = l.ns.do(func() (err error) {
		echo, err = check.NewEchoProber(vip, 0x7000+len(s.vips), s.rec)
		return err
	})
	if err != nil {
		return fmt.Errorf("watch %s: %w", vip, err)
	}
	s.vips[vip] = true
	go s.runProber("neighbour prober", vip, func() error {
		return neighbour.Run(context.Background(), max(s.opt.EchoEvery, check.DefaultARPInterval))
	})
	go s.runProber("echo prober", vip, func() error {
		return echo.Run(context.Background(), cmp.Or(s.opt.EchoEvery, check.DefaultEchoInterval))
	})
	return nil
}

// runProber runs a prober and logs its failure. The checker then finds that the prober's records are missing.
func (s *supervisor) runProber(name string, vip netip.Addr, run func() error) {
	if err := run(); err != nil {
		s.log.Error(name+" ended", "vip", vip, "error", err)
	}
}

func (s *supervisor) requestStop() { s.stopOnce.Do(func() { close(s.stopped) }) }

// shutdown kills the machines, removes their cgroups and flushes the records to disk. The kernel cleans up everything
// else when the supervisor exits.
func (s *supervisor) shutdown() error {
	var wg sync.WaitGroup
	for _, m := range slices.Concat(s.hosts, s.machines) {
		wg.Go(func() {
			m.mu.Lock()
			l := m.instance
			m.poweringOff = true
			m.mu.Unlock()
			if l != nil {
				l.kill()
			}
		})
	}
	wg.Wait()
	err := errors.Join(s.oracle.Close(), s.rec.Flush(), removeCgroup(s.cgroup))
	if rerr := os.Remove(controlSocket); rerr != nil && !errors.Is(rerr, os.ErrNotExist) {
		err = errors.Join(err, rerr)
	}
	return err
}

// findMachine returns the machine with the given name. It accepts Client and Router only if allowHosts is true.
func (s *supervisor) findMachine(name string, allowHosts bool) (*machine, error) {
	for _, m := range slices.Concat(s.hosts, s.machines) {
		if m.name == name && (allowHosts || m.index >= 0) {
			return m, nil
		}
	}
	return nil, fmt.Errorf("there is no node %q in this lab (there are %v)", name, s.opt.Nodes)
}

func (s *supervisor) status() Status {
	st := Status{Dir: s.dir, Records: filepath.Join(s.dir, recordDir), UserNS: s.userNS, Cgroup: s.cgroup, CgroupError: s.cgroupError}
	for _, m := range s.machines {
		st.Nodes = append(st.Nodes, m.status())
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for v := range s.vips {
		st.VIPs = append(st.VIPs, v.String())
	}
	sort.Strings(st.VIPs)
	return st
}

// serve accepts connections on the control socket until ln is closed.
func (s *supervisor) serve(ln net.Listener) {
	const maxConns = 64
	slots := make(chan struct{}, maxConns)
	for {
		c, err := ln.Accept()
		if err != nil {
			if !errors.Is(err, io.EOF) && !errors.Is(err, net.ErrClosed) {
				s.log.Error("the control socket failed", "error", err)
			}
			return
		}
		u, ok := c.(*net.UnixConn)
		if !ok {
			c.Close()
			continue
		}
		slots <- struct{}{}
		go func() {
			defer func() { <-slots }()
			defer u.Close()
			s.serveConn(u)
		}()
	}
}
