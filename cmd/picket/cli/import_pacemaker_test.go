package cli

import (
	"bytes"
	"context"
	"strings"
	"testing"
)

// TestImportExitCodes checks that the exit code is 0 only if the result can replace the original configuration,
// and that the result is printed in every case.
func TestImportExitCodes(t *testing.T) {
	const web = "node a\nnode b\nprimitive web systemd:nginx\n"
	const addressOutlastsDemotion = "\nms dbs db\nprimitive ip IPaddr2 params ip=10.0.0.7 cidr_netmask=24 nic=eth0\n" +
		"colocation c inf: ip dbs:Master\norder o1 Mandatory: dbs:promote ip:start symmetrical=false\n" +
		"order o2 Mandatory: dbs:demote ip:stop symmetrical=false"
	redfish := func(node, system string) string {
		return "primitive f" + node + " stonith:fence_redfish params ip=10.0.0.9 username=u password=p pcmk_host_list=" + node + system + "\n"
	}
	for _, c := range []struct {
		name, text string
		code       int
		said       string
	}{
		{"all is kept", web, 0, "can be applied"},
		{"stopped", web + "primitive old systemd:old meta target-role=Stopped", 0, "stays stopped"},
		{"a wish", web + "primitive db systemd:db\ncolocation c 50: web db", 0, "no optional constraints"},
		{"runs nowhere", web + "primitive t systemd:backup.timer", 1, "Missing from the cluster configuration:"},
		{"a primary stays one", web + "primitive db redis\nms dbs db", 0, "maintenance-mode --update true'. Then, on every node"},
		{"PostgreSQL", web + "primitive db pgsql params pgdata=/var/lib/postgresql/15/main\nms dbs db", 0, "added by pgsql RA"},
		{"replicated, and left out", web + "primitive db galera\nms dbs db", 6, "keep Pacemaker running"},
		{"replicated, and not started", web + "primitive db redis\nms dbs db meta is-managed=false", 6, "keep Pacemaker running"},
		{"left out, and did not run", web + "primitive db galera\nms dbs db meta target-role=Stopped", 0, "can be applied"},
		{"DRBD has no name", web + "primitive f Filesystem params device=/dev/drbd0 directory=/x", 6, "'drbd: RESOURCE'"},
		{"a ban is lost", web + "location l web rule -inf: not_defined healthy", 1, "do not continue until"},
		{"an alert may act", web + "alert x /opt/hook.sh", 0, "runs on the leader instead of the affected node"},
		{"a file system monitor", web + "primitive m ocf:suse:SAPHanaFilesystem", 1, "had the primary fenced"},
		{"node health is unused", web + "primitive m ocf:pacemaker:HealthCPU", 0, "not needed"},
		{"node health", web + "primitive m ocf:pacemaker:HealthCPU\nproperty node-health-strategy=migrate-on-red", 1, "unhealthy node"},
		{"a monitor fences", web + "primitive m ethmonitor params interface=eth1 op monitor interval=5 on-fail=fence", 1, "fence the node"},
		{"an event program", web + "primitive m ClusterMon params extra_options=\"-E /opt/x\"", 1, "for each cluster event"},
		{"an untested agent", web + "primitive db ocf:mssql:ag\nms dbs db", 0, "has not been tested with picket"},
		{"notifications", web + "primitive x ocf:site:x\nclone xs x meta notify=true", 1, "no longer notified"},
		{"a unit is never notified", web + "primitive x systemd:x\nclone xs x meta notify=true", 0, "can be applied"},
		{"the address comes first", web + "primitive db pgsqlms" + addressOutlastsDemotion, 0, "ip now starts before dbs is promoted"},
		{"a stop order is reversed", web + "primitive db redis" + addressOutlastsDemotion, 1, "ip is stopped before dbs is demoted"},
		{"a preference is lost", web + "location l web rule 50: has_cache eq 1", 1, "recover_with"},
		{"only a watchdog", web + "property stonith-watchdog-timeout=10", 0, "the watchdog of a virtual machine"},
		{"two Redfish systems", web + redfish("a", " systems_uri=/s/1") + redfish("b", " systems_uri=/s/2"), 0, "can be applied"},
		{"one Redfish system", web + redfish("a", " systems_uri=/s/1") + redfish("b", " systems_uri=/s/1/"), 1, "is already the fence device"},
		{"a default Redfish system", web + redfish("a", "") + redfish("b", " systems_uri=/s/1"), 1, "is already the fence device"},
		{"a default switch", web + "primitive fa stonith:fence_apc params username=apc ip=10.0.0.9 plug=3 pcmk_host_list=a\n" +
			"primitive fb stonith:fence_apc params username=apc ip=10.0.0.9 plug=3 switch=1 pcmk_host_list=b", 1, "is already the fence device"},
		{"the dependent moves away", web + "primitive db systemd:db\ncolocation c -100: db web\norder o Mandatory: db web", 1,
			"add 'prefer_apart: db' to group web"},
		{"one BMC", web + redfish("a", "") + redfish("b", ""), 1, "the BMC 10.0.0.9 of b"},
		{"a range of addresses", web + "primitive ip IPaddr2 params ip=10.0.0.7 unique_clone_address=true\nclone ips ip meta globally-unique=true",
			1, "one group for each address"},
		{"a value is missing", web + "primitive ip IPaddr2 params ip=10.0.0.7", 1, "is incomplete"},
	} {
		var out, said bytes.Buffer
		code := Run(context.Background(), []string{"import", "pacemaker", "-"}, strings.NewReader(c.text), &out, &said, Hooks{})
		if code != c.code || !strings.Contains(out.String(), "nginx.service") ||
			!strings.Contains(strings.Join(strings.Fields(said.String()), " "), c.said) ||
			code != 0 && strings.Contains(said.String(), "can be applied") ||
			code == 6 && strings.Contains(said.String(), "disable") {
			t.Errorf("%s: exit code %d\n%s%s", c.name, code, &out, &said)
		}
	}
}
