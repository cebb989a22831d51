package config

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing/ipmi"
)

// clusterFileWithVIPs returns a cluster configuration with the given numbers of nodes, groups and virtual IPs
// per group.
func clusterFileWithVIPs(nodes, groups, resources int) string {
	return buildClusterFile(nodes, groups, resources, func(g, r int) string {
		return fmt.Sprintf("ip: 10.%d.%d.1/8\n        interface: eth0", g, r)
	})
}

func buildClusterFile(nodes, groups, resources int, resource func(g, r int) string) string {
	var b strings.Builder
	b.WriteString("cluster: demo\nnodes:\n")
	for i := range nodes {
		fmt.Fprintf(&b, "  node%d: {}\n", i)
	}
	b.WriteString("groups:\n")
	for g := range groups {
		fmt.Fprintf(&b, "  g%d:\n    nodes: [node0, node1]\n    resources:\n", g)
		for r := range resources {
			b.WriteString("      - " + resource(g, r) + "\n")
		}
	}
	return b.String()
}

// clusterFileWithConstraintRefs returns a cluster configuration whose "apart" constraints contain n group names
// in total.
func clusterFileWithConstraintRefs(n int) string {
	text := clusterFileWithVIPs(2, MaxGroups, 1)
	for g := 0; n > 0; g++ {
		var names []string
		for i := 0; i < g && n > 0; i++ {
			names = append(names, fmt.Sprintf("g%d", i))
			n--
		}
		head := fmt.Sprintf("  g%d:\n", g)
		text = strings.Replace(text, head, head+"    apart: ["+strings.Join(names, ", ")+"]\n", 1)
	}
	return text
}

// numberedList returns n comma-separated copies of entry, with "#" replaced by the numbers 1 to n.
func numberedList(n int, entry string) string {
	var all []string
	for i := range n {
		all = append(all, strings.ReplaceAll(entry, "#", fmt.Sprint(i+1)))
	}
	return strings.Join(all, ", ")
}

// documentedLimits lists the limits of a cluster configuration. Each has the wording in the reference manual,
// the maximum, and a function that generates input of size n. If place is not empty, that input is a fragment
// for fillTemplate rather than a whole file.
var documentedLimits = []struct {
	says  string
	most  int
	place string
	lines func(n int) string
}{
	{"mapping of 1 to %d [nodes]", MaxNodes, "", func(n int) string { return clusterFileWithVIPs(n, 1, 1) }},
	{"mapping of up to %d [resource groups]", MaxGroups, "", func(n int) string { return clusterFileWithVIPs(2, n, 1) }},
	{"list of 1 to %d [resources]", MaxResources, "", func(n int) string { return clusterFileWithVIPs(2, 1, n) }},
	{"up to %d resources in total", MaxTotalResources, "", func(n int) string {
		text := clusterFileWithVIPs(2, n/32, 32)
		if rest := n % 32; rest > 0 {
			text += "  rest: {nodes: [node0, node1], resources: [" + numberedList(rest, "{ip: 10.255.#.1/8, interface: eth0}") + "]}\n"
		}
		return text
	}},
	{"up to %d names in total", MaxConstraintRefs, "", func(n int) string { return clusterFileWithConstraintRefs(n) }},
	{"list of up to %d [fence devices]", MaxDevices, "node", func(n int) string {
		return "fence: [" + numberedList(n, "{ipmitool: -I lanplus -H 10.9.9.# -U a -f /f}") + ", {watchdog: {}}]"
	}},
	{"fencing level, from 1 to %d.", MaxLevel, "node", func(n int) string {
		return fmt.Sprintf("fence: [{ipmitool: -I lanplus -H 10.9.9.9 -U a -f /f, level: %d}]", n)
	}},
	{"string of up to %d bytes", ipmi.MaxOptions, "node", func(n int) string {
		const head = "-I lanplus -H 192.0.2.1 -U a -f /f"
		return "fence: [{ipmitool: " + head + strings.Repeat("f", n-len(head)) + "}]"
	}},
	{"can run at a time, from 1 to %d.", MaxGroups, "node", func(n int) string {
		return fmt.Sprintf("max_groups: %d", n)
	}},
	{"up to %d deep checks", state.MaxDeepMonitors, "resource", func(n int) string {
		return "- {ocf: 'heartbeat:x', monitor: {depth: [" + numberedList(n, "{depth: #}") + "]}}"
	}},
	{"`OCF_CHECK_LEVEL`, from 1 to %d.", state.MaxMonitorDepth, "resource", func(n int) string {
		return fmt.Sprintf("- {ocf: 'heartbeat:x', monitor: {depth: [{depth: %d}]}}", n)
	}},
	{"N can be 0 to %d,", state.MaxRestarts, "group", func(n int) string {
		return fmt.Sprintf("restarts: %d in 1h", n)
	}},
	{"TIME can be 1s to %dh", int(state.MaxRestartWindow / time.Hour), "group", func(n int) string {
		return fmt.Sprintf("restarts: 1 in %dh", n)
	}},
	{"N can be 1 to %d, and TIME can be 1m", state.MaxQuarantineCount, "top", func(n int) string {
		return fmt.Sprintf("quarantine: %d in 1h", n)
	}},
	{"TIME can be 1m to %dh", 720, "top", func(n int) string { return fmt.Sprintf("quarantine: 1 in %dh", n) }},
	{"1 to %d hosts", state.MaxPingTargets, "top", func(n int) string {
		return "connectivity: {ping: [" + numberedList(n, "10.9.9.#") + "]}"
	}},
	{"with up to %d addresses", state.MaxPingAddrs, "top", func(n int) string {
		return "connectivity: {ping: [{name: gw, any: [" + numberedList(n, "10.9.9.#") + "]}]}"
	}},
	{"pings to one address, from 50ms to %ds", int(state.MaxPingInterval / time.Second), "top", func(n int) string {
		return fmt.Sprintf("connectivity: {ping: 10.9.9.9, interval: %ds, timeout: 1m}", n)
	}},
	{"considered unreachable, from 100ms to %dm", int(state.MaxPingTimeout / time.Minute), "top", func(n int) string {
		return fmt.Sprintf("connectivity: {ping: 10.9.9.9, timeout: %dm}", n)
	}},
	{"before a group moves, from 0s to %dm", int(state.MaxDamping / time.Minute), "top", func(n int) string {
		return fmt.Sprintf("connectivity: {ping: 10.9.9.9, damping: %dm}", n)
	}},
	{"node's watchdog timeout, in whole seconds from 1s to %dm", int(state.MaxWatchdogTimeout / time.Minute), "node", func(n int) string {
		return fmt.Sprintf("fence: [{watchdog: {timeout: %dm}}]", n)
	}},
	{"starting all of the resources, from 1s to %dh", int(state.MaxTimeout / time.Hour), "group", func(n int) string {
		return fmt.Sprintf("start_timeout: %dh", n)
	}},
	{"stopping all of the resources, from 1s to %dh", int(state.MaxTimeout / time.Hour), "group", func(n int) string {
		return fmt.Sprintf("stop_timeout: %dh", n)
	}},
	{"interval can be 200ms to %dh", int(state.MaxTimeout / time.Hour), "resource", func(n int) string {
		return fmt.Sprintf("- {systemd: x, monitor: {interval: %dh}}", n)
	}},
	{"consist of 1 to %d lowercase letters", ids.MaxName, "", func(n int) string {
		return "cluster: " + strings.Repeat("c", n) + "\nnodes: {node1: {}}\n"
	}},
	{"network interface, of 1 to %d bytes", maxInterfaceLength, "resource", func(n int) string {
		return "- {ip: 10.9.9.9/24, interface: " + strings.Repeat("e", n) + "}"
	}},
	{"file can be up to %d MiB", state.MaxConfigSource >> 20, "", func(n int) string {
		size := n << 20
		if size > state.MaxConfigSource {
			size = state.MaxConfigSource + 1
		}
		text := "cluster: demo\nnodes: {node1: {}}\n" + strings.Repeat("# "+strings.Repeat("x", 1000)+"\n", 1040)
		return text + "#" + strings.Repeat("x", size-len(text)-1)
	}},
	{"lines of up to %d KiB", maxLineLength >> 10, "", func(n int) string {
		return "cluster: demo\nnodes: {node1: {}}\n#" + strings.Repeat("x", n<<10-1) + "\n"
	}},
}

// TestLimits checks that each limit appears in the reference manual, that both the parser and the state machine
// accept a file at the limit, and that a file just beyond it is rejected with a position.
func TestLimits(t *testing.T) {
	docs := referenceText(t, "cluster-configuration.md", "resources.md", "fence-devices.md")
	for _, l := range documentedLimits {
		says := fmt.Sprintf(l.says, l.most)
		t.Run(says, func(t *testing.T) {
			if !strings.Contains(docs, says) {
				t.Errorf("the reference does not say %q", says)
			}
			for n := max(l.most-1, 1); n <= l.most+1; n++ {
				text := l.lines(n)
				if l.place != "" {
					text = fillTemplate(l.place, text)
				}
				c, err := ParseCluster("c.yaml", []byte(text))
				if n > l.most {
					if err == nil || strings.Contains(err.Error(), "c.yaml:1:1:") {
						t.Errorf("%d: %v", n, err)
					}
					continue
				}
				if err != nil {
					t.Errorf("%d: %v", n, err)
				} else if err := state.CheckConfig(&c.Config); err != nil {
					t.Errorf("limit %d: state.CheckConfig rejected the configuration: %v", n, err)
				}
			}
		})
	}
}

// TestStoredFiles checks that ParseStoredCluster accepts a configuration from an older version that exceeds the
// current limits on totals.
func TestStoredFiles(t *testing.T) {
	for _, text := range []string{clusterFileWithVIPs(2, 32, MaxResources), clusterFileWithConstraintRefs(MaxConstraintRefs + 1)} {
		if _, err := ParseCluster("c.yaml", []byte(text)); err == nil {
			t.Error("ParseCluster accepted a new configuration that exceeds a limit")
		}
		if _, err := ParseStoredCluster("c.yaml", []byte(text)); err != nil {
			t.Error(err)
		}
	}
}

// TestNodeFileLimits checks the limits of the node configuration, as TestLimits does for the cluster
// configuration.
func TestNodeFileLimits(t *testing.T) {
	docs := referenceText(t, "node-configuration.md")
	node := func(links, size int) error {
		text := "cluster: prod\ncluster_id: 0123456789abcdef\nname: node1\nlinks: [" +
			numberedList(links, "{interface: eth#, address: 10.9.9.#}") + "]\n"
		for len(text)+1000 < size {
			text += "# " + strings.Repeat("x", 500) + "\n"
		}
		_, err := ParseNode("node.yaml", []byte(text+"#"+strings.Repeat("x", max(size-len(text)-1, 0))))
		return err
	}
	for _, c := range []struct {
		says        string
		most        int
		at, another error
	}{
		{"1 to %d heartbeat links", MaxLinks, node(MaxLinks, 0), node(MaxLinks+1, 0)},
		{"file can be up to %d KiB", MaxNodeFile >> 10, node(1, MaxNodeFile), node(1, MaxNodeFile+1)},
	} {
		if says := fmt.Sprintf(c.says, c.most); !strings.Contains(docs, says) {
			t.Errorf("the reference does not say %q", says)
		}
		if c.at != nil || c.another == nil {
			t.Errorf("limit %d: got error %v at the limit and %v above it; want an error only above it", c.most, c.at, c.another)
		}
	}
}

// TestAllLimits checks that a file at several limits at once is accepted and fits in a Raft log entry.
func TestAllLimits(t *testing.T) {
	c, err := ParseCluster("c.yaml", []byte(clusterFileWithVIPs(MaxNodes, MaxGroups, MaxTotalResources/MaxGroups)))
	if err != nil {
		t.Fatal(err)
	}
	if err := state.CheckConfig(&c.Config); err != nil {
		t.Error(err)
	}
	if b, err := state.Encode(state.Entry{Cmd: state.ConfigSet{Config: c.Config, Operator: "root"}}); err != nil {
		t.Errorf("%d bytes: %v", len(b), err)
	}
	twice := fillTemplate("resource", "- {ocf: 'heartbeat:x', monitor: {depth: [{depth: 1}, {depth: 1}]}}")
	if _, err := ParseCluster("c.yaml", []byte(twice)); err == nil ||
		!strings.Contains(err.Error(), "two checks of depth 1") {
		t.Errorf("two health checks with the same depth: got error %v, want \"two checks of depth 1\"", err)
	}
}

// TestParsingCostIsLinear checks that eight times as many resources, of any kind, take about eight times as
// much work to parse. It measures the number of allocations, and the number of claimants with which each
// resource is compared.
func TestParsingCostIsLinear(t *testing.T) {
	for name, resource := range map[string]func(g, r int) string{
		"partitions": func(g, r int) string {
			return fmt.Sprintf("{filesystem: /m%d/%d, device: /dev/sda%d, type: ext4}", g, r, g*64+r+1)
		},
		"one disk": func(g, r int) string { return fmt.Sprintf("{filesystem: /m%d/%d, device: /dev/sda, type: ext4}", g, r) },
		"agents": func(g, r int) string {
			return fmt.Sprintf("{ocf: heartbeat:x, name: n%d-%d, params: {datadir: /srv}}", g, r)
		},
	} {
		work := func(groups int) float64 {
			text := []byte(buildClusterFile(2, groups, 64, resource))
			return testing.AllocsPerRun(1, func() { _, _ = ParseCluster("c.yaml", text) })
		}
		if few, many := work(2), work(16); many > 12*few {
			t.Errorf("%s: got %v allocations for 128 resources and %v for 1024, want linear growth", name, few, many)
		}
	}
	var all claimantSample
	for i := range 5000 {
		g := ids.Group(fmt.Sprint(i / 10))
		all = all.add(claimant{g, &state.ResourceConfig{}, state.Claim{Shared: i%2 == 0}})
	}
	if len(all) != 4 {
		t.Errorf("the claimant sample has %d entries, want 4", len(all))
	}
}

// TestDiskConflictAmongManyPartitions checks that a conflict with another group is found no matter how many
// file systems use the disk.
func TestDiskConflictAmongManyPartitions(t *testing.T) {
	fs := func(g, r int) string {
		return map[bool]string{true: "{filesystem: /x, device: /dev/sdb, type: ext4}",
			false: fmt.Sprintf("{filesystem: /m%d/%d, device: /dev/sdb%d, type: ext4}", g, r, g*4+r+1)}[g == 3 && r == 0]
	}
	if _, err := ParseCluster("c.yaml", []byte(buildClusterFile(2, 3, 4, fs))); err != nil {
		t.Error(err)
	}
	_, err := ParseCluster("c.yaml", []byte(buildClusterFile(2, 4, 4, fs)))
	if err == nil ||
		!strings.Contains(err.Error(),
			"/dev/sdb of /x (group g3) is the same as, or is stored on, the device /dev/sdb1 of /m0/0 (group g0)") {
		t.Error(err)
	}
}
