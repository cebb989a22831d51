package config

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/picket-ha/picket/consensus/state"
)

var update = flag.Bool("update", false, "rewrite the golden files")

// checkGolden compares got with the contents of file+".golden". With -update, it first rewrites that file.
func checkGolden(t *testing.T, file, got string) {
	t.Helper()
	path := file + ".golden"
	if *update {
		if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(string(want), got); d != "" {
		t.Errorf("%s (-want +got):\n%s", path, d)
	}
}

func globFiles(t testing.TB, pattern string) []string {
	t.Helper()
	fs, err := filepath.Glob(pattern)
	if err != nil || len(fs) == 0 {
		t.Fatalf("no files match %s: %v", pattern, err)
	}
	return fs
}

// TestClusterFiles parses every file in testdata/cluster. It compares the configuration and warnings of valid
// files, and the errors of invalid ones, with golden files, and checks that no output contains a password.
func TestClusterFiles(t *testing.T) {
	for _, f := range globFiles(t, "testdata/cluster/*.yaml") {
		t.Run(filepath.Base(f), func(t *testing.T) {
			data, err := os.ReadFile(f)
			if err != nil {
				t.Fatal(err)
			}
			c, err := ParseCluster(filepath.Base(f), data)
			var got string
			if strings.HasPrefix(filepath.Base(f), "bad_") {
				var list *Errors
				if !errors.As(err, &list) {
					t.Fatalf("want *Errors, got %v", err)
				}
				got = err.Error() + "\n"
			} else {
				if err != nil {
					t.Fatal(err)
				}
				if c.Config.Source != strings.NewReplacer("\r\n", "\n", "\t", "  ").Replace(string(data)) {
					t.Error("Config.Source differs from the normalized input")
				}
				c.Config.Source = ""
				js, _ := json.MarshalIndent(c.Config, "", "  ")
				got = string(js) + "\nwarnings:\n" + strings.Join(c.Warnings, "\n") + "\n" + fmt.Sprintf("secrets: %v %+v %#v\n", c.Secrets, c.Secrets, c.Secrets)
			}
			if strings.Contains(got, "canary") {
				t.Errorf("a password is shown:\n%s", got)
			}
			checkGolden(t, f, got)
		})
	}
}

func TestNodeFiles(t *testing.T) {
	for _, f := range globFiles(t, "testdata/node/*.yaml") {
		t.Run(filepath.Base(f), func(t *testing.T) {
			n, err := ReadNode(f)
			got := fmt.Sprintf("%+v\n", n)
			if err != nil {
				got = err.Error() + "\n"
			}
			if (err != nil) != strings.HasPrefix(filepath.Base(f), "bad_") {
				t.Errorf("got error %v, want an error if and only if the file name starts with bad_", err)
			}
			checkGolden(t, f, strings.ReplaceAll(got, filepath.Dir(f)+"/", ""))
		})
	}
}

func TestNodeRoundTrip(t *testing.T) {
	links, err := ParseLinks([]string{"eth0=192.168.60.11", "br-lan.7=10.10.10.11"})
	if err != nil {
		t.Fatal(err)
	}
	n := Node{
		Cluster:   "prod",
		ClusterID: "0123456789abcdef",
		Name:      "node1",
		Role:      RoleWitness,
		Links:     links,
		Port:      7000,
		Group:     "ha",
		Operators: "oncall",
		LogLevel:  "warn",
		Realtime:  "off",
		Watchdog:  "/dev/watchdog0",
		Metrics:   netip.MustParseAddrPort("[::1]:9100"),
		Health:    netip.MustParseAddrPort("[::]:8008"),
		Web:       netip.MustParseAddrPort("[fd00::1]:443"),
	}
	path := filepath.Join(t.TempDir(), "etc", "node.yaml")
	if err := n.Write(path); err != nil {
		t.Fatal(err)
	}
	if err := n.Write(path); err != nil { // This overwrites the existing file.
		t.Fatal(err)
	}
	got, err := ReadNode(path)
	if err != nil {
		t.Fatal(err)
	}
	if fmt.Sprint(got) != fmt.Sprint(n) {
		t.Errorf("got %+v want %+v", got, n)
	}
	if es, _ := os.ReadDir(filepath.Dir(path)); len(es) != 1 {
		t.Errorf("Write left extra files behind: %v", es)
	}
	n.Role = "boss"
	if err := n.Write(path); err == nil {
		t.Error("Write accepted a node configuration with an invalid role")
	}
	if _, err := ReadNode(filepath.Join(t.TempDir(), "no.yaml")); !errors.Is(err, os.ErrNotExist) || !strings.Contains(err.Error(), "picket init") {
		t.Errorf("missing file: %v", err)
	}
	if _, err := ReadNode(t.TempDir()); err == nil {
		t.Error("ReadNode accepted a directory")
	}
}

// TestWebAddress checks that a web UI address without a port, with or without brackets, gets the default port,
// and that invalid addresses are rejected.
func TestWebAddress(t *testing.T) {
	const rest = "cluster: prod\ncluster_id: 0123456789abcdef\nname: node1\nlinks: [{interface: eth0, address: 192.168.60.11}]\nweb: "
	for in, want := range map[string]string{"192.168.60.11": "192.168.60.11:6942", "192.168.60.11:8443": "192.168.60.11:8443",
		"0.0.0.0:443": "0.0.0.0:443", `"fd00::1"`: "[fd00::1]:6942", `"[fd00::1]"`: "[fd00::1]:6942", `"[fd00::1]:443"`: "[fd00::1]:443",
		"node1": "", "on": "", `":443"`: "", "192.168.60.11:0": "", `"fe80::1%eth0"`: "", "https://192.168.60.11": ""} {
		n, err := ParseNode("node.yaml", []byte(rest+in+"\n"))
		switch {
		case want == "" && (err == nil || !strings.Contains(err.Error(), "invalid web address")):
			t.Errorf("%s: %v, %v", in, n.Web, err)
		case want != "" && (err != nil || n.Web.String() != want):
			t.Errorf("%s: %v, %v, want %s", in, n.Web, err, want)
		}
	}
}

func TestLinksAndAddrs(t *testing.T) {
	for _, c := range []struct{ in, want string }{
		{"eth0=192.168.60.11", ""},
		{"eth0", "has no '='"},
		{"=1.2.3.4", "interface name is empty"},
		{"eth0=", "not an IP address"},
		{"eth0=1.2.3.4/24", "write it as eth0=1.2.3.4"},
		{"eth0=fd00:60::11", ""},
		{"eth0=::ffff:192.168.60.11", ""},
		{"eth0=fe80::1", "is a link-local address"},
		{"eth0=fe80::1%eth0", "such as fd00:60::11"},
		{"eth0=fd00::1%eth0", "has a zone, which only link-local addresses need: write fd00::1"},
		{"eth0=[fd00::1]", "not an IP address"},
		{"eth0=fd00:60::11/64", "write it as eth0=fd00:60::11"},
		{"eth0=::", "not a unicast address"},
		{"eth0=ff02::1", "not a unicast address"},
		{"eth0=0.0.0.0", "not a unicast address"},
		{"eth0=224.0.0.1", "not a unicast address"},
		{"e h=1.2.3.4", "interface name"},
		{"..=1.2.3.4", "not allowed"},
		{strings.Repeat("x", 16) + "=1.2.3.4", "16 bytes"},
		{strings.Repeat("é", 600), "has no '='"},
	} {
		_, err := ParseLinks([]string{c.in})
		if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%.30q: %v, want %q", c.in, err, c.want)
		}
	}
	for _, l := range [][]string{nil, {"a=1.2.3.4", "a=1.2.3.5"}, {"a=1.2.3.4", "b=1.2.3.4"}} {
		if _, err := ParseLinks(l); err == nil {
			t.Errorf("%v was accepted", l)
		}
	}
	got, err := ParseJoinAddrs("192.168.60.11, 10.10.10.11:7000", 6940)
	if err != nil || fmt.Sprint(got) != "[192.168.60.11:6940 10.10.10.11:7000]" {
		t.Errorf("%v %v", got, err)
	}
	got, err = ParseJoinAddrs("fd00:60::11,[fd00:10::11],[fd00:60::12]:7000,::ffff:10.0.0.1,[::ffff:10.0.0.2]:1", 6940)
	if err != nil || fmt.Sprint(got) != "[[fd00:60::11]:6940 [fd00:10::11]:6940 [fd00:60::12]:7000 10.0.0.1:6940 10.0.0.2:1]" {
		t.Errorf("%v %v", got, err)
	}
	if _, err := ParseJoinAddrs("fe80::11%eth0", 6940); err == nil || !strings.Contains(err.Error(), "is link-local") {
		t.Errorf("link-local: %v", err)
	}
	for _, s := range []string{"[fd00::1", "fd00::1]", "[1.2.3.4]", "[fd00::1]:", "[fd00::1]:0", "[]", "[[fd00::1]]", "", "a,b", "1.2.3.4,", "1.2.3.4:0", strings.Repeat("1.2.3.4,", 20)} {
		if _, err := ParseJoinAddrs(s, 6940); err == nil {
			t.Errorf("%q was accepted", s)
		}
	}
}

func TestExternalise(t *testing.T) {
	file := func(opts ...string) string {
		s := "cluster: prod # keep me\nnodes:\n"
		for i, o := range opts {
			s += fmt.Sprintf("  node%d:\n    fence:\n      - ipmitool: %s\n", i+1, o)
		}
		return s
	}
	for _, c := range []struct {
		name, in, want, err string
	}{
		{"none", file("-I lanplus -H 10.0.0.1 -U a -f /x"), file("-I lanplus -H 10.0.0.1 -U a -f /x"), ""},
		{"plain", file("-I lanplus -H 10.0.0.1 -U ADMIN -P ADMIN -C 3 # c"), file("-I lanplus -H 10.0.0.1 -U ADMIN -f /etc/picket/node1.ipmi-1.bmc -C 3 # c"), ""},
		{"two", file(`"-I lanplus -H 10.0.0.1 -U a -P canary"`, "'-P canary -I lanplus -H 10.0.0.2 -U a'"),
			file(`"-I lanplus -H 10.0.0.1 -U a -f /etc/picket/node1.ipmi-1.bmc"`, "'-f /etc/picket/node2.ipmi-1.bmc -I lanplus -H 10.0.0.2 -U a'"), ""},
		{"pasted", file("ipmitool -I lanplus -U ADMIN -P ADMIN -H 10.0.0.1 power status"),
			file("ipmitool -I lanplus -U ADMIN -f /etc/picket/node1.ipmi-1.bmc -H 10.0.0.1 power status"), ""},
		{"folded", file("-I lanplus -H 10.0.0.1\n          -U a -P canary"), "", "quoted or folded"},
		{"escaped", file(`"-I lanplus -H 10.0.0.1 -U a -P can\x61ry"`), "", "quoted or folded"},
	} {
		t.Run(c.name, func(t *testing.T) {
			in, err := ParseCluster("f.yaml", []byte(c.in))
			if err != nil {
				t.Fatal(err)
			}
			got, files, err := ExternalizePasswords("f.yaml", in, "/etc/picket")
			if c.err != "" {
				if err == nil || !strings.Contains(err.Error(), c.err) || strings.Contains(err.Error(), "canary") {
					t.Errorf("error %v, want %q", err, c.err)
				}
				return
			}
			if err != nil || got.Config.Source != c.want {
				t.Errorf("%v\n%s", err, cmp.Diff(c.want, got.Config.Source))
			}
			for _, f := range files {
				if got.Config.Node(f.Node).Device(f.Device).IPMI.PasswordFile != f.Path || !strings.EqualFold(f.Password, "canary") && f.Password != "ADMIN" {
					t.Errorf("secret file %v has the wrong path or password", f)
				}
			}
			if len(files) != len(in.Secrets) || len(got.Secrets) != 0 {
				t.Errorf("%d files for %d secrets, %d left", len(files), len(in.Secrets), len(got.Secrets))
			}
		})
	}
	in, _ := ParseCluster("f", []byte(file("-I lanplus -H 10.0.0.1 -U a -P canary")))
	if _, _, err := ExternalizePasswords("f", in, "relative"); err == nil {
		t.Error("a relative directory was accepted")
	}
}

func FuzzParseCluster(f *testing.F) {
	for _, p := range globFiles(f, "testdata/cluster/*.yaml") {
		data, _ := os.ReadFile(p)
		f.Add(data)
	}
	for _, p := range append(globFiles(f, "../../examples/*.yaml"), "testdata/blocks.yaml") {
		data, _ := os.ReadFile(p)
		f.Add(data)
	}
	for _, typed := range []string{"-\u00a0ip\uff1a10.0.0.1/24\n\tinterface: \u201ceth0\u201d", "- script: /etc/init.d/x\n  args: \u201ca",
		"- ip: [fd00::1]/64; x: @y", "- {systemd: a\uff0cb"} {
		f.Add([]byte(fillTemplate("resource", typed)))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		c, err := ParseCluster("fuzz.yaml", data)
		if err != nil {
			_ = err.Error()
			return
		}
		if err := state.CheckTiming(c.Config.Timing); err != nil {
			t.Errorf("the parser accepted invalid timing: %v", err)
		}
		for _, g := range c.Config.Groups {
			if len(g.Nodes) == 0 || len(g.Resources) == 0 {
				t.Errorf("accepted an empty group: %+v", g)
			}
		}
		again, err := ParseCluster("fuzz.yaml", []byte(c.Config.Source))
		if err != nil || !cmp.Equal(c.Config, again.Config, cmp.Comparer(func(a, b state.IPResource) bool { return a == b }), cmp.Comparer(func(a, b netip.Addr) bool { return a == b })) {
			t.Errorf("reading the source again differs: %v", err)
		}
		_, _, _ = ExternalizePasswords("fuzz.yaml", c, "/etc/picket")
	})
}

func FuzzParseNode(f *testing.F) {
	for _, p := range globFiles(f, "testdata/node/*.yaml") {
		data, _ := os.ReadFile(p)
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		n, err := ParseNode("fuzz.yaml", data)
		if err != nil {
			return
		}
		if err := n.Check(); err != nil {
			t.Errorf("ParseNode accepted a configuration that Check rejects: %v", err)
		}
		if again, err := ParseNode("again.yaml", n.Encode()); err != nil || fmt.Sprint(again) != fmt.Sprint(n) {
			t.Errorf("round trip: %v\n%+v\n%+v", err, n, again)
		}
	})
}
