package config

import (
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
)

// clusterTemplate is a cluster configuration with marker comments at which fillTemplate inserts lines.
const clusterTemplate = `cluster: prod
#top
nodes:
  node1:
    fence:
      - ipmitool: -I lanplus -H 10.20.30.101 -U picket -f /etc/picket/node1.bmc
  node2:
#node
groups:
  web:
    nodes: [node1, node2]
#group
    resources:
      - systemd: db.service
#resource
`

// fillTemplate returns clusterTemplate with lines inserted at the marker for place ("top", "node", "group" or
// "resource") and indented accordingly.
func fillTemplate(place, lines string) string {
	indent := map[string]string{"top": "", "node": "    ", "group": "    ", "resource": "      "}[place]
	lines = strings.TrimSuffix(indent+strings.ReplaceAll(lines, "\n", "\n"+indent), "\n"+indent)
	return strings.Replace(clusterTemplate, "#"+place, lines, 1)
}

// parseValid parses a cluster configuration that must be valid. It returns the configuration without its source
// text, and the warnings.
func parseValid(t *testing.T, text string) (state.Config, []string) {
	t.Helper()
	c, err := ParseCluster("c.yaml", []byte(text))
	if err != nil {
		t.Errorf("%v\n%s", err, text)
	}
	c.Config.Source = ""
	return c.Config, c.Warnings
}

const vipEntry = "- ip: 192.168.60.200/24\n  interface: eth0"

// TestRemedies checks the advice for a list of mistakes. The message must contain the advice verbatim, and the
// file that results from following it must be valid and have the intended meaning.
func TestRemedies(t *testing.T) {
	for _, c := range []struct{ place, bad, says, advice, good, meant string }{
		// Mistakes in a virtual IP on a routed network.
		{
			"resource", "- {ip: 192.0.2.80/24, interface: lo, announce: bgp}", "the prefix length must be 32", "192.0.2.80/32",
			"- {ip: 192.0.2.80/32, interface: lo, announce: bgp}", "- {ip: 192.0.2.80/32, interface: lo, announce: bgp}",
		},
		{
			"resource", "- {ip: 192.0.2.80, interface: lo, announce: none}", "has no prefix length", "192.0.2.80/32",
			"- {ip: 192.0.2.80/32, interface: lo, announce: none}", "- {ip: 192.0.2.80/32, interface: lo, announce: none}",
		},
		{
			"resource", "- {ip: 192.0.2.80/32, interface: lo, announce: bgp, dad: probe}", "has no effect", "remove the key 'dad'",
			"- {ip: 192.0.2.80/32, interface: lo, announce: bgp}", "- {ip: 192.0.2.80/32, interface: lo, announce: bgp}",
		},
		{"resource", vipEntry + "\n  bgp_socket: /run/bird.ctl", "has no effect", "remove the key 'bgp_socket'", vipEntry, vipEntry},
		{"resource", vipEntry + "\n  announce: ndp", "'ndp'", "use arp", vipEntry + "\n  announce: arp", vipEntry},
		// Mistakes in the structure of the file.
		{
			"resource", "- ip: 192.168.60.200/24\n- interface: eth0", "belongs to the previous one",
			"replace its dash with a space", vipEntry, vipEntry,
		},
		{
			"resource", "- ip: [fd00:60::200]/64\n  interface: eth0", "the brackets of an IPv6 address",
			`"[fd00:60::200]/64"`, "- ip: \"[fd00:60::200]/64\"\n  interface: eth0",
			"- ip: fd00:60::200/64\n  interface: eth0",
		},
		{
			"resource", "- ip: 192.168.60.200/24 ; theirs\n  interface: eth0", "not an IP address",
			"write 192.168.60.200/24, and start the comment with '#'", "- ip: 192.168.60.200/24 #; theirs\n  interface: eth0",
			vipEntry,
		},
		{
			"resource", "- ip: 192.168.60.200/24/eth0\n  monitor: 9s", "not an IP address",
			"write 'ip: 192.168.60.200/24', and 'interface: eth0' on the next line", vipEntry + "\n  monitor: 9s",
			vipEntry + "\n  monitor: {interval: 9s}",
		},
		{
			"resource", "- systemd: [nginx, ntp]", "only one 'systemd'", "entry for each",
			"- systemd: nginx\n- systemd: ntp", "- systemd: nginx.service\n- systemd: ntp.service",
		},
		{
			"resource", "- ocf: heartbeat:apache\n  configfile: /x", "unknown key 'configfile'", "under 'params:'",
			"- ocf: heartbeat:apache\n  params:\n    configfile: /x",
			"- ocf: heartbeat:apache\n  params: {configfile: /x}",
		},
		{
			"resource", "- ocf: /usr/lib/ocf/resource.d/heartbeat/apache", "PROVIDER:AGENT", "write heartbeat:apache",
			"- ocf: heartbeat:apache", "- ocf: heartbeat:apache",
		},
		{
			"group", "interface: eth0\nfailback: true", "'interface' is not allowed in group web", "'resources:'",
			"failback: true", "failback: true",
		},
		{
			"group", "timing: fast", "it belongs at the top level", "do not indent it", "failback: false",
			"failback: false",
		},
		{"top", "node3:\n  fence: []", "if it is a node", "under 'nodes:'", "", ""},
		{"top", "web:\n  resources: [x]", "if it is a group", "under 'groups:'", "", ""},
		// Keys and values under other names or spellings.
		{
			"resource", "- service: nginx", "unknown key 'service'", "write 'systemd'", "- systemd: nginx",
			"- systemd: nginx.service",
		},
		{"resource", "- vip: 192.168.60.200/24\n  interface: eth0", "unknown key 'vip'", "write 'ip'", vipEntry, vipEntry},
		{"resource", "- ip: 192.168.60.200/24\n  nic: eth0", "unknown key 'nic'", "write 'interface'", vipEntry, vipEntry},
		{
			"group", "start-timeout: 30s", "unknown key 'start-timeout'", "write 'start_timeout'", "start_timeout: 30s",
			"start_timeout: 30s",
		},
		{"resource", "- ip: 192.168.60.200/24\n  interface: eth0:0", "contains ':'", "write eth0", vipEntry, vipEntry},
		{"resource", "- ip: 192.168.60.200\n  interface: eth0", "no prefix length", "192.168.60.200/24", vipEntry, vipEntry},
		{
			"resource", "- ip: 192.168.060.200/24\n  interface: eth0", "not an IP address", "write 192.168.60.200/24",
			vipEntry, vipEntry,
		},
		{
			"resource", "- ip: 192.168.60.200/24,\n  interface: eth0", "not an IP address", "write 192.168.60.200/24",
			vipEntry, vipEntry,
		},
		{
			"resource", "- ip: \"::ffff:192.168.60.200/112\"\n  interface: eth0", "in IPv6 form", "192.168.60.200/16",
			"- ip: 192.168.60.200/16\n  interface: eth0", "- ip: 192.168.60.200/16\n  interface: eth0",
		},
		{
			"resource", "- filesystem: data\n  device: /dev/vdb\n  type: ext4", "not a clean absolute path",
			"write /data", "- filesystem: /data\n  device: /dev/vdb\n  type: ext4",
			"- filesystem: /data\n  device: /dev/vdb\n  type: ext4",
		},
		{
			"resource", "- filesystem: /data\n  device: vdb\n  type: ext4", "not a valid device name",
			"write /dev/vdb", "- filesystem: /data\n  device: /dev/vdb\n  type: ext4",
			"- filesystem: /data\n  device: /dev/vdb\n  type: ext4",
		},
		{
			"resource", "- filesystem: /data\n  device: 'UUID=\"1f-22\"'\n  type: ext4", "device", "write UUID=1f-22",
			"- filesystem: /data\n  device: UUID=1f-22\n  type: ext4",
			"- filesystem: /data\n  device: UUID=1f-22\n  type: ext4",
		},
		{
			"resource", "- filesystem: /data\n  device: PARTUUID=1f-22\n  type: ext4", "device",
			"write /dev/disk/by-partuuid/1f-22",
			"- filesystem: /data\n  device: /dev/disk/by-partuuid/1f-22\n  type: ext4",
			"- filesystem: /data\n  device: /dev/disk/by-partuuid/1f-22\n  type: ext4",
		},
		{
			"resource", "- script: nginx", "not a clean absolute path", "write /etc/init.d/nginx",
			"- script: /etc/init.d/nginx", "- script: /etc/init.d/nginx",
		},
		{
			"resource", "- script: /usr/local/sbin/foo", "only from those directories", "write /etc/picket/scripts/foo",
			"- script: /etc/picket/scripts/foo", "- script: /etc/picket/scripts/foo",
		},
		{
			"resource", "- ocf: apache", "PROVIDER:AGENT", "write heartbeat:apache", "- ocf: heartbeat:apache",
			"- ocf: heartbeat:apache",
		},
		{
			"resource", "- ocf: heartbeat:mysql\n  params: {test_passwd: x}", "appears to be a secret",
			"{file: /etc/picket/test_passwd}",
			"- ocf: heartbeat:mysql\n  data: external\n  params: {test_passwd: {file: /etc/picket/test_passwd}}",
			"- ocf: heartbeat:mysql\n  data: external\n  params:\n    test_passwd:\n      file: /etc/picket/test_passwd",
		},
		{"group", "start_timeout: 90", "not a duration", "90s", "start_timeout: 90s", "start_timeout: 1m30s"},
		{"group", "start_timeout: 2 minutes", "not a duration", "write 2m", "start_timeout: 2m", "start_timeout: 120s"},
		{
			"group", "start_timeout: 1,5 min", "not a duration", "write 1m30s", "start_timeout: 1m30s",
			"start_timeout: 90s",
		},
		{"group", "failback: on", "true or false", "write true", "failback: true", "failback: true"},
		{
			"group", "restarts: 3/10m", "restarts of group web is", "'3 in 10m'", "restarts: 3 in 10m",
			"restarts: 3 in 10m",
		},
		{"top", "timing: Fats", "unknown timing profile", "did you mean 'fast'", "timing: fast", "timing: fast"},
		{"top", "quarantine: 3 per hour", "quarantine is", "'3 in 1h'", "quarantine: 3 in 1h", "quarantine: 3 in 1h"},
		{
			"top", "connectivity: {ping: [192.168.60.1/24]}", "not an IP address", "write 192.168.60.1",
			"connectivity: {ping: [192.168.60.1]}", "connectivity: {ping: 192.168.60.1}",
		},
		{"node", "fence:\n  - -I lanplus -H h -U u -f /f", "has no key", "'ipmitool: ' before it",
			"fence:\n  - ipmitool: -I lanplus -H h -U u -f /f", "fence: [{ipmitool: -I lanplus -H h -U u -f /f}]"},
		{"node", "fence: -I lanplus -H h -U u -f /f", "must be a list", "'- ipmitool: ' before the options",
			"fence:\n  - ipmitool: -I lanplus -H h -U u -f /f", "fence: [{ipmitool: -I lanplus -H h -U u -f /f}]"},
		{
			"node", "fence: [{level: 1}]", "does not specify its kind",
			"- ipmitool: -I lanplus -H ITS-BMC -U admin -f /etc/picket/node2.bmc",
			"fence:\n  - ipmitool: -I lanplus -H ITS-BMC -U admin -f /etc/picket/node2.bmc",
			"fence:\n  - ipmitool: -I lanplus -H ITS-BMC -U admin -f /etc/picket/node2.bmc",
		},
	} {
		t.Run(c.bad, func(t *testing.T) {
			_, err := ParseCluster("c.yaml", []byte(fillTemplate(c.place, c.bad)))
			var all *Errors
			if !errors.As(err, &all) || !strings.Contains(all.Short(), c.says) ||
				!strings.Contains(all.Short(), c.advice) {
				t.Fatalf("want %q and %q, got %v", c.says, c.advice, err)
			}
			if len(all.Diags) > 1 {
				t.Errorf("more than one message: %v", err)
			}
			got, _ := parseValid(t, fillTemplate(c.place, c.good))
			if want, _ := parseValid(t, fillTemplate(c.place, c.meant)); !reflect.DeepEqual(got, want) {
				t.Errorf("got %+v\nwant %+v", got, want)
			}
		})
	}
}

// TestListInsteadOfMapping checks the handling of a list written where a mapping keyed by name is expected.
func TestListInsteadOfMapping(t *testing.T) {
	const head, group = "cluster: prod\nnodes: {node1: {}, node2: {}}\ngroups:\n", "    nodes: [node1]\n    resources: [{systemd: db}]\n"
	want, _ := parseValid(t, head+"  web:\n"+group)
	for _, list := range []string{"[node1, node2]", "node1, node2", "\n  - node1\n  - node2"} {
		if got, _ := parseValid(t, strings.Replace(head, "{node1: {}, node2: {}}", list, 1)+"  web:\n"+group); !reflect.DeepEqual(got,
			want) {
			t.Errorf("%s: %+v", list, got)
		}
	}
	for _, c := range []struct{ bad, advice, good string }{
		{"  - name: web\n" + group, "write 'web:' instead of '- name: web'", "  web:\n" + group},
		{
			"  - web:\n  " + strings.ReplaceAll(group, "\n    ", "\n      "), "replace each dash with a space",
			"  web:\n  " + strings.ReplaceAll(group, "\n    ", "\n      "),
		},
	} {
		if _, err := ParseCluster("c.yaml", []byte(head+c.bad)); err == nil ||
			!strings.Contains(err.Error(), c.advice) {
			t.Errorf("%s: %v", c.bad, err)
		}
		if got, _ := parseValid(t, head+c.good); len(got.Groups) != 1 || got.Groups[0].Name != "web" {
			t.Errorf("%s: %+v", c.good, got.Groups)
		}
	}
}

// TestLinkRemedies checks that the advice for invalid links in the node configuration works.
func TestLinkRemedies(t *testing.T) {
	const text = "cluster: prod\ncluster_id: 0123456789abcdef\nname: node1\nlinks: [LINK]\n"
	for bad, good := range map[string]string{
		"eth0=10.0.0.1": `{interface: eth0, address: "10.0.0.1"}`,
		"{interface: eth0, address: 10.0.0.1/24}": "10.0.0.1",
		"{interface: eth0:1, address: 10.0.0.1}":  "eth0",
	} {
		_, err := ParseNode("node.yaml", []byte(strings.Replace(text, "LINK", bad, 1)))
		if err == nil || !strings.Contains(err.Error(), "write "+good) {
			t.Errorf("%s: %v", bad, err)
		}
	}
	for _, good := range []string{`{interface: eth0, address: "10.0.0.1"}`, "{interface: eth0, address: 10.0.0.1}"} {
		n, err := ParseNode("node.yaml", []byte(strings.Replace(text, "LINK", good, 1)))
		if err != nil || n.Links[0].String() != "eth0=10.0.0.1" {
			t.Errorf("%+v, %v", n.Links, err)
		}
	}
}

// TestAdviceNamesDefinedNodes checks that advice lists the nodes that the file actually defines.
func TestAdviceNamesDefinedNodes(t *testing.T) {
	const text = "cluster: prod\nnodes: {alpha: {}, beta: {}}\ngroups: {web: {resources: [{systemd: db}]}}\n"
	_, err := ParseCluster("c.yaml", []byte(text))
	if err == nil || !strings.Contains(err.Error(), "add 'nodes: [alpha, beta]'") {
		t.Error(err)
	}
	parseValid(t, strings.Replace(text, "web: {", "web: {nodes: [alpha, beta], ", 1))
}

// TestInvalidNameSuggestions checks that a valid name is suggested for an invalid one, such as a capitalized
// name or a fully qualified host name.
func TestInvalidNameSuggestions(t *testing.T) {
	for bad, good := range map[string]string{"Node1": "node1", "node1.example.org": "node1", "Web_1": "web-1", "n\u00f6de": "n-de"} {
		_, err := ParseCluster("c.yaml", []byte("cluster: prod\nnodes: {"+bad+": {}}\n"))
		if err == nil || !strings.Contains(err.Error(), "write "+good) || strings.Contains(err.Error(), "'\u00c3'") {
			t.Errorf("%s: %v", bad, err)
		}
		parseValid(t, "cluster: prod\nnodes: {"+good+": {}}\n")
	}
}

// TestHintsHideSecrets damages lines that contain a password at every position. It checks that no message shows
// the password as long as it is still recognizable as one.
func TestHintsHideSecrets(t *testing.T) {
	for _, c := range []struct{ place, lines, mark string }{
		{"node", "fence:\n  - ipmitool: -I lanplus -H h -U u -P canary", "-P canary"},
		{"node", "fence: [{ipmitool: '-H h -P canary -U u'}]", "-P canary"},
		{"resource", "- ocf: heartbeat:mysql\n  params: {test_passwd: canary, user: x}", "passwd: canary"},
		{"resource", "- ocf: heartbeat:mysql\n  params: test_passwd=canary user=x", "passwd=canary"},
	} {
		text := []rune(c.lines)
		for i := range text {
			for _, typed := range []string{"", ":", "; ", "\"", "[", "}", "\t", "\u201c", "\uff1a", "\n", ": x"} {
				for _, rest := range []string{string(text[i:]), string(text[i+1:])} {
					damaged := string(text[:i]) + typed + rest
					if !strings.Contains(damaged, c.mark) {
						continue
					}
					_, err := ParseCluster("c.yaml", []byte(fillTemplate(c.place, damaged)))
					if err != nil && strings.Contains(err.Error(), "canary") {
						t.Errorf("%s\n%v", damaged, err)
					}
				}
			}
		}
	}
}
