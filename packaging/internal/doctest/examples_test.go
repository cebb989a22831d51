package doctest

import (
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
)

// TestExamplesMatchManual checks that every example is for the cluster of the quick start, with the fence
// devices of the fencing guide or with none, and that postgresql.yaml has the resource group of the shared
// storage guide.
func TestExamplesMatchManual(t *testing.T) {
	block := func(file, pattern string) string {
		page, err := os.ReadFile(filepath.Join("../../..", file))
		if err != nil {
			t.Fatal(err)
		}
		m := regexp.MustCompile(pattern).FindSubmatch(page)
		if m == nil {
			t.Fatalf("%s has no match for %s", file, pattern)
		}
		return regexp.MustCompile(`(?m)^    `).ReplaceAllString(string(m[1]), "")
	}
	parse := func(name, text string) state.Config {
		c, err := config.ParseCluster(name, []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		return c.Config
	}
	want := parse("the manual", block("docs/how-to/fencing.md", `# vi cluster.yaml\n((?:    .*\n)+)`)+
		block("docs/how-to/shared-storage.md", `\n\n(      db:\n(?:    .*\n)+)`))
	if name := block("docs/tutorials/quick-start.md", `# picket init --cluster (\S+)\n`); name != string(want.Cluster) {
		t.Errorf("the quick start creates the cluster %s, not %s", name, want.Cluster)
	}
	public := want.Group("web").Resources[0].IP
	files, _ := filepath.Glob("../../../examples/*.yaml")
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		got := parse(file, string(text))
		if got.Cluster != want.Cluster {
			t.Errorf("%s uses the cluster name %s, which differs from the documentation", file, got.Cluster)
		}
		for _, n := range got.Nodes {
			bare := reflect.DeepEqual(n, state.NodeConfig{Name: n.Name})
			if !slices.ContainsFunc(want.Nodes, func(w state.NodeConfig) bool { return w.Name == n.Name && (bare || reflect.DeepEqual(w, n)) }) {
				t.Errorf("%s: node %s differs from the documentation: %+v", file, n.Name, n)
			}
		}
		for _, g := range got.Groups {
			for _, r := range g.Resources {
				if r.IP != nil && (r.IP.Interface != public.Interface || !strings.HasPrefix(string(r.ID), "ip:192.168.60.20")) {
					t.Errorf("%s: %s on %s is not one of the documented VIPs", file, r.ID, r.IP.Interface)
				}
			}
		}
		if filepath.Base(file) == "postgresql.yaml" && !reflect.DeepEqual(got.Group("db"), want.Group("db")) {
			t.Errorf("%s has the group %+v, want %+v as in the documentation", file, got.Group("db"), want.Group("db"))
		}
	}
}
