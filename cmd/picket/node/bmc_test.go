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

// TestLeftOff: the machine of an owner is switched off by hand. Its BMC is told off all the same, and never on. Before that
// another BMC refuses its login for a while.
func TestLeftOff(t *testing.T) {
	t.Parallel()
	y := newYard(t, 3)
	y.formed("prod")
	y.apply(y.file("prod", "web"))
	y.refusedLogin(y.boxes[2])
	owner := y.runs("web")
	if err := (*chassis)(owner).PowerOff(); err != nil {
		t.Fatal(err)
	}
	eventually(t, patience, "the group runs elsewhere", func() bool { return y.runs("web") != owner })
	eventually(t, patience, "status says that it is left off", func() bool {
		l := y.leader()
		if l == nil {
			return false
		}
		s, err := l.cli.Status(t.Context())
		return err == nil && said(s, string(reason.NodeLeftOff))
	})
	var told []string
	for _, e := range owner.bmc.PowerCommands() {
		told = append(told, e.Op)
	}
	if got := strings.Join(told, " "); got != "down" {
		t.Errorf("its BMC was told %q", got)
	}
	if owner.bmcOn() {
		t.Error("it was switched on")
	}
	if err := (*chassis)(owner).PowerOn(); err != nil {
		t.Fatal(err)
	}
	owner.start()
	y.settled(3)
}

// TestFailedFenceAttemptIsWarning checks that log tools can find a failed fence attempt by its level and its reason code.
func TestFailedFenceAttemptIsWarning(t *testing.T) {
	t.Parallel()
	y := newYard(t, 3)
	y.formed("prod")
	y.apply(y.file("prod", "web"))
	owner := y.runs("web")
	faults := owner.bmc.Faults()
	faults.Dead = true
	owner.bmc.SetFaults(faults)
	if err := (*chassis)(owner).PowerOff(); err != nil {
		t.Fatal(err)
	}
	warning := regexp.MustCompile(`level=WARN .* code=` + string(reason.FenceAttemptFailed))
	for _, b := range y.boxes {
		if b != owner {
			eventually(t, patience, b.name+" logs the failed attempt", func() bool { return warning.MatchString(b.logged()) })
		}
	}
}

func said(s control.Status, code string) bool {
	for _, c := range s.Conditions {
		if c.Code == code {
			return true
		}
	}
	return false
}

// refusedLogin: status says that a BMC refuses the login and when it is tried again; a new password file ends the
// wait.
func (y *yard) refusedLogin(b *box) {
	t := y.t
	device := func() (d control.FenceStatus) {
		if l := y.leader(); l != nil {
			if s, err := l.cli.Status(t.Context()); err == nil {
				for _, n := range s.Nodes {
					if n.Name == b.name && len(n.Fence) == 1 {
						return n.Fence[0]
					}
				}
			}
		}
		return d
	}
	eventually(t, patience, "its BMC is well", func() bool { return device().State == "ok" })
	f := b.bmc.Faults()
	f.RejectLogin = true
	b.bmc.SetFaults(f)
	eventually(t, patience, "the refusal is told, and when it is tried next", func() bool {
		d := device()
		return d.State != "ok" && strings.Contains(d.Text, "check -U") && strings.Contains(d.Text, "the login is retried in ")
	})
	f.RejectLogin = false
	b.bmc.SetFaults(f)
	if err := os.WriteFile(b.secret+".new", []byte(bmcSecret+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(b.secret+".new", b.secret); err != nil {
		t.Fatal(err)
	}
	eventually(t, patience, "its BMC is well again", func() bool { return device().State == "ok" })
}
