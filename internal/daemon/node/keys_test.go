//go:build integration

package node

import (
	"bytes"
	"encoding/base64"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat/wire"
	"github.com/picket-ha/picket/internal/daemon/members"
)

// droppedHeartbeats returns the number of heartbeats that the running nodes have dropped, by cause.
func (tc *testCluster) droppedHeartbeats() map[wire.Cause]uint64 {
	out := map[wire.Cause]uint64{}
	for _, m := range tc.machines {
		if n := m.runningNode(); n != nil {
			for _, c := range n.udp.Counters().Dropped() {
				if c.Packets > 0 {
					out[c.Cause] += c.Packets
				}
			}
		}
	}
	return out
}

func (tc *testCluster) acceptedHeartbeats() (sum uint64) {
	for _, m := range tc.machines {
		if n := m.runningNode(); n != nil {
			sum += n.udp.Counters().Accepted()
		}
	}
	return sum
}

// waitForOnlyKey waits until the given heartbeat key is the only one that the machines have.
func (tc *testCluster) waitForOnlyKey(id uint32, boxes ...*testMachine) {
	tc.t.Helper()
	eventually(tc.t, waitTimeout, "the ring holds the new key only", func() bool {
		for _, m := range boxes {
			if r := m.runningNode().trust.Keys.Ring(); r.SealingKeyID() != id || len(r.Keys) != 1 {
				return false
			}
		}
		return true
	})
}

// TestKeyRotation checks that rotating the heartbeat key of a running cluster drops no heartbeats and never
// puts a plaintext key into the Raft log. It covers a node that is down, one that joins and one that is
// removed.
func TestKeyRotation(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 4)
	all := tc.machines
	tc.machines = all[:3]
	tc.form("prod")
	tc.apply(tc.clusterFile("prod", "web"))
	owner := tc.waitForGroup("web")

	// Heartbeats are dropped at startup, until a process is proven to be new, so only an increase counts.
	before, took := tc.droppedHeartbeats(), tc.acceptedHeartbeats()
	for id := uint32(2); id <= 4; id++ {
		a := tc.follower().mustOperate(control.Operation{Kind: "key-rotate"})
		if !strings.Contains(a.Text, "is in use on all nodes") {
			t.Fatalf("the rotation to key %d did not complete: %s", id, a.Text)
		}
		tc.waitForOnlyKey(id, tc.machines...)
	}
	heard := tc.acceptedHeartbeats() - took
	eventually(t, waitTimeout, "a few more beats", func() bool { return tc.acceptedHeartbeats() > took+heard+20 })
	after := tc.droppedHeartbeats()
	for _, c := range wire.Causes() {
		if after[c] != before[c] {
			t.Errorf("%d heartbeats were dropped during the key rotation: %s", after[c]-before[c], c)
		}
	}
	if heard < 20 {
		t.Errorf("only %d heartbeats were received, want at least 20 for a meaningful test", heard)
	}
	if tc.waitForGroup("web") != owner {
		t.Error("the group moved")
	}
	for _, m := range tc.machines {
		r, err := pki.LoadRing(filepath.Join(m.paths.StateDir, members.PKIDir))
		if err != nil || r.SealingKeyID() != 4 || !bytes.Equal(r.Key(4), tc.machines[0].runningNode().trust.Keys.Ring().Key(4)) {
			t.Errorf("%s has sealing key %v on disk, error %v; want the cluster's key 4", m.name, r.SealingKeyID(), err)
		}
	}
	tc.checkKeysAreSealed()

	// The rotation waits for a node that cannot store the key, so that no node seals with a key that a peer
	// lacks.
	slow := tc.machines[0]
	for _, m := range tc.machines {
		if m != owner && m != tc.waitForLeader() {
			slow = m
		}
	}
	keys := filepath.Join(slow.paths.StateDir, members.PKIDir)
	if err := os.Chmod(keys, 0o750); err != nil { // The node refuses a key directory that other users can read.
		t.Fatal(err)
	}
	before = tc.droppedHeartbeats()
	if a := tc.waitForLeader().mustOperate(control.Operation{Kind: "key-rotate"}); !strings.Contains(a.Text, "waiting for "+slow.name) {
		t.Errorf("the key-rotate response does not name the node that cannot store the key: %s", a.Text)
	}
	var st control.Status
	eventually(t, waitTimeout, "a follower relays the leader's status", func() bool {
		st, _ = tc.follower().client.Status(t.Context())
		return st.Source == control.SourceLeader
	})
	if !slices.ContainsFunc(st.Conditions, func(c control.Condition) bool {
		return c.Code == "KEY_ROTATING" && strings.Contains(c.Text, slow.name)
	}) {
		t.Errorf("the status does not name the node that the rotation is waiting for: %v", st.Conditions)
	}
	if _, err := tc.waitForLeader().operate(control.Operation{Kind: "key-rotate"}); err == nil || !strings.Contains(err.Error(), "key 5 is still being rolled out") {
		t.Errorf("second rotation while the first is in progress: got error %v, want \"key 5 is still being rolled out\"", err)
	}
	if err := os.Chmod(keys, 0o700); err != nil {
		t.Fatal(err)
	}
	tc.waitForOnlyKey(5, tc.machines...)
	if d := tc.droppedHeartbeats(); d[wire.Forged] != before[wire.Forged] {
		t.Errorf("%d heartbeats were dropped as forged", d[wire.Forged]-before[wire.Forged])
	}

	// The rotation does not wait for a node that left cleanly. That node learns the key from the log.
	away := tc.machines[0]
	if away == owner {
		away = tc.machines[1]
	}
	away.shutdown()
	l := tc.waitForLeader()
	if a := l.mustOperate(control.Operation{Kind: "key-rotate"}); !strings.Contains(a.Text, "is in use on all nodes") {
		t.Fatalf("the rotation did not complete while a node was down: %s", a.Text)
	}
	if r, err := pki.LoadRing(filepath.Join(away.paths.StateDir, members.PKIDir)); err != nil || r.SealingKeyID() != 5 {
		t.Fatalf("the stopped node has sealing key %d, error %v; want 5", r.SealingKeyID(), err)
	}
	away.start()
	tc.waitForVoters(3)
	tc.waitForOnlyKey(6, tc.machines...)

	// A joining node receives the newest key, and removing a node rotates the key again.
	tc.machines = all
	tc.join(all[3])
	tc.waitForOnlyKey(6, all[3])
	eventually(t, waitTimeout, "the new node is up", func() bool { s := l.runningNode().replica.State(); return !s.Node("node4").Up.IsZero() })
	all[3].crash()
	tc.machines = all[:3]
	if _, err := l.operate(control.Operation{Kind: "node-remove", Node: "node4"}); err != nil {
		t.Fatal(err)
	}
	tc.waitForOnlyKey(7, tc.machines...)
	tc.machines = all
}

// TestKeyRotationBeforeFirstStart checks nodes whose key was retired between their join and their first start.
// They must learn the new key without the Raft log, which reaches only nodes whose heartbeats are accepted.
func TestKeyRotationBeforeFirstStart(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.bootstrap("prod")
	for _, m := range tc.machines[1:] {
		tok := tc.machines[0].mustOperate(control.Operation{Kind: "token-create"})
		if _, err := members.Join(timeoutContext(t, waitTimeout), m.joinOptions(tc.machines[0], tok.Token)); err != nil {
			t.Fatal(err)
		}
	}
	if a := tc.machines[0].mustOperate(control.Operation{Kind: "key-rotate"}); !strings.Contains(a.Text, "is in use on all nodes") {
		t.Fatalf("the rotation did not complete with nodes that joined but never started: %s", a.Text)
	}
	for _, m := range tc.machines[1:] {
		m.start()
	}
	tc.waitForVoters(3)
	tc.waitForOnlyKey(2, tc.machines...)
}

// checkKeysAreSealed checks that no Raft store contains a heartbeat key, either raw or in base64.
func (tc *testCluster) checkKeysAreSealed() {
	t := tc.t
	t.Helper()
	var s state.State
	for _, m := range tc.machines {
		s = m.runningNode().replica.State()
		for _, k := range m.runningNode().trust.Keys.Ring().Keys {
			err := filepath.WalkDir(filepath.Join(m.paths.StateDir, members.RaftDir), func(p string, d fs.DirEntry, err error) error {
				if err != nil || !d.Type().IsRegular() {
					return err
				}
				data, err := os.ReadFile(p)
				if bytes.Contains(data, k.Secret) || bytes.Contains(data, []byte(base64.StdEncoding.EncodeToString(k.Secret))) {
					t.Errorf("%s contains heartbeat key %d in plaintext", p, k.ID)
				}
				return err
			})
			if err != nil {
				t.Error(err)
			}
		}
	}
	if i := slices.IndexFunc(s.Keys.Keys, func(k state.SealedKey) bool { return len(k.Sealed) > pki.HeartbeatKeyLen }); i < 0 {
		t.Error("the Raft log contains no sealed key, so this test checks nothing")
	}
}
