package operate

import (
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
)

// TestReplacedDatabase checks which files may take the place of a database.
func TestReplacedDatabase(t *testing.T) {
	const db = "  web: {nodes: [node1, node2], resources: [{postgresql: 15/main, min_standbys: 0}, {ip: 10.1.0.50/24, interface: eth0}]}\n"
	edit := func(pairs ...string) string { return strings.NewReplacer(pairs...).Replace(db) }
	for name, c := range map[string]struct {
		groups           string
		stopped, refused bool
	}{
		"mistyped name":           {groups: edit("main", "mian"), refused: true},
		"other version":           {groups: edit("15/", "17/"), refused: true},
		"other virtual IP too":    {groups: edit("main", "mian", ".50", ".51"), refused: true},
		"renamed group too":       {groups: edit("main", "mian", "web:", "shop:"), refused: true},
		"major upgrade":           {groups: edit("15/", "17/"), stopped: true},
		"only a renamed group":    {groups: edit("web:", "shop:")},
		"additional database":     {groups: db + edit("main", "shop", "web:", "shop:", ".50", ".51")},
		"unrelated database only": {groups: edit("main", "shop", "web:", "shop:", ".50", ".51")},
	} {
		w := groupState{groups: db}.newWorld()
		if c.stopped {
			applyAndSettle(state.GroupMode{Group: web, Stopped: true})(w)
		}
		next, err := config.ParseCluster("cluster.yaml", []byte(clusterText(c.groups)))
		if err != nil || w.setupErr != nil {
			t.Fatal(name, err, w.setupErr)
		}
		err = refuseReplacedDatabase(&w.state, &next.Config)
		if (err != nil) != c.refused || err != nil && !strings.Contains(err.Error(), "write 'postgresql: 15/main'") {
			t.Errorf("%s: %v", name, err)
		}
	}
}
