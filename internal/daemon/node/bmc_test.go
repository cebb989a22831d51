//go:build integration

package node

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
)

// TestManuallyPoweredOffNodeStaysOff checks that when an owner is switched off by hand, its BMC still receives
// a power-off command but never a power-on command. Before that, it runs checkRefusedBMCLogin on one of the
// machines.
func TestManuallyPoweredOffNodeStaysOff(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.form("prod")
	tc.apply(tc.clusterFile("prod", "web"))
	tc.checkRefusedBMCLogin(tc.machines[2])
	owner := tc.waitForGroup("web")
	if err := (*chassis)(owner).PowerOff(); err != nil {
		t.Fatal(err)
	}
	eventually(t, waitTimeout, "the group runs elsewhere", func() bool { return tc.waitForGroup("web") != owner })
	eventually(t, waitTimeout, "status says that it is left off", func() bool {
		l := tc.leader()
		if l == nil {
			return false
		}
		s, err := l.client.Status(t.Context())
		return err == nil && hasCondition(s, string(reason.NodeLeftOff))
	})
	var ops []string
	for _, e := range owner.bmc.PowerCommands() {
		ops = append(ops, e.Op)
	}
	if got := strings.Join(ops, " "); got != "down" {
		t.Errorf("the node's BMC received the commands %q, want only \"down\"", got)
	}
	if owner.isPoweredOn() {
		t.Error("the manually powered-off node was powered on")
	}
	if err := (*chassis)(owner).PowerOn(); err != nil {
		t.Fatal(err)
	}
	owner.start()
	tc.waitForVoters(3)
}

// TestFailedFenceAttemptIsWarning checks that log tools can find a failed fence attempt by its level and its
// reason code.
func TestFailedFenceAttemptIsWarning(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.form("prod")
	tc.apply(tc.clusterFile("prod", "web"))
	owner := tc.waitForGroup("web")
	faults := owner.bmc.Faults()
	faults.Dead = true
	owner.bmc.SetFaults(faults)
	if err := (*chassis)(owner).PowerOff(); err != nil {
		t.Fatal(err)
	}
	warning := regexp.MustCompile(`level=WARN .* code=` + string(reason.FenceAttemptFailed))
	for _, m := range tc.machines {
		if m != owner {
			eventually(t, waitTimeout, m.name+" logs the failed attempt", func() bool { return warning.MatchString(m.logText()) })
		}
	}
}

func hasCondition(s control.Status, code string) bool {
	for _, c := range s.Conditions {
		if c.Code == code {
			return true
		}
	}
	return false
}

// checkRefusedBMCLogin checks that the status reports a BMC that refuses the login and the time of the next
// attempt, and that replacing the password file ends the wait.
func (tc *testCluster) checkRefusedBMCLogin(m *testMachine) {
	t := tc.t
	device := func() (d control.FenceStatus) {
		if l := tc.leader(); l != nil {
			if s, err := l.client.Status(t.Context()); err == nil {
				for _, n := range s.Nodes {
					if n.Name == m.name && len(n.Fence) == 1 {
						return n.Fence[0]
					}
				}
			}
		}
		return d
	}
	eventually(t, waitTimeout, "its BMC is well", func() bool { return device().State == "ok" })
	f := m.bmc.Faults()
	f.RejectLogin = true
	m.bmc.SetFaults(f)
	eventually(t, waitTimeout, "the refusal is told, and when it is tried next", func() bool {
		d := device()
		return d.State != "ok" && strings.Contains(d.Text, "check the user name") && strings.Contains(d.Text, "the login is retried in ")
	})
	f.RejectLogin = false
	m.bmc.SetFaults(f)
	if err := os.WriteFile(m.passwordFile+".new", []byte(bmcSecret+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(m.passwordFile+".new", m.passwordFile); err != nil {
		t.Fatal(err)
	}
	eventually(t, waitTimeout, "its BMC is well again", func() bool { return device().State == "ok" })
}
