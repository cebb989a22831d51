package heartbeat

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/importer/convert"
	"github.com/picket-ha/picket/internal/importer/converttest"
)

// loadFiles reads one directory of testdata/clusters. Except in the directory "seed", the files are marked as
// readable by other users.
func loadFiles(t testing.TB, dir string) Files {
	t.Helper()
	read := func(name string) []byte {
		b, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			t.Fatal(err)
		}
		return b
	}
	open := filepath.Base(dir) != "seed"
	return Files{
		HACF: read("ha.cf"), Resources: read("haresources"), Authkeys: read("authkeys"), OpenCF: open, OpenKeys: open,
	}
}

// TestImport checks that each test cluster yields its golden configuration and findings, without any key or
// password. The configuration must be valid, except for "sample", whose addresses lack a prefix length and an
// interface.
func TestImport(t *testing.T) {
	dirs, err := filepath.Glob("testdata/clusters/*")
	if err != nil || len(dirs) < 7 {
		t.Fatalf("%d directories: %v", len(dirs), err)
	}
	for _, dir := range dirs {
		t.Run(filepath.Base(dir), func(t *testing.T) {
			r, err := Import(loadFiles(t, dir), Options{})
			open := filepath.Base(dir) == "sample"
			if err := converttest.CheckGolden(t, dir, r, err); (err != nil) != open {
				t.Errorf("parsing the generated cluster configuration: got error %v, want an error only for the sample directory", err)
			}
		})
	}
}

// TestImportTypicalPair checks that the resource line of a typical two-node tutorial is imported completely,
// and that its unsafe settings are reported.
func TestImportTypicalPair(t *testing.T) {
	r, err := Import(loadFiles(t, "testdata/clusters/seed"), Options{})
	if err != nil {
		t.Fatal(err)
	}
	c, err := config.ParseCluster("cluster.yaml", []byte(r.ClusterFile()))
	if err != nil {
		t.Fatal(err)
	}
	g := c.Config.Groups[0]
	fs, ip := g.Resources[1].Filesystem, g.Resources[0].IP
	if len(c.Config.Groups) != 1 || !g.Failback || !slices.Equal(g.Nodes, []ids.Node{"node1", "node2"}) ||
		ip.Prefix.String() != "192.168.60.200/24" || ip.Interface != "eth0" ||
		fs.Device != "/dev/sdb5" || fs.Mount != "/webdata" || fs.Type != "ext3" {
		t.Errorf("the group is %+v", g)
	}
	if c.Config.Connectivity == nil || c.Config.Connectivity.Targets[0].Addrs[0].String() != "192.168.60.1" {
		t.Errorf("connectivity is %+v", c.Config.Connectivity)
	}
	for _, want := range []string{"no STONITH", "no watchdog", "two nodes and no quorum"} {
		matches := func(f convert.Finding) bool { return f.Grade == convert.Unsafe && strings.Contains(f.Text, want) }
		if !slices.ContainsFunc(r.Findings, matches) {
			t.Errorf("the findings do not say %q", want)
		}
	}
}

// allDirectives lists every directive that Heartbeat 3.0.5 accepts in ha.cf (Directives and WLdirectives in
// config.c, and the HBcomm plugins), plus the obsolete alias udp.
const allDirectives = `cluster node hopfudge keepalive deadtime deadping initdead warntime watchdog baud udpport
logfacility logfile debugfile nice_failback auto_failback rtprio hbgenmethod realtime debug normalpoll msgfmt use_logd
conn_logd_time use_apphbd log_badpack syslogmsgfmt coredumps coreroot crm pacemaker autojoin uuidfrom compression
compression_threshold traditional_compression env max_rexmit_delay record_config_changes record_pengine_inputs
enable_config_writes memreserve quorum_server stonith stonith_host apiauth respawn failfast bcast mcast mcast6 ucast
serial ping ping6 ping_group hbaping openais rds udp`

// TestEveryDirective checks that every directive is translated or reported, and that none is reported as
// unknown.
func TestEveryDirective(t *testing.T) {
	value := map[string]string{
		"ucast": "eth1 10.0.0.2", "respawn": "root /bin/x", "failfast": "root /bin/x", "stonith": "ipmilan /f",
		"stonith_host": "* external/ipmi a 10.0.0.1 u p", "ping_group": "g 10.0.0.1", "ping": "10.0.0.1",
		"ping6": "fd00::1", "node": "b", "auto_failback": "on", "nice_failback": "off", "crm": "off", "pacemaker": "off",
		"keepalive": "1", "deadtime": "10", "warntime": "5", "initdead": "20", "deadping": "10",
	}
	for _, d := range strings.Fields(allDirectives) {
		v := value[d]
		if v == "" {
			v = "word"
		}
		r, err := Import(Files{HACF: []byte("node a\n" + d + " " + v + "\n"), Resources: []byte("a x\n")}, Options{})
		if err != nil {
			t.Errorf("%s: %v", d, err)
			continue
		}
		reported := slices.ContainsFunc(r.Findings, func(f convert.Finding) bool {
			return f.File == "ha.cf" && (f.Line == 2 || strings.Contains(f.Text, d)) && !strings.Contains(f.Text, "not a known")
		}) || d == "node" && strings.Contains(r.ClusterFile(), "b:")
		if !reported {
			t.Errorf("the import does not report directive %s", d)
		}
	}
	r, err := Import(Files{HACF: []byte("node a\nfrobnicate 1\n"), Resources: []byte("a x\n")}, Options{})
	matches := func(f convert.Finding) bool { return strings.Contains(f.Text, "frobnicate is not a known") }
	if err != nil || !slices.ContainsFunc(r.Findings, matches) {
		t.Errorf("the unknown directive is not reported: findings %v, error %v", r.Findings, err)
	}
}

// TestUnspecifiedNetwork checks that a prefix length and an interface that haresources omits are taken from the
// options, and are never guessed.
func TestUnspecifiedNetwork(t *testing.T) {
	f := Files{HACF: []byte("node a b\nbcast eth0\n"), Resources: []byte("a 10.0.0.7\n")}
	r, err := Import(f, Options{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := config.ParseCluster("x", []byte(r.ClusterFile())); err == nil {
		t.Error("a VIP without a prefix length and interface produced a valid configuration")
	}
	if r, err = Import(f, Options{Interface: "bond0", Bits: 23, Cluster: "shop"}); err != nil {
		t.Fatal(err)
	}
	c, err := config.ParseCluster("x", []byte(r.ClusterFile()))
	if err != nil {
		t.Fatal(err)
	}
	ip := c.Config.Groups[0].Resources[0].IP
	if ip.Prefix.String() != "10.0.0.7/23" || ip.Interface != "bond0" || c.Config.Cluster != "shop" {
		t.Errorf("%+v", c.Config)
	}
	_, err = Import(Files{HACF: []byte("node a\n")}, Options{})
	if err == nil || !strings.Contains(err.Error(), "haresources: the file does not exist") {
		t.Errorf("without haresources: %v", err)
	}
}

// TestParseDuration checks the parsing of Heartbeat's duration syntax.
func TestParseDuration(t *testing.T) {
	for s, want := range map[string]string{
		"30": "30s", "1500ms": "1.5s", "1.5": "1.5s", "2m": "2m0s", "1h": "1h0m0s", "0": "0s", "999999999": "168h0m0s",
		"": "", "x": "", "5y": "", "1.": "1s", ".5": "", "1..5": "",
	} {
		d, ok := convert.ParseDuration(s)
		if got := map[bool]string{true: d.String()}[ok]; got != want {
			t.Errorf("ParseDuration(%q) = %q, want %q", s, got, want)
		}
	}
}

// FuzzImport checks that any input yields valid YAML or an error, and that every finding is one printable line.
func FuzzImport(f *testing.F) {
	for _, dir := range []string{"seed", "classic", "fenced", "sample", "everything", "broken"} {
		x := loadFiles(f, "testdata/clusters/"+dir)
		f.Add(x.HACF, x.Resources, x.Authkeys)
	}
	f.Fuzz(func(t *testing.T, cf, resources, keys []byte) {
		r, err := Import(Files{HACF: cf, Resources: resources, Authkeys: keys}, Options{})
		converttest.CheckPrintable(t, r, err)
	})
}

// TestMigrationSteps checks that the steps are in the order that minimizes downtime.
func TestMigrationSteps(t *testing.T) {
	r, err := Import(Files{
		HACF:      []byte("node ha1 ha2\nbcast eth1\nstonith_host * external/ipmi ha1 10.2.0.1 admin canary lan\n"),
		Resources: []byte("ha1 drbddisk::r0 LVM::vg 10.1.0.1/24/eth0\n"),
	}, Options{})
	if err != nil {
		t.Fatal(err)
	}
	all := strings.Join(r.MigrationSteps(), "\n")
	for _, want := range []string{
		"picket init --shadow", "review the cluster configuration", "install picket",
		"on ha1: picket init --cluster picket --name ha1 --link eth1=ADDRESS --link eth0=", "on ha2: picket join",
		"--role witness", "password of each BMC", "picket apply --dry-run", "UpToDate", "disable --now heartbeat",
		"Keep the package installed", "picket drbd fence-peer", "fencing resource-and-stonith", "disable drbd' (without --now)",
		"picket apply FILE", "--to ha2",
	} {
		i := strings.Index(all, want)
		if i < 0 {
			t.Fatalf("migration step %q is missing or out of order:\n%s", want, strings.Join(r.MigrationSteps(), "\n"))
		}
		all = all[i:]
	}
}
