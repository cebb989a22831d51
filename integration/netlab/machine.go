package netlab

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/integration/bmcsim"
	"github.com/picket-ha/picket/integration/check"
)

const nodePath = nodeBin + ":/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// Values of NodeStatus.Daemon.
const (
	daemonStopped = "stopped"
	daemonRunning = "running"
	daemonPaused  = "paused"
)

// machine is a node, the client or the router. It holds the state that persists across boots.
type machine struct {
	name  string
	index int // -1 for the client and the router
	dir   string
	lab   *labState

	// powerMu serializes power changes. They are slow, so their results are published separately under mu.
	powerMu sync.Mutex
	// daemonStartMu serializes starts of the daemon.
	daemonStartMu sync.Mutex

	mu            sync.Mutex
	instance      *instance // nil while the machine is off
	poweringOff   bool      // the lab is killing the instance
	resetAt       time.Time // when the reset in progress began, or zero
	plugged       bool
	daemonEnabled bool // start the daemon at boot
	daemon        *task
	paused        bool
	restartOnExit bool // restart the daemon if it exits unexpectedly
	daemonStarts  int
	// exitCode is the exit code of the last daemon that exited.
	exitCode int
	bmc      *nodeBMC

	eventLog bmcsim.Log // the BMC's event log
}

// labState holds what all machines of a lab share.
type labState struct {
	opt    Options
	dir    string // the supervisor's working directory, absolute
	cgroup string // see Status.Cgroup
	tools  *netTools
	sw     *netswitch
	rec    *check.Recorder
	log    *slog.Logger
}

// cables returns the machine's network connections, excluding the BMC's.
func (m *machine) cables() []cable {
	o := m.lab.opt
	switch m.name {
	case Router:
		return o.routerCables()
	case Client:
		c := cable{link: LinkPublic, name: LinkPublic, mac: "02:00:00:00:60:fa", addr: clientAddr(), addr6: clientAddr6()}
		if o.Routed {
			c = routedCable(c, 0)
		}
		return []cable{c}
	}
	var out []cable
	for _, l := range o.LinksOf(m.name) {
		c := cable{link: l, name: l, mac: MAC(m.index, l), addr: o.Addr(m.index, l), addr6: o.Addr6(m.index, l)}
		if o.Routed && l != LinkMgmt {
			c.hostPrefix = o.HostPrefix
			c = routedCable(c, o.subnetOf(m.index, l))
		}
		out = append(out, c)
	}
	return out
}

// maxResetPowerCut limits how long a reset appears to cut the power. On a real board, that time does not depend on any load.
const maxResetPowerCut = time.Second

// isOn reports whether the machine has power. It is true while any of its processes may still be running.
func (m *machine) isOn() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.instance != nil || !m.resetAt.IsZero() && time.Since(m.resetAt) > maxResetPowerCut
}

func (m *machine) setResetTime(t time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.resetAt = t
}

// currentInstance returns the running instance. If the machine is off, the error explains how to power it on.
func (m *machine) currentInstance() (*instance, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.instance == nil {
		return nil, fmt.Errorf("%s is powered off; power it on with: picket-lab power %s on", m.name, m.name)
	}
	return m.instance, nil
}

// createStateDirs creates the machine's persistent directories and writes the secret files that do not exist
// yet.
func (m *machine) createStateDirs(secrets map[string]string) error {
	for _, d := range []string{"etc", "lib"} {
		if err := os.MkdirAll(filepath.Join(m.dir, d), 0o755); err != nil {
			return fmt.Errorf("create the state of %s: %w", m.name, err)
		}
	}
	if n := m.lab.opt.DiskMiB; n > 0 {
		// The tmpfs is mounted in the supervisor's mount namespace, so it survives a power-off of the node and
		// is invisible to the host.
		if err := mountTmpfs(filepath.Join(m.dir, "lib"), fmt.Sprintf("mode=0755,size=%dm", n)); err != nil {
			return err
		}
	}
	for name, text := range secrets {
		path := filepath.Join(m.dir, "etc", name)
		if _, err := os.Stat(path); err == nil {
			continue // left by an earlier lab in this directory
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			return fmt.Errorf("write %s: %w", name, err)
		}
	}
	return nil
}

// powerOn boots the machine if it is off. The machine gets a new boot ID and an empty /run, and keeps its
// persistent directories. source names the cause for the power record: "lab", "bmc" or "self".
func (m *machine) powerOn(source string) error {
	m.powerMu.Lock()
	defer m.powerMu.Unlock()
	m.mu.Lock()
	on, plugged := m.instance != nil, m.plugged
	m.mu.Unlock()
	if on {
		return nil
	}
	if !plugged {
		return fmt.Errorf("%s has no power; plug it in with: picket-lab plug %s", m.name, m.name)
	}
	return m.boot(source)
}

// boot starts a new instance of the machine. The caller must hold m.powerMu.
func (m *machine) boot(source string) error {
	started := check.Now()
	bootID := newUUID()
	bootFile := filepath.Join(m.dir, "boot_id")
	if err := os.WriteFile(bootFile, []byte(bootID+"\n"), 0o644); err != nil {
		return fmt.Errorf("write the boot id of %s: %w", m.name, err)
	}
	console, err := os.OpenFile(filepath.Join(m.dir, "console.log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return fmt.Errorf("open the console of %s: %w", m.name, err)
	}
	defer console.Close()
	l, err := startInstance(m.name, bootID, m.lab.dir, m.initConfig(bootID, bootFile), console)
	if err != nil {
		return err
	}
	if m.name == Router {
		err = l.ns.do(enableForwarding)
	}
	if err == nil {
		err = m.lab.sw.connect(m.name, l.ns, m.cables())
	}
	if err == nil {
		err = l.awaitReady()
	}
	if err != nil {
		l.kill()
		return errors.Join(err, m.removeSwitchPorts())
	}
	m.mu.Lock()
	m.instance, m.poweringOff = l, false
	m.mu.Unlock()
	go m.handleSelfShutdown(l) // the node accepts requests now and may shut down before its agent starts
	if m.index >= 0 {
		m.lab.rec.Add(check.Record{Stream: check.StreamPower, Kind: check.KindBoot, Node: m.name, Boot: bootID, From: started, Source: source})
		if err := m.startAddressAgent(l); err != nil {
			return err
		}
		time.AfterFunc(m.lab.opt.BootDelay, func() { m.autostartDaemon(l) })
	}
	return nil
}

func (m *machine) initConfig(bootID, bootFile string) initConfig {
	hosts := "127.0.0.1 localhost\n::1 localhost\n"
	for i, n := range m.lab.opt.Nodes {
		hosts += fmt.Sprintf("%s %s\n", m.lab.opt.Addr(i, LinkPublic), n)
	}
	uuid := newUUID()
	if m.index >= 0 {
		uuid = UUID(m.index)
	}
	return initConfig{Hostname: m.name, Root: rootConfig{
		Etc:       filepath.Join(m.dir, "etc"),
		Lib:       filepath.Join(m.dir, "lib"),
		Own:       m.lab.opt.Own,
		BootID:    bootFile,
		Shared:    filepath.Join(m.lab.dir, "shared"),
		Bin:       filepath.Join(m.lab.dir, "bin"),
		EtcFiles:  map[string]string{"hostname": m.name + "\n", "hosts": hosts},
		MachineID: strings.ReplaceAll(uuid, "-", ""),
		UUID:      uuid,
		Cgroup:    m.bootCgroup(bootID),
	}}
}

// removeSwitchPorts removes the machine's ports from the switch.
func (m *machine) removeSwitchPorts() error {
	var links []string
	for _, c := range m.cables() {
		links = append(links, c.link)
	}
	return m.lab.sw.disconnect(m.name, links...)
}

// powerOff kills the machine if it is on. It returns when every process has been reaped and the network
// interfaces have been deleted.
func (m *machine) powerOff(source string) error {
	m.powerMu.Lock()
	defer m.powerMu.Unlock()
	m.mu.Lock()
	l := m.instance
	if l != nil {
		m.poweringOff = true
	}
	m.mu.Unlock()
	if l == nil {
		return nil
	}
	l.kill()
	// The kernel responds to ARP and ICMP in a namespace that has no processes, so the node does not count as
	// off until its interfaces have been deleted too.
	err := m.removeSwitchPorts()
	m.lab.rec.Add(check.Record{Stream: check.StreamPower, Kind: check.KindOff, Node: m.name, Boot: l.bootID, Source: source})
	m.markOff()
	return err
}

// markOff updates the machine's state to show that nothing is running on it.
func (m *machine) markOff() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.instance, m.daemon, m.paused = nil, nil, false
}

// handleSelfShutdown handles a machine that shuts itself down. In a pid namespace, reboot(2) terminates the init
// process: with SIGHUP for a restart, and with SIGINT for a halt or power-off.
func (m *machine) handleSelfShutdown(l *instance) {
	<-l.exited
	m.mu.Lock()
	expected := m.poweringOff || m.instance != l
	m.mu.Unlock()
	if expected {
		return
	}
	m.powerMu.Lock()
	defer m.powerMu.Unlock()
	m.mu.Lock()
	expected = m.poweringOff || m.instance != l
	m.mu.Unlock()
	if expected {
		return
	}
	reboot := l.exitStatus.Signaled() && l.exitStatus.Signal() == unix.SIGHUP
	kind := check.KindHalt
	if reboot {
		kind = check.KindReset
		m.setResetTime(time.Now())
		defer m.setResetTime(time.Time{})
	}
	l.kill()
	err := m.removeSwitchPorts()
	m.lab.rec.Add(check.Record{Stream: check.StreamPower, Kind: kind, Node: m.name, Boot: l.bootID, Source: "self"})
	m.markOff()
	if err == nil && reboot {
		err = m.boot("self")
	}
	if err != nil {
		m.lab.log.Error("a node shut down and could not be rebooted", "node", m.name, "error", err)
	}
}

// env returns the environment of programs on the machine.
func (m *machine) env() []string {
	e := []string{"PATH=" + nodePath, "HOME=/run", "LANG=C.UTF-8", "PICKET_LAB_NODE=" + m.name}
	if m.index >= 0 {
		e = append(e, "PICKET_MACHINE_UUID="+UUID(m.index), "PICKET_MACHINE_UUID_FILE="+NodeUUIDFile)
	}
	return append(e, m.lab.opt.Env...)
}

// spawn starts a program on the node and appends its output to the log file logName in the machine's directory.
func (m *machine) spawn(l *instance, req initRequest, logName string) (*task, error) {
	null, err := os.Open("/dev/null")
	if err != nil {
		return nil, err
	}
	defer null.Close()
	return m.spawnWithInput(l, req, logName, null)
}

func (m *machine) spawnWithInput(l *instance, req initRequest, logName string, stdin *os.File) (*task, error) {
	out, err := os.OpenFile(filepath.Join(m.dir, logName), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, fmt.Errorf("open the log of %s: %w", m.name, err)
	}
	defer out.Close()
	return l.startProgram(req, []*os.File{stdin, out, out})
}

// startAddressAgent starts the address agent (see check.RunAgent). The agent is a child of the init process, so it
// dies with the node.
func (m *machine) startAddressAgent(l *instance) error {
	cfg := check.AgentConfig{Node: m.name, Boot: l.bootID, Shared: nodeShared, Every: m.lab.opt.EchoEvery, Own: m.lab.opt.addressesOf(m.index)}
	if m.lab.opt.Privileged {
		var err error
		if cfg.Wire, err = m.openPortProber(); err != nil {
			return fmt.Errorf("prepare the agent on %s: %w", m.name, err)
		}
		defer cfg.Wire.Socket.Close()
	}
	b, err := json.Marshal(cfg)
	if err != nil {
		return fmt.Errorf("encode the agent's configuration: %w", err)
	}
	req := initRequest{Self: true, Argv: []string{"picket-lab-agent", argAgent, string(b), m.lab.dir}, Env: []string{"PATH=" + nodePath, oneProcessor}}
	var t *task
	if cfg.Wire != nil {
		t, err = m.spawnWithInput(l, req, "console.log", cfg.Wire.Socket)
	} else {
		t, err = m.spawn(l, req, "console.log")
	}
	if err != nil {
		return fmt.Errorf("start the agent on %s: %w", m.name, err)
	}
	go func() {
		<-t.done
		m.mu.Lock()
		alive := m.instance == l && !m.poweringOff
		m.mu.Unlock()
		if alive {
			m.lab.log.Warn("the agent exited while its node is running; the writer and lock observers no longer cover this node", "node", m.name, "code", t.code)
		}
	}()
	return nil
}

// newUUID returns a random UUID (RFC 9562 section 5.4).
func newUUID() string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // crypto/rand.Read never fails
	b[6] = b[6]&0x0f | 0x40
	b[8] = b[8]&0x3f | 0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}
