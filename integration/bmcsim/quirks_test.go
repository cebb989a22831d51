//go:build integration

package bmcsim

import (
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/wait"
)

// TestStaleOff checks that the BMC reports a running machine as off until it next switches it, and that it
// still executes commands.
func TestStaleOff(t *testing.T) {
	b, m := startBMC(t, Options{})
	b.SetFaults(Faults{StaleOff: true})
	if out, err := runIpmitool(t, b, "-C", "17", "chassis", "power", "status"); err != nil || !strings.Contains(out, "is off") {
		t.Fatalf("status: %q, %v", out, err)
	}
	if out, err := runIpmitool(t, b, "-C", "17", "chassis", "power", "off"); err != nil {
		t.Fatalf("off: %q, %v", out, err)
	}
	wait.Until(t, 5*time.Second, "the machine is off", func() bool { return !m.IsOn() })
	if out, err := runIpmitool(t, b, "-C", "17", "chassis", "power", "on"); err != nil {
		t.Fatalf("on: %q, %v", out, err)
	}
	wait.Until(t, 5*time.Second, "the status is true again", func() bool {
		out, err := runIpmitool(t, b, "-C", "17", "chassis", "power", "status")
		return err == nil && strings.Contains(out, "is on")
	})
}

// TestRefuseOff checks that the BMC rejects a power-off command for a machine that is off, and that ipmitool
// prints the same error as for a Dell BMC.
func TestRefuseOff(t *testing.T) {
	b, m := startBMC(t, Options{})
	b.SetFaults(Faults{RefuseOff: true})
	if out, err := runIpmitool(t, b, "-C", "17", "chassis", "power", "off"); err != nil {
		t.Fatalf("power off failed on a running machine: %q, %v", out, err)
	}
	wait.Until(t, 5*time.Second, "the machine is off", func() bool { return !m.IsOn() })
	out, err := runIpmitool(t, b, "-C", "17", "chassis", "power", "off")
	if err == nil || !strings.Contains(out, "not supported in present state") {
		t.Errorf("power off on a machine that is off = %q, %v; want \"not supported in present state\"", out, err)
	}
}

// TestFailGUID checks that the GUID command fails while other commands work.
func TestFailGUID(t *testing.T) {
	b, _ := startBMC(t, Options{})
	b.SetFaults(Faults{FailGUID: true})
	if out, err := runIpmitool(t, b, "-C", "17", "mc", "guid"); err == nil {
		t.Errorf("guid: %q", out)
	}
	if out, err := runIpmitool(t, b, "-C", "17", "chassis", "power", "status"); err != nil {
		t.Errorf("status: %q, %v", out, err)
	}
}

// TestLockout checks that even the correct password is rejected after too many consecutive failed logins.
func TestLockout(t *testing.T) {
	b, _ := startBMC(t, Options{Lockout: 2, BlockFor: time.Hour})
	status := func() bool {
		_, err := runIpmitool(t, b, "-C", "17", "-N", "1", "-R", "1", "chassis", "power", "status")
		return err == nil
	}
	if !status() {
		t.Fatal("the first login failed")
	}
	b.SetFaults(Faults{RejectLogin: true})
	before := b.LoginAttempts()
	for b.LoginAttempts() < before+2 {
		if status() {
			t.Fatal("a wrong password was accepted")
		}
	}
	b.SetFaults(Faults{})
	if status() {
		t.Error("the client address was not locked out")
	}
}
