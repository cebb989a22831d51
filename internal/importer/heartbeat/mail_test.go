package heartbeat

import (
	"fmt"
	"strings"
	"testing"

	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/importer/converttest"
)

// TestAlertLimits checks that recipients beyond the limits on alert entries and on recipients are reported, and
// that the others are imported.
func TestAlertLimits(t *testing.T) {
	for _, x := range []struct{ lines, each, want int }{{20, 1, maxAlerts}, {2, 20, 32}} {
		res := ""
		for i := range x.lines {
			res += fmt.Sprintf("ha1 10.1.0.%d/24/eth0", i+1)
			for k := range x.each {
				res += fmt.Sprintf(" MailTo::u%d-%d@example.org::web", i, k)
			}
			res += "\n"
		}
		r, err := Import(Files{HACF: []byte("node ha1 ha2\nbcast eth0\n"), Resources: []byte(res)}, Options{})
		if err != nil {
			t.Fatal(err)
		}
		c, err := config.ParseCluster("x", []byte(r.ClusterFile()))
		if err != nil {
			t.Fatal(err)
		}
		left := strings.Count(converttest.FormatFindings(r), "example.org was not imported")
		if n := len(c.Config.Alerts); n != x.want || n+left != x.lines*x.each {
			t.Errorf("%d lines with %d recipients each: got %d alert targets and %d recipients reported as not imported", x.lines, x.each, n, left)
		}
	}
}
