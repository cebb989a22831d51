package doctest

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/internal/config"
)

// blocksFrom returns the blocks of text that begin with the given top-level key, without their indentation.
func blocksFrom(text, key string) (blocks []string) {
	for _, at := range regexp.MustCompile(`(?m)^( *)`+key+`:( .*)?$`).FindAllStringSubmatchIndex(text, -1) {
		indent, block := text[at[2]:at[3]], ""
		for line := range strings.Lines(text[at[0]:]) {
			line, ok := strings.CutPrefix(line, indent)
			if !ok || line == "\n" || strings.HasPrefix(line, "```") {
				break
			}
			block += line
		}
		blocks = append(blocks, block)
	}
	return blocks
}

// renderTemplate expands Ansible's template for an inventory of three nodes.
var renderTemplate = strings.NewReplacer(
	"{{ picket_cluster }}", "demo",
	"{% for host in groups['picket'] %}\n  {{ host }}: {}\n{% endfor %}", "  node1: {}\n  node2: {}\n  node3: {}",
	"{{ groups['picket'] | join(', ') }}", "node1, node2, node3",
).Replace

// TestShippedConfigurations checks that every complete cluster configuration in the examples, the manual and the packaging is valid and
// causes no warning, and that every example that holds data alerts somebody.
func TestShippedConfigurations(t *testing.T) {
	for _, dir := range []string{"examples", "docs", "packaging"} {
		found := 0
		err := filepath.WalkDir("../../../"+dir, func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !slices.Contains([]string{".yaml", ".md", ".j2"}, filepath.Ext(path)) || strings.Contains(path, "testdata") {
				return err
			}
			text, err := os.ReadFile(path)
			blocks := blocksFrom(renderTemplate(string(text)), "cluster")
			if dir == "examples" && filepath.Ext(path) == ".yaml" {
				blocks = []string{string(text)}
			}
			for _, block := range blocks {
				if strings.Contains(block, "\nnodes:") { // A bootstrap configuration has none.
					found++
					checkShippedConfiguration(t, path, block, dir == "examples")
				}
			}
			return err
		})
		if err != nil || found < 2 {
			t.Errorf("%s has %d configurations: %v", dir, found, err)
		}
	}
}

func checkShippedConfiguration(t *testing.T, path, text string, needsAlerts bool) {
	c, err := config.ParseCluster(path, []byte(text))
	if err != nil {
		t.Error(err)
	}
	for _, w := range c.Warnings {
		if !strings.HasSuffix(w, "its parameters are not checked") { // This machine lacks the fence agent that a recipe installs.
			t.Error(w)
		}
	}
	for _, g := range c.Config.Groups {
		if needsAlerts && len(c.Config.Alerts) == 0 && slices.ContainsFunc(g.Resources, config.HoldsData) {
			t.Errorf("%s: group %s holds data, but the file has no alert target", path, g.Name)
		}
	}
}

// TestManualShowsSafeGroups checks that no excerpt of a configuration in the manual would be refused as unsafe.
func TestManualShowsSafeGroups(t *testing.T) {
	pages, _ := filepath.Glob("../../../docs/*/*.md")
	valid := 0
	for _, page := range pages {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, block := range blocksFrom(string(text), "groups") {
			c, err := config.ParseStoredCluster(page, []byte("cluster: demo\nnodes: [node1, node2, node3, node4]\n"+block))
			if err == nil { // Some excerpts refer to groups that they do not show.
				valid++
			}
			for _, d := range c.Unsafe {
				t.Error(d.OneLine())
			}
		}
	}
	if valid < 10 {
		t.Errorf("only %d excerpts are valid", valid)
	}
}
