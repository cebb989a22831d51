//go:build vm

package sel

import (
	"os"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/consensus/vote/votetest"
	"github.com/picket-ha/picket/integration/wait"
)

// vmOptions returns node1's options inside its virtual machine, where TestEventLog in integration/vmlab runs
// these tests. It skips the test anywhere else.
func vmOptions(t *testing.T) Options {
	addr := os.Getenv("PICKET_VM_BMC")
	if addr == "" {
		t.Skip("needs a machine with a BMC of its own; make vm runs it")
	}
	o := testOptions(t, addr, 0)
	o.Host, o.Patience = node1, time.Hour
	return o
}

// TestInMachine checks the store contract with one node on each kind of connection. node1 has no password, so
// it uses only the kernel's IPMI device. node2 connects over the LAN.
func TestInMachine(t *testing.T) {
	lan := vmOptions(t)
	local := lan
	local.BMC.PasswordFile = ""
	open := func(n ids.Node) vote.Store { return storeFactory(map[ids.Node]Options{node1: local, node2: lan}[n])(n) }
	votetest.Contract(t, 20, open)
	for i, n := range votetest.Nodes {
		s, e := open(n), epoch+vote.Epoch(i+1)
		must(t, s.Offer(t.Context(), e))
		began := time.Now()
		note, err := vote.ClaimIfFree(t.Context(), s, e, vote.Claim{By: n})
		if t.Logf("Take by %s took %s", n, time.Since(began)); err != nil || !note.IsHeldBy(n, 0) {
			t.Errorf("%+v, %v", note, err)
		}
		s.Close()
	}
}

// TestInMachineWithoutCables checks that a node without network connectivity claims the vote through its own
// BMC only after Options.Patience.
func TestInMachineWithoutCables(t *testing.T) {
	o := vmOptions(t)
	s := storeFactory(o)(node1)
	defer s.Close()
	must(t, s.Check(t.Context()))
	must(t, s.Offer(t.Context(), epoch))
	wantError(t, s.Claim(wait.Context(t, 3*time.Second), epoch, claim1), "let the other node claim the vote first")
	wantState(t, s, vote.StoredState{Offered: true})
	s.(*store).opts.Patience = 4 * time.Second
	if !tryTake(t, s, claim1) {
		t.Error("the vote was not granted after the wait")
	}
}

// TestInMachineLater checks that the claim of TestInMachineWithoutCables has survived a power loss of the BMC.
func TestInMachineLater(t *testing.T) {
	for _, n := range votetest.Nodes {
		s := storeFactory(vmOptions(t))(n)
		wantState(t, s, vote.StoredState{Offered: true, Claim: claim1})
		s.Close()
	}
}
