package operate

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/api/examine"
	"github.com/picket-ha/picket/internal/config"
)

// confirmationTest runs operations on a leader whose examination finds the resources in adopted.
type confirmationTest struct {
	*testing.T
	*Operations
	adopted map[ids.Resource]ids.Node
}

func newConfirmationTest(t *testing.T, format int) *confirmationTest {
	c := &confirmationTest{T: t}
	c.Operations, _ = newTestOperations(newLeaderWithFormat(format))
	c.Options.Name = "prod"
	c.Examine = func(context.Context, *config.Cluster, state.State, control.Operation, *control.Answer) (examine.Examination, error) {
		return examine.Examination{Adopted: c.adopted}, nil
	}
	return c
}

// webConfig returns a configuration with one group on the given nodes.
func webConfig(nodes string) string {
	return "cluster: prod\nnodes:\n  node1: {}\n  node2: {}\ngroups:\n  web:\n    nodes: [" + nodes + "]\n    resources:\n      - ip: 10.0.0.200/24\n        interface: eth0\n"
}

func unconfirmed(nodes string) control.Operation {
	return control.Operation{Kind: ApplyUnconfirmed, Text: webConfig(nodes), For: time.Minute}
}

// want runs op, and checks whether it changed anything and whether a confirmation is pending afterward.
func (c *confirmationTest) want(op control.Operation, changed, pending bool) uint64 {
	c.Helper()
	a, err := c.Operate(c.Context(), op)
	if err != nil || a.Changed != changed || (a.PendingConfirmation != nil) != pending || (c.State().Confirmation != nil) != pending {
		c.Fatalf("%s: %+v, %v; want changed %t and pending %t", op.Kind, a, err, changed, pending)
	}
	return a.Revision
}

// wantRefusal runs op, and checks that it is refused with the given code and leaves the active revision alone.
func (c *confirmationTest) wantRefusal(op control.Operation, code reason.Code) {
	c.Helper()
	before := c.State().Revision
	_, err := c.Operate(c.Context(), op)
	if e := new(control.Error); !errors.As(err, &e) || e.Code != string(code) || c.State().Revision != before {
		c.Errorf("%s: %v; want %s", op.Kind, err, code)
	}
}

// TestCommandsWhileUnconfirmed checks each command that the manual lists for a pending confirmation.
func TestCommandsWhileUnconfirmed(t *testing.T) {
	c := newConfirmationTest(t, 9)
	first := c.want(control.Operation{Kind: Apply, Text: webConfig("node1, node2")}, true, false)
	c.want(unconfirmed("node1, node2"), false, false)
	c.want(control.Operation{Kind: ConfigConfirm}, false, false)
	dry := unconfirmed("node1")
	dry.DryRun = true
	c.want(dry, true, false)

	replaced := c.want(unconfirmed("node1"), true, true)
	c.want(unconfirmed("node1"), false, true)
	c.want(control.Operation{Kind: Apply, Text: webConfig("node1")}, false, true)
	c.wantRefusal(control.Operation{Kind: Apply, Text: webConfig("node2")}, reason.RefusedUnconfirmed)
	c.wantRefusal(control.Operation{Kind: "node-remove", Node: "node2"}, reason.RefusedUnconfirmed)

	undone := c.want(unconfirmed("node2"), true, true)
	c.wantRefusal(control.Operation{Kind: ConfigConfirm, Target: replaced}, reason.RefusedRevision)
	c.wantRefusal(control.Operation{Kind: Rollback, Target: replaced}, reason.RefusedUnconfirmed)
	c.want(control.Operation{Kind: Rollback, Target: first}, true, false)
	c.wantRefusal(control.Operation{Kind: ConfigConfirm}, reason.RefusedRolledBack)

	kept := c.want(control.Operation{Kind: ApplyUnconfirmed, Target: undone, For: time.Minute}, true, true)
	c.want(control.Operation{Kind: ConfigConfirm, Target: kept}, true, false)
	c.want(control.Operation{Kind: ConfigConfirm, Target: kept}, false, false)
}

// TestRollbackTargetOutlastsHistory checks that the last confirmed revision can be restored after the history has
// dropped it.
func TestRollbackTargetOutlastsHistory(t *testing.T) {
	c := newConfirmationTest(t, 9)
	c.want(control.Operation{Kind: Apply, Text: webConfig("node1, node2")}, true, false)
	for i := range state.MaxHistory {
		c.want(unconfirmed([]string{"node1", "node2"}[i%2]), true, true)
	}
	if c.want(control.Operation{Kind: ConfigCancel}, true, false); c.State().Config.Source != webConfig("node1, node2") {
		t.Errorf("the active configuration is %q", c.State().Config.Source)
	}
}

// TestFirstConfigUnconfirmed checks that a first configuration does not adopt a service that its rollback would stop, and
// that it can be rolled back at once.
func TestFirstConfigUnconfirmed(t *testing.T) {
	c := newConfirmationTest(t, 9)
	op := unconfirmed("node1")
	c.adopted = map[ids.Resource]ids.Node{"ip:10.0.0.200": "node1"}
	c.wantRefusal(op, reason.RefusedIrreversible)
	op.Force = true
	c.want(op, true, true)
	c.want(control.Operation{Kind: ConfigCancel}, true, false)
	c.want(control.Operation{Kind: ConfigCancel}, false, false)
	if s := c.State(); len(s.Config.Groups) != 0 || len(s.Config.Nodes) != 2 {
		t.Errorf("after the rollback: %+v", s.Config)
	}
	c.want(op, true, true)
}

// TestUnconfirmedAdoption checks that --rollback-after is refused exactly if the rollback would stop an adopted resource.
func TestUnconfirmedAdoption(t *testing.T) {
	const addedUnit = "      - systemd: web.service\n"
	for _, x := range []struct {
		name, previous string
		adopted        ids.Resource
		refused        bool
	}{
		{"the group was disabled", webConfig("node1") + "    start: false\n", "ip:10.0.0.200", true},
		{"the resource is new", webConfig("node1"), "systemd:web.service", true},
		{"the rollback keeps the resource", webConfig("node1"), "ip:10.0.0.200", false},
	} {
		t.Run(x.name, func(t *testing.T) {
			c := newConfirmationTest(t, 9)
			c.want(control.Operation{Kind: Apply, Text: x.previous}, true, false)
			c.adopted = map[ids.Resource]ids.Node{x.adopted: "node1"}
			op := unconfirmed("node1")
			if op.Text += addedUnit; x.refused {
				c.wantRefusal(op, reason.RefusedIrreversible)
			} else {
				c.want(op, true, true)
			}
		})
	}
}

// TestConfirmLimits checks the range of the time limit, and that it requires log format 9.
func TestConfirmLimits(t *testing.T) {
	op := unconfirmed("node1")
	newConfirmationTest(t, 8).wantRefusal(op, reason.RefusedOlder)
	for within, valid := range map[time.Duration]bool{0: false, -time.Minute: false, 9 * time.Second: false, 10 * time.Second: true, 24 * time.Hour: true, 25 * time.Hour: false} {
		if op.For = within; (Check(op) == nil) != valid {
			t.Errorf("--rollback-after %v: %v", within, Check(op))
		}
	}
}
