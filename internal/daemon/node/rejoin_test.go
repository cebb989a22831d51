//go:build integration

package node

import (
	"os"
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/internal/config"
)

// TestRebuiltMachine checks that a machine that has lost its disk can rejoin under its old name with one
// command, and that a join cannot replace a node that is running or that is a different machine.
func TestRebuiltMachine(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.form("prod")
	old, other := tc.machines[2], tc.addMachine("node3") // other is a different machine that has the same name by mistake.
	tc.machines = tc.machines[:3]
	first := tc.machines[0]
	tc.waitForLeader()
	token := func() string { return first.mustOperate(control.Operation{Kind: "token-create"}).Token }
	join := func(o config.JoinOptions) error {
		_, err := joinWithRetry(t, o)
		return err
	}
	checkRefused := func(o config.JoinOptions, want string) {
		t.Helper()
		if err := join(o); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("join of %v: %v, want %q", o.Links, err, want)
		}
	}
	checkRefused(other.joinOptions(first, token()), "node3 is already a node of this cluster and")
	first.mustOperate(control.Operation{Kind: "node-standby", Node: "node3"})
	key := old.runningNode().trust.Certificate.Identity().KeyHash
	old.crash()
	for _, p := range []string{old.paths.ConfigPath, old.paths.StateDir} {
		if err := os.RemoveAll(p); err != nil {
			t.Fatal(err)
		}
	}
	eventually(t, waitTimeout, "node3 is missed", func() bool {
		err := join(other.joinOptions(first, token()))
		return err != nil && strings.Contains(err.Error(), "and run 'picket node remove node3")
	})
	tok := token()
	checkRefused(old.joinOptions(first, withWrongSecret(tok)), "token")
	witness := old.joinOptions(first, token())
	witness.Role = "witness"
	checkRefused(witness, "join with --role member")
	if s := tc.machines[1].runningNode().replica.State(); s.Node("node3") == nil || s.Node("node3").Key != key {
		t.Fatal("a refused join removed or replaced node3")
	}

	if err := join(old.joinOptions(first, tok)); err != nil {
		t.Fatal(err)
	}
	old.reboot()
	tc.waitForVoters(3)
	x := tc.waitForSameState().Node("node3")
	if x.Key == key || x.Key != old.runningNode().trust.Certificate.Identity().KeyHash || !x.Standby {
		t.Errorf("node3 is %+v, want it on standby with the key of the rebuilt machine", x)
	}
	tc.checkNobodyFenced()
}

// withWrongSecret returns token with its secret replaced.
func withWrongSecret(token string) string {
	parts := strings.Split(token, ".")
	parts[1] = strings.Repeat("a", len(parts[1]))
	return strings.Join(parts, ".")
}
