//go:build vm

package vmlab

import (
	"encoding/json"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/picket-ha/picket/integration/vmlab/proto"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/importer/heartbeat"
)

// TestImportedGroup checks that the group which the lab's machines run equals the import of a typical Heartbeat
// haresources line: a virtual IP and then a file system on the shared disk, preferring node1, with failback.
// Only the timeouts differ, because an import keeps Heartbeat's behavior of waiting.
func TestImportedGroup(t *testing.T) {
	r, err := heartbeat.Import(heartbeat.Files{
		HACF:      []byte("node node1 node2\nbcast eth0 eth1\nauto_failback on\ncluster demo\n"),
		Resources: []byte("node1 " + vip + "/24/eth0 Filesystem::" + proto.SharedDisk + "::/webdata::ext4\n"),
		Authkeys:  []byte("auth 1\n1 sha1 0123456789abcdef\n"),
	}, heartbeat.Options{})
	if err != nil {
		t.Fatal(err)
	}
	read := func(name, text string) string {
		c, err := config.ParseCluster(name, []byte(text))
		if err != nil {
			t.Fatalf("%v\n%s", err, text)
		}
		g := c.Config.Groups[0]
		g.Name = "web" // The import names the group after its mount point.
		g.StartTimeout, g.StopTimeout = 0, 0
		b, err := json.MarshalIndent(g, "", " ")
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
	if d := cmp.Diff(read("played", clusterConfig(false)), read("imported", r.ClusterFile())); d != "" {
		t.Errorf("the group that the VM tests run differs from the imported one (-played +imported):\n%s", d)
	}
}
