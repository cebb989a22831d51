package config

import (
	"fmt"
	"strings"
	"testing"
)

// TestDataAndSecondInstances checks that a service is refused if a failover would leave its data behind or could run it twice with
// unknown effects, and that a stored configuration with the same text remains valid.
func TestDataAndSecondInstances(t *testing.T) {
	const (
		ip, fs    = "{ip: 10.0.0.9/24, interface: eth0}, ", "{filesystem: /srv, device: /dev/sdb, type: xfs}"
		expiry    = "proof: expiry, resources: [" + ip
		fenced    = "resources: [" + ip
		noStorage = "has no storage or replication for it"
		unknown   = "does not know it to be stateless"
		stateful  = "stores data that would be destroyed"
	)
	other := func(name, keys string) string { return "}\n  " + name + ": {nodes: [node1, node2], " + keys }
	for group, want := range map[string]string{
		expiry + "{systemd: haproxy}, {script: /etc/init.d/nginx}, {ocf: 'heartbeat:apache'}]": "",
		expiry + "{systemd: 'stunnel@a.service'}, {systemd: prometheus-node-exporter}]":        "",
		expiry + "{systemd: docker}]":                                                                       unknown,
		expiry + "{systemd: haproxy-backup}]":                                                               unknown,
		expiry + "{script: /etc/init.d/app, may_run_twice: false}]":                                         unknown,
		expiry + "{script: /etc/init.d/app, data: disposable}]":                                             unknown,
		expiry + "{script: /etc/init.d/app, may_run_twice: true}]":                                          "",
		expiry + "{script: /etc/init.d/app, clone: true}]":                                                  "",
		expiry + "{systemd: mssql-server}]":                                                                 stateful,
		expiry + "{systemd: redis, may_run_twice: true}]":                                                   stateful,
		expiry + "{systemd: redis, may_run_twice: true, data: external}]":                                   stateful,
		expiry + "{systemd: redis, may_run_twice: true, data: disposable}]":                                 "",
		fenced + "{systemd: app}]":                                                                          "",
		fenced + "{systemd: mariadb}]":                                                                      noStorage,
		fenced + "{script: /etc/init.d/redis-server}]":                                                      noStorage,
		fenced + "{ocf: 'heartbeat:pgsql', may_run_twice: true}]":                                           noStorage,
		fenced + "{systemd: redis, clone: true}]":                                                           noStorage,
		"resources: [{systemd: postfix, clone: true}]":                                                      "",
		fenced + "{systemd: mariadb, data: external}]":                                                      "",
		fenced + "{systemd: redis, data: disposable}]":                                                      "",
		fenced + "{ocf: 'heartbeat:redis', promote: true}]":                                                 "",
		fenced + fs + ", {systemd: mariadb}]":                                                               "",
		fenced + "{ocf: 'heartbeat:Filesystem'}, {systemd: mariadb}]":                                       "",
		fenced + "{systemd: mariadb}, " + fs + "]":                                                          "move this entry below it",
		"parallel: true, " + fenced + fs + ", {systemd: mariadb}]":                                          "remove 'parallel'",
		"resources: [{postgresql: 17/main, min_standbys: 0}, {systemd: postgresql-backup}]":                 "",
		"resources: [{postgresql: 17/main, min_standbys: 0}, {systemd: redis}]":                             noStorage,
		fenced + "{systemd: mariadb}]" + other("disk", "resources: ["+fs+"]"):                               noStorage,
		"with: disk, after: disk, " + fenced + "{systemd: mariadb}]" + other("disk", "resources: ["+fs+"]"): "",
		"with: app, after: disk, " + fenced + "{systemd: mariadb}]" + other("app", "with: disk, resources: [{systemd: app}]") + other("disk", "resources: ["+fs+"]"): "",
	} {
		text := []byte(specimenNodes + "groups:\n  g: {nodes: [node1, node2], " + group + "}\n")
		_, err := ParseCluster("c.yaml", text)
		if (err != nil) != (want != "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", group, err, want)
		}
		if stored, err := ParseStoredCluster("c.yaml", text); err != nil || (len(stored.Unsafe) == 1) != (want != "") {
			t.Errorf("%s: as a stored configuration, it has the findings %v and the error %v", group, stored.Unsafe, err)
		}
	}
	if _, err := ParseCluster("c.yaml", []byte(specimenNodes+"groups:\n  g: {nodes: [node1], resources: [{systemd: mariadb}]}\n")); err != nil {
		t.Errorf("a database that cannot fail over is refused: %v", err)
	}
}
