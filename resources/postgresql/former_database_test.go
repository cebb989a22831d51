package postgresql

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/resources"
)

// TestFormerDatabase checks which traces on a node keep picket from starting an empty database.
func TestFormerDatabase(t *testing.T) {
	const record = `{"system": "7", "data_dir": "/srv/pg"}`
	for name, c := range map[string]struct {
		files        map[string]string
		others       []ids.Resource
		system, want string
	}{
		"new node":               {},
		"mistyped name":          {files: map[string]string{"postgresql-15-mian.json": record}, want: "PostgreSQL 15/mian there, in /srv/pg"},
		"other version":          {files: map[string]string{"postgresql-14-main.json": record}, system: "8", want: "PostgreSQL 14/main"},
		"omitted data_dir":       {files: map[string]string{"postgresql-15-main.json": record}, want: "in /srv/pg"},
		"damaged record":         {files: map[string]string{"postgresql-15-main.json": "{"}, want: "PostgreSQL 15/main"},
		"rebuilt cluster":        {files: map[string]string{confFile: ""}, system: "8", want: "zz-picket.conf"},
		"own database":           {files: map[string]string{"postgresql-15-main.json": record, confFile: ""}, system: "7"},
		"database of a neighbor": {files: map[string]string{"postgresql-15-shop.json": record}, others: []ids.Resource{"postgresql:15/shop"}},
		"tables on the same port": {want: "uses the same port",
			files: map[string]string{"shop/postgresql.conf": "port = 5432", "shop/base/16384/1259": ""}},
		"tables on another port": {files: map[string]string{"shop/postgresql.conf": "port = 5433", "shop/base/16384/1259": ""}},
		"no tables":              {files: map[string]string{"shop/postgresql.conf": "", "shop/base/5/1259": ""}},
	} {
		t.Run(name, func(t *testing.T) {
			dir, patterns := t.TempDir(), clusterPatterns
			clusterPatterns = []string{dir + "/*/postgresql.conf"}
			defer func() { clusterPatterns = patterns }()
			for file, text := range c.files {
				path := filepath.Join(dir, file)
				if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
					t.Fatal(err)
				}
				if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			var s diskState
			s.Version, s.Name, s.node.StateDir, s.picketDir, s.control.system = 15, "main", dir, dir, c.system
			if err := s.retireRecord(); err != nil || exists(s.recordFile()) {
				t.Fatalf("the record remains: %v", err)
			}
			if got := s.formerDatabase(resources.View{OtherResources: c.others}); !strings.Contains(got, c.want) || c.want == "" && got != "" {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}
