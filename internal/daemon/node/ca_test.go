//go:build integration

package node

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/heartbeat/wire"
	"github.com/picket-ha/picket/internal/daemon/members"
)

// waitForCAGeneration waits until the machines have the given CA generation on disk and use it in their TLS
// handshakes.
func (tc *testCluster) waitForCAGeneration(generation uint32, boxes ...*testMachine) {
	tc.t.Helper()
	for _, m := range boxes {
		eventually(tc.t, waitTimeout, fmt.Sprintf("%s has CA %d", m.name, generation), func() bool {
			f, err := members.LoadFiles(m.paths)
			return err == nil && f.CA.Generation == generation && f.ID.Fingerprint() == f.CA.Fingerprint() &&
				m.isTrustedUnder(f.CA)
		})
	}
}

// isTrustedUnder reports whether a machine with a join token from ca would trust this node.
func (m *testMachine) isTrustedUnder(ca pki.CA) bool {
	c, err := tls.Dial("tcp", fmt.Sprintf("%s:%d", m.addr, m.port), pki.PinnedClientConfig(ca.Fingerprint(), mesh.ALPNJoin))
	if err == nil {
		c.Close()
	}
	return err == nil
}

// followerOtherThan returns a machine that is neither the leader nor excluded.
func (tc *testCluster) followerOtherThan(excluded *testMachine) *testMachine {
	l := tc.waitForLeader()
	for _, m := range tc.machines {
		if m != excluded && m != l {
			return m
		}
	}
	tc.t.Fatal("found no follower other than the excluded node")
	return nil
}

// TestCARotation checks that replacing the CA of a running cluster moves no group and loses no heartbeat, and
// that the old CA is no longer accepted or stored anywhere.
func TestCARotation(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 4)
	all := tc.machines
	tc.machines = all[:3]
	tc.form("prod")
	tc.apply(tc.clusterFile("prod", "web"))
	owner := tc.waitForGroup("web")
	s := owner.runningNode().replica.State()
	epoch, old := s.Group("web").Epoch, owner.runningNode().trust.Authority.CA()
	token := tc.machines[0].mustOperate(control.Operation{Kind: "token-create"}).Token
	before := tc.droppedHeartbeats()

	a := tc.follower().mustOperate(control.Operation{Kind: "ca-rotate"})
	tc.waitForCAGeneration(1, tc.machines...)
	tc.waitForOnlyKey(2, tc.machines...)
	ca := owner.runningNode().trust.Authority.CA()
	if !strings.Contains(a.Text, ca.Fingerprint().String()) || !strings.Contains(a.Text, "in use on node1, node2, node3") {
		t.Errorf("unexpected ca-rotate response: %s", a.Text)
	}
	if s = owner.runningNode().replica.State(); s.Group("web").Epoch != epoch || tc.droppedHeartbeats()[wire.Forged] != before[wire.Forged] {
		t.Errorf("the CA rotation disturbed the cluster: the epoch was %d and is %d; dropped heartbeats: %v", epoch, s.Group("web").Epoch, tc.droppedHeartbeats())
	}
	if _, err := old.Unseal("heartbeat key 2", s.Keys.Keys[0].Sealed); err == nil {
		t.Error("the old CA can unseal the new heartbeat key")
	}
	for _, m := range tc.machines {
		if st, err := m.client.Status(t.Context()); err != nil || st.ClusterID != old.ClusterID || m.isTrustedUnder(old) {
			t.Errorf("%s has the wrong cluster ID (%s) or is still trusted under the old CA: error %v", m.name, st.ClusterID, err)
		}
		if got := filesContainingPEM(t, m.paths.StateDir, old.Key); len(got) > 0 {
			t.Errorf("the old CA's key is still in %v", got)
		}
		if got := filesContainingPEM(t, m.paths.StateDir, ca.Key); len(got) != 1 || got[0] != pki.CAKeyFile {
			t.Errorf("the new CA's key is in %v, want only the CA key file", got)
		}
	}

	// A token from before the rotation is invalid, and a new one works.
	if _, err := members.Join(timeoutContext(t, waitTimeout), all[3].joinOptions(tc.machines[0], token)); !errors.Is(err, pki.ErrWrongCluster) {
		t.Errorf("join with a token from before the rotation: got error %v, want ErrWrongCluster", err)
	}
	tc.machines = all
	tc.join(all[3])
	tc.waitForCAGeneration(1, all[3])
	eventually(t, waitTimeout, "the new node is up", func() bool {
		s := owner.runningNode().replica.State()
		return s.Node("node4") != nil && !s.Node("node4").Up.IsZero()
	})
}

// filesContainingPEM returns the names of the files below dir that contain the body of a PEM block.
func filesContainingPEM(t *testing.T, dir string, pem []byte) (names []string) {
	t.Helper()
	line := bytes.Split(pem, []byte("\n"))[2]
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			// Ignore errors, because a temporary file may have been removed.
			if b, _ := os.ReadFile(path); bytes.Contains(b, line) {
				names = append(names, d.Name())
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return names
}

// TestCARotationWhileNodeIsDown checks that a node catches up after missing two CA rotations, even if all other
// nodes have stopped before it returns.
func TestCARotationWhileNodeIsDown(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.form("prod")
	// This puts a key that is sealed under the first CA into the log.
	tc.waitForLeader().mustOperate(control.Operation{Kind: "key-rotate"})
	tc.waitForOnlyKey(2, tc.machines...)
	away := tc.followerOtherThan(nil)
	away.shutdown()
	var stay []*testMachine
	for _, m := range tc.machines {
		if m != away {
			stay = append(stay, m)
		}
	}
	for generation := uint32(1); generation <= 2; generation++ {
		if a := tc.waitForLeader().mustOperate(control.Operation{Kind: "ca-rotate"}); !strings.Contains(a.Text, "not yet installed on "+away.name) {
			t.Errorf("unexpected ca-rotate response: %s", a.Text)
		}
		tc.waitForCAGeneration(generation, stay...)
		tc.waitForOnlyKey(2+generation, stay...)
	}
	// The one node that restarts has the newest CA and needs the vote of the node that has the oldest.
	stay[0].crash()
	stay[1].crash()
	stay[0].start()
	away.start()
	tc.waitForCAGeneration(2, stay[0], away)
	tc.waitForOnlyKey(4, stay[0], away)
	stay[1].start()
	tc.waitForVoters(3)
}

// TestCompromisedNode follows the procedure in docs/security.md and checks that the credentials that remain on
// the removed machine no longer work.
func TestCompromisedNode(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.form("prod")
	bad := tc.followerOtherThan(nil)
	stolen, err := members.LoadFiles(bad.paths)
	if err != nil {
		t.Fatal(err)
	}
	bad.shutdown()
	l := tc.waitForLeader()
	good := tc.followerOtherThan(bad)
	if a := l.mustOperate(control.Operation{Kind: "node-remove", Node: bad.name}); !strings.Contains(a.Text, "picket ca rotate") {
		t.Errorf("the node-remove response does not suggest picket ca rotate: %s", a.Text)
	}
	tc.waitForLeader().mustOperate(control.Operation{Kind: "ca-rotate"})
	tc.waitForCAGeneration(1, l, good)

	// The machine cannot obtain the new CA with its own certificate, or with one that it signs for another
	// node's name.
	key, csr, err := pki.NewNodeKey(ids.Node(l.name))
	if err != nil {
		t.Fatal(err)
	}
	cert, err := stolen.CA.SignNode(csr, ids.Node(l.name), pki.RoleMember, time.Now(), 0)
	if err != nil {
		t.Fatal(err)
	}
	forged, err := pki.NewIdentity(cert, key, stolen.CA.Cert)
	if err != nil {
		t.Fatal(err)
	}
	for _, id := range []*pki.Identity{stolen.ID, forged} {
		credulous := id.WithKnownKeys(func(ids.Node, string) bool { return true })
		c, err := tls.Dial("tcp", fmt.Sprintf("%s:%d", good.addr, good.port), credulous.ClientConfig(ids.Node(good.name), mesh.ALPNCall))
		if err == nil { // In TLS 1.3, the server's refusal arrives with the first read.
			_, err = c.Read(make([]byte, 1))
			c.Close()
		}
		if err == nil || !strings.Contains(err.Error(), "bad certificate") {
			t.Errorf("connecting as %s with the old CA: got error %v, want \"bad certificate\"", id.Node, err)
		}
	}

	// After a restart, the machine learns why the other nodes ignore it.
	bad.start()
	eventually(t, waitTimeout, "it knows that it was removed", func() bool { return bad.conditionText("NODE_REMOVED") != "" })
	if f, err := members.LoadFiles(bad.paths); err != nil || f.CA.Generation != 0 {
		t.Errorf("the removed machine has CA generation %d, error %v; want generation 0", f.CA.Generation, err)
	}
}
