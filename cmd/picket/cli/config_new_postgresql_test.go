package cli

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/resources/postgresql"
)

// TestStarterDatabase checks which cluster is chosen on each distribution, that the file causes no warning, and that it never
// widens the access rules.
func TestStarterDatabase(t *testing.T) {
	machine := func(dirs ...string) []string {
		root := fstest.MapFS{}
		for _, dir := range dirs {
			for name, text := range map[string]string{"postgresql.conf": "", "PG_VERSION": "16\n"} {
				root[dir+"/"+name] = &fstest.MapFile{Data: []byte(text)}
			}
		}
		return postgresql.FindLocalClusters(root)
	}
	debian := machine("etc/postgresql/17/main")
	several := machine("etc/postgresql/15/main", "etc/postgresql/17/main", "etc/postgresql/17/shop")
	for name, c := range map[string]struct {
		members       int
		o             starterOptions
		want, without string
	}{
		"Debian":        {3, starterOptions{service: "postgresql", databases: debian}, "# pg_hba: [host all all 192.168.60.0/24 ", "min_standbys"},
		"PGDG":          {3, starterOptions{service: "postgresql-16", databases: machine("var/lib/pgsql/16/data")}, "postgresql: 16/main", "picket found"},
		"Red Hat":       {3, starterOptions{service: "postgresql.service", databases: machine("var/lib/pgsql/data")}, "postgresql: 16/main", "picket found"},
		"several":       {3, starterOptions{service: "postgresql", databases: several}, "15/main, 17/main, 17/shop", "groups"},
		"one by name":   {3, starterOptions{service: "17/shop", databases: several}, "postgresql: 17/shop", "main"},
		"one by unit":   {3, starterOptions{service: "postgresql@15-main.service", databases: several}, "postgresql: 15/main", "17"},
		"typing error":  {3, starterOptions{service: "17/mian", databases: debian}, "instead of 17/mian: 17/main", "groups"},
		"none":          {3, starterOptions{service: "postgresql"}, "found no PostgreSQL cluster", "groups"},
		"two undecided": {2, starterOptions{service: "postgresql", databases: debian}, "add --min-standbys 1", "groups"},
		"two decided":   {2, starterOptions{service: "postgresql", databases: debian, minStandbys: "0"}, "min_standbys: 0", "--min"},
		"mail":          {3, starterOptions{service: "postgresql", databases: debian, alert: "ann@example.org"}, `{to: "ann@example.org", from: "picket@example.org"}`, "# alerts"},
		"webhook":       {3, starterOptions{service: "postgresql", databases: debian, alert: "https://example.org/hook"}, "- webhook: ", "# alerts"},
		"unknown unit":  {3, starterOptions{service: "shop"}, "add --may-run-twice", "groups"},
		"stated unit":   {3, starterOptions{service: "shop", mayRunTwice: true}, "may_run_twice: true", "--may"},
	} {
		s := threeMemberStatus()
		s.Nodes = s.Nodes[:c.members]
		c.o.address, c.o.subnets = "192.168.60.201", []subnet{{"eth0", netip.MustParsePrefix("192.168.60.11/24")}}
		text, err := starterConfig(s, c.o)
		if got := fmt.Sprint(text, err); !strings.Contains(got, c.want) || strings.Contains(got, c.without) {
			t.Errorf("%s: want %q without %q, got:\n%s", name, c.want, c.without, got)
		}
		if parsed, _ := config.ParseCluster("", []byte(text)); len(parsed.Warnings) > 0 {
			t.Errorf("%s: %q", name, parsed.Warnings)
		}
	}
}
