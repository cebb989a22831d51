package config

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/picket-ha/picket/internal/atomicfile"
	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/internal/lazyregexp"
)

// MaxNodeFile is the maximum size of a node configuration file, in bytes.
const MaxNodeFile = 64 << 10

// Node is the local node configuration, normally stored in /etc/picket/node.yaml. It holds the settings that a
// node needs before it can contact the rest of the cluster. The init and join commands create the file.
type Node struct {
	Cluster string
	// ClusterID is the ID that init assigned to the cluster: 8 to 64 lowercase hexadecimal digits, optionally
	// with hyphens.
	ClusterID string
	Name      string
	Role      string // RoleMember, RoleWitness or RoleReplica
	Links     []Link
	Port      int    // UDP and TCP port, 1 to 65535; defaults to DefaultPort
	Group     string // Unix group that may open the control socket; defaults to DefaultGroup
	// Operators is the Unix group whose members may also move, stop and clean up groups. It defaults to
	// DefaultOperators.
	Operators string
	LogLevel  string // debug, info, warn or error; defaults to info
	Realtime  string // RealtimeAuto (the default) or RealtimeOff
	// Watchdog selects the device to use if the cluster configuration gives this node a watchdog. It is a path
	// such as /dev/watchdog0, WatchdogAuto (the default) or WatchdogOff.
	Watchdog string
	// Metrics is the address at which Prometheus metrics are served over plain HTTP. The zero value disables
	// them.
	Metrics netip.AddrPort
	// Web is the address at which the web UI is served over HTTPS. The zero value disables it.
	Web netip.AddrPort
	// Health is the address at which the health endpoint for load balancers is served over plain HTTP. The zero
	// value disables it.
	Health netip.AddrPort
	// Peers are additional addresses at which the node searches for other nodes while one is unreachable. They are needed
	// only when every address that the node knows has changed.
	Peers []netip.Addr
}

// Values of [Node.Realtime], which controls whether the daemon requests real-time scheduling and locked memory.
const (
	RealtimeAuto = "auto" // request both, and continue without them if the kernel refuses
	RealtimeOff  = "off"  // request neither
)

// Values of [Node.Watchdog] other than a device path.
const (
	WatchdogAuto = "auto" // use the best watchdog on this machine
	WatchdogOff  = "off"  // open no watchdog, regardless of the cluster configuration
)

// logLevels are the valid values of Node.LogLevel.
var logLevels = []string{"debug", "info", "warn", "error"}

// unixGroupPattern matches the group names that groupadd(8) accepts by default.
var unixGroupPattern = lazyregexp.New(`^[a-z_][a-z0-9_-]{0,31}$`)

// watchdogPathPattern matches the path of a watchdog device under /dev, or of a symbolic link that a udev rule
// created for one.
var watchdogPathPattern = lazyregexp.New(`^/dev/[A-Za-z0-9][A-Za-z0-9_./-]{0,63}$`)

// watchdogNamePattern matches the kernel's name for a watchdog device when it is not written as an absolute
// path.
var watchdogNamePattern = lazyregexp.New(`^(dev/)?watchdog[0-9]*$`)

// ReadNode reads and parses the node configuration at path. If the file does not exist, the error wraps
// [os.ErrNotExist] and tells the user to run init, join or bootstrap.
func ReadNode(path string) (Node, error) {
	fi, err := os.Stat(path)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return Node{}, fmt.Errorf("this node does not belong to a cluster yet (%w): run picket init or picket join, or picket bootstrap if the machine has a bootstrap configuration", err)
	case err != nil:
		return Node{}, fmt.Errorf("cannot read the node configuration: %w", err)
	case !fi.Mode().IsRegular():
		return Node{}, fmt.Errorf("the node configuration %s is not a regular file", path)
	case fi.Size() > MaxNodeFile:
		return Node{}, fmt.Errorf("the node configuration %s is %d bytes long, but the maximum is %d", path, fi.Size(), MaxNodeFile)
	}
	data, err := os.ReadFile(path)
	if err != nil {
		return Node{}, fmt.Errorf("cannot read the node configuration: %w", err)
	}
	n, err := ParseNode(path, data)
	if err != nil {
		if n, ok := readNodeInUse(path, data); ok {
			return n, nil
		}
	}
	return n, err
}

// ParseNode parses a node configuration. name identifies the file in messages. If the file is invalid, the
// error is an [*Errors] with all findings.
func ParseNode(name string, data []byte) (Node, error) {
	n, d := readNode(&document{file: name}, data)
	if len(d.errs) > 0 {
		return Node{}, d.err()
	}
	return n, nil
}

// readNode parses a node configuration and returns it together with the document, which holds any errors.
func readNode(d *document, data []byte) (Node, *document) {
	d.isNodeFile, d.vocabulary = true, allKeys
	_, root := d.parse(data, MaxNodeFile)
	if len(d.errs) > 0 {
		return Node{}, d
	}
	r := machineReader{document: d, Node: defaultNode}
	seen := readMappingKeys(d, nodeFileKeys, root, "the node configuration", "keys such as 'name: node1'", "", &r)
	n := r.Node
	d.checkHealthPort(n, seen["health"])
	for _, need := range []string{"cluster", "cluster_id", "name", "links"} {
		if _, ok := seen[need]; !ok && len(d.errs) == 0 {
			d.failAt(1, 1, "restore the file that picket init or picket join created", "the node configuration has no key '%s'", need)
		}
	}
	return n, d
}

func checkClusterID(s string) error {
	raw := strings.ReplaceAll(s, "-", "")
	if _, err := hex.DecodeString(raw); err != nil || len(raw) < 8 || len(s) > 64 || strings.ToLower(s) != s {
		return fmt.Errorf("invalid cluster_id '%s': expected 8 to 64 lowercase hexadecimal digits", clip(s))
	}
	return nil
}

const ownAddressExample = "an address of this node, such as 192.168.60.11"

func (r *machineReader) readMetricsAddress(f field) {
	s, ok := r.readText(f, f.name, "an address and a port, such as 127.0.0.1:6941")
	a, err := netip.ParseAddrPort(s)
	if ok && (err != nil || a.Port() == 0 || a.Addr().Zone() != "") {
		r.fail(f.val, "", "invalid metrics address '%s': write an address of this node with a port, such as 127.0.0.1:%d", clip(s), DefaultMetricsPort)
	}
	r.Metrics = a
}

func (d *document) readListenAddress(f field, defaultPort uint16) netip.AddrPort {
	s, ok := d.readText(f, f.name, ownAddressExample)
	a, err := parseListenAddr(s, defaultPort)
	if ok && err != nil {
		d.fail(f.val, "", "invalid %s address '%s': write %s, or ADDRESS:PORT (the default port is %d)", f.name, clip(s), ownAddressExample, defaultPort)
	}
	return a
}

func (r *linkReader) readAddress(f field) {
	s, ok := r.readText(f, f.name, ownAddressExample)
	a, err := netip.ParseAddr(clusterfile.NormalizeAddr(s))
	if ok && err != nil {
		r.fail(f.val, clusterfile.SuggestAddrFix(s, "write the address without a prefix length, such as 192.168.60.11"), "'%s' is not an IP address", clip(s))
	}
	r.Addr = a.Unmap()
}

// WebURL returns the URL of this node's web UI, or "" if the web UI is disabled. If the node listens on all
// addresses, the URL uses the address of its first link.
func (n Node) WebURL() string {
	at := n.Web
	if !at.IsValid() {
		return ""
	}
	if at.Addr().IsUnspecified() {
		at = netip.AddrPortFrom(n.Links[0].Addr, at.Port())
	}
	return "https://" + at.String() + "/"
}

// checkHealthPort records an error at the key 'health' if another listener of the node would compete with the health
// endpoint for its port. Which of them failed to open would otherwise change from one start to the next.
func (d *document) checkHealthPort(n Node, health field) {
	if !n.Health.IsValid() || len(d.errs) > 0 {
		return
	}
	competes := func(other netip.AddrPort) bool {
		a, b := n.Health.Addr(), other.Addr()
		return n.Health.Port() == other.Port() && (a == b || a.IsUnspecified() || b.IsUnspecified())
	}
	var user string
	switch {
	case int(n.Health.Port()) == n.Port:
		user = "the cluster's traffic"
	case competes(n.Metrics):
		user = "the metrics"
	case competes(n.Web):
		user = "the web UI"
	default:
		return
	}
	d.fail(health.val, "give the health endpoint a port of its own", "the health endpoint has port %d, which is also used for %s", n.Health.Port(), user)
}

// parseListenAddr parses ADDRESS or ADDRESS:PORT.
func parseListenAddr(s string, defaultPort uint16) (netip.AddrPort, error) {
	if a, err := netip.ParseAddr(strings.Trim(s, "[]")); err == nil {
		s = netip.AddrPortFrom(a, defaultPort).String()
	}
	a, err := netip.ParseAddrPort(s)
	if err == nil && (a.Port() == 0 || a.Addr().Zone() != "") {
		err = errors.New("the address has no port or has a zone")
	}
	return a, err
}

func (d *document) readLinks(f field) []Link {
	var out []Link
	errsBefore := len(d.errs)
	items := d.readList(f.val, "links", "one entry per network interface, such as '- {interface: eth0, address: 192.168.60.11}'")
	if len(items) > MaxLinks {
		d.fail(f.key, "", "there are %d links, but the maximum is %d", len(items), MaxLinks)
		return nil
	}
	for _, it := range items {
		if s, ok := scalarText(it); ok {
			if l, err := ParseLink(s); err == nil { // The entry uses the syntax of the --link flag.
				fix := fmt.Sprintf("write {interface: %s, address: %q}", l.Interface, l.Addr.String())
				d.fail(it, fix, "a link must be a mapping in this file")
				continue
			}
		}
		reader := linkReader{document: d}
		readMappingKeys(d, linkKeys, it, "a link", "{interface: eth0, address: 192.168.60.11}", "", &reader)
		l := reader.Link
		out = append(out, l)
		if len(d.errs) == errsBefore && l.Interface == "" {
			d.fail(it, "add the network interface, such as 'interface: eth0'", "the link has no interface")
		} else if len(d.errs) == errsBefore {
			if err := checkLink(l); err != nil {
				d.fail(it, "", "%s", err)
			}
		}
	}
	if len(d.errs) == errsBefore {
		if err := CheckLinks(out); err != nil {
			d.fail(f.valueOrKey(), "", "%s", err)
		}
	}
	return out
}

// CheckWatchdogSetting returns an error if s is not a valid value for [Node.Watchdog]. It does not check that the
// device exists, because its driver may be loaded later.
func CheckWatchdogSetting(s string) error {
	if s == WatchdogAuto || s == WatchdogOff || watchdogPathPattern.MatchString(s) {
		return nil
	}
	fix := "use auto, off or a device such as /dev/watchdog0"
	switch word := strings.ToLower(s); {
	case slices.Contains(wordsForOff, word):
		fix = "write " + WatchdogOff
	case slices.Contains(wordsForOn, word), closestWord(word, []string{WatchdogAuto}) != "":
		fix = "write " + WatchdogAuto
	case watchdogNamePattern.MatchString(word):
		fix = "write /dev/" + filepath.Base(word)
	}
	return fmt.Errorf("invalid watchdog '%s': %s", clip(s), fix)
}

// Check validates n and returns the first error that it finds.
func (n Node) Check() error {
	if _, d := readNode(&document{}, n.Encode()); len(d.errs) > 0 {
		return errors.New(d.errs[0].Text)
	}
	return nil
}

// Encode returns n as a YAML file with explanatory comments. Passing the result to [ParseNode] yields the same
// Node.
func (n Node) Encode() []byte {
	var b bytes.Buffer
	fmt.Fprintf(&b, `# The local settings of this picket node, written by picket init or picket join.
# Shared settings (nodes, fence devices and groups) are in the cluster configuration.
# Show it with "picket config show", and change it with "picket apply FILE".
# After you edit this file, run "picket reload".

cluster: %q
cluster_id: %q          # identifies the cluster; do not change it
name: %q                # must match the node's certificate; do not change it
role: %s                # member (votes and runs groups) or witness (only votes)

# The network interfaces for heartbeats and other cluster traffic, with this node's address on each.
links:
`, n.Cluster, n.ClusterID, n.Name, n.Role)
	for _, l := range n.Links {
		addr := l.Addr.String()
		if l.Addr.Is6() {
			addr = strconv.Quote(addr) // Without quotes, a trailing colon (fd00::) would turn the address into a key.
		}
		fmt.Fprintf(&b, "  - {interface: %q, address: %s}\n", l.Interface, addr)
	}
	fmt.Fprintf(&b, `
port: %d                # for UDP heartbeats and TCP; must be the same on every node
group: %q               # Unix group whose members can read the status
log_level: %s           # debug, info, warn or error
realtime: %s            # auto requests real-time scheduling and locked memory; off does not
watchdog: %s            # a device path, auto or off; used if the cluster configuration gives this node a watchdog
`, n.Port, n.Group, n.LogLevel, n.Realtime, n.Watchdog)
	if n.Operators == "" || n.Operators == DefaultOperators {
		fmt.Fprintf(&b, "# operators: %q   # Unix group whose members can also move, stop and clean up groups\n", DefaultOperators)
	} else {
		fmt.Fprintf(&b, "operators: %q   # Unix group whose members can also move, stop and clean up groups\n", n.Operators)
	}
	if n.Metrics.IsValid() {
		fmt.Fprintf(&b, "metrics: %q   # Prometheus metrics over plain HTTP at /metrics\n", n.Metrics)
	} else {
		fmt.Fprintf(&b, "# metrics: 127.0.0.1:%d   # Prometheus metrics over plain HTTP at /metrics; disabled by default\n", DefaultMetricsPort)
	}
	if n.Web.IsValid() {
		fmt.Fprintf(&b, "web: %q   # serves the web UI over HTTPS (docs/how-to/web-ui.md)\n", n.Web)
	} else {
		fmt.Fprintf(&b, "# web: ADDRESS   # an address of this node; serves the web UI over HTTPS on port %d; disabled by default\n",
			DefaultWebPort)
	}
	if n.Health.IsValid() {
		fmt.Fprintf(&b, "health: %q   # answers the health checks of load balancers (docs/how-to/load-balancer.md)\n", n.Health)
	} else {
		fmt.Fprintf(&b, "# health: ADDRESS   # an address of this node; answers the health checks of load balancers on port %d; disabled by default\n",
			DefaultHealthPort)
	}
	if len(n.Peers) > 0 {
		b.WriteString("peers:   # additional addresses at which to search for the other nodes\n")
		for _, a := range n.Peers {
			fmt.Fprintf(&b, "  - %q\n", a)
		}
	}
	return b.Bytes()
}

// Write validates n and atomically writes it to path. The file has mode 0644, because it contains no secrets. A
// missing directory is created with mode 0755.
func (n Node) Write(path string) error {
	if err := n.Check(); err != nil {
		return fmt.Errorf("cannot write the node configuration: %w", err)
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return fmt.Errorf("cannot write the node configuration: %w", err)
	}
	if err := atomicfile.Write(path, n.Encode(), 0o644); err != nil {
		return fmt.Errorf("cannot write the node configuration: %w", err)
	}
	return nil
}
