package config

import (
	"strings"
	"testing"
)

func TestMinStandbysByReplicaCount(t *testing.T) {
	for _, c := range []struct {
		nodes, keys      string
		unsafe, isWaived bool
	}{
		{nodes: "[node1]"},
		{nodes: "[node1, node2]", unsafe: true},
		{nodes: "[node1, node2]", keys: ", max_loss: 0", unsafe: true},
		{nodes: "[node1, node2], async_nodes: [node3]", unsafe: true},
		{nodes: "[node1, node2]", keys: ", min_standbys: 0"},
		{nodes: "[node1, node2]", keys: ", min_standbys: 1"},
		{nodes: "[node1, node2]", keys: ", max_loss: 1MB"},
		{nodes: "[node1, node2, node3]"},
		{nodes: "[node1, node2, node3]", keys: ", min_standbys: 2"},
		{nodes: "[node1, node2, node3]", keys: ", min_standbys: 0", isWaived: true},
		{nodes: "[node1, node2, node3]", keys: ", min_standbys: 0, max_loss: 1MB"},
	} {
		text := []byte("cluster: demo\nnodes: [node1, node2, node3]\ngroups:\n  db: {nodes: " + c.nodes + ", resources: [{postgresql: 17/main" + c.keys + "}]}\n")
		_, err := ParseCluster("cluster.yaml", text)
		if (err != nil) != c.unsafe || err != nil && !(strings.Contains(err.Error(), "min_standbys: 1") && strings.Contains(err.Error(), "min_standbys: 0")) {
			t.Errorf("%s%s: the error is %v", c.nodes, c.keys, err)
		}
		stored, err := ParseStoredCluster("", text)
		if err != nil || (len(stored.Unsafe) > 0) != c.unsafe || (len(stored.Config.MayCommitAlone) > 0) != c.isWaived {
			t.Errorf("%s%s, stored: %v, unsafe %v, waivers %v", c.nodes, c.keys, err, stored.Unsafe, stored.Config.MayCommitAlone)
		}
		exempted := stored.Config
		exempted.MayCommitAlone = append(exempted.MayCommitAlone[:0:0], "postgresql:17/main")
		if got := OutdatedGroups(&exempted, &stored.Config); (len(got) == 0) != c.isWaived {
			t.Errorf("%s%s: with an exemption from the upgrade, the outdated groups are %v", c.nodes, c.keys, got)
		}
	}
}
