// Package monitoring holds the Prometheus, Alertmanager and Grafana configuration for monitoring picket
// clusters, and the tests of that configuration.
package monitoring

import (
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"
)

// A dashboard holds the fields of a Grafana dashboard that the tests read (see "Dashboard JSON model" at
// grafana.com/docs).
type dashboard struct {
	UID           string
	Title         string
	SchemaVersion int
	Templating    struct{ List []struct{ Name, Type string } }
	Panels        []struct {
		ID                       int
		Type, Title, Description string
		GridPos                  struct{ X, Y, W, H int }
		Datasource               dataSource
		Targets                  []struct {
			RefID, Expr string
			Datasource  dataSource
		}
	}
}

type dataSource struct{ Type, UID string }

func readDashboard(t *testing.T) dashboard {
	t.Helper()
	text, err := os.ReadFile("grafana.json")
	if err != nil {
		t.Fatal(err)
	}
	var b dashboard
	if err := json.Unmarshal(text, &b); err != nil {
		t.Fatal(err)
	}
	return b
}

// TestDashboard checks that the dashboard can be imported into any Grafana installation, and that its panels
// fit the grid without overlapping.
func TestDashboard(t *testing.T) {
	b := readDashboard(t)
	if b.UID == "" || b.Title == "" || b.SchemaVersion < 36 || len(b.Panels) < 10 {
		t.Errorf("the dashboard has UID %q, title %q, schema %d and %d panels; want a UID, a title, schema 36 or later and at least 10 panels", b.UID, b.Title, b.SchemaVersion, len(b.Panels))
	}
	if v := b.Templating.List; len(v) != 2 || v[0].Name != "datasource" || v[0].Type != "datasource" || v[1].Name != "cluster" {
		t.Errorf("variables %+v", v)
	}
	portable := dataSource{"prometheus", "${datasource}"}
	ids, taken := map[int]bool{}, map[[2]int]string{}
	for _, p := range b.Panels {
		if ids[p.ID] || p.Title == "" || p.Description == "" || p.Datasource != portable || len(p.Targets) == 0 {
			t.Errorf("panel %+v", p)
		}
		ids[p.ID] = true
		for x := p.GridPos.X; x < p.GridPos.X+p.GridPos.W; x++ {
			for y := p.GridPos.Y; y < p.GridPos.Y+p.GridPos.H; y++ {
				if other := taken[[2]int{x, y}]; other != "" || x >= 24 {
					t.Fatalf("the panel %s overlaps %q, or extends beyond 24 columns", p.Title, other)
				}
				taken[[2]int{x, y}] = p.Title
			}
		}
		refs := []string{}
		for _, q := range p.Targets {
			if q.Datasource != portable || q.RefID == "" || slices.Contains(refs, q.RefID) || !strings.Contains(q.Expr, `cluster=~"$cluster"`) {
				t.Errorf("%s: query %+v", p.Title, q)
			}
			refs = append(refs, q.RefID)
		}
	}
}
