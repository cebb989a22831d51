package pacemaker

import (
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/picket-ha/picket/internal/importer/converttest"
)

// TestLines checks that realistic configurations become groups that behave as they did under Pacemaker. For
// each case in testdata/lines, the output shows the groups, any validation errors, and the findings that
// contain a word given as 'say=WORD'.
func TestLines(t *testing.T) {
	n := 0
	datadriven.Walk(t, "testdata/lines", func(t *testing.T, path string) {
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			n++
			var words []string
			for _, a := range d.CmdArgs {
				if a.Key == "say" {
					words = a.Vals
				}
			}
			r, err := Import([]byte(d.Input), Options{Interface: "eth0", Bits: 24, Nodes: []string{"a", "b"}})
			if err != nil {
				return "error:\n" + err.Error() + "\n"
			}
			_, out, _ := strings.Cut(r.ClusterFile(), "timing: default\n")
			out = strings.Replace(out, "nodes:\n  a: {} # add a fence device\n  b: {} # add a fence device\n", "", 1)
			if _, err := converttest.Parse("x", []byte(r.ClusterFile())); err != nil {
				out += "not complete:\n" + err.Error() + "\n"
			}
			for _, x := range r.Findings {
				if slices.ContainsFunc(words, func(w string) bool { return strings.Contains(x.String(), w) }) {
					out += x.String() + "\n"
				}
			}
			if strings.Contains(out, "canary") {
				t.Errorf("%s: the import output contains a secret", d.Pos)
			}
			return out
		})
	})
	if n < 20 {
		t.Errorf("only %d configurations were read", n)
	}
}
