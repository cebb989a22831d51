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

// foretold: what apply --dry-run says is what the real one says and then does; simulate asks the leader from
// any node; and nothing of it changes anything.
func foretold(t *testing.T, y *yard) {
	f := y.follower()
	before := y.agree()
	kinds := func(list []control.Step, group string) (out []string) {
		for _, s := range list {
			if s.Group == group {
				out = append(out, s.Kind)
			}
		}
		return out
	}
	text := y.file("prod", "web", "db", "api")
	dry := f.must(control.Operation{Kind: "apply", Text: text, DryRun: true})
	if diff := cmp.Diff([]string{"grant", "start"}, kinds(dry.Steps, "api")); diff != "" || len(kinds(dry.Steps, "web")) != 0 {
		t.Errorf("a new group: %+v %s", dry.Steps, diff)
	}
	real := f.must(control.Operation{Kind: "apply", Text: text})
	if diff := cmp.Diff(dry.Steps, real.Steps); diff != "" || real.Revision == before.Revision {
		t.Errorf("the real apply says something else: %s", diff)
	}
	last := real.Steps[len(real.Steps)-1]
	y.runs("api", y.box(ids.Node(last.Node)))

	text = y.file("prod", "web", "db")
	dry = f.must(control.Operation{Kind: "apply", Text: text, DryRun: true})
	if diff := cmp.Diff([]string{"revoke", "stop"}, kinds(dry.Steps, "api")); diff != "" || dry.Steps[0].Code != string(reason.Removed) {
		t.Errorf("a group that goes: %+v %s", dry.Steps, diff)
	}
	y.runs("api")
	f.must(control.Operation{Kind: "apply", Text: text})
	eventually(t, patience, "group api is gone", func() bool { return y.agree().Group("api") == nil })
	same := f.must(control.Operation{Kind: "apply", Text: text + "# only a comment\n", DryRun: true})
	if len(same.Steps) != 0 || !slices.Contains(same.Changes, "nothing starts, stops or moves") {
		t.Errorf("a comment: %+v", same)
	}
	y.runs("web")
	y.runs("db")
	simulated(t, y, f)
}

func simulated(t *testing.T, y *yard, f *box) {
	before := y.agree()
	owner := string(before.Group("web").Owner.Node)
	for _, b := range []*box{y.leading(), f} {
		r, err := b.cli.Simulate(within(t, patience), control.SimulateQuery{Lose: []string{owner}, Proof: control.ProofGiven})
		if err != nil || !r.Settled || !r.Quorum.OK || r.Quorum.Left != 2 || len(r.Down) != 0 {
			t.Fatalf("%s: %+v, %v", b.name, r, err)
		}
		i := slices.IndexFunc(r.Groups, func(g control.ForecastGroup) bool { return g.Name == "web" })
		if g := r.Groups[i]; g.Before != owner || g.Owner == owner || g.Owner == "" || g.State != "running" {
			t.Errorf("%s: web: %+v", b.name, g)
		}
		if !slices.ContainsFunc(r.Steps, func(s control.Step) bool { return s.Kind == "proof" && s.Node == owner }) {
			t.Errorf("%s: no proof: %+v", b.name, r.Steps)
		}
		r, err = b.cli.Simulate(within(t, patience), control.SimulateQuery{Lose: []string{owner}, Proof: control.ProofNone})
		if err != nil || !slices.Contains(r.Down, "web") || !strings.Contains(fmt.Sprint(r.Steps), string(reason.FenceUnproven)) {
			t.Errorf("%s: without proof: %+v, %v", b.name, r, err)
		}
		r, err = b.cli.Simulate(within(t, patience), control.SimulateQuery{Lose: []string{"node1", "node2"}})
		if err != nil || r.Quorum.OK || !slices.Contains(r.Down, "web") || !slices.Contains(r.Down, "db") {
			t.Errorf("%s: without a quorum: %+v, %v", b.name, r, err)
		}
		_, err = b.cli.Simulate(within(t, patience), control.SimulateQuery{Lose: []string{"nobody"}})
		exit(t, err, control.ExitUsage, "is not a node of this cluster")
		// A node that was just started has fence devices to check before it promises what rests on them.
		eventually(t, patience, b.name+" promises to survive the loss of any one node", func() bool {
			st, err := b.cli.Status(within(t, patience))
			return err == nil && st.Survives != nil && st.Survives.AnyOne &&
				st.Survives.Text == "the loss of any one node" && len(st.Survives.Nodes) == 3
		})
	}
	after := y.agree()
	if !reflect.DeepEqual(before.Groups, after.Groups) || len(after.Fences) != len(before.Fences) || after.Revision != before.Revision {
		t.Errorf("asking changed something: %+v to %+v", before.Groups, after.Groups)
	}
}

// TestForecastComesTrue: what simulate says of the loss of a node is what happens when the node really dies:
// the same owners at the end, by the same proof, and the promise of what is left.
func TestForecastComesTrue(t *testing.T) {
	t.Parallel()
	y := newYard(t, 3)
	y.formed("prod")
	y.apply(y.file("prod", "web", "db"))
	owner := y.runs("web")
	y.runs("db")
	ask := y.boxes[0]
	if ask == owner {
		ask = y.boxes[1]
	}
	var st control.Status
	eventually(t, patience, "every fence device is checked", func() bool {
		var err error
		st, err = ask.cli.Status(within(t, 3*time.Second))
		return err == nil && st.Survives != nil && st.Survives.AnyOne
	})
	told, err := ask.cli.Simulate(within(t, patience), control.SimulateQuery{Lose: []string{owner.name}})
	if err != nil || len(told.Down) != 0 {
		t.Fatalf("%+v, %v", told, err)
	}
	if err := (*chassis)(owner).PowerOff(); err != nil {
		t.Fatal(err)
	}
	heirs := map[string]string{}
	for _, g := range told.Groups {
		heirs[g.Name] = g.Owner
		y.runs(g.Name, y.box(ids.Node(g.Owner)))
	}
	s := ask.running().replica.State()
	var f *state.Fence
	for i := range s.Fences {
		if string(s.Fences[i].Target.Node) == owner.name {
			f = &s.Fences[i]
		}
	}
	proof := slices.IndexFunc(told.Steps, func(x control.Step) bool { return x.Kind == "proof" })
	if f == nil || f.Evidence == nil || told.Steps[proof].Code != string(state.ConfirmationReason(f).Code) || heirs["web"] == owner.name {
		t.Errorf("told %+v, and it was %+v", told.Steps, f)
	}
	eventually(t, patience, "the promise is of two nodes", func() bool {
		st, err = ask.cli.Status(within(t, 3*time.Second))
		return err == nil && st.Survives != nil && st.Survives.Text == "only while no further node fails (only 1 of 3 voters would remain)"
	})
}
