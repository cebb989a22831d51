package keepalived

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/picket-ha/picket/internal/importer/convert"
	"github.com/picket-ha/picket/internal/importer/converttest"
)

// loadSources reads one directory of testdata/clusters: the file of each node, and the scripts and included
// files in its subdirectory "beside".
func loadSources(t testing.TB, dir string) []Source {
	t.Helper()
	beside := map[string][]byte{}
	read := func(path string) []byte {
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	others, _ := filepath.Glob(filepath.Join(dir, "beside/*"))
	for _, f := range others {
		beside[filepath.Base(f)] = read(f)
	}
	files, _ := filepath.Glob(filepath.Join(dir, "*.conf"))
	var out []Source
	for _, f := range files {
		out = append(out, Source{Path: filepath.Base(f), Text: read(f), Beside: beside})
	}
	return out
}

// TestImport checks that each test cluster yields its golden configuration and findings, that the configuration
// is valid, and that the output contains no password.
func TestImport(t *testing.T) {
	dirs, err := filepath.Glob("testdata/clusters/*")
	if err != nil || len(dirs) < 7 {
		t.Fatalf("%d directories: %v", len(dirs), err)
	}
	for _, dir := range dirs {
		t.Run(filepath.Base(dir), func(t *testing.T) {
			r, err := Import(loadSources(t, dir), Options{})
			if err := converttest.CheckGolden(t, dir, r, err); err != nil {
				t.Errorf("the generated cluster configuration is invalid: %v", err)
			}
			if err == nil {
				checkValid(t, r)
			}
		})
	}
}

// TestStepsDisableProxy checks that a proxy that picket takes over is disabled after keepalived and before the apply.
func TestStepsDisableProxy(t *testing.T) {
	r, err := Import(loadSources(t, "testdata/clusters/pair"), Options{})
	if err != nil {
		t.Fatal(err)
	}
	steps := r.MigrationSteps()
	step := func(command string) int {
		return slices.IndexFunc(steps, func(s string) bool { return strings.Contains(s, command) })
	}
	stop, disable, apply := step("disable --now keepalived"), step("disable --now haproxy"), step("picket apply FILE")
	if stop < 0 || disable <= stop || apply <= disable {
		t.Errorf("the steps are out of order: %q", steps)
	}
}

// flattenEntries parses s for the node id, and returns the text of all entries in order, with braces around
// blocks.
func flattenEntries(id, s string) []string {
	n := &node{log: &convert.Log{}, source: Source{Path: "keepalived.conf"}, file: configFile{"", strings.Split(s, "\n")}}
	n.parse(id)
	var out []string
	var walk func(list []*entry)
	walk = func(list []*entry) {
		for _, e := range list {
			out = append(out, e.text)
			if e.hasBlock {
				out = append(out, "{")
				walk(e.block)
				out = append(out, "}")
			}
		}
	}
	walk(n.parsed.root.block)
	return out
}

// TestSyntax checks the syntax described in keepalived.conf(5), using the manual's own examples where it has
// them.
func TestSyntax(t *testing.T) {
	for in, want := range map[string][]string{
		"a b # c\n! d\n  e ! f\n":                              {"a b", "e"},
		`script "echo # {x}" # y`:                              {`script "echo # {x}"`},
		`x \# y`:                                               {"x # y"},
		"a { b { c } d }\ne\n{\nf\n}":                          {"a", "{", "b", "{", "c", "}", "d", "}", "e", "{", "f", "}"},
		"@main a\n@other b\n@^main c\n@^other d":               {"a", "d"},
		"$A=10.2.${B}\n$B=0\n${A}.1\n$B=10\n${A}.1":            {"10.2.0.1", "10.2.10.1"},
		"$A=x y\nz $A\n${A}z $Az $UNKNOWN":                     {"z x y", "x yz $Az $UNKNOWN"},
		"@main $P=240\n@other $P=200\npriority $P":             {"priority 240"},
		"$I= \\\nv_${N} { \\\n  w \\\n}\n\n$N=1\n$I\n$N=2\n$I": {"v_1", "{", "w", "}", "v_2", "{", "w", "}"},
		"~SEQ(S, 0, 3) ip 10.0.${S}.1":                         {"ip 10.0.0.1", "ip 10.0.1.1", "ip 10.0.2.1", "ip 10.0.3.1"},
		"~SEQx(S, 0x90, 0x10, 0xc0) f:${S}:1":                  {"f:90:1", "f:a0:1", "f:b0:1", "f:c0:1"},
		"~SEQ(A,2) ~SEQ(B,-2) ${A}${B}":                        {"1-1", "1-2", "2-1", "2-2"},
		"~LST({IP, P}, {10,1},{20,4}) 192.${IP}.${P}":          {"192.10.1", "192.20.4"},
		"~LST(A, 1, 2) ~LST(B, 5,6) ${A}.${B}":                 {"1.5", "1.6", "2.5", "2.6"},
		"a ${_INSTANCE}":                                       {"a main"},
	} {
		if d := cmp.Diff(want, flattenEntries("main", in)); d != "" {
			t.Errorf("%q (-want +got):\n%s", in, d)
		}
	}
	r := &expander{log: &convert.Log{}, nodeID: "x", defs: map[string]definition{}}
	r.expandFile(configFile{"", []string{"$A=$A $A", "$A", "~SEQ(N, 0, 2000000000) x"}}, 0)
	if !r.log.IsOversized() || len(r.root.block) > maxLines {
		t.Errorf("recursive definition and long sequence: got %d entries, oversized = %v; want expansion to stop at the limit", len(r.root.block), r.log.IsOversized())
	}
}

// TestInclude checks that included files are read in order, that they can be nested, and that errors refer to
// the included file's own lines.
func TestInclude(t *testing.T) {
	const instance = "vrrp_instance %s {\ninterface eth0\nvirtual_ipaddress {\n%s\n}\n}\n"
	fill := func(name, addr string) []byte {
		return []byte(strings.Replace(strings.Replace(instance, "%s", name, 1), "%s", addr, 1))
	}
	s := Source{Path: "keepalived.conf", Text: []byte("include conf.d/*.conf\nincludea /etc/keepalived/more.conf\ninclude gone.conf"),
		Beside: map[string][]byte{"conf.d/b.conf": fill("B", "10.0.0.2"), "conf.d/a.conf": fill("A", "10.0.0.1"),
			"more.conf": []byte("include deep.conf"), "deep.conf": fill("C", "10.0.0.x")}}
	if d := cmp.Diff([]string{"conf.d/*.conf", "gone.conf", "more.conf"}, ReferencedFiles(s.Text)); d != "" {
		t.Errorf("ReferencedFiles mismatch (-want +got):\n%s", d)
	}
	_, err := Import([]Source{s}, Options{})
	if err == nil || !strings.HasPrefix(err.Error(), "deep.conf:4: 10.0.0.x is not a valid IP address") {
		t.Errorf("%v", err)
	}
	s.Beside["deep.conf"] = fill("C", "10.0.0.3")
	r, err := Import([]Source{s}, Options{})
	if err != nil {
		t.Fatal(err)
	}
	a, b, c := strings.Index(r.ClusterFile(), "10.0.0.1/32"), strings.Index(r.ClusterFile(), "10.0.0.2/32"), strings.Index(r.ClusterFile(), "10.0.0.3/32")
	if a < 0 || b < a || c < b {
		t.Error(r.ClusterFile())
	}
	if !slices.ContainsFunc(findingTexts(r), func(s string) bool { return strings.Contains(s, "gone.conf was not found") }) {
		t.Errorf("the missing file is not reported: %q", findingTexts(r))
	}
}
