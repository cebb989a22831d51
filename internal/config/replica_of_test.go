package config

import (
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
)

const postgresKeys = "nodes: [node1, node2, node3], resources: [{postgresql: 17/main}]"

// readGroupFile returns a file in which the keys of the group web begin on line 6, and the group data has the given keys.
func readGroupFile(web, data string) string {
	return replicatedPreamble + web + "\n    " + resourcesLine(vipResource) + "  data: {" + data + "}\n"
}

func TestReplicaOfIsParsed(t *testing.T) {
	for text, want := range map[string]state.ReplicaOf{
		"data": {Group: "data", MaxLag: 16 << 20},
		"{group: data, max_lag: 512kB, fallback: none}":                  {Group: "data", MaxLag: 512 << 10},
		"{group: data, max_lag: 2 GiB, fallback: primary, spread: true}": {Group: "data", MaxLag: 2 << 30, Fallback: true, Spread: true},
	} {
		c, _ := parseValid(t, readGroupFile("replica_of: "+text, postgresKeys))
		if got := *c.Group("web").ReplicaOf; got != want {
			t.Errorf("%s: got %+v, want %+v", text, got, want)
		}
		if format, what := state.RequiredFormat(&state.Config{Groups: c.Groups}); format != 9 || what != "replica_of" {
			t.Errorf("%s: %s requires format %d, want 9 for replica_of", text, what, format)
		}
	}
	c, warnings := parseValid(t, readGroupFile("replica_of: data\n    after: data", "nodes: [node1, node2], resources: ["+promotedResource+"]"))
	if all := strings.Join(warnings, "\n"); c.Group("web").ReplicaOf.MaxLag != 0 ||
		!strings.Contains(all, "stops during every switchover") || !strings.Contains(all, "no replica is left") {
		t.Errorf("got %+v with the warnings %s", c.Group("web").ReplicaOf, all)
	}
}

// TestInvalidReplicaOfIsRejected checks that each mistake is reported with its line, its cause and a fix.
func TestInvalidReplicaOfIsRejected(t *testing.T) {
	only := func(resource string) string { return "nodes: [node1, node2], resources: [" + resource + "]" }
	for _, c := range []struct{ web, data, cause, fix string }{
		{"replica_of: dta", postgresKeys, "not defined", "data"},
		{"replica_of: web", postgresKeys, "no replicated resource", "name a group"},
		{"replica_of:", postgresKeys, "replica_of", "group"},
		{"replica_of: [data]", postgresKeys, "replica_of", "{group: db"},
		{"replica_of: {max_lag: 1MB}", postgresKeys, "no key 'group'", "{group: db"},
		{"replica_of: {group: data, max_lag: 10s}", postgresKeys, "amount of WAL", "16MB"},
		{"replica_of: {group: data, max_lag: 10}", postgresKeys, "with a unit", "16MB"},
		{"replica_of: {group: data, fallback: true}", postgresKeys, "primary or none", "'fallback: primary'"},
		{"fallback: primary", postgresKeys, "unknown key", "under 'replica_of'"},
		{"max_lag: 1MB", postgresKeys, "max_lag", "under 'replica_of'"},
		{"replica_of: data\n    with: data", postgresKeys, "keeps it on the primary", "remove 'with'"},
		{"replica_of: data", postgresKeys + ", apart: web", "'apart' cannot", "remove"},
		{"replica_of: data", postgresKeys + ", after: web", "neither could start", "remove"},
		{"replica_of: data", "nodes: [node1, node3], resources: [{postgresql: 17/main, min_standbys: 0}]", "node2, where data has no replica", "add it"},
		{"replica_of: data", only("{drbd: r0}"), "cannot be read", "'apart: data'"},
		{"replica_of: {group: data, max_lag: 1MB}", only(promotedResource), "does not report its lag", "remove 'max_lag'"},
	} {
		_, err := ParseCluster("c.yaml", []byte(readGroupFile(c.web, c.data)))
		for _, want := range []string{"c.yaml:6:", c.cause, c.fix} {
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: got %v, want an error with %q", c.web, err, want)
			}
		}
	}
}
