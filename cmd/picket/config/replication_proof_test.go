package config

import (
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
)

// TestProofByReplication checks that "proof: replication" is accepted only where standbys can stop every write.
func TestProofByReplication(t *testing.T) {
	const db, ip, both = "{postgresql: 15/main}", ", {ip: 10.0.0.9/24, interface: eth0}", "node1, node2"
	for _, c := range []struct {
		proof, nodes, resources string
		valid                   bool
		want                    string // part of the expected error or warning
	}{
		{"replication", both, db + ip, true, "outdated reads"},
		{"replication", both, db, true, "outdated reads"},
		{"replication", both, db + ", {systemd: pgbouncer}", true, "pgbouncer.service may briefly run on two nodes"},
		{"replication", both, "{postgresql: 15/main, max_loss: 1MB}", false, "set 'max_loss: 0'"},
		{"replication", "node1", db, false, "no node for a standby"},
		{"replication", both, ip[2:], false, "no postgresql resource"},
		{"replication", both, db + ", {drbd: r0}", false, "drbd:r0 must never be a primary on two nodes"},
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
		if (err == nil) != c.valid || !strings.Contains(output, c.want) || strings.Contains(output, "has no fence device") {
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
