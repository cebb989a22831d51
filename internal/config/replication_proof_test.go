package config

import (
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
)

// TestProofByReplication checks that "proof: replication" is accepted only where standbys can stop every write.
func TestProofByReplication(t *testing.T) {
	const db, ip, both = "{postgresql: 15/main, min_standbys: 0}", ", {ip: 10.0.0.9/24, interface: eth0}", "node1, node2"
	const drbd = "{drbd: r0}, {filesystem: /x, device: /dev/drbd0, type: ext4"
	for _, c := range []struct {
		proof, nodes, resources string
		valid                   bool
		want                    string // part of the expected error
	}{
		{"replication", both, db + ip, true, ""},
		{"replication", both, db, true, ""},
		{"replication", both, db + ", {systemd: pgbouncer}", true, ""},
		{"replication", both, db + ", {systemd: app}", false, "add 'may_run_twice: true'"},
		{"replication", both, "{postgresql: 15/main, max_loss: 1MB}", false, "set 'max_loss: 0'"},
		{"replication", "node1", db, false, "no node for a standby"},
		{"replication", both, ip[2:], false, "no postgresql resource"},
		{"replication", both, drbd + "}, {systemd: redis}" + ip, true, ""},
		{"replication", both, drbd + ", on_fail: ignore}", false, "cannot be ignored"},
		{"replication", both, drbd + ", options: journal_path=/dev/sdb}", false, "journal_path"},
		{"replication", both, drbd + "}, {filesystem: /y, device: /dev/sdb, type: ext4}", false, "/y is not a file system directly on a DRBD device"},
		{"replication", both, drbd + "}, {filesystem: /y, device: /dev/sdb, type: ext4, reserve: true}", false, "cannot rely on both"},
		{"replication", both, "{drbd: r0}, {lvm: data}", false, "lvm:data is not a file system directly on a DRBD device"},
		{"expiry", both, drbd + "}" + ip, false, "write 'proof: replication'; see docs/how-to/drbd.md"},
		{"replication", both, db + ", {systemd: redis}", false, "'proof: replication', but systemd:redis.service stores data"},
		{"replication", both, db + ", {filesystem: /x, device: /dev/sdb, type: ext4}", false, "filesystem:/x stores data"},
		{"expiry", both, db + ip, false, "write 'proof: replication'"},
	} {
		got, err := ParseCluster("c.yaml", []byte("cluster: prod\nnodes: {node1: , node2: }\ngroups:\n  db:\n    nodes: ["+c.nodes+
			"]\n    proof: "+c.proof+"\n    resources: ["+c.resources+"]\n"))
		output := strings.Join(got.Warnings, "\n")
		if err != nil {
			output = err.Error()
		}
		if (err == nil) != c.valid || !strings.Contains(output, c.want) || len(got.Warnings) > 0 {
			t.Errorf("%+v: got %s", c, output)
		}
		if err == nil {
			g := &got.Config.Groups[0]
			if g.Proof().Kind != state.ProofReplication || !g.IsFencedByReplication() {
				t.Errorf("%+v: the group still needs a fence device", c)
			}
		}
	}
}
