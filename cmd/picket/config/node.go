package config

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/picket-ha/picket/consensus/atomicfile"
	"github.com/picket-ha/picket/consensus/clusterfile"
	"github.com/picket-ha/picket/consensus/ids"
)

// MaxNodeFile is the largest local node file accepted, in bytes.
const MaxNodeFile = 64 << 10

// Node is the local node file, /etc/picket/node.yaml: what this machine must know before it can talk
// to anyone. init and join write it.
type Node struct {
	Cluster string
	// ClusterID is the identity init gave the cluster: 8 to 64 lower-case hex digits (and '-').
	ClusterID string
	Name      string
	Role      string // RoleMember or RoleWitness
	Links     []Link
	Port      int    // 1 to 65535, UDP and TCP; DefaultPort unless given
	Group     string // unix group that may open the control socket; DefaultGroup unless given
	Operators string // unix group that may move, stop and clear besides; DefaultOperators unless given
	LogLevel  string // debug, info, warn or error; info unless given
	Realtime  string // RealtimeAuto or RealtimeOff; RealtimeAuto unless given
	// Watchdog is which of this machine's watchdogs is used where the cluster file gives the node one: a
	// path such as /dev/watchdog0, WatchdogAuto or WatchdogOff; WatchdogAuto unless given.
	Watchdog string
	// Metrics is where Prometheus metrics are served over plain HTTP; the zero value serves none.
	Metrics netip.AddrPort
	// Web is where the page to look at is served over HTTPS; the zero value serves none.
	Web netip.AddrPort
}

// Values of realtime: whether the daemon asks for realtime scheduling and locked memory.
const (
	RealtimeAuto = "auto" // asked for; done without where the kernel refuses
	RealtimeOff  = "off"  // not asked for
)

// Values of watchdog beside a path.
const (
	WatchdogAuto = "auto" // the best one that this machine has
	WatchdogOff  = "off"  // none is opened, whatever the cluster file says
)

// logLevels are the accepted log levels.
var logLevels = []string{"debug", "info", "warn", "error"}

// unixGroup is what groupadd(8) accepts by default.
var unixGroup = regexp.MustCompile(`^[a-z_][a-z0-9_-]{0,31}$`)

// watchdogPath is a watchdog as udev names it, or a link to one that a rule made.
var watchdogPath = regexp.MustCompile(`^/dev/[A-Za-z0-9][A-Za-z0-9_./-]{0,63}$`)

var nodeFileKeys = keys{
	known: []string{"cluster", "cluster_id", "name", "role", "links", "port", "group", "operators", "log_level",
		"realtime", "watchdog", "metrics", "web"},
}

var linkKeys = keys{known: []string{"interface", "address"}}

// ReadNode reads and parses the local node file. A file that is not there is an error for which
// errors.Is(err, os.ErrNotExist) holds, and which says what to do.
func ReadNode(path string) (Node, error) {
	fi, err := os.Stat(path)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return Node{}, fmt.Errorf("this node belongs to no cluster yet (%w): run picket init or picket join", err)
	case err != nil:
		return Node{}, fmt.Errorf("the node file cannot be read: %w", err)
	case !fi.Mode().IsRegular():
		return Node{}, fmt.Errorf("the node file %s is not a regular file", path)
	case fi.Size() > MaxNodeFile:
		return Node{}, fmt.Errorf("the node file %s is %d bytes long: at most %d are accepted", path, fi.Size(), MaxNodeFile)
	}
	data, err := os.ReadFile(path)
	if err != nil {
		return Node{}, fmt.Errorf("the node file cannot be read: %w", err)
	}
	return ParseNode(path, data)
}

// ParseNode parses a local node file. On error it returns *Errors with everything found.
func ParseNode(name string, data []byte) (Node, error) {
	n, d := readNode(name, data)
	if len(d.errs) > 0 {
		d.explain(nodeFileShape, func(text string) *doc { _, then := readNode(name, []byte(text)); return then })
		return Node{}, d.err()
	}
	return n, nil
}

// readNode returns what a node file says, and the doc with its errors.
func readNode(name string, data []byte) (Node, *doc) {
	d := &doc{file: name}
	_, root := d.parse(data, MaxNodeFile, func(text string) (any, error) {
		n, try := readNode(name, []byte(text))
		return n, try.err()
	})
	if len(d.errs) > 0 {
		return Node{}, d
	}
	n := Node{
		Role:      RoleMember,
		Port:      DefaultPort,
		Group:     DefaultGroup,
		Operators: DefaultOperators,
		LogLevel:  "info",
		Realtime:  RealtimeAuto,
		Watchdog:  WatchdogAuto,
	}
	seen := map[string]bool{}
	for _, f := range d.fields(root, "the node file", "for example 'name: node1'") {
		if !d.known(f, "the node file", nodeFileKeys) {
			continue
		}
		seen[f.name] = true
		d.nodeField(&n, f)
	}
	for _, need := range []string{"cluster", "cluster_id", "name", "links"} {
		if !seen[need] && len(d.errs) == 0 {
			d.failAt(1, 1, "restore it: picket init and picket join write it", "the node file has no key '%s'", need)
		}
	}
	return n, d
}

func (d *doc) nodeField(n *Node, f field) {
	if f.name == "links" {
		n.Links = d.links(f)
		return
	}
	if f.name == "port" {
		n.Port = d.integer(f, "port", 1, 65535)
		return
	}
	s, ok := d.text(f, f.name, "a value")
	if !ok {
		return
	}
	switch f.name {
	case "metrics":
		n.Metrics, _ = netip.ParseAddrPort(s)
	case "web":
		n.Web, _ = parseWeb(s)
	default:
		*map[string]*string{
			"cluster":    &n.Cluster,
			"cluster_id": &n.ClusterID,
			"name":       &n.Name,
			"role":       &n.Role,
			"group":      &n.Group,
			"operators":  &n.Operators,
			"log_level":  &n.LogLevel,
			"realtime":   &n.Realtime,
			"watchdog":   &n.Watchdog,
		}[f.name] = s
	}
	if err := checkNodeValue(f.name, s); err != nil {
		d.fail(f.val, "", "%s", err)
	}
}

func checkNodeValue(key, s string) error {
	switch key {
	case "cluster":
		return ids.CheckName("the cluster's name", s)
	case "name":
		return ids.CheckName("the node's name", s)
	case "cluster_id":
		raw := strings.ReplaceAll(s, "-", "")
		if _, err := hex.DecodeString(raw); err != nil || len(raw) < 8 || len(s) > 64 || strings.ToLower(s) != s {
			return fmt.Errorf("cluster_id '%s' is not a cluster id: 8 to 64 lower-case hex digits were expected", clip(s))
		}
	case "role":
		if s != RoleMember && s != RoleWitness {
			return fmt.Errorf("role is '%s': use member or witness", clip(s))
		}
	case "group", "operators":
		if !unixGroup.MatchString(s) {
			return fmt.Errorf(key+" '%s' is not the name of a unix group", clip(s))
		}
	case "metrics":
		if a, err := netip.ParseAddrPort(s); err != nil || a.Port() == 0 || a.Addr().Zone() != "" {
			return fmt.Errorf("metrics is '%s': write ADDRESS:PORT with this node's own address, such as 127.0.0.1:%d", clip(s), DefaultMetricsPort)
		}
	case "web":
		if _, err := parseWeb(s); err != nil {
			return fmt.Errorf("web is '%s': write this node's own address, such as 192.168.60.11, or ADDRESS:PORT (%d unless given)",
				clip(s), DefaultWebPort)
		}
	case "realtime":
		if s != RealtimeAuto && s != RealtimeOff {
			return fmt.Errorf("realtime is '%s': use auto or off", clip(s))
		}
	case "watchdog":
		return CheckWatchdog(s)
	case "log_level":
		for _, l := range logLevels {
			if l == s {
				return nil
			}
		}
		return fmt.Errorf("log_level is '%s': use %s", clip(s), strings.Join(logLevels, ", "))
	}
	return nil
}

// Page is the address at which the node serves the page, "" where it does not.
func (n Node) Page() string {
	at := n.Web
	if !at.IsValid() {
		return ""
	}
	if at.Addr().IsUnspecified() {
		at = netip.AddrPortFrom(n.Links[0].Addr, at.Port())
	}
	return "https://" + at.String() + "/"
}

// parseWeb reads ADDRESS or ADDRESS:PORT.
func parseWeb(s string) (netip.AddrPort, error) {
	if a, err := netip.ParseAddr(strings.Trim(s, "[]")); err == nil {
		s = netip.AddrPortFrom(a, DefaultWebPort).String()
	}
	a, err := netip.ParseAddrPort(s)
	if err == nil && (a.Port() == 0 || a.Addr().Zone() != "") {
		err = errors.New("no port, or a zone")
	}
	return a, err
}

func (d *doc) links(f field) []Link {
	var out []Link
	before := len(d.errs)
	items := d.items(f.val, "links", "one entry per NIC, such as '- {interface: eth0, address: 192.168.60.11}'")
	if len(items) > MaxLinks {
		d.fail(f.key, "", "%d links are given: at most %d are accepted", len(items), MaxLinks)
		return nil
	}
	for _, it := range items {
		var l Link
		if s, ok := scalarText(it); ok {
			if l, err := ParseLink(s); err == nil { // as --link has it
				fix := fmt.Sprintf("write {interface: %s, address: %q}", l.Interface, l.Addr.String())
				d.fail(it, fix, "a link is no text in this file")
				continue
			}
		}
		for _, k := range d.fields(it, "a link", "{interface: eth0, address: 192.168.60.11}") {
			if !d.known(k, "a link", linkKeys) {
				continue
			}
			s, ok := d.text(k, k.name, "a value")
			if !ok {
				continue
			}
			if k.name == "interface" {
				l.Interface = d.interfaceName(k)
				continue
			}
			a, err := netip.ParseAddr(clusterfile.PlainAddr(s))
			if err != nil {
				d.fail(k.val, clusterfile.AddrFix(s, "write the bare address, such as 192.168.60.11"), "'%s' is not an IP address",
					clip(s))
				continue
			}
			l.Addr = a.Unmap()
		}
		out = append(out, l)
		if len(d.errs) == before {
			if err := checkLink(l); err != nil {
				d.fail(it, "", "%s", err)
			}
		}
	}
	if len(d.errs) == before {
		if err := CheckLinks(out); err != nil {
			d.fail(f.valueOrKey(), "", "%s", err)
		}
	}
	return out
}

// CheckWatchdog reports what is wrong with a choice of watchdog, or nil. Whether the machine has such a
// device is not looked at: a driver may be loaded later.
func CheckWatchdog(s string) error {
	if s == WatchdogAuto || s == WatchdogOff || watchdogPath.MatchString(s) {
		return nil
	}
	fix := ""
	if watchdogPath.MatchString("/dev/" + s) {
		fix = ": write /dev/" + s
	}
	return fmt.Errorf("watchdog is '%s': use a device such as /dev/watchdog0, auto or off%s", clip(s), fix)
}

// Check reports what is wrong with the values, or nil.
func (n Node) Check() error {
	for _, kv := range [][2]string{
		{"cluster", n.Cluster},
		{"cluster_id", n.ClusterID},
		{"name", n.Name},
		{"role", n.Role},
		{"group", n.Group},
		{"log_level", n.LogLevel},
		{"realtime", n.Realtime},
		{"watchdog", n.Watchdog},
	} {
		if err := checkNodeValue(kv[0], kv[1]); err != nil {
			return err
		}
	}
	if err := CheckPort(n.Port); err != nil {
		return err
	}
	return CheckLinks(n.Links)
}

// Encode renders the file, with comments. ParseNode(Encode()) gives the same Node.
func (n Node) Encode() []byte {
	var b bytes.Buffer
	fmt.Fprintf(&b, `# The local settings of this picket node, written by picket init or picket join.
# What the whole cluster shares (nodes, fence devices, groups) is in the cluster file:
# see it with "picket config show", change it with "picket apply FILE".
# After a change here: picket reload

cluster: %q
cluster_id: %q          # the cluster's identity: never change it
name: %q                # this node's name, as in its certificate: never change it
role: %s                # member (votes, may own groups) or witness (votes, never owns)

# The NICs that carry heartbeats and everything between nodes, with this node's address on each.
links:
`, n.Cluster, n.ClusterID, n.Name, n.Role)
	for _, l := range n.Links {
		addr := l.Addr.String()
		if l.Addr.Is6() {
			addr = strconv.Quote(addr) // a colon that ends it (fd00::) would make it a key
		}
		fmt.Fprintf(&b, "  - {interface: %q, address: %s}\n", l.Interface, addr)
	}
	fmt.Fprintf(&b, `
port: %d                # UDP heartbeats and TCP, on every node the same
group: %q               # unix group whose members may read status; only root may change things
log_level: %s           # debug, info, warn or error
realtime: %s            # auto: ask for realtime scheduling and locked memory; off: do not
watchdog: %s            # which one, where the cluster file gives this node a watchdog: a path, auto or off
`, n.Port, n.Group, n.LogLevel, n.Realtime, n.Watchdog)
	if n.Operators == "" || n.Operators == DefaultOperators {
		fmt.Fprintf(&b, "# operators: %q   # unix group whose members may move, stop and clear, too\n", DefaultOperators)
	} else {
		fmt.Fprintf(&b, "operators: %q   # unix group whose members may move, stop and clear, too\n", n.Operators)
	}
	if n.Metrics.IsValid() {
		fmt.Fprintf(&b, "metrics: %q   # Prometheus metrics over plain HTTP at /metrics\n", n.Metrics)
	} else {
		fmt.Fprintf(&b, "# metrics: 127.0.0.1:%d   # Prometheus metrics over plain HTTP at /metrics; off unless given\n", DefaultMetricsPort)
	}
	if n.Web.IsValid() {
		fmt.Fprintf(&b, "web: %q   # the page to look at, over HTTPS (docs/how-to/web-ui.md)\n", n.Web)
	} else {
		fmt.Fprintf(&b, "# web: ADDRESS   # one of this node's: the page to look at, over HTTPS at port %d; off unless given\n",
			DefaultWebPort)
	}
	return b.Bytes()
}

// Write checks n and writes it to path: whole or not at all, mode 0644 (it holds no secret). The
// directory is made (0755) when it is missing.
func (n Node) Write(path string) error {
	if err := n.Check(); err != nil {
		return fmt.Errorf("the node file is not written: %w", err)
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return fmt.Errorf("the node file is not written: %w", err)
	}
	if err := atomicfile.Write(path, n.Encode(), 0o644); err != nil {
		return fmt.Errorf("the node file is not written: %w", err)
	}
	return nil
}
