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
	"github.com/picket-ha/picket/cmd/picket/members"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat/wire"
)

// dropped counts the heartbeats that any node did not take, by cause.
func (y *yard) dropped() map[wire.Cause]uint64 {
	out := map[wire.Cause]uint64{}
	for _, b := range y.boxes {
		if n := b.running(); n != nil {
			for _, c := range n.udp.Counters().Dropped() {
				if c.Packets > 0 {
					out[c.Cause] += c.Packets
				}
			}
		}
	}
	return out
}

func (y *yard) accepted() (sum uint64) {
	for _, b := range y.boxes {
		if n := b.running(); n != nil {
			sum += n.udp.Counters().Accepted()
		}
	}
	return sum
}

// ringIs waits until all running nodes hold exactly that one key.
func (y *yard) ringIs(id uint32, boxes ...*box) {
	y.t.Helper()
	eventually(y.t, patience, "the ring holds the new key only", func() bool {
		for _, b := range boxes {
			if r := b.running().trust.Keys.Ring(); r.SealingKeyID() != id || len(r.Keys) != 1 {
				return false
			}
		}
		return true
	})
}

// TestKeyRotation rotates the heartbeat key under load and drops no beat, with a node that is away, one
// that joins, and one that is removed; and the log never shows a key.
func TestKeyRotation(t *testing.T) {
	t.Parallel()
	y := newYard(t, 4)
	all := y.boxes
	y.boxes = all[:3]
	y.formed("prod")
	y.apply(y.file("prod", "web"))
	owner := y.runs("web")

	// Drops at the start (a process that has not been proven new) are over when none is added.
	before, took := y.dropped(), y.accepted()
	for id := uint32(2); id <= 4; id++ {
		a := y.follower().must(control.Operation{Kind: "key-rotate"})
		if !strings.Contains(a.Text, "is in use on all nodes") {
			t.Fatalf("the rotation to key %d: %s", id, a.Text)
		}
		y.ringIs(id, y.boxes...)
	}
	heard := y.accepted() - took
	eventually(t, patience, "a few more beats", func() bool { return y.accepted() > took+heard+20 })
	after := y.dropped()
	for _, c := range wire.Causes() {
		if after[c] != before[c] {
			t.Errorf("%d beats were dropped while the key was rotated: %s", after[c]-before[c], c)
		}
	}
	if heard < 20 {
		t.Errorf("only %d beats went round: nothing was tested", heard)
	}
	if y.runs("web") != owner {
		t.Error("the group moved")
	}
	for _, b := range y.boxes {
		r, err := pki.LoadRing(filepath.Join(b.paths.StateDir, members.PKIDir))
		if err != nil || r.SealingKeyID() != 4 || !bytes.Equal(r.Key(4), y.boxes[0].running().trust.Keys.Ring().Key(4)) {
			t.Errorf("%s has %v on disk: %v", b.name, r.SealingKeyID(), err)
		}
	}
	y.sealed()

	// A node that cannot keep the key is waited for: nobody seals with a key that it does not hold.
	slow := y.boxes[0]
	for _, b := range y.boxes {
		if b != owner && b != y.leading() {
			slow = b
		}
	}
	keys := filepath.Join(slow.paths.StateDir, members.PKIDir)
	if err := os.Chmod(keys, 0o750); err != nil { // refused: others could read it
		t.Fatal(err)
	}
	before = y.dropped()
	if a := y.leading().must(control.Operation{Kind: "key-rotate"}); !strings.Contains(a.Text, "waiting for "+slow.name) {
		t.Errorf("with a node that cannot keep the key: %s", a.Text)
	}
	st, err := y.follower().cli.Status(t.Context())
	if err != nil || !slices.ContainsFunc(st.Conditions, func(c control.Condition) bool {
		return c.Code == "KEY_ROTATING" && strings.Contains(c.Text, slow.name)
	}) {
		t.Errorf("status does not say whom the rotation waits for: %v %v", st.Conditions, err)
	}
	if _, err := y.leading().operate(control.Operation{Kind: "key-rotate"}); err == nil || !strings.Contains(err.Error(), "key 5 is still being rolled out") {
		t.Errorf("a second rotation began: %v", err)
	}
	if err := os.Chmod(keys, 0o700); err != nil {
		t.Fatal(err)
	}
	y.ringIs(5, y.boxes...)
	if d := y.dropped(); d[wire.Forged] != before[wire.Forged] {
		t.Errorf("%d beats were not understood", d[wire.Forged]-before[wire.Forged])
	}

	// A node that left cleanly is not waited for, and learns the key from the log.
	away := y.boxes[0]
	if away == owner {
		away = y.boxes[1]
	}
	away.leave()
	l := y.leading()
	if a := l.must(control.Operation{Kind: "key-rotate"}); !strings.Contains(a.Text, "is in use on all nodes") {
		t.Fatalf("with a node away: %s", a.Text)
	}
	if r, err := pki.LoadRing(filepath.Join(away.paths.StateDir, members.PKIDir)); err != nil || r.SealingKeyID() != 5 {
		t.Fatalf("the node that is away has key %d: %v", r.SealingKeyID(), err)
	}
	away.start()
	y.settled(3)
	y.ringIs(6, y.boxes...)

	// One that joins gets the newest, and one that is removed does not know it any more.
	y.boxes = all
	y.join(all[3])
	y.ringIs(6, all[3])
	eventually(t, patience, "the new node is up", func() bool { s := l.running().replica.State(); return !s.Node("node4").Up.IsZero() })
	all[3].crash()
	y.boxes = all[:3]
	if _, err := l.operate(control.Operation{Kind: "node-remove", Node: "node4"}); err != nil {
		t.Fatal(err)
	}
	y.ringIs(7, y.boxes...)
	y.boxes = all
}

// TestKeysMissed starts nodes whose key was dropped after they had joined: they learn the new ones without the log,
// which reaches only who is heard.
func TestKeysMissed(t *testing.T) {
	t.Parallel()
	y := newYard(t, 3)
	y.found("prod")
	for _, b := range y.boxes[1:] {
		tok := y.boxes[0].must(control.Operation{Kind: "token-create"})
		if _, err := members.Join(within(t, patience), b.joinOptions(y.boxes[0], tok.Token)); err != nil {
			t.Fatal(err)
		}
	}
	if a := y.boxes[0].must(control.Operation{Kind: "key-rotate"}); !strings.Contains(a.Text, "is in use on all nodes") {
		t.Fatalf("with nodes that have joined and never started: %s", a.Text)
	}
	for _, b := range y.boxes[1:] {
		b.start()
	}
	y.settled(3)
	y.ringIs(2, y.boxes...)
}

// sealed looks for the heartbeat keys in the raft stores: they are there in no form.
func (y *yard) sealed() {
	t := y.t
	t.Helper()
	var s state.State
	for _, b := range y.boxes {
		s = b.running().replica.State()
		for _, k := range b.running().trust.Keys.Ring().Keys {
			err := filepath.WalkDir(filepath.Join(b.paths.StateDir, members.RaftDir), func(p string, d fs.DirEntry, err error) error {
				if err != nil || !d.Type().IsRegular() {
					return err
				}
				data, err := os.ReadFile(p)
				if bytes.Contains(data, k.Secret) || bytes.Contains(data, []byte(base64.StdEncoding.EncodeToString(k.Secret))) {
					t.Errorf("%s shows heartbeat key %d", p, k.ID)
				}
				return err
			})
			if err != nil {
				t.Error(err)
			}
		}
	}
	if i := slices.IndexFunc(s.Keys.Keys, func(k state.SealedKey) bool { return len(k.Sealed) > pki.HeartbeatKeyLen }); i < 0 {
		t.Error("the log holds no sealed key: this test looks at the wrong thing")
	}
}
