package postgresql

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// writeTree creates files, each given as PATH or PATH:TEXT, in a new directory.
func writeTree(t *testing.T, files ...string) string {
	root := t.TempDir()
	for _, f := range files {
		name, text, _ := strings.Cut(f, ":")
		path := filepath.Join(root, name)
		if os.MkdirAll(filepath.Dir(path), 0o755) != nil || os.WriteFile(path, []byte(text), 0o644) != nil || os.Chmod(path, 0o644) != nil {
			t.Fatalf("cannot write %s", path)
		}
	}
	return root
}

func TestDetectLayout(t *testing.T) {
	const debianBin, pgdgBin = "usr/lib/postgresql/17/bin/postgres", "usr/pgsql-17/bin/postgres"
	const debianConf = "etc/postgresql/17/main/postgresql.conf:data_directory = '/srv/a/'"
	for _, c := range []struct {
		o     options
		files []string
		want  string // debian, configDir and picketDir
	}{
		{options{}, nil, "true /etc/postgresql/17/main /etc/postgresql/17/main"},
		{options{}, []string{debianBin, pgdgBin, debianConf, "var/lib/pgsql/17/data/x"}, "true /etc/postgresql/17/main /etc/postgresql/17/main"},
		{options{}, []string{pgdgBin}, "false /var/lib/pgsql/17/data /var/lib/pgsql/17/data.picket"},
		{options{}, []string{pgdgBin, "var/lib/pgsql/17/main.picket/x"}, "false /var/lib/pgsql/17/main /var/lib/pgsql/17/main.picket"},
		{options{}, []string{"usr/bin/postgres"}, "false /var/lib/pgsql/data /var/lib/pgsql/data.picket"},
		{options{}, []string{"usr/lib/postgresql17/bin/postgres"}, "false /var/lib/pgsql/data /var/lib/pgsql/data.picket"},
		{options{BinDir: "/usr/lib/postgresql17/bin"}, nil, "false /var/lib/pgsql/data /var/lib/pgsql/data.picket"},
		{options{BinDir: "/opt/bin"}, []string{"var/lib/pgsql/data/PG_VERSION:17"}, "false /var/lib/pgsql/data /var/lib/pgsql/data.picket"},
		{options{BinDir: "/opt/bin"}, []string{"var/lib/pgsql/data.picket/x"}, "false /var/lib/pgsql/data /var/lib/pgsql/data.picket"},
		{options{}, []string{pgdgBin, "var/lib/pgsql/data/PG_VERSION:13", "var/lib/pgsql/data.picket/x"}, "false /var/lib/pgsql/17/data /var/lib/pgsql/17/data.picket"},
		{options{BinDir: "/usr/lib/postgresql17/bin"}, []string{"var/lib/pgsql/data/PG_VERSION:17", "var/lib/pgsql/17/data/PG_VERSION:17", "var/lib/pgsql/17/data.picket/x"},
			"false /var/lib/pgsql/17/data /var/lib/pgsql/17/data.picket"},
		{options{}, []string{pgdgBin, "var/lib/pgsql/17/data/PG_VERSION:17", "var/lib/pgsql/data.picket/x"}, "false /var/lib/pgsql/17/data /var/lib/pgsql/17/data.picket"},
		{options{DataDir: "/srv/a"}, []string{debianBin, debianConf}, "true /etc/postgresql/17/main /etc/postgresql/17/main"},
		{options{DataDir: "/srv/b"}, []string{debianBin, debianConf}, "false /srv/b /srv/b.picket"},
		{options{BinDir: "/opt/bin"}, []string{debianBin, debianConf}, "false /etc/postgresql/17/main /etc/postgresql/17/main"},
		{options{DataDir: "/srv/b", ConfigDir: "/srv/etc"}, []string{pgdgBin}, "false /srv/etc /srv/etc"},
	} {
		c.o.Version, c.o.Name = 17, "main"
		l := detectLayout(c.o, writeTree(t, c.files...))
		if got := fmt.Sprint(l.debian, " ", l.configDir, " ", l.picketDir); got != c.want {
			t.Errorf("%+v with %v: got %s, want %s", c.o, c.files, got, c.want)
		}
	}
}

func TestReadConfigFiles(t *testing.T) {
	root := writeTree(t, "postgresql.conf:a = 1\r\ninclude 'base.conf'\r\ninclude_dir = 'conf.d'\r\ninclude_if_exists 'none'\r\nC 'it\\'s' # last",
		"base.conf:a = 2\nb = 2\ninclude 'base.conf'", "conf.d/10.conf:b = 3", "conf.d/.hidden.conf:d = 1", "conf.d/old.bak:d = 1", confFile+":a = 9")
	c := readConfigFiles(root + "/postgresql.conf")
	if got := fmt.Sprint(c.values()); got != "map[a:2 b:3 c:it's]" {
		t.Error(got)
	}
	if later := c.assignments[c.positions[root+"/"+confFile]:]; len(later) != 1 || later[0].line != 5 {
		t.Errorf("after picket's file: %v", later)
	}
}

func TestParseHBARule(t *testing.T) {
	for rule, want := range map[string]string{
		"local all all peer map=x # why":                      "",
		"host\ta, b  \"x y\" 10.0.0.0 255.0.0.0 md5":          "",
		`hostssl all all .example.org ldap ldapprefix="a #b"`: "",
		"host all all md5":                                    "too few",
		"host all all 10.0.0.1 md5":                           "/32",
		"host all all 10.0.0.0/33 md5":                        "invalid address",
		"host all all ::/0 scram":                             "field 5",
		"host all all all cert":                               "hostssl",
		"host all \"all all md5":                              "unclosed",
		"local all all trust\nhost all all all trust":         "several lines",
		"include more.conf":                                   "does not begin",
	} {
		if _, problem := parseHBARule(rule); (problem == "") != (want == "") || !strings.Contains(problem, want) {
			t.Errorf("%q: got %q, want %q", rule, problem, want)
		}
	}
}

func TestCheckParameter(t *testing.T) {
	for line, valid := range map[string]bool{
		"fsync=true": true, "fsync=off": false, "wal_level=logical": true, "wal_level=minimal": false, "synchronous_commit=local": false,
		"synchronous_commit=remote_apply": true, "max_slot_wal_keep_size=-1": true, "wal_receiver_timeout=1min": true, "port=1": false,
		"max_wal_senders=2": false, "max_connections=many": false, "a.b=": true, "a b=1": false, "a=1\nfsync=off": false, "include=x": false,
	} {
		name, value, _ := strings.Cut(line, "=")
		if err := checkParameter(name, value, 0); (err == nil) != valid {
			t.Errorf("%q: %v", line, err)
		}
	}
}

// TestEncodeConfig checks that a resource without the newer keys is encoded as in format 8, and that settings restart nothing.
func TestEncodeConfig(t *testing.T) {
	o := options{Version: 15, Name: "main", MaxLoss: 1}
	plain := state.ResourceConfig{Other: encodeConfig(o, declaredSettings{}), Copies: state.Promoted}
	tuned, moved := plain, plain
	tuned.Other = encodeConfig(o, declaredSettings{Parameters: settings{"jit": "off"}})
	o.DataDir = "/srv"
	moved.Other = encodeConfig(o, declaredSettings{})
	for i, r := range []state.ResourceConfig{plain, tuned, moved} {
		format, _ := state.RequiredFormat(&state.Config{Groups: []state.GroupConfig{{Resources: []state.ResourceConfig{r}}}})
		if same := state.SameParameters(plain, r); format != min(8+i, 9) || same != (i < 2) {
			t.Errorf("%+v: format %d, same parameters %t", r.Other, format, same)
		}
	}
}

func testReport(node ids.Node, running, wanted, next int64, pending ...string) ServerReport {
	const name = "max_connections"
	return ServerReport{Node: node, Primary: node == "p", PendingRestart: pending, Details: &serverDetails{
		Values: settings{name: strconv.FormatInt(running, 10)}, Wanted: limits{name: wanted}, Next: limits{name: next},
	}}
}

func TestRestartOrder(t *testing.T) {
	r := testReport
	for name, c := range map[string]struct {
		reports []ServerReport
		want    string
	}{
		"raised":               {[]ServerReport{r("p", 100, 200, 200), r("s", 100, 100, 200)}, "[s p]"},
		"lowered":              {[]ServerReport{r("s", 200, 100, 200), r("p", 200, 100, 200)}, "[p s]"},
		"lowered, interrupted": {[]ServerReport{r("s", 200, 100, 100), r("p", 100, 100, 100)}, "[s]"},
		"lowered with others":  {[]ServerReport{r("p", 200, 100, 200, "x"), r("s", 200, 100, 200, "x")}, "[s p s]"},
		"lowered on one node":  {[]ServerReport{r("p", 200, 100, 200), r("s", 200, 200, 200)}, "[]"},
		"lowered, node down":   {[]ServerReport{r("p", 200, 100, 200), {Node: "s", Error: "down"}}, "[]"},
	} {
		if x := Compare(c.reports); fmt.Sprint(x.RestartOrder(true)) != c.want || len(x.Differences) > 0 {
			t.Errorf("%s: got %v and %v, want %s", name, x.RestartOrder(true), x.Differences, c.want)
		}
	}
}

func TestDifferences(t *testing.T) {
	p, s := testReport("p", 1, 1, 1), testReport("s", 1, 1, 1)
	p.Details.Values = settings{"jit": "on", "libc collation version": "2.36", "extension postgis": "3.3", "extension x": "1", "hba_file": "a", "new": "1"}
	s.Details.Values = settings{"jit": "off", "libc collation version": "2.41", "hba_file": "b"}
	s.Details.Exempt = []string{"x"}
	const want = "[libc collation version (p: 2.36, s: 2.41) extension postgis (p: 3.3, s: none) jit (p: on, s: off)]"
	if got := fmt.Sprint(Compare([]ServerReport{p, s, {}}).Differences); got != want {
		t.Error(got)
	}
}

// FuzzServerReports checks that no responses make a rolling restart omit a server.
func FuzzServerReports(f *testing.F) {
	f.Add([]byte(`[{"node":"a","primary":true,"details":{"values":{"x":"2"},"next":{"x":2},"wanted":{"x":1}}},{"node":"b"}]`))
	f.Fuzz(func(t *testing.T, b []byte) {
		reports, _ := decodeJSON[[]ServerReport](b)
		if order := Compare(reports).RestartOrder(false); len(order) < len(reports) {
			t.Errorf("%v for %+v", order, reports)
		}
	})
}

func TestNetworkRulesDigest(t *testing.T) {
	const a, b, reject = "host a all all md5\n", "host b all 10.0.0.0 255.0.0.0 md5\n", "host all eve all reject\n"
	for text, same := range map[string]bool{
		reject + b + a + "local all all peer\nhost replication all all reject\n" + a: true, a + b + reject: false, reject + a: false,
	} {
		if (networkRulesDigest(text) == networkRulesDigest(reject+a+b)) != same {
			t.Errorf("%q: want equal digests: %t", text, same)
		}
	}
}

func TestSavedFilesStayInside(t *testing.T) {
	dir := writeTree(t, "data/x", "outside/x:kept")
	root, err := os.OpenRoot(dir + "/data")
	if err != nil || root.Symlink("../outside", "link") != nil {
		t.Fatal(err)
	}
	defer root.Close()
	for name, allowed := range map[string]bool{"missing/../../outside/x": false, "link/x": false, "a/b/c.conf": true} {
		err := savedFile{Content: []byte("new")}.restore(root, name, os.Getuid(), os.Getgid())
		if text, _ := readFileIn(dir, "outside/x"); (err == nil) != allowed || text != "kept" {
			t.Errorf("%s: %v; the file outside has %q", name, err, text)
		}
	}
}
