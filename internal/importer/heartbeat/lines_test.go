package heartbeat

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/importer/converttest"
)

// TestLines checks that realistic configurations become groups that behave as they did under Heartbeat. It
// parses each generated configuration and compares a summary of it.
//
// Each input in testdata/lines holds the lines of ha.cf, then the line 'haresources', then the lines of that
// file. The argument 'say=WORD' adds the findings that contain WORD to the output.
func TestLines(t *testing.T) {
	n := 0
	datadriven.Walk(t, "testdata/lines", func(t *testing.T, path string) {
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			n++
			cf, res, two := strings.Cut(d.Input, "\nharesources\n")
			f := Files{HACF: []byte(cf), Authkeys: []byte("auth 1\n1 sha1 0123456789abcdef0123\n")}
			if two {
				f.Resources = []byte(res)
			}
			var o Options
			var word string
			d.MaybeScanArgs(t, "interface", &o.Interface)
			d.MaybeScanArgs(t, "bits", &o.Bits)
			d.MaybeScanArgs(t, "say", &word)
			r, err := Import(f, o)
			if err != nil {
				return "error:\n" + err.Error() + "\n"
			}
			var b strings.Builder
			if c, err := converttest.Parse("x", []byte(r.ClusterFile())); err != nil {
				b.WriteString("not complete:\n" + err.Error() + "\n")
			} else {
				writeSummary(&b, c.Config)
			}
			for _, x := range r.Findings {
				if word != "" && strings.Contains(x.String(), word) {
					b.WriteString(x.String() + "\n")
				}
			}
			return b.String()
		})
	})
	if n < 40 {
		t.Errorf("only %d configurations were read", n)
	}
}

// writeSummary writes a short description of a cluster configuration to b.
func writeSummary(b *strings.Builder, c state.Config) {
	if c.Connectivity != nil {
		b.WriteString("ping")
		for _, t := range c.Connectivity.Targets {
			fmt.Fprintf(b, " %s%v", t.Name, t.Addrs)
		}
		b.WriteByte('\n')
	}
	for _, a := range c.Alerts {
		fmt.Fprintf(b, "%s about %v\n", a.ID, a.Groups)
	}
	for _, g := range c.Groups {
		fmt.Fprintf(b, "%s on %v", g.Name, g.Nodes)
		if g.Failback {
			b.WriteString(", failback")
		}
		if len(g.With)+len(g.After) > 0 {
			fmt.Fprintf(b, ", with %v, after %v", g.With, g.After)
		}
		fmt.Fprintf(b, ", %v/%v\n", g.StartTimeout, g.StopTimeout)
		for _, r := range g.Resources {
			switch {
			case r.IP != nil:
				fmt.Fprintf(b, "  ip %s %s\n", r.IP.Prefix, r.IP.Interface)
			case r.Filesystem != nil:
				f := r.Filesystem
				fmt.Fprintf(b, "  mount %s %s %s %s %s\n", f.Device, f.Mount, f.Type, f.Options, f.Fsck)
			case r.Script != nil:
				fmt.Fprintf(b, "  %s %s %v\n", r.Script.Style, r.Script.Path, r.Script.Args)
			case r.OCF != nil:
				fmt.Fprintf(b, "  %s %v\n", r.ID, r.OCF.Params)
			default:
				fmt.Fprintf(b, "  %s\n", r.ID)
			}
		}
	}
}
