package config

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/schema"
)

// specimen is a small valid file. Tests introduce mistakes only in its body, which has one key per line.
type specimen struct {
	head, body, tail string
	parse            func(text string) error
}

func parseClusterText(text string) error { _, err := ParseCluster("c.yaml", []byte(text)); return err }
func parseNodeText(text string) error    { _, err := ParseNode("c.yaml", []byte(text)); return err }

const (
	specimenNodes  = "cluster: prod\nnodes: [node1, node2]\n"
	specimenGroups = specimenNodes + "groups:\n  db: {nodes: [node1, node2], resources: [{systemd: db}]}\n" +
		"  dns: {nodes: [node1, node2], resources: [{systemd: dns, clone: true}]}\n"
)

func clusterSpecimen(head string, indent int, body ...string) specimen {
	pad := strings.Repeat(" ", indent)
	return specimen{head: head, body: pad + strings.Join(body, "\n"+pad) + "\n", parse: parseClusterText}
}

func resourceSpecimen(body ...string) specimen {
	// With two nodes, a postgresql resource would not be valid without another key.
	return clusterSpecimen("cluster: prod\nnodes: [node1, node2, node3]\ngroups:\n  web:\n    nodes: [node1, node2, node3]\n    resources:\n", 6, body...)
}

func checkSpecimen(body ...string) specimen {
	return clusterSpecimen(specimenNodes+"groups:\n  web:\n    nodes: [node1, node2]\n    resources: [{systemd: web}]\n    checks:\n", 6, body...)
}

func deviceSpecimen(body ...string) specimen {
	return clusterSpecimen("cluster: prod\nnodes:\n  node1:\n    fence:\n", 6, body...)
}

func alertSpecimen(body ...string) specimen {
	return clusterSpecimen(specimenGroups+"alerts:\n", 2, body...)
}

func groupSpecimen(body ...string) specimen {
	s := clusterSpecimen(specimenGroups+"  web:\n", 4, body...)
	s.tail = "    resources: [{ip: 192.168.60.201/24, interface: eth0}]\n"
	return s
}

func timingSpecimen() specimen {
	section := func(keys durationKeys) (lines []string) {
		for _, k := range keys {
			lines = append(lines, "  "+k.name+": "+k.defaults()[slices.Index(state.Profiles, "default")])
		}
		return lines
	}
	body := slices.Concat([]string{"timing:", "  profile: default"}, section(timingKeys), []string{"heartbeat:"}, section(heartbeatKeys))
	return clusterSpecimen(specimenNodes, 0, body...)
}

// specimens returns files that together use every key of the cluster and node configurations.
func specimens() []specimen {
	const ipmi = "-I lanplus -H 10.20.30.9 -U admin -f /etc/picket/bmc"
	return []specimen{
		clusterSpecimen("", 0, "cluster: prod", "single_node: accepted", "watchdog_evidence: any", "quarantine: 3 in 1h", "timing: fast",
			"nodes:", "  node1:", "    max_groups: 2", "    fence:", "      - ipmitool: "+ipmi, "  node2: {}",
			"alerts:", "  - mail: ann@example.org"),
		clusterSpecimen(specimenNodes, 0, "groups:", "  web:", "    nodes: [node1, node2]", "    resources:", "      - systemd: web"),
		timingSpecimen(),
		clusterSpecimen(specimenNodes, 0, "connectivity:", "  interface: eth0", "  interval: 200ms", "  timeout: 600ms", "  damping: 1s",
			"  ping:", "    - name: gw", "      any: [10.0.0.1, 10.0.0.2]"),
		groupSpecimen("nodes: [node1, node2]", "failback: true", "start: true", "parallel: false", "start_timeout: 30s", "stop_timeout: 30s",
			"restarts: 3 in 10m", "on_stop_fail: block", "connection_drain: 5s", "connectivity: ignore"),
		groupSpecimen("nodes: [node1, node2]", "proof: expiry"),
		clusterSpecimen(specimenNodes+"groups:\n  db:\n    nodes: [node1, node2]\n    resources: [{postgresql: 15/main, min_standbys: 0}]\n", 4, "proof: replication"),
		groupSpecimen("nodes: [node1, node2]", "with: [db]", "after: [db]", "beside: [dns]"),
		clusterSpecimen(specimenNodes+"groups:\n  db: {nodes: [node1, node2], resources: [{postgresql: 17/main, min_standbys: 0}]}\n"+
			"  reads:\n    nodes: [node1, node2]\n    resources: [{systemd: pool}]\n", 4,
			"replica_of:", "  group: db", "  max_lag: 16MB", "  fallback: primary", "  spread: true"),
		clusterSpecimen("cluster: prod\nnodes: [node1, node2, node3]\ngroups:\n  db:\n    nodes: [node1, node3]\n    resources: [{postgresql: 15/main, min_standbys: 0}]\n", 4,
			"async_nodes: [node2]", "replay_delay: {node2: 1h}"),
		groupSpecimen("nodes: [node2]", "apart: [db]"),
		groupSpecimen("nodes: [node1, node2]", "prefer_apart: [db]", "recover_with: dns"),
		groupSpecimen("nodes: [node1, node2]", "on_quorum_loss: keep"),
		resourceSpecimen("- ip: 192.168.60.201/24", "  interface: eth0", "  dad: probe", "  probe_wait: 40ms", "  refresh: 10s"),
		resourceSpecimen("- ip: 192.0.2.80/32", "  interface: lo", "  announce: none"),
		resourceSpecimen("- ip: 192.0.2.80/32", "  interface: lo", "  announce: bgp", "  bgp_socket: /run/bird/bird.ctl"),
		resourceSpecimen("- ip: fd00:60::201/64", "  interface: eth0", "  source: true", "  dad: kernel"),
		resourceSpecimen("- filesystem: /data", "  device: /dev/vdc", "  type: ext4", "  options: noatime", "  fsck: preen",
			"  device_wait: 5s", "  reserve: true"),
		resourceSpecimen("- systemd: web", "  start_timeout: 30s", "  stop_timeout: 30s", "  on_fail: move", "  monitor: 10s"),
		resourceSpecimen("- systemd: web", "  clone: true"),
		resourceSpecimen("- script: /etc/ha.d/resource.d/web", "  style: heartbeat", "  args: [r0]"),
		resourceSpecimen("- script: /etc/init.d/web", "  style: lsb"),
		resourceSpecimen("- filesystem: /data", "  device: /dev/vdc", "  type: xfs"),
		resourceSpecimen("- follow: /etc/picket/scripts/leads"),
		resourceSpecimen("- pgbouncer: 192.168.60.50:6432", "  databases: [shop]", "  user: admin", "  password_file: /etc/picket/pool",
			"  ca: /etc/picket/ca.pem", "  insecure: false", "  pause_timeout: 2s", "  max_pause: 20s"),
		resourceSpecimen("- ocf: heartbeat:mysql", "  name: db2", "  data: external", "  may_run_twice: false", "  params:", "    user: mysql", "    test_passwd:", "      file: /etc/picket/db",
			"  monitor:", "    interval: 10s", "    timeout: 5s", "    depth:", "      - depth: 10", "        interval: 1m"),
		resourceSpecimen("- ocf: pacemaker:Stateful", "  promote: true"),
		resourceSpecimen("- drbd: r0"),
		resourceSpecimen("- disk: /dev/sdc"),
		resourceSpecimen("- lvm: vg0"),
		resourceSpecimen("- postgresql: 15/main", "  max_loss: 16MB"),
		resourceSpecimen("- postgresql: 16/main", "  min_standbys: 1"),
		resourceSpecimen("- postgresql: 18/main", "  data_dir: /srv/data", "  config_dir: /srv/etc", "  bin_dir: /opt/pg/bin",
			"  parameters: {work_mem: 8MB}", "  pg_hba: [host all all 10.0.0.0/8 md5]", "  may_differ: [shared_buffers]", "  restore_backup: pgbackrest restore"),
		resourceSpecimen("- follow: https://127.0.0.1:8008/primary", "  ca: /etc/picket/ca.pem", "  expect: primary"),
		groupSpecimen("nodes: [node1, node2]", "checks:", "  - tcp: 127.0.0.1:80", "    precondition: true"),
		groupSpecimen("nodes: [node1, node2]", "client_check:", "  tcp: 192.168.60.200:80", "  grace: 10s"),
		checkSpecimen("- http: https://127.0.0.1/health", "  method: POST", "  status: 200", "  expect_regex: ^ok", "  redirects: true",
			"  ca_file: /etc/picket/ca.pem", "  server_name: www.example.org", "  cert_file: /etc/picket/c.pem", "  key_file: /etc/picket/c.key",
			"  headers:", "    X-Site:", "      file: /etc/picket/site"),
		checkSpecimen("- http: https://127.0.0.1/health", "  insecure: true", "  user: monitor", "  password_file: /etc/picket/web"),
		checkSpecimen("- postgresql_login: 127.0.0.1:5432", "  user: shop", "  password_file: /etc/picket/shop.password", "  database: shop", "  query: select 1"),
		checkSpecimen("- tcp: 127.0.0.1:6379", "  send: PING", "  expect: PONG", "  name: redis", "  interval: 1s", "  timeout: 1s", "  rise: 1",
			"  fall: 2", "  on_fail: move", "  service: web", "  start_timeout: 10s"),
		checkSpecimen("- command: /usr/bin/pg_isready", "  user: postgres", "  clone: true"),
		deviceSpecimen("- ipmitool: "+ipmi, "  identity: trusted", "  level: 1"),
		deviceSpecimen("- watchdog:", "    timeout: 10s", "    pretimeout: 2s"),
		deviceSpecimen("- redfish: https://10.20.30.9", "  user: admin", "  password_file: /etc/picket/bmc", "  port: System.1",
			"  timeout: 30s", "  ca_file: /etc/picket/ca.pem"),
		deviceSpecimen("- proxmox: https://pve:8006", "  token: ann@pve!fence", "  token_file: /etc/picket/pve", "  port: 101",
			"  fingerprint: "+strings.Repeat("ab", 32), "  insecure: false"),
		deviceSpecimen("- redfish: https://10.20.30.9", "  user: admin", "  password_file: /etc/picket/bmc", "  insecure: true"),
		deviceSpecimen("- libvirt: qemu+ssh://root@host/system", "  port: node1"),
		deviceSpecimen("- agent: fence_nowhere", "  port: 7", "  identity: trusted", "  timeout: 1m", "  params:", "    ip: 10.20.30.9"),
		alertSpecimen("- mail:", "    to: [ann@example.org]", "    from: picket@example.org", "    server: mail.example.org:587", "    tls: starttls",
			"    user: picket", "    password_file: /etc/picket/mail", "  severity: critical", "  groups: [db]", "  link: https://example.org/"),
		alertSpecimen("- webhook:", "    url: https://example.org/v2/enqueue", "    format: pagerduty", "    routing_key_file: /etc/picket/key"),
		alertSpecimen("- webhook:", "    url_file: /etc/picket/url", "    header_file: /etc/picket/header", "    format: slack"),
		alertSpecimen("- webhook:", "    url_file: /etc/picket/url", "  keepalive: 1m"),
		alertSpecimen("- program: /usr/bin/notify", "  to: [ann]", "  timeout: 10s", "  params:", "    version: 2c"),
		alertSpecimen("- mail:", "    to: ann@example.org", "    tls: none"),
		alertSpecimen("- rcd: /etc/ha.d/rc.d"),
		{parse: parseNodeText, body: "cluster: prod\ncluster_id: 0123456789abcdef\nname: node1\nrole: member\nport: 6940\ngroup: picket\n" +
			"operators: ops\nlog_level: info\nrealtime: auto\nwatchdog: /dev/watchdog0\nmetrics: 127.0.0.1:6941\nweb: 10.0.0.1\n" +
			"health: 10.0.0.1\n" +
			"peers: [10.0.0.2]\nlinks:\n  - interface: eth0\n    address: 10.0.0.1\n"},
	}
}

// documentedKeys returns the keys of the cluster and node configurations.
func documentedKeys() (keys []string) {
	for _, fileType := range []FileType{ClusterFile, NodeFile} {
		buildJSONSchema(fileType).Walk(func(s *schema.Schema) { keys = slices.AppendSeq(keys, maps.Keys(s.Properties)) })
	}
	return keys
}

// strayLines returns lines for tests to insert where they do not belong: every key with a value that is valid
// elsewhere, and other programs' keys with several kinds of values. It fails the test if no specimen uses one
// of the schemas' keys.
func strayLines(t *testing.T) (out []string) {
	values := map[string]string{}
	for _, s := range specimens() {
		if err := s.parse(s.head + s.body + s.tail); err != nil {
			t.Fatal(err)
		}
		for _, l := range splitLines(s.body) {
			if p, ok := parseLine(l); ok && values[p.key] == "" {
				values[p.key] = p.value()
			}
		}
	}
	for _, key := range documentedKeys() {
		value, ok := values[key]
		if !ok {
			t.Errorf("no sample configuration has the key %s", key)
		}
		out = append(out, strings.TrimSpace(key+": "+value))
	}
	for _, s := range keySynonyms {
		for _, word := range s.words {
			out = append(out, strings.TrimSpace(word+": "+values[s.key]), word+": curl -f http://localhost/")
		}
	}
	for _, s := range foreignSettings {
		out = append(out, s.words[0]+": 1")
	}
	for _, key := range slices.Concat(topKeyAdvice.planned, nodeKeyAdvice.planned, groupKeyAdvice.planned) {
		out = append(out, key+"s: 1")
	}
	for _, k := range []keySet{topKeyAdvice, nodeKeyAdvice, groupKeyAdvice, alertKeys} {
		for key := range k.hints {
			out = append(out, key+": true")
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

var wrongValues = []string{"", "none", "off", "yes", "0", "-1", "5", "90", "1.5s", "2 minutes", "1000h", "banana", "two words", "Node_1", "NODE1",
	"/tmp/x", "10.0.0.1", "10.0.0.1/24", "http://example.org/x", "[]", "[a, b]", "[node1, nod1]", "[node1, Node1]", "[dv]", "{}", "{a: b}"}

// misspellings returns typical misspellings of a word.
func misspellings(w string) []string {
	if len(w) < 2 {
		return nil
	}
	return []string{w[:len(w)-1], w + "s", w[:len(w)-2] + w[len(w)-1:] + w[len(w)-2:len(w)-1], strings.ToUpper(w), strings.ReplaceAll(w, "_", "-")}
}

// forEachMistake calls visit with each variant of the specimen that contains exactly one mistake.
func (s specimen) forEachMistake(stray []string, visit func(label string, lines []string)) {
	lines := splitLines(s.head + s.body + s.tail)
	first := len(splitLines(s.head))
	seen := map[int]bool{}
	for i := first; i < first+len(splitLines(s.body)); i++ {
		p, ok := parseLine(lines[i])
		if !ok {
			continue
		}
		keys := misspellings(p.key)
		for _, syn := range keySynonyms {
			if syn.key == p.key {
				keys = append(keys, syn.words...)
			}
		}
		for _, key := range keys {
			visit(fmt.Sprintf("%s spelled %s", p.key, key), withKey(lines, i, key))
		}
		for _, value := range slices.Concat(wrongValues, misspellings(p.value())) {
			visit(fmt.Sprintf("%s set to %q", p.key, value), withPair(lines, i, p.key+": "+value))
		}
		visit(p.key+" omitted", withoutKey(lines, i))
		if start := mappingStart(lines, i); !seen[start] {
			seen[start] = true
			for _, line := range stray {
				visit(fmt.Sprintf("%q beside %s", line, p.key), withSibling(lines, i, line))
			}
		}
	}
}
