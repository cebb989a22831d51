//go:build integration

package node

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// testDryRunAndSimulate checks that apply --dry-run predicts what a real apply reports and does, that simulate
// reaches the leader from any node, and that neither changes anything.
func testDryRunAndSimulate(t *testing.T, tc *testCluster) {
	f := tc.follower()
	before := tc.waitForSameState()
	kinds := func(list []control.Step, group string) (out []string) {
		for _, s := range list {
			if s.Group == group {
				out = append(out, s.Kind)
			}
		}
		return out
	}
	text := tc.clusterFile("prod", "web", "db", "api")
	dry := f.mustOperate(control.Operation{Kind: "apply", Text: text, DryRun: true})
	if diff := cmp.Diff([]string{"grant", "start"}, kinds(dry.Steps, "api")); diff != "" || len(kinds(dry.Steps, "web")) != 0 {
		t.Errorf("wrong dry run steps for a new group: %+v %s", dry.Steps, diff)
	}
	real := f.mustOperate(control.Operation{Kind: "apply", Text: text})
	if diff := cmp.Diff(dry.Steps, real.Steps); diff != "" || real.Revision == before.Revision {
		t.Errorf("the real apply differs from the dry run, or created no revision: %s", diff)
	}
	last := real.Steps[len(real.Steps)-1]
	tc.waitForGroup("api", tc.machine(ids.Node(last.Node)))

	text = tc.clusterFile("prod", "web", "db")
	dry = f.mustOperate(control.Operation{Kind: "apply", Text: text, DryRun: true})
	if diff := cmp.Diff([]string{"revoke", "stop"}, kinds(dry.Steps, "api")); diff != "" || dry.Steps[0].Code != string(reason.Removed) {
		t.Errorf("wrong dry run steps for a removed group: %+v %s", dry.Steps, diff)
	}
	tc.waitForGroup("api")
	f.mustOperate(control.Operation{Kind: "apply", Text: text})
	eventually(t, waitTimeout, "group api is gone", func() bool { return tc.waitForSameState().Group("api") == nil })
	same := f.mustOperate(control.Operation{Kind: "apply", Text: text + "# only a comment\n", DryRun: true})
	if len(same.Steps) != 0 || !slices.Contains(same.Changes, "nothing starts, stops or moves") {
		t.Errorf("dry run of a comment-only change: got %+v, want no steps", same)
	}
	tc.waitForGroup("web")
	tc.waitForGroup("db")
	checkSimulate(t, tc, f)
}

func checkSimulate(t *testing.T, tc *testCluster, f *testMachine) {
	before := tc.waitForSameState()
	owner := string(before.Group("web").Owner.Node)
	for _, m := range []*testMachine{tc.waitForLeader(), f} {
		r, err := m.client.Simulate(timeoutContext(t, waitTimeout), control.SimulateQuery{Lose: []string{owner}, Proof: control.ProofGiven})
		if err != nil || !r.Settled || !r.Quorum.OK || r.Quorum.Left != 2 || len(r.Down) != 0 {
			t.Fatalf("%s: %+v, %v", m.name, r, err)
		}
		i := slices.IndexFunc(r.Groups, func(g control.ForecastGroup) bool { return g.Name == "web" })
		if g := r.Groups[i]; g.Before != owner || g.Owner == owner || g.Owner == "" || g.State != "running" {
			t.Errorf("%s: web: %+v", m.name, g)
		}
		if !slices.ContainsFunc(r.Steps, func(s control.Step) bool { return s.Kind == "proof" && s.Node == owner }) {
			t.Errorf("%s: the simulation has no proof step for the active node: %+v", m.name, r.Steps)
		}
		r, err = m.client.Simulate(timeoutContext(t, waitTimeout), control.SimulateQuery{Lose: []string{owner}, Proof: control.ProofNone})
		if err != nil || !slices.Contains(r.Down, "web") || !strings.Contains(fmt.Sprint(r.Steps), string(reason.FenceUnproven)) {
			t.Errorf("%s: simulation with unconfirmed fencing: got %+v, %v; want web down with FenceUnproven", m.name, r, err)
		}
		r, err = m.client.Simulate(timeoutContext(t, waitTimeout), control.SimulateQuery{Lose: []string{"node1", "node2"}})
		if err != nil || r.Quorum.OK || !slices.Contains(r.Down, "web") || !slices.Contains(r.Down, "db") {
			t.Errorf("%s: simulation of quorum loss: got %+v, %v; want no quorum, and web and db down", m.name, r, err)
		}
		_, err = m.client.Simulate(timeoutContext(t, waitTimeout), control.SimulateQuery{Lose: []string{"nobody"}})
		requireExitCode(t, err, control.ExitUsage, "is not a node of this cluster")
		// A node that has just started must check the fence devices before it makes a guarantee that depends on
		// them.
		eventually(t, waitTimeout, m.name+" promises to survive the loss of any one node", func() bool {
			st, err := m.client.Status(timeoutContext(t, waitTimeout))
			return err == nil && st.Survives != nil && st.Survives.AnyOne &&
				strings.HasPrefix(st.Survives.Text, "the loss of any one node (unless ") && strings.Contains(st.Survives.Text, owner) &&
				len(st.Survives.Nodes) == 3
		})
	}
	after := tc.waitForSameState()
	if !reflect.DeepEqual(before.Groups, after.Groups) || len(after.Fences) != len(before.Fences) || after.Revision != before.Revision {
		t.Errorf("a simulation changed the cluster state: groups before %+v, after %+v", before.Groups, after.Groups)
	}
}

// TestForecastMatchesFailover checks that simulating the loss of a node predicts what happens when the node
// really fails: the same final owners and the same proof. It also checks the fault tolerance that the status
// reports afterward.
func TestForecastMatchesFailover(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.form("prod")
	tc.apply(tc.clusterFile("prod", "web", "db"))
	owner := tc.waitForGroup("web")
	tc.waitForGroup("db")
	survivor := tc.machines[0]
	if survivor == owner {
		survivor = tc.machines[1]
	}
	var st control.Status
	eventually(t, waitTimeout, "every fence device is checked", func() bool {
		var err error
		st, err = survivor.client.Status(timeoutContext(t, 3*time.Second))
		return err == nil && st.Survives != nil && st.Survives.AnyOne
	})
	forecast, err := survivor.client.Simulate(timeoutContext(t, waitTimeout), control.SimulateQuery{Lose: []string{owner.name}})
	if err != nil || len(forecast.Down) != 0 {
		t.Fatalf("%+v, %v", forecast, err)
	}
	if err := (*chassis)(owner).PowerOff(); err != nil {
		t.Fatal(err)
	}
	newOwners := map[string]string{}
	for _, g := range forecast.Groups {
		newOwners[g.Name] = g.Owner
		tc.waitForGroup(g.Name, tc.machine(ids.Node(g.Owner)))
	}
	s := survivor.runningNode().replica.State()
	var f *state.Fence
	for i := range s.Fences {
		if string(s.Fences[i].Target.Node) == owner.name {
			f = &s.Fences[i]
		}
	}
	proof := slices.IndexFunc(forecast.Steps, func(x control.Step) bool { return x.Kind == "proof" })
	if f == nil || f.Evidence == nil || forecast.Steps[proof].Code != string(state.ConfirmationReason(f).Code) || newOwners["web"] == owner.name {
		t.Errorf("the forecast %+v does not match the actual failover with fence %+v", forecast.Steps, f)
	}
	eventually(t, waitTimeout, "the promise is of two nodes", func() bool {
		st, err = survivor.client.Status(timeoutContext(t, 3*time.Second))
		return err == nil && st.Survives != nil && st.Survives.Text == "only while no further node fails (only 1 of 3 voters would remain)"
	})
}
