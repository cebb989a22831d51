package doctor

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/fencing/devices"
	"github.com/picket-ha/picket/fencing/watchdog"
	"github.com/picket-ha/picket/heartbeat/linkmon"
	"github.com/picket-ha/picket/internal/config"
)

// Limits on the time and resources that probes use.
const (
	daemonQueryTimeout = 10 * time.Second
	dialTimeout        = 2 * time.Second
	toolTimeout        = 5 * time.Second
	maxToolOutput      = 4 << 20 // bytes kept of a command's output
	maxDials           = 64
	fsyncSamples       = 16
)

// Options configures [RunChecks], [GatherFacts] and [WriteSupportBundle].
type Options struct {
	config.Paths
	// the version of this program
	Version string
}

// RunChecks runs [GatherFacts] and [EvaluateFacts] and returns the report. Its only side effect is a temporary file in the
// state directory, which it removes.
func RunChecks(ctx context.Context, o Options) Report {
	f := GatherFacts(ctx, o)
	r := Report{Version: o.Version, AsOf: f.Now, Daemon: f.Daemon != nil, Findings: EvaluateFacts(f)}
	if f.Daemon != nil {
		r.Node = f.Daemon.Node
	}
	return r
}

// GatherFacts gathers facts about this machine and its daemon. If one probe fails, the reason is recorded in the
// facts and the other probes still run.
func GatherFacts(ctx context.Context, o Options) Facts {
	f := Facts{Now: time.Now(), Port: config.DefaultPort, HasBootstrapFile: control.HasBootstrapFile(o.ConfigPath)}
	conf, err := config.ReadNode(o.ConfigPath)
	if err != nil {
		f.NodeFile, f.NoNode = firstLine(err.Error()), errors.Is(err, os.ErrNotExist)
	} else {
		f.Port = conf.Port
	}
	client := control.NewClient(o.Socket)
	f.queryDaemon(ctx, client)
	for _, l := range conf.Links {
		f.Links = append(f.Links, probeLink(l))
	}
	f.TCP = probePaths(ctx, f.peerAddrs(o.StateDir), f.Links, f.Port)
	f.Clock = probeClock()
	f.FirewallCommand = findFirewallCommand(ufwConfigFile)
	if f.Daemon != nil {
		f.Inbound, f.NoInbound = queryInbound(ctx, client)
	}
	f.Unit, f.Sleep = probeUnit(ctx), probeSuspendSettings(ctx)
	f.Watchdog = probeWatchdogs(ctx, conf.Watchdog)
	f.UUID = hasReadableContent("/sys/class/dmi/id/product_uuid")
	f.Disk, f.NoDisk = probeDisk(o.StateDir)
	return f
}

// probeWatchdogs lists the machine's watchdogs. It does not open them, because opening a watchdog arms it. name
// is the setting from node.yaml.
func probeWatchdogs(ctx context.Context, name string) WatchdogFacts {
	s := watchdog.System{}
	list, err := s.Look()
	w := WatchdogFacts{Devices: list, Name: name, Virtual: s.Virtual().Reason(), Systemd: s.ReadSystemdSettings(ctx)}
	stopOnReboot, stopErr := os.ReadFile("/sys/module/watchdog/parameters/stop_on_reboot")
	panicDelay, _ := os.ReadFile("/proc/sys/kernel/panic")
	w.MayStopOnReboot, w.HaltsOnPanic = stopErr == nil && string(stopOnReboot) != "0\n", string(panicDelay) == "0\n"
	if err != nil {
		w.Why = firstLine(err.Error())
	}
	return w
}

// queryDaemon fills in the facts that only the running daemon can provide.
func (f *Facts) queryDaemon(ctx context.Context, c *control.Client) {
	ctx, cancel := context.WithTimeout(ctx, daemonQueryTimeout)
	defer cancel()
	f.NoFence = "cluster configuration and fence devices: " + needsDaemonText
	f.NoService = "interfaces of the virtual IPs: " + needsDaemonText
	l, err := c.Local(ctx)
	if err != nil {
		f.NoDaemon = firstLine(err.Error())
		return
	}
	f.Daemon = &l
	s, err := c.Status(ctx)
	if err != nil {
		return
	}
	f.Status = &s
	text, err := c.Config(ctx, 0)
	if err != nil {
		return
	}
	f.NoFence, f.NoService = "", ""
	if text.Source == "" {
		return
	}
	cl, err := config.ParseStoredCluster("current cluster configuration", []byte(text.Source))
	if err != nil {
		f.NoFence = "this version cannot parse the current cluster configuration: " + firstLine(err.Error())
		f.NoService = f.NoFence
		return
	}
	f.Timing, f.HasPingTargets = &cl.Config.Timing, cl.Config.Connectivity != nil
	f.LacksAlertTargets = len(cl.Config.Alerts) == 0
	f.Fence, f.Deadlines = collectFenceFacts(cl, s), collectDeadlineCoverage(s)
	f.Service = probeVIPInterfaces(cl, l.Node)
	for _, g := range cl.Config.Groups {
		if g.ClientCheck == nil && cl.Config.StartDisabledBy(g.Name) == "" {
			f.WithoutClientCheck = append(f.WithoutClientCheck, string(g.Name))
		}
	}
}

// probeVIPInterfaces returns the interfaces of the virtual IPs that can run on the node self, with their
// network managers.
func probeVIPInterfaces(cl config.Cluster, self string) []ServiceNIC {
	var out []ServiceNIC
	for _, g := range cl.Config.Groups {
		for _, r := range g.Resources {
			if r.IP == nil || !slices.Contains(g.Nodes, ids.Node(self)) {
				continue
			}
			nic := r.IP.Interface
			at := slices.IndexFunc(out, func(n ServiceNIC) bool { return n.Interface == nic })
			if at < 0 {
				at, out = len(out), append(out, ServiceNIC{nic, linkmon.ManagerOf(nic)})
			}
			out[at].Manager = out[at].Manager.ForAddress(r.IP.Prefix.Addr(), r.IP.Lifetime > 0)
		}
	}
	return out
}

func collectFenceFacts(cl config.Cluster, s control.Status) []FenceFacts {
	owns, held := map[ids.Node]bool{}, map[ids.Node][]string{}
	for _, g := range cl.Config.Groups {
		needsFencing := g.Proof().NeedsFencing()
		for _, n := range g.Nodes {
			owns[n] = true
			if needsFencing {
				held[n] = append(held[n], string(g.Name))
			}
		}
	}
	type deviceKey struct{ node, device string }
	known := map[deviceKey]control.FenceStatus{}
	deadlines := map[string]*control.AddressDeadlineStatus{}
	for _, n := range s.Nodes {
		if cl.Config.Timing.EffectiveAddressDeadline() > 0 {
			deadlines[n.Name] = n.AddressDeadline
		}
		for _, d := range n.Fence {
			if s.Source == control.SourceLeader {
				known[deviceKey{n.Name, d.Device}] = d
			}
		}
	}
	var out []FenceFacts
	for _, n := range cl.Config.Nodes {
		x := FenceFacts{Node: string(n.Name), Owns: owns[n.Name], Held: held[n.Name], Watchdog: n.Watchdog != nil}
		x.AddressDeadline = deadlines[x.Node]
		for _, d := range n.Fence {
			k := known[deviceKey{x.Node, d.ID}]
			info := devices.InfoOf(d)
			x.Devices = append(x.Devices, FenceDevice{
				ID:        d.ID,
				State:     k.State,
				Text:      k.Text,
				Host:      info.Host,
				InlineEnv: info.PasswordEnv,
			})
		}
		out = append(out, x)
	}
	return out
}

// peerAddr is a peer's address, together with the local interface through which it is reached.
type peerAddr struct{ peer, iface, addr string }

// peerAddrs returns the peers' addresses on each link. It uses the running daemon's paths or, if there is no
// daemon, the peers and routed paths that the last daemon saved. A route is not enough, because a default route also leads
// to the addresses of networks that this node is not connected to.
func (f *Facts) peerAddrs(stateDir string) []peerAddr {
	var out []peerAddr
	if f.Daemon != nil {
		for _, p := range f.Daemon.Paths {
			if p.PeerAddr != "" {
				out = append(out, peerAddr{p.Peer, p.Interface, p.PeerAddr})
			}
		}
		return out
	}
	var list []struct {
		Name  string `json:"name"`
		Links []struct {
			Addr string `json:"addr"`
		} `json:"links"`
	}
	b, err := os.ReadFile(filepath.Join(stateDir, "peers.json"))
	if err != nil || json.Unmarshal(b, &list) != nil {
		return nil
	}
	routed := f.savedRoutedPaths(stateDir)
	for _, p := range list {
		for _, l := range p.Links {
			if iface, ok := findLinkForHost(f.Links, l.Addr); ok {
				out = append(out, peerAddr{p.Name, iface, l.Addr})
			} else if iface, ok := routed[l.Addr]; ok {
				out = append(out, peerAddr{p.Name, iface, l.Addr})
			}
		}
	}
	return out
}

// savedRoutedPaths returns the local interface of each routed path that the last daemon saved, by the peer's address.
func (f *Facts) savedRoutedPaths(stateDir string) map[string]string {
	var list []struct {
		Addr     string `json:"addr"`
		PeerAddr string `json:"peer_addr"`
	}
	b, err := os.ReadFile(filepath.Join(stateDir, "paths.json"))
	if err != nil || json.Unmarshal(b, &list) != nil {
		return nil
	}
	out := map[string]string{}
	for _, p := range list {
		for _, l := range f.Links {
			if l.Prefix.Addr().String() == p.Addr {
				out[p.PeerAddr] = l.Interface
			}
		}
	}
	return out
}

// probeClock reads the clock's state with adjtimex(2) in read-only mode. It returns nil on error.
func probeClock() *ClockFacts {
	var t unix.Timex
	state, err := unix.Adjtimex(&t)
	if err != nil {
		return nil
	}
	return &ClockFacts{Synchronised: state != unix.TIME_ERROR && t.Status&unix.STA_UNSYNC == 0, MaxError: time.Duration(t.Maxerror) * time.Microsecond}
}

// runTool runs a read-only command with a timeout and returns up to maxToolOutput bytes of its standard output.
func runTool(ctx context.Context, name string, args ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, toolTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Env = append(os.Environ(), "LC_ALL=C", "SYSTEMD_PAGER=", "SYSTEMD_COLORS=0")
	cmd.WaitDelay = time.Second
	out, err := cmd.Output()
	var exit *exec.ExitError
	if errors.As(err, &exit) {
		err = fmt.Errorf("%s: %w: %s", name, err, firstLine(string(exit.Stderr)))
	}
	return out[:min(len(out), maxToolOutput)], err
}

func hasReadableContent(path string) bool {
	b, err := os.ReadFile(path)
	return err == nil && len(strings.TrimSpace(string(b))) > 0
}

func firstLine(s string) string {
	s, _, _ = strings.Cut(strings.TrimSpace(s), "\n")
	return s
}

// The values of Facts.FirewallCommand.
const firewalldCommand, ufwCommand = "firewall-cmd", "ufw"

// ufwConfigFile records whether ufw is enabled.
const ufwConfigFile = "/etc/ufw/ufw.conf"

// findFirewallCommand returns the installed firewall program. If both are installed, it prefers ufw only if ufwConfig enables it.
func findFirewallCommand(ufwConfig string) string {
	names := []string{firewalldCommand, ufwCommand}
	settings, _ := os.ReadFile(ufwConfig) // A missing file means that ufw is not enabled.
	if slices.Contains(strings.Split(string(settings), "\n"), "ENABLED=yes") {
		slices.Reverse(names)
	}
	for _, name := range names {
		_, err := exec.LookPath(name)
		if err == nil {
			return name
		}
	}
	return ""
}

// queryInbound asks the daemon to have the other nodes send test packets. If that fails, it returns the reason.
func queryInbound(ctx context.Context, c *control.Client) (in control.Inbound, whyNot string) {
	ctx, cancel := context.WithTimeout(ctx, daemonQueryTimeout)
	defer cancel()
	in, err := c.Inbound(ctx)
	if err != nil {
		return in, firstLine(err.Error())
	}
	return in, ""
}

// fileSystemNames maps statfs(2) magic numbers to names, for common file systems and for those that checkDisk
// warns about.
var fileSystemNames = map[int64]string{
	unix.EXT4_SUPER_MAGIC:      "ext4",
	unix.XFS_SUPER_MAGIC:       "xfs",
	unix.BTRFS_SUPER_MAGIC:     "btrfs",
	unix.F2FS_SUPER_MAGIC:      "f2fs",
	0x2fc12fc1:                 "zfs",
	0xca451a4e:                 "bcachefs",
	unix.TMPFS_MAGIC:           "tmpfs",
	unix.RAMFS_MAGIC:           "ramfs",
	unix.HUGETLBFS_MAGIC:       "hugetlbfs",
	unix.OVERLAYFS_SUPER_MAGIC: "overlay",
	unix.NFS_SUPER_MAGIC:       "nfs",
	unix.CIFS_SUPER_MAGIC:      "cifs",
	unix.SMB2_SUPER_MAGIC:      "smb2",
	unix.V9FS_MAGIC:            "9p",
	unix.CEPH_SUPER_MAGIC:      "ceph",
	unix.FUSE_SUPER_MAGIC:      "fuse",
	unix.AFS_SUPER_MAGIC:       "afs",
}

// probeDisk examines the file system of dir and measures its fsync latency. If dir is inaccessible, it returns
// nil and the reason.
func probeDisk(dir string) (*DiskFacts, string) {
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err != nil {
		return nil, fmt.Sprintf("cannot access the state directory %s: %v", dir, err)
	}
	d := &DiskFacts{Path: dir, Kind: fileSystemNames[int64(uint32(s.Type))], Free: s.Bfree * uint64(s.Bsize)}
	if d.Kind == "" {
		d.Kind = fmt.Sprintf("file system %#x", uint32(s.Type))
	}
	if err := d.measureFsync(); err != nil {
		d.FsyncError, d.RefusesWrites = fmt.Sprintf("cannot measure fsync latency: %v", err), !os.IsPermission(err)
	}
	return d, ""
}

// measureFsync times small writes to a temporary file, each followed by fsync as for a Raft log entry.
func (d *DiskFacts) measureFsync() (err error) {
	f, err := os.CreateTemp(d.Path, ".doctor-*")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	defer f.Close()
	page := make([]byte, 4096)
	for i := range fsyncSamples {
		began := time.Now()
		if _, err := f.WriteAt(page, int64(i)*int64(len(page))); err != nil {
			return err
		}
		if err := f.Sync(); err != nil {
			return err
		}
		d.Fsync = append(d.Fsync, time.Since(began))
	}
	return nil
}
