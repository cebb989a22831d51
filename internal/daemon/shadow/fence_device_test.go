package shadow

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/fencing/device"
)

// fakeBMC is a fence device that responds to queries and fails the test if it receives a power command.
type fakeBMC struct {
	device.NoLogin
	t   *testing.T
	st  fencing.Status
	err error
}

func (fakeBMC) Describe() string                                 { return "bmc" }
func (b fakeBMC) Verify(context.Context) (fencing.Status, error) { return b.st, b.err }
func (b fakeBMC) Power(context.Context, fencing.Op, fencing.Gate) (r fencing.Report) {
	b.t.Error("a power command was sent")
	return r
}

// TestDryRunDevice checks that a simulated power command has the outcome that a real one would have had, and
// that its report is valid for the Raft log.
func TestDryRunDevice(t *testing.T) {
	const guid = "4c4c4544-0033-4a10-8014-b4c04f4e1401"
	good := fencing.Status{On: true, GUID: guid, Identity: fencing.IdentityMatched}
	off, unproven := good, good
	off.On = false
	unproven.GUID, unproven.Identity = "", fencing.IdentityUnproven
	other := fencing.Status{GUID: guid, Identity: fencing.IdentityMismatch}
	for name, x := range map[string]struct {
		b      fakeBMC
		op     fencing.Op
		gate   error
		want   fencing.Outcome
		detail string
	}{
		"on":  {fakeBMC{st: good}, fencing.OpOff, nil, fencing.OutcomeOff, detailWouldPowerOff},
		"off": {fakeBMC{st: off}, fencing.OpOff, nil, fencing.OutcomeOff, detailAlreadyOff},
		// the state machine does not accept this as evidence
		"unproven":   {fakeBMC{st: unproven}, fencing.OpOff, nil, fencing.OutcomeOff, detailWouldPowerOff},
		"to on":      {fakeBMC{st: off}, fencing.OpOn, nil, fencing.OutcomeOn, detailWouldPowerOn},
		"no answer":  {fakeBMC{err: errors.New("no answer")}, fencing.OpOff, nil, fencing.OutcomeFailed, "no answer"},
		"mismatch":   {fakeBMC{st: other, err: errors.New("another machine's")}, fencing.OpOff, nil, fencing.OutcomeRefused, "another machine's"},
		"called off": {fakeBMC{st: good}, fencing.OpOff, errors.New("it is back"), fencing.OutcomeRefused, "it is back"},
	} {
		x.b.t = t
		r := dryRunDevice{x.b}.Power(t.Context(), x.op, func(context.Context) error { return x.gate })
		if err := r.Check(); err != nil || r.Outcome != x.want || r.Detail != x.detail {
			t.Errorf("%s: %+v, %v", name, r, err)
		}
	}
}

// TestPackageNeverRunsResources checks that this package's source does not create, start or stop resources.
func TestPackageNeverRunsResources(t *testing.T) {
	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range files {
		b, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		for _, bad := range []string{"machine.NewResources(", "machine.Resources", "k.New(", ".Start(", ".Stop("} {
			if !strings.HasSuffix(name, "_test.go") && strings.Contains(string(b), bad) {
				t.Errorf("%s has %s", name, bad)
			}
		}
	}
}

// TestBootID checks that the boot ID survives a restart of the daemon, and changes with a simulated reset or a
// real boot.
func TestBootID(t *testing.T) {
	dir := t.TempDir()
	bootID := func(f func(string, ids.Boot) (ids.Boot, error), machine ids.Boot) ids.Boot {
		b, err := f(dir, machine)
		if err != nil || ids.CheckBoot(b) != nil {
			t.Fatalf("%q, %v", b, err)
		}
		return b
	}
	one := bootID(LoadOrCreateBootID, "m1")
	if bootID(LoadOrCreateBootID, "m1") != one {
		t.Error("a restart of the daemon changed the boot ID")
	}
	two := bootID(ResetBootID, "m1")
	if two == one || bootID(LoadOrCreateBootID, "m1") != two {
		t.Error("a reset did not change the boot ID")
	}
	if bootID(LoadOrCreateBootID, "m2") == two {
		t.Error("a boot of the machine did not change the boot ID")
	}
}
