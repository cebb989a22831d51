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
	"github.com/picket-ha/picket/cmd/picket/members"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/heartbeat/wire"
)

// caIs waits until nodes have that generation of the CA, on disk and in their handshakes.
func (y *yard) caIs(generation uint32, boxes ...*box) {
	y.t.Helper()
	for _, b := range boxes {
		eventually(y.t, patience, fmt.Sprintf("%s has CA %d", b.name, generation), func() bool {
			f, err := members.LoadFiles(b.paths)
			return err == nil && f.CA.Generation == generation && f.ID.Fingerprint() == f.CA.Fingerprint() &&
				b.passesFor(f.CA)
		})
	}
}

// passesFor reports whether a machine with a token of that CA would believe this node.
func (b *box) passesFor(ca pki.CA) bool {
	c, err := tls.Dial("tcp", fmt.Sprintf("%s:%d", b.addr, b.port), pki.PinConfig(ca.Fingerprint(), mesh.ALPNJoin))
	if err == nil {
		c.Close()
	}
	return err == nil
}

// bystander is a node that neither leads nor is that one.
func (y *yard) bystander(not *box) *box {
	l := y.leading()
	for _, b := range y.boxes {
		if b != not && b != l {
			return b
		}
	}
	y.t.Fatal("every node leads or owns")
	return nil
}

// TestCARotation replaces the CA of a cluster that serves: nothing moves, no beat is lost, nobody is elected, and nothing
// of the old CA counts or is left.
func TestCARotation(t *testing.T) {
	t.Parallel()
	y := newYard(t, 4)
	all := y.boxes
	y.boxes = all[:3]
	y.formed("prod")
	y.apply(y.file("prod", "web"))
	owner := y.runs("web")
	s := owner.running().replica.State()
	epoch, old := s.Group("web").Epoch, owner.running().trust.Authority.CA()
	token := y.boxes[0].must(control.Operation{Kind: "token-create"}).Token
	before := y.dropped()

	a := y.follower().must(control.Operation{Kind: "ca-rotate"})
	y.caIs(1, y.boxes...)
	y.ringIs(2, y.boxes...)
	ca := owner.running().trust.Authority.CA()
	if !strings.Contains(a.Text, ca.Fingerprint().String()) || !strings.Contains(a.Text, "in use on node1, node2, node3") {
		t.Errorf("the answer: %s", a.Text)
	}
	if s = owner.running().replica.State(); s.Group("web").Epoch != epoch || y.dropped()[wire.Forged] != before[wire.Forged] {
		t.Errorf("epoch %d became %d; dropped beats: %v", epoch, s.Group("web").Epoch, y.dropped())
	}
	if _, err := old.Unseal("heartbeat key 2", s.Keys.Keys[0].Sealed); err == nil {
		t.Error("the old CA opens the new heartbeat key")
	}
	for _, b := range y.boxes {
		if st, err := b.cli.Status(t.Context()); err != nil || st.ClusterID != old.ClusterID || b.passesFor(old) {
			t.Errorf("%s is of cluster %s, or still of the old CA: %v", b.name, st.ClusterID, err)
		}
		if got := holding(t, b.paths.StateDir, old.Key); len(got) > 0 {
			t.Errorf("the old CA's key is still in %v", got)
		}
		if got := holding(t, b.paths.StateDir, ca.Key); len(got) != 1 || got[0] != pki.CAKeyFile {
			t.Errorf("the new CA's key is in %v", got)
		}
	}

	// A token from before has ended, and a new one admits.
	if _, err := members.Join(within(t, patience), all[3].joinOptions(y.boxes[0], token)); !errors.Is(err, pki.ErrWrongCluster) {
		t.Errorf("a join with a token from before: %v", err)
	}
	y.boxes = all
	y.join(all[3])
	y.caIs(1, all[3])
	eventually(t, patience, "the new node is up", func() bool { s := owner.running().replica.State(); return !s.Node("node4").Up.IsZero() })
}

// holding names the files below a directory that hold the body of a PEM text.
func holding(t *testing.T, dir string, pem []byte) (names []string) {
	t.Helper()
	line := bytes.Split(pem, []byte("\n"))[2]
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			if b, _ := os.ReadFile(path); bytes.Contains(b, line) { // a temporary file may be gone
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

// TestCAMissed replaces the CA twice while a node is away, and starts all nodes anew before it is back.
func TestCAMissed(t *testing.T) {
	t.Parallel()
	y := newYard(t, 3)
	y.formed("prod")
	y.leading().must(control.Operation{Kind: "key-rotate"}) // the log has a key that is sealed under the first CA
	y.ringIs(2, y.boxes...)
	away := y.bystander(nil)
	away.leave()
	var stay []*box
	for _, b := range y.boxes {
		if b != away {
			stay = append(stay, b)
		}
	}
	for generation := uint32(1); generation <= 2; generation++ {
		if a := y.leading().must(control.Operation{Kind: "ca-rotate"}); !strings.Contains(a.Text, "not yet installed on "+away.name) {
			t.Errorf("the answer: %s", a.Text)
		}
		y.caIs(generation, stay...)
		y.ringIs(2+generation, stay...)
	}
	// The one that is left has the new CA and needs the vote of the one that has the oldest.
	stay[0].crash()
	stay[1].crash()
	stay[0].start()
	away.start()
	y.caIs(2, stay[0], away)
	y.ringIs(4, stay[0], away)
	stay[1].start()
	y.settled(3)
}

// TestCompromisedNode does what docs/security.md says, and then tries what the removed machine still has.
func TestCompromisedNode(t *testing.T) {
	t.Parallel()
	y := newYard(t, 3)
	y.formed("prod")
	bad := y.bystander(nil)
	stolen, err := members.LoadFiles(bad.paths)
	if err != nil {
		t.Fatal(err)
	}
	bad.leave()
	l := y.leading()
	good := y.bystander(bad)
	if a := l.must(control.Operation{Kind: "node-remove", Node: bad.name}); !strings.Contains(a.Text, "picket ca rotate") {
		t.Errorf("the removal: %s", a.Text)
	}
	y.leading().must(control.Operation{Kind: "ca-rotate"})
	y.caIs(1, l, good)

	// Neither its own certificate nor one that it signs for another node's name gets it the new CA.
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
		if err == nil { // in TLS 1.3 the server's refusal is the first thing that is read
			_, err = c.Read(make([]byte, 1))
			c.Close()
		}
		if err == nil || !strings.Contains(err.Error(), "bad certificate") {
			t.Errorf("as %s, with the old CA: %v", id.Node, err)
		}
	}

	// Started again, the machine is told why nobody listens.
	bad.start()
	eventually(t, patience, "it knows that it was removed", func() bool { return bad.condition("NODE_REMOVED") != "" })
	if f, err := members.LoadFiles(bad.paths); err != nil || f.CA.Generation != 0 {
		t.Errorf("the removed machine has CA %d: %v", f.CA.Generation, err)
	}
}
