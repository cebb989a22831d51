package config

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

const (
	replicatedPreamble = "cluster: c\nnodes: {node1: {}, node2: {}, node3: {}}\ngroups:\n  web:\n    nodes: [node1, node2]\n    "
	vipResource        = "{ip: 192.168.60.200/24, interface: eth0}"
	cloneResource      = "{systemd: haproxy, clone: true}"
	followResource     = "{follow: 'http://127.0.0.1:8008/primary'}"
	promotedResource   = "{ocf: heartbeat:redis, promote: true}"
)

func resourcesLine(list ...string) string { return "resources: [" + strings.Join(list, ", ") + "]\n" }

func besideProxy(nodes, resource string) string {
	return resourcesLine(vipResource) + "    beside: proxy\n  proxy:\n    nodes: [" + nodes + "]\n    " + resourcesLine(resource)
}

func TestReplicatedResourcesAreParsed(t *testing.T) {
	c, _ := parseValid(t, replicatedPreamble+besideProxy("node1, node2", cloneResource)+"    proof: expiry\n")
	if web, proxy := c.Group("web"), c.Group("proxy"); len(web.Beside) != 1 || proxy.Resources[0].Copies != state.Cloned {
		t.Errorf("%+v beside %+v", web, proxy)
	}
	c, warnings := parseValid(t, replicatedPreamble+"proof: expiry\n    "+resourcesLine(followResource, "{systemd: redis, clone: true}", vipResource))
	g := c.Group("web")
	if g.Proof().NeedsFencing() || g.Resources[0].Copies != state.Followed || g.Resources[0].Monitor != minMonitorInterval {
		t.Errorf("%+v", g)
	}
	if len(warnings) > 0 {
		t.Errorf("warnings: %q", warnings)
	}
	_, warnings = parseValid(t, replicatedPreamble+resourcesLine(vipResource, promotedResource))
	if !strings.Contains(strings.Join(warnings, "\n"), "starts before ocf:heartbeat:redis is promoted") {
		t.Errorf("warnings: %q", warnings)
	}
}

// TestMonitorTimeoutCoversDRBDStall checks that a file system on DRBD gets a monitor timeout long enough for
// DRBD to detect a cut cable, unless the file specifies one.
func TestMonitorTimeoutCoversDRBDStall(t *testing.T) {
	for keys, want := range map[string]time.Duration{"": maxDRBDStall, ", monitor: {timeout: 3s}": 3 * time.Second} {
		c, _ := parseValid(t, replicatedPreamble+resourcesLine("{drbd: r0}", "{filesystem: /srv, device: /dev/drbd0, type: ext4"+keys+"}"))
		if g := c.Group("web"); g.Resources[1].MonitorTimeout != want || g.StopTimeout != DefaultStopTimeout {
			t.Errorf("with %q: got monitor timeout %v, stop timeout %v", keys, g.Resources[1].MonitorTimeout, g.StopTimeout)
		}
	}
}

// TestInvalidReplicatedResourcesAreRejected checks that each mistake produces exactly one message, and that
// following its advice gives a valid file.
func TestInvalidReplicatedResourcesAreRejected(t *testing.T) {
	const (
		disk   = "{filesystem: /srv, device: /dev/drbd0, type: ext4}"
		script = "follow: /etc/picket/scripts/leads"
	)
	many := func(n int) (text string) {
		for i := range n {
			text += fmt.Sprintf("  g%d: {nodes: [node1, node2], resources: [{systemd: s%[1]d, clone: true}]}\n", i)
		}
		return resourcesLine(vipResource) + text
	}
	for _, c := range []struct{ bad, says, good string }{
		{resourcesLine("{ip: 192.168.60.200/24, interface: eth0, clone: true}"), "a virtual IP runs on one node", resourcesLine(cloneResource, vipResource)},
		{resourcesLine("{ocf: heartbeat:IPaddr2, clone: true}"), "a virtual IP runs on one node", resourcesLine("{ocf: heartbeat:IPaddr2}")},
		{
			resourcesLine("{ocf: heartbeat:Filesystem, params: {device: /dev/sdb}, clone: true}"), "would destroy its data",
			resourcesLine("{ocf: heartbeat:Filesystem, params: {device: 'nas:/www'}, clone: true}"),
		},
		{resourcesLine("{systemd: haproxy, clone: true, on_fail: move}"), "'on_fail' has no effect", resourcesLine(cloneResource)},
		{resourcesLine("{ocf: heartbeat:Dummy, clone: true, monitor: {depth: [{depth: 10}]}}"), "deep health checks", resourcesLine("{ocf: heartbeat:Dummy, clone: true}")},
		{resourcesLine("{" + script + ", stop_timeout: 5s}"), "'stop_timeout' has no effect", resourcesLine("{" + script + "}")},
		{resourcesLine("{" + script + ", clone: true}"), "without 'clone'", resourcesLine("{" + script + "}")},
		{resourcesLine("{" + script + " 6379}"), "'args: [...]'", resourcesLine("{" + script + ", args: [6379]}")},
		{resourcesLine("{" + script + ", args: [--password=x]}"), "appears to contain a secret", resourcesLine("{" + script + ", args: [--password-file=/x]}")},
		{resourcesLine("{follow: redis-cli role}"), "wrap it in such a script", resourcesLine("{" + script + ", expect: master}")},
		{resourcesLine("{follow: '127.0.0.1:8008/primary'}"), "an http:// or https:// URL", resourcesLine(followResource)},
		{resourcesLine("{follow: 'http://me:canary@127.0.0.1/'}"), "contains credentials", resourcesLine("{" + script + "}")},
		{resourcesLine("{follow: 'http://localhost/', ca: /ca.pem}"), "only to an https:// URL", resourcesLine("{follow: 'https://localhost/', ca: /ca.pem}")},
		{resourcesLine("{ip: 192.168.60.200/24, interface: eth0, follow: 'http://localhost/'}"), "two entries", resourcesLine(followResource, vipResource)},
		{"follow: http://localhost/\n    " + resourcesLine(vipResource), "an entry of 'resources:'", resourcesLine(followResource, vipResource)},
		{"clone: true\n    " + resourcesLine("{systemd: haproxy}"), "on each resource", resourcesLine(cloneResource)},
		{resourcesLine("{ocf: heartbeat:redis, promotable: true}"), "'promote: true'", resourcesLine(promotedResource)},
		{"master: true\n    " + resourcesLine("{ocf: heartbeat:redis}"), "'promote: true'", resourcesLine(promotedResource)},
		{"proof: expiry\n    " + resourcesLine(promotedResource, vipResource), "never be a primary on two nodes", resourcesLine(promotedResource, vipResource)},
		{"parallel: true\n    " + resourcesLine(promotedResource, vipResource), "remove 'parallel'", "parallel: true\n    " + resourcesLine(promotedResource, cloneResource)},
		{resourcesLine(disk, promotedResource), "move this entry above it", resourcesLine(promotedResource, disk)},
		{"beside: proxi\n    " + resourcesLine(vipResource), "is not defined", besideProxy("node1, node2", cloneResource)},
		{"beside: web\n    " + resourcesLine(cloneResource), "beside itself", resourcesLine(cloneResource)},
		{besideProxy("node1, node2", "{systemd: haproxy}"), "has no clone", besideProxy("node1, node2", cloneResource)},
		{besideProxy("node1, node3", cloneResource), "can run on node2, where proxy has no clones", besideProxy("node1, node3, node2", cloneResource)},
		{many(state.MaxReplicas + 1), "more than 64", many(state.MaxReplicas)},
	} {
		_, err := ParseCluster("c.yaml", []byte(replicatedPreamble+c.bad))
		if text := fmt.Sprint(err); !strings.Contains(text, c.says) || strings.Count(text, "c.yaml:") != 1 || strings.Contains(text, "canary") {
			t.Errorf("%s: want one message with %q, got: %v", c.bad, c.says, err)
		}
		parseValid(t, replicatedPreamble+c.good)
	}
}

func TestIgnoredMonitorIntervalOfDRBDIsReported(t *testing.T) {
	for keys, want := range map[string]bool{
		"":                           false,
		", monitor: 5s":              false,
		", monitor: {timeout: 30s}":  false,
		", monitor: 30s":             true,
		", monitor: {interval: 30s}": true,
	} {
		c, warnings := parseValid(t, replicatedPreamble+resourcesLine("{drbd: r0"+keys+"}"))
		if got := strings.Contains(strings.Join(warnings, "\n"), "monitor interval of drbd:r0"); got != want {
			t.Errorf("with %q, warned = %t, want %t: %q", keys, got, want, warnings)
		}
		if got := c.Group("web").Resources[0].Monitor; got != 5*time.Second {
			t.Errorf("with %q, the interval is %v, want 5s", keys, got)
		}
	}
}

// TestAddressMayPrecedePostgreSQLAgent checks that the order that these agents need causes no advice to change it.
func TestAddressMayPrecedePostgreSQLAgent(t *testing.T) {
	for _, agent := range []string{"pgsql", "pgsqlms"} {
		for first, want := range map[string]bool{vipResource: false, vipResource + ", {systemd: app}": true} {
			_, warnings := parseValid(t, replicatedPreamble+resourcesLine(first, "{ocf: heartbeat:"+agent+", promote: true}"))
			if strings.Contains(strings.Join(warnings, "\n"), "move this entry above it") != want {
				t.Errorf("%s before %s gives the warnings %q", first, agent, warnings)
			}
		}
	}
}
