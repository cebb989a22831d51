//go:build integration && slow

package sel

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/consensus/vote/votetest"
	"github.com/picket-ha/picket/fencing/ipmi"
	"github.com/picket-ha/picket/integration/freeport"
	"github.com/picket-ha/picket/integration/wait"
)

// TestOpenIPMI checks that OpenIPMI's simulated BMC satisfies the store contract and keeps a claim when it is
// killed.
func TestOpenIPMI(t *testing.T) {
	if _, err := exec.LookPath("ipmi_sim"); err != nil {
		t.Skip("needs ipmi_sim (apt install openipmi)")
	}
	dir, port := t.TempDir(), freeport.Find(t)
	conf := fmt.Sprintf(`name "bmc"
set_working_mc 0x20
startlan 1
  addr 127.0.0.1 %d
  priv_limit admin
  allowed_auths_operator md5
  guid %s
endlan
user 2 true "%s" "%s" operator 10 md5
`, port, strings.ReplaceAll(uuid, "-", ""), user, password)
	emu := "mc_setbmc 0x20\nmc_add 0x20 0 no-device-sdrs 0x23 9 8 0x9f 0x1291 0xf02\nsel_enable 0x20 120 0x0a\nmc_enable 0x20\n"
	must(t, os.WriteFile(filepath.Join(dir, "conf"), []byte(conf), 0o600))
	must(t, os.WriteFile(filepath.Join(dir, "emu"), []byte(emu), 0o600))
	o := testOptions(t, "127.0.0.1", port)
	startSim := func() (killSim func()) {
		cmd := exec.Command("ipmi_sim", "-n", "-c", "conf", "-f", "emu", "-s", dir)
		cmd.Dir = dir
		must(t, cmd.Start())
		killSim = func() { _ = cmd.Process.Kill(); _ = cmd.Wait() }
		t.Cleanup(killSim)
		if !ipmi.New(o.BMC, o.Use).IsReachable(wait.Context(t, time.Minute)) {
			t.Fatal("ipmi_sim does not answer")
		}
		return killSim
	}
	killSim, open := startSim(), storeFactory(o)
	votetest.Contract(t, 20, open)

	s := open(node1)
	must(t, s.Offer(t.Context(), epoch))
	if !tryTake(t, s, claim1) {
		t.Fatal("the vote was not granted")
	}
	killSim()
	startSim()
	s = open(node2)
	defer s.Close()
	wantState(t, s, vote.StoredState{Offered: true, Claim: claim1})
	for e := epoch + 1; s.Check(t.Context()) == nil; e++ {
		must(t, s.Offer(t.Context(), e))
	}
	wantError(t, s.Check(t.Context()), "space for only 7 more")
	for e := range vote.Epoch(minFreeEntries - 1) {
		must(t, s.Offer(t.Context(), e+1))
	}
	wantError(t, s.Check(t.Context()), "has a full event log")
	wantState(t, s, vote.StoredState{Offered: true, Claim: claim1})
}
