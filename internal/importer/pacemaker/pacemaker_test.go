package pacemaker

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/picket-ha/picket/internal/importer/converttest"
)

func readTestFile(t testing.TB, path string) []byte {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// TestFormatsAgree checks that a configuration yields the same valid cluster configuration whether it is given
// as a CIB or as the output of crm 4.4 or pcs 0.9, 0.10 or 0.11, and that the output contains no password.
func TestFormatsAgree(t *testing.T) {
	dirs, err := filepath.Glob("testdata/clusters/*")
	if err != nil || len(dirs) < 2 {
		t.Fatalf("%d directories: %v", len(dirs), err)
	}
	for _, dir := range dirs {
		t.Run(filepath.Base(dir), func(t *testing.T) {
			r, err := Import(readTestFile(t, filepath.Join(dir, "cib.xml")), Options{})
			if err != nil {
				t.Fatal(err)
			}
			if err := converttest.CheckGolden(t, dir, r, err); err != nil {
				t.Errorf("the generated cluster configuration is invalid: %v", err)
			}
			forms, err := filepath.Glob(filepath.Join(dir, "*-*.txt"))
			if err != nil || len(forms) < 4 {
				t.Fatalf("%d forms: %v", len(forms), err)
			}
			for _, f := range forms {
				o, err := Import(readTestFile(t, f), Options{})
				if err != nil {
					t.Errorf("%s: %v", f, err)
					continue
				}
				if d := cmp.Diff(r.ClusterFile(), o.ClusterFile()); d != "" {
					t.Errorf("%s (-xml +this):\n%s", f, d)
				}
				findings := converttest.FormatFindings(o)
				if strings.Contains(findings, "recognize") || strings.Contains(findings+o.ClusterFile(), "canary") {
					t.Errorf("%s:\n%s", f, findings)
				}
			}
		})
	}
}

// TestBlankLines checks that a blank line after every line, as some web pages add, does not change the result.
func TestBlankLines(t *testing.T) {
	files, _ := filepath.Glob("testdata/clusters/*/*-*.txt")
	if len(files) == 0 {
		t.Fatal("no test configurations were found")
	}
	for _, f := range files {
		text := string(readTestFile(t, f))
		want, _ := Import([]byte(text), Options{})
		got, err := Import([]byte(strings.ReplaceAll(text, "\n", "  \n\n")), Options{})
		if d := cmp.Diff(want.ClusterFile(), got.ClusterFile()); err != nil || d != "" || len(got.Findings) != len(want.Findings) {
			t.Errorf("%s: error %v; got %d findings, want %d (-want +got):\n%s", f, err, len(got.Findings), len(want.Findings), d)
		}
	}
}

// TestEverySettingHasReason checks that every cluster property and meta attribute of Pacemaker 3.0 (options.c)
// is translated or reported with a specific reason.
func TestEverySettingHasReason(t *testing.T) {
	options := strings.Fields(`batch-limit cluster-delay cluster-infrastructure cluster-name cluster-recheck-interval
		dc-deadtime dc-version election-timeout enable-acl fence-remote-without-quorum stonith-action stonith-enabled
		stonith-max-attempts fence-reaction stonith-timeout stonith-watchdog-timeout have-watchdog join-finalization-timeout
		join-integration-timeout load-threshold maintenance-mode migration-limit no-quorum-policy node-action-limit
		node-health-base node-health-green node-health-red node-health-strategy node-health-yellow node-pending-timeout
		pe-error-series-max pe-input-series-max pe-warn-series-max placement-strategy priority-fencing-delay
		shutdown-escalation shutdown-lock shutdown-lock-limit start-failure-is-fatal startup-fencing stop-all-resources
		symmetric-cluster transition-delay concurrent-fencing enable-startup-probes stop-orphan-resources`)
	meta := strings.Fields(`allow-migrate allow-unhealthy-nodes clone-max clone-min clone-node-max
		container-attribute-target critical failure-timeout globally-unique interleave is-managed maintenance
		migration-threshold multiple-active notify ordered priority promotable promoted-max promoted-node-max remote-addr
		remote-node remote-port requires resource-stickiness target-role`)
	// One setting can make another ineffective, so each is imported alone.
	unexplained := func(meta, property string) bool {
		group, clone := meta, ""
		if strings.HasPrefix(meta, "promotable") {
			group, clone = "", meta
		}
		r, err := Import([]byte("node a\nnode b\nprimitive x Dummy\nprimitive y Dummy\ngroup g x y meta "+group+
			"\nclone c g meta clone-max=1 "+clone+"\nproperty "+property+"\n"), Options{})
		if err != nil {
			t.Fatal(err)
		}
		return strings.Contains(converttest.FormatFindings(r), reasonNoEquivalent)
	}
	for _, name := range meta {
		if unexplained(name+"=1", "") {
			t.Errorf("the meta attribute %s is reported without a specific reason", name)
		}
	}
	for _, name := range options {
		if unexplained("", name+"=1") {
			t.Errorf("the property %s is reported without a specific reason", name)
		}
	}
	if !unexplained("", "frobnicate=1") {
		t.Error("an unknown property is not reported")
	}
}

// TestRejectsOtherInput checks that input that is not a usable configuration is rejected with a message that
// says what it is or what to provide.
func TestRejectsOtherInput(t *testing.T) {
	for text, want := range map[string]string{
		"":                  "empty",
		"hello\n":           "not a Pacemaker configuration",
		"totem {\n}\n":      "corosync.conf",
		"node a\x00\n":      "NUL byte",
		"PK\x03\x04...":     "control character",
		"<cib><resources>":  "not valid XML",
		"<cib></cib>":       "does not list any nodes",
		"primitive x Dummy": "--nodes",
		"pcs resource create x ocf:heartbeat:Dummy\n": "pcs commands",
		"Full List of Resources:\n  * x\n":            "status of a cluster",
	} {
		_, err := Import([]byte(text), Options{})
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("%q: got error %v, want a single line containing %q", text, err, want)
		}
	}
	if _, err := Import(slices.Repeat([]byte("node a\n"), MaxFile/7+1), Options{}); err == nil {
		t.Error("Import accepted input larger than MaxFile")
	}
}

// FuzzImport checks that any input yields valid YAML or an error, and that every finding is one printable line.
func FuzzImport(f *testing.F) {
	files, _ := filepath.Glob("testdata/clusters/*/*")
	for _, p := range files {
		f.Add(readTestFile(f, p))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		r, err := Import(text, Options{Nodes: []string{"a", "b"}})
		converttest.CheckPrintable(t, r, err)
	})
}

// TestHeartbeatScriptKeepsArgumentOrder checks that positional parameters are ordered by number, not as text.
func TestHeartbeatScriptKeepsArgumentOrder(t *testing.T) {
	r, err := Import([]byte("node a\nnode b\nprimitive app heartbeat:app params 1=a 2=b 3=c 4=d 5=e 6=f 7=g 8=h 9=i 10=j\n"), Options{})
	if err != nil {
		t.Fatal(err)
	}
	if want := "[a, b, c, d, e, f, g, h, i, j]"; !strings.Contains(r.ClusterFile(), want) {
		t.Errorf("the arguments are not %s:\n%s", want, r.ClusterFile())
	}
}
