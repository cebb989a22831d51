//go:build vm

package vmlab

import (
	"context"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/vmlab/proto"
)

// TestEventLog checks that a machine can store a witness vote through /dev/ipmi0 in its own BMC's event log,
// which other nodes read over the LAN. That must work without a network, and the vote must survive a power
// failure. The assertions are in tests of package consensus/vote/sel, which run inside the machine.
func TestEventLog(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	l := startLabWith(t, ctx, func(o *Options) {
		tests := filepath.Join(t.TempDir(), "sel.test")
		buildGuestTests(t, tests, "vm", "../../consensus/vote/sel")
		o.Names, o.InBand, o.VIP, o.Files = []string{"node1"}, true, netip.Addr{}, map[string]string{"bin/sel.test": tests}
	})
	m := l.Machines[0]
	noError := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	runGuestTest := func(test string) {
		t.Helper()
		line := "PICKET_VM_BMC=" + BMCAddr(0).String() + " sel.test -test.v -test.run '^" + test + "$'"
		a, err := m.Do(ctx, proto.Request{Argv: []string{"sh", "-c", line}, TimeoutMS: (2 * time.Minute).Milliseconds()})
		if t.Logf("%s%s", a.Out, a.Err); !strings.Contains(string(a.Out), "--- PASS: "+test) {
			t.Fatalf("%s did not pass: %v", test, err)
		}
	}
	runGuestTest("TestInMachine")
	noError(m.SetCarrier(Mgmt, false))
	runGuestTest("TestInMachineWithoutCables")
	old := m.BootID()
	noError(m.UnplugPower())
	noError(m.PlugPower())
	_, err := m.AwaitBoot(ctx, old)
	noError(err)
	runGuestTest("TestInMachineLater")
	// The kernel loses its in-band connection, but the BMC still responds over the LAN.
	noError(os.Remove(filepath.Join(m.dir, "kcs")))
	m.UnplugBMC()
	noError(m.PlugBMC())
	runGuestTest("TestInMachineLater")
	out, err := l.RunOnMgmt(ctx, "ipmitool", "-I", "lanplus", "-H", BMCAddr(0).String(), "-U", BMCUser, "-P", BMCPassword, "-C", "3", "sel", "list")
	if !strings.Contains(string(out), "OEM record ea | 41") {
		t.Errorf("ipmitool lists no claim: %v: %s", err, out)
	}
}
