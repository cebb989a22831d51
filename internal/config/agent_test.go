package config

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/fencing/agent"
	"github.com/picket-ha/picket/fencing/devices"
)

// installFakeAgents points agent.Dir, for the duration of the test, at a directory of fake fence agents that
// print their metadata.
func installFakeAgents(t *testing.T) {
	t.Helper()
	old := agent.Dir
	agent.Dir = t.TempDir()
	t.Cleanup(func() { agent.Dir = old })
	for name, actions := range map[string]string{"fence_pdu": `<action name="reboot"/>`, "fence_fabric": "", "fence_vbox": `<action name="reboot"/>`} {
		text := "#!/bin/sh\ncat <<'E'\n" + `<resource-agent name="x"><parameters>
<parameter name="action" required="1"><content type="string"/></parameter>
<parameter name="ip" required="1" obsoletes="ipaddr"><content type="string"/></parameter>
<parameter name="ipaddr" required="1" deprecated="1"><content type="string"/></parameter>
<parameter name="password" required="0" obsoletes="passwd"><content type="string"/></parameter>
<parameter name="plug" required="1" obsoletes="port"><content type="string"/></parameter>
<parameter name="ssl_insecure" required="0"><content type="boolean"/></parameter>
<parameter name="login_timeout" required="0"><content type="second" default="5"/></parameter>
<parameter name="snmp_version" required="0"><content type="select"><option value="1"/><option value="2c"/></content></parameter>
<parameter name="identity_file" required="0"><content type="string"/></parameter>
</parameters><actions><action name="off"/><action name="status"/>` + actions + "</actions></resource-agent>\nE\n"
		if err := os.WriteFile(filepath.Join(agent.Dir, name), []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
	}
}

func agentFile(entry string) string {
	return "cluster: prod # keep me\nnodes:\n  node1:\n    fence:\n      - " + strings.ReplaceAll(entry, "\n", "\n        ") + "\n"
}

// TestInvalidAgentEntryIsRejected checks that an invalid fence agent entry is rejected with a position and a
// fix, and that the message shows no secret.
func TestInvalidAgentEntryIsRejected(t *testing.T) {
	installFakeAgents(t)
	for entry, want := range map[string]string{
		"agent: fence_pdu\nport: 1\nparams: {ip: h, ssl_insecur: true}":               "7:25: unknown key 'ssl_insecur' in the parameters of fence_pdu; did you mean 'ssl_insecure'?",
		"agent: fence_pdu\nport: 1\nparams: {ssl_insecure: true}":                     "fence_pdu requires the parameter 'ip'; add it to 'params:'",
		"agent: fence_pdu\nparams: {ip: h}":                                           "set 'port: ...'",
		"agent: fence_pdu\nport: 1\nparams: {ip: h, ssl_insecure: perhaps}":           "write true or false",
		"agent: fence_pdu\nport: 1\nparams: {ip: h, login_timeout: 5s}":               "write a whole number of seconds",
		"agent: fence_pdu\nport: 1\nparams: {ip: h, snmp_version: 3}":                 "write one of 1, 2c",
		"agent: fence_pdu\nport: 1\nparams: {ip: h, method: cycle}":                   "picket sends only the off and on actions; remove it",
		"agent: fence_pdu\nport: 1\nparams: {ip: h, ipaddr: i}":                       "'ip' and 'ipaddr' are the same parameter; keep only one",
		"agent: fence_pdu\nport: 1\nparams: {ip: h, verbose: 1}":                      "the agent would write its password to files",
		"agent: fence_pdu\nport: 1\nparams: {ip: h, debug_file: /tmp/x}":              "the agent would write its password to files",
		"agent: fence_pdu\nport: 1\nparams: {ip: h, option: off}":                     "picket chooses the action itself; remove it",
		"agent: fence_pdu\nport: 1\nparams: {ip: h, passwd_script: /x}":               "set password_file to that file",
		"agent: fence_pdu\nport: 1\nparams: {ip: h, passwd: canary, passwd_file: /x}": "keep only one",
		"agent: fence_pdu\nport: 1\nparams: {ip: h, password_file: x}":                "is not an absolute path",
		"agent: fence_pdu\nport: 1\nparams: {ip: h, pcmk_host_map: 'node7:2'}":        "",
		"agent: fence_pdu\nparams: {ip: h, pcmk_host_map: 'node7:2'}":                 "has no port for node1; write 'port: ...'",
		"agent: fence_pdu\nparams: {ip: h, pcmk_host_list: 'node7 node8'}":            "list the device under the node that it controls",
		"agent: fence_pdu\nport: 1\ntimeout: 1s\nparams: {ip: h}":                     "between 5s and 5m",
		"agent: fence_fabric\nport: 1\nparams: {ip: h}":                               "use an agent that controls the node's power",
		"agent: fence_azure_arm\nport: 1\nparams: {network_fencing: true}":            "would count as off while it can still write to its disks; remove it",
		"agent: fence_scsi\nport: 1":                                                  "use an agent that controls the node's power",
		"agent: fence_sbd":                                                            "write 'watchdog: {}' instead",
		"agent: ../fence_pdu":                                                         "is not the name of a fence agent",
		"agent: apc":                                                                  "is not the name of a fence agent",
		"agent: fence_idrac\nparams: {ipaddr: 10.0.0.1, login: root, passwd: canary}": "'- ipmitool: -I lanplus -H 10.0.0.1 -U root -f /etc/picket/node1.bmc'",
		"agent: pcs stonith create f fence_pdu ipaddr=h passwd=canary port=1":         "write {agent: fence_pdu, params: {ipaddr: h, passwd_file: /etc/picket/node1.pass, port: 1}}",
	} {
		_, err := ParseCluster("f.yaml", []byte(agentFile(entry)))
		if want == "" {
			if err != nil {
				t.Errorf("%s:\n%v", entry, err)
			}
			continue
		}
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "canary") {
			t.Errorf("%s:\n%v\nwant %s", entry, err, want)
		}
	}
}

// TestAgentTimeout checks that a fence agent gets at least as much time as its own timeouts add up to, even if
// the entry specifies less.
func TestAgentTimeout(t *testing.T) {
	installFakeAgents(t)
	for entry, c := range map[string]struct {
		want time.Duration
		says string
	}{
		"agent: fence_else\nport: 1":                                     {40 * time.Second, ""},
		"agent: fence_aws\nport: i-1":                                    {93 * time.Second, ""},
		"agent: fence_else\nport: 1\ntimeout: 1m":                        {time.Minute, ""},
		"agent: fence_else\nport: 1\ntimeout: 10s":                       {33 * time.Second, "allows itself 33s, so picket uses the longer time"},
		"agent: fence_else\nport: 1\nparams: {power_timeout: 60}":        {93 * time.Second, ""},
		"agent: fence_else\nport: 1\nparams: {power_timeout: 3600}":      {5 * time.Minute, "picket terminates it after 5m"},
		"agent: fence_azure_arm\nport: 1\nparams: {network_fencing: no}": {213 * time.Second, ""},
		"agent: fence_redfish":                                           {70 * time.Second, "picket waits 30s before it trusts"},
		"agent: fence_aws_vpc_net\nport: i-1":                            {40 * time.Second, "picket does not use it"},
	} {
		c1, err := ParseCluster("f.yaml", []byte(agentFile(entry)))
		if err != nil {
			t.Errorf("%s: %v", entry, err)
			continue
		}
		if got := c1.Config.Nodes[0].Fence[0].Other.Timeout; got != c.want ||
			!strings.Contains(strings.Join(c1.Warnings, "\n"), c.says) {
			t.Errorf("%s: %v, %q", entry, got, c1.Warnings)
		}
	}
}

// TestAgentConfigIsIndependentOfHost checks that the parsed configuration is the same whether or not the agent
// is installed, and whether or not the entry uses Pacemaker's parameter names.
func TestAgentConfigIsIndependentOfHost(t *testing.T) {
	read := func(entry string) Cluster {
		c, err := ParseCluster("f.yaml", []byte(agentFile(entry)))
		if err != nil {
			t.Fatal(err)
		}
		c.Config.Source = ""
		return c
	}
	const entry = "agent: fence_pdu\nport: 2\nidentity: trusted\nparams: {ip: h, password_file: /etc/picket/p, ssl_insecure: yes}"
	none := read(entry)
	if !strings.Contains(strings.Join(none.Warnings, "\n"), "not installed") {
		t.Errorf("%q", none.Warnings)
	}
	installFakeAgents(t)
	if got := read(entry); !reflect.DeepEqual(got.Config, none.Config) {
		t.Errorf("%+v\n%+v", got.Config, none.Config)
	}
	old := read("agent: stonith:fence_pdu\nidentity: trusted\nparams: {ssl_insecure: yes, ipaddr: h, passwd_file: /etc/picket/p, pcmk_host_map: 'node1:2;node2:3', pcmk_delay_max: 5s, delay: 3}")
	if !reflect.DeepEqual(old.Config, none.Config) {
		t.Errorf("%s\n%s", old.Config.Nodes[0].Fence[0].Other.Options, none.Config.Nodes[0].Fence[0].Other.Options)
	}
	if is := devices.InfoOf(none.Config.Nodes[0].Fence[0]); is.Host != "h" || is.Outlet != "2" ||
		is.Secrets[0] != "/etc/picket/p" {
		t.Errorf("%+v", is)
	}
}

// TestAgentPasswordInComment checks that a password in a comment is refused, because the comment would be
// copied to every node.
func TestAgentPasswordInComment(t *testing.T) {
	_, err := ParseCluster("f.yaml",
		[]byte(agentFile("agent: fence_else\nparams: {ip: h, password_file: /x} # was passwd: canary")))
	if err == nil || !strings.Contains(err.Error(), "this comment appears to contain a secret") || strings.Contains(err.Error(), "canary") {
		t.Error(err)
	}
}

// TestAgentSharedOutlet checks that two nodes may share a fence device, but not one outlet of it.
func TestAgentSharedOutlet(t *testing.T) {
	installFakeAgents(t)
	for entries, want := range map[[2]string]string{
		{"{agent: fence_pdu, port: 1, params: {ip: h}}", "{agent: fence_pdu, port: 2, params: {ip: h}}"}:           "",
		{"{agent: fence_pdu, port: 1, params: {ip: h}}", "{agent: fence_pdu, port: 1, params: {ip: H}}"}:           "already the fence device of node1",
		{"{agent: fence_vbox, params: {ip: h}}", "{agent: fence_vbox, params: {ip: h}}"}:                           "",
		{"{agent: fence_vbox, port: a, params: {ip: h}}", "{agent: fence_vbox, port: a, params: {ip: h}}"}:         "already the fence device",
		{"{agent: fence_vbox, port: a, params: {ip: h}}", "{agent: fence_pdu, port: a, params: {ip: h, plug: a}}"}: "already the fence device",
	} {
		_, err := ParseCluster("f.yaml",
			[]byte("cluster: c\nnodes:\n  node1: {fence: ["+entries[0]+"]}\n  node2: {fence: ["+entries[1]+"]}\n"))
		if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%v: %v", entries, err)
		}
	}
}

// TestAgentExternalise checks that inline secrets in an agent's parameters are moved to files, wherever they
// appear on the line.
func TestAgentExternalise(t *testing.T) {
	installFakeAgents(t)
	const file = "/etc/picket/node1.agent-1."
	for in, want := range map[string]string{
		"params: {ip: h, password: canary, ssl_insecure: 1}":   "params: {ip: h, password_file: " + file + "password, ssl_insecure: 1}",
		"params: {password: 'can''ary', ip: h}":                "params: {password_file: " + file + "password, ip: h}",
		"params:\n  ip: h\n  passwd: \"canary # 1\" # mine":    "params:\n  ip: h\n  passwd_file: " + file + "passwd # mine",
		"params:\n  ip: h\n  passwd: canary canary":            "params:\n  ip: h\n  passwd_file: " + file + "passwd",
		"params: {community: canary, ip: h, password: canary}": "params: {community_file: " + file + "community, ip: h, password_file: " + file + "password}",
		"params:\n  ip: h\n  password: canary\n    more":       "cannot be moved",
	} {
		c, err := ParseCluster("f.yaml", []byte(agentFile("agent: fence_else\nport: 1\n"+in)))
		if err != nil {
			t.Errorf("%s: %v", in, err)
			continue
		}
		if s := string(c.Config.Nodes[0].Fence[0].Other.Options) + strings.Join(c.Warnings, ""); strings.Contains(s,
			"canary") {
			t.Errorf("a secret is shown: %s", s)
		}
		got, files, err := ExternalizePasswords("f.yaml", c, "/etc/picket")
		if want == "cannot be moved" {
			if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "canary") {
				t.Errorf("%s: %v", in, err)
			}
			continue
		}
		if err != nil || got.Config.Source != agentFile("agent: fence_else\nport: 1\n"+want) ||
			len(files) != len(c.Secrets) {
			t.Errorf("%s: %v\n%s", in, err, got.Config.Source)
		}
	}
}
