package config

import (
	"errors"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// TestGoodLayout checks that the layout analysis finds no fault in valid files, so that an error elsewhere
// never produces advice for correct lines.
func TestGoodLayout(t *testing.T) {
	texts := []string{
		"    cluster: prod\n    nodes:\n        - node1\n        - node2\n",
		"cluster:\n  prod\nnodes:\n  node1:\n    fence:\n      ipmitool: -I lanplus -H h\n        -U u -f /f\n",
		"cluster: prod\nnodes: [node1]\ngroups:\n  alerts:\n    nodes: [\n  node1]\n    resources:\n    -   interface: eth0\n        ip: 10.0.0.1/24\n" +
			"    - ocf: heartbeat:Route\n      params:\n        device: eth0\n        ip: a\n      start_timeout: 9s\n    start_timeout: 20s\n",
	}
	for _, f := range slices.Concat(globFiles(t, "testdata/cluster/good_*.yaml"), globFiles(t, "../../../examples/*.yaml")) {
		b, err := os.ReadFile(f)
		if err != nil {
			t.Fatal(err)
		}
		texts = append(texts, string(b))
	}
	for _, text := range texts {
		c, err := ParseCluster("c.yaml", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		rows := scanRows(strings.Split(c.Config.Source, "\n"))
		assignBlocks(rows, clusterSchema).assignIndents(-2)
		for _, r := range rows {
			if problem, _ := r.describeFault(); problem != "" {
				t.Errorf("line %d: %s\n%s", r.number, problem, text)
			}
		}
	}
}

// TestPastedRemedies checks that following the printed advice produces the intended file, both for mistakes
// that span several lines and for habits from other programs.
func TestPastedRemedies(t *testing.T) {
	const (
		ipmi   = "ipmitool: -I lanplus -H h -U u -f /f"
		fence  = "fence:\n  - " + ipmi + "\n  - watchdog: {}"
		disk   = "- {filesystem: /data, device: /dev/vdb, type: ext4}"
		apache = "- ocf: heartbeat:apache\n  params: {configfile: /x, port: 80}"
	)
	for _, c := range []struct{ place, bad, says, meant string }{
		{"node", "fence:\n  " + ipmi + "\n  watchdog: {}", "c.yaml:9:7: 'ipmitool' starts an entry of 'fence', but has no dash", fence},
		{"node", "fence:\n" + ipmi + "\nwatchdog: {}", "replace lines 9 to 10 with:", fence},
		{"node", "fence: {" + ipmi + ", watchdog: {}}", "must be a list, not a mapping", fence},
		{"node", "fence:\n  bmc:\n    " + ipmi + "\n  dog:\n    watchdog: {}", "'bmc' looks like a name", fence},
		{"node", "fence:\n  - " + ipmi + "\n  - watchdog", "a colon is missing after 'watchdog'", fence},
		{"top", "connectivity:\n  - ping: [10.0.0.1]\n  - damping: 1s", "does not start a list entry", "connectivity: {ping: 10.0.0.1, damping: 1s}"},
		{"top", "connectivity:\n  ping:\n    - 10.0.0.1\n    10.0.0.2\n     -10.0.0.3", "this line starts an entry of 'ping'",
			"connectivity: {ping: [10.0.0.1, 10.0.0.2, 10.0.0.3]}"},
		{"top", "alerts:\n  mail: a@example.org\n  program: /etc/picket/scripts/x", "has no dash",
			"alerts: [{mail: a@example.org}, {program: /etc/picket/scripts/x}]"},
		{"top", "stonith-enabled: false", "is a setting of Pacemaker", ""},
		{"resource", "- filesystem: ext4\n  device: /dev/vdb\n  mountpoint: /data", "ext4 is a type; write 'type: ext4'", disk},
		{"resource", "- filesystem: /dev/vdb\n  directory: /data\n  fstype: ext4", "/dev/vdb is a device", disk},
		{"resource", "- device: /dev/vdb\n  directory: /data\n  fstype: ext4", "write 'filesystem'", disk},
		{"resource", "- vip:\n    ip: 192.168.60.200/24\n    interface: eth0", "'vip' looks like a name", vipEntry},
		{"resource", "- nginx.service", "write 'systemd: nginx.service'", "- systemd: nginx"},
		{"resource", "- ocf: heartbeat:apache\n  params:\n    configfile=/x\n    port=80", "a colon is missing", apache},
		{"resource", "- ocf: heartbeat:apache\n  params:\n    - configfile: /x\n    - port: 80", "belongs under 'params'", apache},
		{"resource", apache + "\n  op monitor interval=10s", "'op' is a setting of Pacemaker", apache},
		{"resource", "- systemd: a\n  monitor:\n  - interval: 10s\n  - timeout: 5s", "belongs under 'monitor'",
			"- {systemd: a, monitor: {interval: 10s, timeout: 5s}}"},
		{"group", "priority: 100\nnopreempt: true", "in order of preference", ""},
		{"group", "state MASTER\nauth_pass canary", "'state' is a setting of keepalived", ""},
		{"group", "auth_pass: canary", "is a setting of keepalived", ""},
	} {
		text := fillTemplate(c.place, c.bad)
		_, err := ParseCluster("c.yaml", []byte(text))
		if err == nil || !strings.Contains(err.Error(), c.says) {
			t.Errorf("%s\nwant %q, got %v", c.bad, c.says, err)
		}
		for range 3 {
			if err == nil {
				break
			}
			if strings.Contains(err.Error(), "canary") {
				t.Errorf("a password is shown: %v", err)
			}
			text, _ = applyAdvice(text, err.Error())
			_, err = ParseCluster("c.yaml", []byte(text))
		}
		got, _ := parseValid(t, text)
		if want, _ := parseValid(t, fillTemplate(c.place, c.meant)); !reflect.DeepEqual(got, want) {
			t.Errorf("applying the suggestions to\n%s\ngave the wrong configuration\n%s", c.bad, text)
		}
	}
}

// TestNothingToPaste checks that a message offers no replacement lines if they would be a guess or would show a
// secret.
func TestNothingToPaste(t *testing.T) {
	for _, c := range []struct{ place, bad, says string }{
		{"resource", "- filesystem: ext4\n  device: /dev/vdb", "write 'type: ext4' and the mount point"},
		{"resource", "- {filesystem: xfs, device: /dev/vdb, mount: /data}", "write 'filesystem: /data'"},
		{"resource", "- systemd: a\n  service: b", "if it means 'systemd', keep only one of the two; the other is on line 15"},
		{"resource", "- systemd: a\n  meta:\n    target-role: Stopped", "'meta' is a setting of Pacemaker"},
		{"resource", "- ocf: heartbeat:mysql\n  params:\n    user: x\n    password canary", "c.yaml:18:11: "},
		{"group", "after:\n  db:\n  dns:", "write [db, dns] instead"},
		{"group", "stopped: true", "'start: false'"},
		{"node", "fence:\n  - watchdog: {}\n    ipmitool: -I lanplus -H h -U u -P canary", "write '- ' before it, and indent the line by 6 spaces"},
	} {
		_, err := ParseCluster("c.yaml", []byte(fillTemplate(c.place, c.bad)))
		if err == nil || !strings.Contains(err.Error(), c.says) || strings.Contains(err.Error(), " with:") ||
			strings.Contains(err.Error(), "canary") {
			t.Errorf("%s\nwant %q, got %v", c.bad, c.says, err)
		}
	}
}

// TestShiftedBlocks shifts each line and the lines nested under it by one or two columns. It checks that every
// message refers to a shifted line, and that the advice restores the file.
func TestShiftedBlocks(t *testing.T) {
	t.Parallel()
	depth := func(l string) int { return len(l) - len(strings.TrimLeft(l, " ")) }
	for _, s := range loadSamples(t) {
		for i, first := range s.lines {
			for k, by := range []int{-2, -1, 1, 2} {
				if !isSampled(i+k) || !linePartsPattern.MatchString(first) || depth(first)+by < 0 {
					continue
				}
				lines := slices.Clone(s.lines)
				var moved []int
				for j := i; j == i || j < len(lines) && depth(lines[j]) > depth(first); j++ {
					lines[j], moved = strings.Repeat(" ", depth(lines[j])+by)+strings.TrimLeft(lines[j], " "), append(moved, j+1)
				}
				if got, err := s.classify(strings.Join(lines, "\n"), moved...); got != outcomeCorrected && got != outcomeUnchanged {
					t.Errorf("%s, lines %v by %d: %s\n%v", s.name, moved, by, got, err)
				}
			}
		}
	}
}

// TestLayoutErrorDoesNotHideOthers checks that a layout error is reported together with other errors, and that
// the node configuration gets the same layout advice.
func TestLayoutErrorDoesNotHideOthers(t *testing.T) {
	_, err := ParseCluster("c.yaml", []byte(fillTemplate("resource", "- ip: 192.168.60.200/24\n  interface eth0\n  refresh: soon")))
	var all *Errors
	if !errors.As(err, &all) || len(all.Diags) != 2 || all.Diags[0].Line != 16 || all.Diags[1].Line != 17 {
		t.Error(err)
	}
	const node = "cluster: prod\ncluster_id: 0123456789abcdef\nname node1\nlinks:\n  - interface: eth0\n  address: 10.0.0.1\n"
	if _, err = ParseNode("c.yaml", []byte(node)); err == nil {
		t.Fatal("ParseNode accepted a node configuration with layout errors")
	}
	text, _ := applyAdvice(node, err.Error())
	if n, err := ParseNode("c.yaml", []byte(text)); err != nil || n.Name != "node1" || len(n.Links) != 1 {
		t.Errorf("%+v, %v", n, err)
	}
}
