package config

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

const (
	copiesHead = "cluster: c\nnodes: {node1: {}, node2: {}, node3: {}}\ngroups:\n  web:\n    nodes: [node1, node2]\n    "
	anAddress  = "{ip: 192.168.60.200/24, interface: eth0}"
	aClone     = "{systemd: haproxy, clone: true}"
	aFollow    = "{follow: 'http://127.0.0.1:8008/primary'}"
	aPromoted  = "{ocf: heartbeat:redis, promote: true}"
)

func groupOf(list ...string) string { return "resources: [" + strings.Join(list, ", ") + "]\n" }

func besideProxy(nodes, resource string) string {
	return groupOf(anAddress) + "    beside: proxy\n  proxy:\n    nodes: [" + nodes + "]\n    " + groupOf(resource)
}

func TestCopiesAreRead(t *testing.T) {
	c, _ := meaning(t, copiesHead+besideProxy("node1, node2", aClone)+"    proof: expiry\n")
	if web, proxy := c.Group("web"), c.Group("proxy"); len(web.Beside) != 1 || proxy.Resources[0].Copies != state.Cloned {
		t.Errorf("%+v beside %+v", web, proxy)
	}
	c, warnings := meaning(t, copiesHead+"proof: expiry\n    "+groupOf(aFollow, "{systemd: redis, clone: true}", anAddress))
	g := c.Group("web")
	if _, lapses := g.ExpiresAfter(); !lapses || g.Resources[0].Copies != state.Followed || g.Resources[0].Monitor != minMonitor {
		t.Errorf("%+v", g)
	}
	if len(warnings) != 1 || strings.Contains(warnings[0], "two nodes at once") {
		t.Errorf("warnings: %q", warnings)
	}
	_, warnings = meaning(t, copiesHead+groupOf(anAddress, aPromoted))
	if !strings.Contains(strings.Join(warnings, "\n"), "starts before ocf:heartbeat:redis is promoted") {
		t.Errorf("warnings: %q", warnings)
	}
}

// A file system that waits while DRBD notices a cut cable has not failed.
func TestChecksOutlastAStallOfDRBD(t *testing.T) {
	for keys, want := range map[string]time.Duration{"": drbdStall, ", monitor: {timeout: 3s}": 3 * time.Second} {
		c, _ := meaning(t, copiesHead+groupOf("{drbd: r0}", "{filesystem: /srv, device: /dev/drbd0, type: ext4"+keys+"}"))
		if g := c.Group("web"); g.Resources[1].MonitorTimeout != want || g.StopTimeout != DefaultStopTimeout {
			t.Errorf("with %q a check has %v, and the stop %v", keys, g.Resources[1].MonitorTimeout, g.StopTimeout)
		}
	}
}

// Each mistake gets one message, and the file is right when its advice is followed.
func TestCopiesAreRefused(t *testing.T) {
	const (
		disk   = "{filesystem: /srv, device: /dev/drbd0, type: ext4}"
		script = "follow: /etc/picket/scripts/leads"
	)
	many := func(n int) (text string) {
		for i := range n {
			text += fmt.Sprintf("  g%d: {nodes: [node1, node2], resources: [{systemd: s%[1]d, clone: true}]}\n", i)
		}
		return groupOf(anAddress) + text
	}
	for _, c := range []struct{ bad, says, good string }{
		{groupOf("{ip: 192.168.60.200/24, interface: eth0, clone: true}"), "a virtual IP runs on one node", groupOf(aClone, anAddress)},
		{groupOf("{ocf: heartbeat:IPaddr2, clone: true}"), "a virtual IP runs on one node", groupOf("{ocf: heartbeat:IPaddr2}")},
		{
			groupOf("{ocf: heartbeat:Filesystem, params: {device: /dev/sdb}, clone: true}"), "would destroy its data",
			groupOf("{ocf: heartbeat:Filesystem, params: {device: 'nas:/www'}, clone: true}"),
		},
		{groupOf("{systemd: haproxy, clone: true, on_fail: move}"), "'on_fail' has no effect", groupOf(aClone)},
		{groupOf("{ocf: heartbeat:Dummy, clone: true, monitor: {depth: [{depth: 10}]}}"), "deep health checks", groupOf("{ocf: heartbeat:Dummy, clone: true}")},
		{groupOf("{" + script + ", stop_timeout: 5s}"), "'stop_timeout' has no effect", groupOf("{" + script + "}")},
		{groupOf("{" + script + ", clone: true}"), "without 'clone'", groupOf("{" + script + "}")},
		{groupOf("{" + script + " 6379}"), "'args: [...]'", groupOf("{" + script + ", args: [6379]}")},
		{groupOf("{" + script + ", args: [--password=x]}"), "contains a secret", groupOf("{" + script + ", args: [--password-file=/x]}")},
		{groupOf("{follow: redis-cli role}"), "wrap it in such a script", groupOf("{" + script + ", expect: master}")},
		{groupOf("{follow: '127.0.0.1:8008/primary'}"), "an http:// or https:// URL", groupOf(aFollow)},
		{groupOf("{follow: 'http://me:canary@127.0.0.1/'}"), "contains credentials", groupOf("{" + script + "}")},
		{groupOf("{follow: 'http://localhost/', ca: /ca.pem}"), "only to an https:// URL", groupOf("{follow: 'https://localhost/', ca: /ca.pem}")},
		{groupOf("{ip: 192.168.60.200/24, interface: eth0, follow: 'http://localhost/'}"), "two entries", groupOf(aFollow, anAddress)},
		{"follow: http://localhost/\n    " + groupOf(anAddress), "an entry of 'resources:'", groupOf(aFollow, anAddress)},
		{"clone: true\n    " + groupOf("{systemd: haproxy}"), "on each resource", groupOf(aClone)},
		{groupOf("{ocf: heartbeat:redis, promotable: true}"), "'promote: true'", groupOf(aPromoted)},
		{"master: true\n    " + groupOf("{ocf: heartbeat:redis}"), "'promote: true'", groupOf(aPromoted)},
		{"proof: expiry\n    " + groupOf(aPromoted, anAddress), "never be a primary on two nodes", groupOf(aPromoted, anAddress)},
		{"parallel: true\n    " + groupOf(aPromoted, anAddress), "remove 'parallel'", "parallel: true\n    " + groupOf(aPromoted, aClone)},
		{groupOf(disk, aPromoted), "move this entry above it", groupOf(aPromoted, disk)},
		{"beside: proxi\n    " + groupOf(anAddress), "is not defined", besideProxy("node1, node2", aClone)},
		{"beside: web\n    " + groupOf(aClone), "beside itself", groupOf(aClone)},
		{besideProxy("node1, node2", "{systemd: haproxy}"), "has no clone", besideProxy("node1, node2", aClone)},
		{besideProxy("node1, node3", aClone), "can run on node2, where proxy has no clones", besideProxy("node1, node3, node2", aClone)},
		{many(state.MaxReplicas + 1), "more than 64", many(state.MaxReplicas)},
	} {
		_, err := ParseCluster("c.yaml", []byte(copiesHead+c.bad))
		if text := fmt.Sprint(err); !strings.Contains(text, c.says) || strings.Count(text, "c.yaml:") != 1 || strings.Contains(text, "canary") {
			t.Errorf("%s: want one message with %q, got: %v", c.bad, c.says, err)
		}
		meaning(t, copiesHead+c.good)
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
		c, warnings := meaning(t, copiesHead+groupOf("{drbd: r0"+keys+"}"))
		if got := strings.Contains(strings.Join(warnings, "\n"), "monitor interval of drbd:r0"); got != want {
			t.Errorf("with %q, warned = %t, want %t: %q", keys, got, want, warnings)
		}
		if got := c.Group("web").Resources[0].Monitor; got != 5*time.Second {
			t.Errorf("with %q, the interval is %v, want 5s", keys, got)
		}
	}
}
