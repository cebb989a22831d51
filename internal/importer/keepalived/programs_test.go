package keepalived

import (
	"fmt"
	"strings"
	"testing"

	"github.com/picket-ha/picket/internal/importer/convert"
	"github.com/picket-ha/picket/internal/importer/converttest"
)

const (
	trackedScript = "vrrp_script s {\n script \"%s\"\n}\nvrrp_instance i {\n track_script {\n s\n }\n"
	notifyScript  = "vrrp_instance i {\n notify_master \"%s\"\n"
)

// importPair imports two nodes whose instance begins with head. Each has its own s.sh, unless its text is empty.
func importPair(t *testing.T, head, command, scriptOfA, scriptOfB string) convert.Result {
	t.Helper()
	var sources []Source
	for i, script := range []string{scriptOfA, scriptOfB} {
		conf := fmt.Sprintf(head+" interface eth0\n virtual_router_id 9\n priority %d\n virtual_ipaddress {\n 10.0.0.9/24\n }\n}\n", command, 101-i)
		s := Source{Node: []string{"a", "b"}[i], Text: []byte(conf), Beside: map[string][]byte{}}
		if script != "" {
			s.Beside["s.sh"] = []byte("#!/bin/sh\n" + script + "\n")
		}
		sources = append(sources, s)
	}
	r, err := Import(sources, Options{})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// TestProgramThatSwitchesDataNeedsFencing checks every kind of program, with the command on the backup only.
func TestProgramThatSwitchesDataNeedsFencing(t *testing.T) {
	for _, script := range []string{
		"if ip -o address | grep -q 10.0.0.9; then pg_ctlcluster 15 main promote; fi",
		"su postgres -c '/usr/lib/postgresql/15/bin/pg_ctl promote'",
		`psql -c "select pg_promote()"`,
		"mysql <<E\nSTOP SLAVE;\nE",
		"mysql -e 'set global read_only=0'",
		"echo 'replicaof no one' | redis-cli",
		"drbdadm primary r0",
		"mount /dev/sdb1 /srv",
		"touch /var/lib/postgresql/trigger",
		"ip address | grep -q 10.0.0.9 && systemctl start mariadb",
	} {
		for _, head := range []string{trackedScript, notifyScript, "vrrp_instance i {\n notify_fault \"%s\"\n"} {
			r := importPair(t, head, "/etc/keepalived/s.sh", "true", script)
			if !r.HasLosses() || !r.Fencing || strings.Contains(r.ClusterFile(), "proof:") {
				t.Errorf("%q in %q fails over without fencing:\n%s", script, head, converttest.FormatFindings(r))
			}
		}
	}
}

func TestWhichChecksAreLosses(t *testing.T) {
	for _, c := range []struct{ a, b, loss string }{
		{"pg_isready -q", "# the same\npg_isready  -q", ""},
		{"mysql -e 'select @@read_only' || systemctl restart mysql", "mysql -e 'select @@read_only' || systemctl restart mysql", ""},
		{"mount | grep -q /srv", "mount | grep -q /srv", ""},
		{"pg_isready -q", "pg_isready -q -p 5433", "runs different commands on b than on a"},
		{"pg_isready -q", "", "could not read /etc/keepalived/s.sh"},
	} {
		r := importPair(t, trackedScript, "/etc/keepalived/s.sh", c.a, c.b)
		if report := converttest.FormatFindings(r); r.HasLosses() != (c.loss != "") || !strings.Contains(report, c.loss) || r.Fencing {
			t.Errorf("%q and %q: want the loss %q, and no fencing:\n%s", c.a, c.b, c.loss, report)
		}
	}
}

// TestServiceThatWouldRunTwiceIsLost covers the commands that stopped a service where picket does not run them.
func TestServiceThatWouldRunTwiceIsLost(t *testing.T) {
	for _, other := range []string{`notify_backup "systemctl stop app"`, "notify_backup \"logger backup\"\n notify_fault \"systemctl stop app\""} {
		if r := importPair(t, notifyScript+" "+other+"\n", "systemctl start app", "", ""); !r.HasLosses() {
			t.Errorf("%s:\n%s", other, converttest.FormatFindings(r))
		}
	}
}

func TestSecretsInCommandsMoveToFiles(t *testing.T) {
	for _, command := range []string{
		"/usr/bin/tell --password=canary",
		"TOKEN=canary /usr/bin/tell",
		"/usr/bin/curl -u ann:canary https://example.org/",
		"/usr/bin/curl -f https://hooks.slack.com/services/canary",
	} {
		for head, file := range map[string]string{trackedScript: "/etc/picket/s.secret", notifyScript: "/etc/picket/i-master.secret"} {
			r := importPair(t, head, command, "", "")
			text, report := r.ClusterFile(), converttest.FormatFindings(r)
			if strings.Contains(text+report, "canary") || !strings.Contains(text, "{file: "+file+"}") || !strings.Contains(report, file) {
				t.Errorf("%s:\n%s%s", command, text, report)
			}
			checkValid(t, r)
		}
	}
}

func TestAddressOnLoopbackIsNotAnnounced(t *testing.T) {
	r := importPair(t, "vrrp_instance i {\n virtual_ipaddress_excluded {\n %s\n }\n", "192.0.2.50/32 dev lo", "", "")
	if checkValid(t, r); strings.Count(r.ClusterFile(), "announce: none") != 1 {
		t.Error(r.ClusterFile())
	}
}
