//go:build integration

package node

import (
	"os"
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/config"
	"github.com/picket-ha/picket/cmd/picket/control"
)

// TestRebuiltMachine: a machine whose disk was lost takes its old place with one command; nobody takes the place of a
// node that lives, or of one that is another machine.
func TestRebuiltMachine(t *testing.T) {
	t.Parallel()
	y := newYard(t, 3)
	y.formed("prod")
	old, other := y.boxes[2], y.add("node3") // another machine, which is named so by mistake
	y.boxes = y.boxes[:3]
	first := y.boxes[0]
	y.leading()
	token := func() string { return first.must(control.Operation{Kind: "token-create"}).Token }
	join := func(o config.JoinOptions) error {
		_, err := joinInTurn(t, o)
		return err
	}
	no := func(o config.JoinOptions, want string) {
		t.Helper()
		if err := join(o); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("join of %v: %v, want %q", o.Links, err, want)
		}
	}
	no(other.joinOptions(first, token()), "node3 is already a node of this cluster and")
	first.must(control.Operation{Kind: "node-standby", Node: "node3"})
	key := old.running().trust.Certificate.Identity().KeyHash
	old.crash()
	for _, p := range []string{old.paths.ConfigPath, old.paths.StateDir} {
		if err := os.RemoveAll(p); err != nil {
			t.Fatal(err)
		}
	}
	eventually(t, patience, "node3 is missed", func() bool {
		err := join(other.joinOptions(first, token()))
		return err != nil && strings.Contains(err.Error(), "and run 'picket node remove node3")
	})
	tok := token()
	no(old.joinOptions(first, spoil(tok)), "token")
	witness := old.joinOptions(first, token())
	witness.Role = "witness"
	no(witness, "join with --role member")
	if s := y.boxes[1].running().replica.State(); s.Node("node3") == nil || s.Node("node3").Key != key {
		t.Fatal("a join that was refused has removed the node")
	}

	if err := join(old.joinOptions(first, tok)); err != nil {
		t.Fatal(err)
	}
	old.reboot()
	y.settled(3)
	x := y.agree().Node("node3")
	if x.Key == key || x.Key != old.running().trust.Certificate.Identity().KeyHash || !x.Standby {
		t.Errorf("node3 is %+v", x)
	}
	y.nobodyFenced()
}

// spoil makes another secret of a token's.
func spoil(token string) string {
	parts := strings.Split(token, ".")
	parts[1] = strings.Repeat("a", len(parts[1]))
	return strings.Join(parts, ".")
}
