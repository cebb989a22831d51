package keepalived

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/picket-ha/picket/internal/importer/convert"
)

// TestLines checks that dependencies between checks, notify programs and virtual IPs are either preserved or
// reported as lost.
//
// In testdata/lines, the nodes a and b share one file, in which 'instance NAME N {' abbreviates the start of an
// instance with the address 10.0.0.N. A line '== NAME' starts another file in the same directory. The output
// lists the groups and the losses, and the argument 'say=WORD' adds the findings that contain WORD.
func TestLines(t *testing.T) {
	head := regexp.MustCompile(`(?m)^instance (\w+) (\d+) \{`)
	datadriven.Walk(t, "testdata/lines", func(t *testing.T, path string) {
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			files := strings.Split(d.Input, "\n== ")
			conf := head.ReplaceAllString(files[0], "vrrp_instance $1 { virtual_ipaddress { 10.0.0.$2/24 } interface eth0\n"+
				"virtual_router_id $2\n@a priority 101\n@b priority 100")
			beside := map[string][]byte{}
			for _, f := range files[1:] {
				name, text, _ := strings.Cut(f, "\n")
				beside[name] = []byte(text)
			}
			r, err := Import([]Source{
				{Node: "a", Text: []byte(conf), Beside: beside}, {Node: "b", Text: []byte(conf), Beside: beside},
			}, Options{})
			if err != nil {
				t.Fatal(err)
			}
			checkValid(t, r)
			var word string
			d.MaybeScanArgs(t, "say", &word)
			var b strings.Builder
			for _, g := range r.Groups {
				fmt.Fprintln(&b, g.Name, g.Nodes)
				for _, res := range g.Resources {
					shown := res.Keys[0]
					if shown.Key == "script" || shown.Key == "ocf" {
						shown = res.Keys[2]
					}
					fmt.Fprintf(&b, "  %s\n", shown.Value)
				}
				for _, c := range g.Checks {
					fmt.Fprintf(&b, "  check %s\n", convert.YAMLFlowMap(c.Keys...))
				}
			}
			for _, f := range r.Findings {
				if f.Grade == convert.Lost || word != "" && strings.Contains(f.Text, word) {
					fmt.Fprintf(&b, "%s: %s\n", f.Grade, f.Text)
				}
			}
			return b.String()
		})
	})
}
