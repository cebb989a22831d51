package examine

import (
	"slices"
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/internal/config"
)

// TestReportAlerts checks that the problems of an alert entry produce one warning, with the entry's position
// and the affected nodes.
func TestReportAlerts(t *testing.T) {
	c, err := config.ParseCluster("c.yaml", []byte(examineTestConfig+"alerts:\n  - mail: [ann@example.org, bob@example.org]\n"))
	if err != nil {
		t.Fatal(err)
	}
	resp := examineResponse{Alerts: map[string]string{"mail:ann@example.org": "no name", "mail:bob@example.org": "no name"}}
	var v examineReport
	examineResults{responses: map[ids.Node]examineResponse{"node1": resp, "node2": resp, "node3": {}}}.reportAlertProblems(c, &v)
	if !slices.Equal(v.warnings, []string{"c.yaml:17:5: on node1, node2: no name"}) {
		t.Errorf("%q", v.warnings)
	}
}
