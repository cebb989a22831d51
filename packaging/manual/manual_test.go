//go:build integration

package main

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/picket-ha/picket/cmd/picket/cli"
)

// writeTestPages writes every page to a temporary directory and returns the paths.
func writeTestPages(t *testing.T) []string {
	t.Helper()
	t.Chdir("../..")
	dir := t.TempDir()
	if err := writePages(edition{"1.2.3", "2026-01-31"}, dir); err != nil {
		t.Fatal(err)
	}
	files, _ := filepath.Glob(filepath.Join(dir, "man[58]", "*"))
	return files
}

// TestLint checks that mandoc and groff report no warnings for any page.
func TestLint(t *testing.T) {
	files := writeTestPages(t)
	for tool, args := range map[string][]string{
		"mandoc": {"-T", "lint", "-W", "warning"},
		"groff":  {"-man", "-ww", "-z", "-Tutf8"},
	} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Logf("skipping %s: not installed", tool)
			continue
		}
		if out, err := exec.Command(tool, append(args, files...)...).CombinedOutput(); err != nil || len(out) > 0 {
			t.Errorf("%s: %v\n%s", tool, err, out)
		}
	}
}

// TestManPagesMatchHelp checks that every command has a page, that picket(8) refers to it, and that the
// rendered page contains all of the command's help text.
func TestManPagesMatchHelp(t *testing.T) {
	files := writeTestPages(t)
	if _, err := exec.LookPath("mandoc"); err != nil {
		t.Skip("needs mandoc: apt-get install mandoc")
	}
	out, err := exec.Command("mandoc", append([]string{"-T", "ascii"}, files...)...).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	out = regexp.MustCompile(".\x08").ReplaceAll(out, nil) // Remove the overstriking that represents bold and underlined text.
	words := func(s string) string { return strings.Join(strings.Fields(s), " ") }
	pages := map[string]string{}
	heads := regexp.MustCompile(`(?m)^(PICKET\S*)\(\d\) .*$`) // mandoc does not repeat a long title at the right margin.
	at := heads.FindAllStringSubmatchIndex(string(out), -1)
	for i, m := range at {
		end := len(out)
		if i+1 < len(at) {
			end = at[i+1][0]
		}
		pages[strings.ToLower(string(out[m[2]:m[3]]))] = words(string(out[m[1]:end]))
	}
	if len(pages) != len(files) {
		t.Fatalf("got %d pages from %d files, want one per file", len(pages), len(files))
	}
	root := cli.Commands()
	for _, c := range append([]*cobra.Command{root}, availableDescendants(root)...) {
		got := pages[pageName(c)]
		expectText := func(what string) {
			if what = words(what); !strings.Contains(got, what) {
				t.Errorf("the man page %s does not contain: %s", pageName(c), what)
			}
		}
		c.LocalFlags().VisitAll(func(f *pflag.Flag) {
			if _, usage := pflag.UnquoteUsage(f); !f.Hidden && f.Name != "help" {
				expectText(usage)
			}
		})
		if c == root {
			continue
		}
		if !strings.Contains(pages["picket"], pageName(c)+"(8)") {
			t.Errorf("picket(8) does not reference %s", pageName(c))
		}
		expectText(c.UseLine())
		for _, p := range strings.Split(c.Long, "\n\n") {
			expectText(strings.TrimPrefix(p, "Exit codes: "))
		}
		expectText(c.Example)
	}
}
