package operate

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster/clustertest"
	"github.com/picket-ha/picket/internal/report/status/statustest"
)

// refusalText runs op in a scene and updates the scene's state. It returns the text and the suggested action of
// the refusal, or "" if the operation succeeded.
func refusalText(t *testing.T, scene *statustest.Scene, op control.Operation) string {
	t.Helper()
	c := &clustertest.Cluster{Name: "node3", Led: "node3"}
	c.SetState(scene.State)
	r, _ := newTestOperations(c)
	r.View = func(context.Context) (core.View, error) { return scene.View, nil }
	_, err := r.Operate(t.Context(), op)
	scene.State = c.State()
	if e, ok := errors.AsType[*control.Error](err); ok && e.Class == control.ClassRefused {
		return e.Text + " -> " + e.Action
	} else if err != nil {
		t.Fatal(err)
	}
	return ""
}

// withNodes returns the configuration of a scene with the nodes of its first group replaced.
func withNodes(scene *statustest.Scene, nodes ...ids.Node) state.Config {
	c := scene.State.Config
	c.Groups = slices.Clone(c.Groups)
	c.Groups[0].Nodes = nodes
	return c
}

// TestAcceptLoss checks that data loss is refused while a node with every write is online, and that such a node
// cannot be removed.
func TestAcceptLoss(t *testing.T) {
	scene := statustest.NewReplicatedScene(t).AddNode2ToInSyncSet().RemoveNode2FromInSyncSet()
	accept := control.Operation{Kind: "group-accept-loss", Group: "db", Node: "node2", Loss: scene.State.Replica(statustest.DataResource).OutOfSyncRecord("node2").Since}
	refused := func(op control.Operation, want string) {
		t.Helper()
		if got := refusalText(t, scene, op); !strings.Contains(got, want) || got == "" {
			t.Errorf("%s: %q lacks %q", op.Kind, got, want)
		}
	}
	refused(accept, "node1 is online and has every write of db, so no data needs to be lost -> the other replicas catch up")
	scene.Apply(state.NodeMode{Node: "node1", Standby: true}).Release("db")
	refused(accept, "(node1 is on standby); see: picket why db; to discard its writes anyway, stop picket on node1 first")
	scene.Apply(state.ConfigSet{Base: scene.State.Revision, Config: withNodes(scene, "node2")})
	refused(accept, "keep node1 in the nodes of group db")
	scene.MarkUnreachable("node1")
	remove := control.Operation{Kind: "node-remove", Node: "node1"}
	refused(remove, "only node1 has every write of script:/data")
	refused(control.Operation{Kind: accept.Kind, Group: "db", Node: "node2"}, "loses all data written since 2026-03-01 03:00:00 UTC (its lag reached 16 MiB)")
	if got := refusalText(t, scene, accept) + refusalText(t, scene, remove); got != "" {
		t.Error(got)
	}
	if r, _ := newTestOperations(&clustertest.Cluster{}); r.ForOperators(accept.Kind) || r.ForOperators("replica-call") {
		t.Error("non-root operators are allowed to accept data loss or to use replica-call")
	}
}

// TestAcceptLossWithBrokenReplica checks that an online node with a broken replica does not prevent accepting
// data loss.
func TestAcceptLossWithBrokenReplica(t *testing.T) {
	scene := statustest.NewReplicatedScene(t).AddNode2ToInSyncSet().RemoveNode2FromInSyncSet().Release("db")
	scene.ReportReplica(statustest.DataResource, state.Copy{Node: "node1", Is: state.CopyLost, Why: "its disk is gone"})
	loss := scene.State.Replica(statustest.DataResource).OutOfSyncRecord("node2").Since
	if got := refusalText(t, scene, control.Operation{Kind: "group-accept-loss", Group: "db", Node: "node2", Loss: loss}); got != "" {
		t.Error(got)
	}
}

// TestReplicaCall checks that the answer carries the replica's output and exit code.
func TestReplicaCall(t *testing.T) {
	r, _ := newTestOperations(&clustertest.Cluster{Name: "node1"})
	r.AskCopy = func(_ context.Context, id ids.Resource, args []string) (string, int, error) {
		return string(id) + " " + strings.Join(args, " "), 4, nil
	}
	a, err := r.Operate(t.Context(), control.Operation{Kind: "replica-call", Resource: "drbd:r0", Args: []string{"fence-peer"}})
	if err != nil || a.Text != "drbd:r0 fence-peer" || a.Exit != 4 {
		t.Errorf("%+v, %v", a, err)
	}
}

// TestLastReplicaConsequences checks that a ban, standby or fence warns the operator if it affects the last
// in-sync replica.
func TestLastReplicaConsequences(t *testing.T) {
	status := func(second bool) control.Status {
		return control.Status{
			Nodes: []control.NodeStatus{{Name: "node1"}, {Name: "node2"}},
			Groups: []control.GroupStatus{{Name: "db", Wanted: "started", Copies: []control.CopyStatus{
				{Resource: "r0", Node: "node1", Complete: true}, {Resource: "r0", Node: "node2", Complete: second},
			}}},
		}
	}
	one, two, ban := status(false), status(true), control.Operation{Group: "db", Node: "node1"}
	for _, x := range [][2]string{
		{banConsequences(one, ban), "Group db will be DOWN until the ban ends: only node1 has every write of r0, and no other replica can catch up while the group is down."},
		{standbyConsequences(one, "node1"), "These groups will be DOWN until node1 is online again: db: only node1 has every write of r0, and no other replica can catch up while the group is down."},
		{banConsequences(two, ban) + standbyConsequences(two, "node1") + standbyConsequences(one, "node2"), ""},
		{fenceConsequences(one, "node1"), "node1 will be powered off immediately.\nIt has the ONLY UP-TO-DATE REPLICA of r0. Without it, db can start only if you accept data loss."},
		{fenceConsequences(two, "node2"), "node2 will be powered off immediately.\nUntil it has caught up again, r0 is up to date only on node1."},
	} {
		if x[0] != x[1] {
			t.Errorf("%q, want %q", x[0], x[1])
		}
	}
}

func TestDescribeReplicaChanges(t *testing.T) {
	scene := statustest.NewReplicatedScene(t).AddNode2ToInSyncSet().RemoveNode2FromInSyncSet()
	check := func(s *state.State, c state.Config, want ...string) {
		t.Helper()
		if d := cmp.Diff(want, slices.Concat(describeReplicaChanges(s, &c), droppedReplicaWarnings(s, &c))); d != "" {
			t.Error(d)
		}
	}
	check(&scene.State, scene.State.Config)
	check(&state.State{}, scene.State.Config, "script:/data will be replicated between node1, node2; nodes without its data receive a copy, "+
		"and failover is not possible until one is complete (picket status shows the progress)")
	for agent, want := range map[string]string{"mariadb": "each node needs a current copy", "redis": "receive a copy"} {
		r := state.ResourceConfig{ID: "ocf:db", Copies: state.Promoted, OCF: &state.OCFResource{Provider: "heartbeat", Agent: agent}}
		c := state.Config{Groups: []state.GroupConfig{{Name: "db", Nodes: []ids.Node{"node1", "node2"}, Resources: []state.ResourceConfig{r}}}}
		if got := describeReplicaChanges(&state.State{}, &c); len(got) != 1 || !strings.Contains(got[0], want) {
			t.Errorf("%s: got %q, want %q", agent, got, want)
		}
	}
	check(&scene.State, withNodes(scene, "node2", "node3"),
		"script:/data will be replicated to node3, which can take over once the initial copy is complete",
		"script:/data will be stopped on node1; its data remains there but is no longer updated",
		"only node1 has every write of script:/data, but the file omits that node, so db would wait for it; "+
			"keep node1 in the nodes of group db until another replica has caught up, then run: picket apply FILE")
	check(&scene.State, state.Config{},
		"script:/data will be stopped on node1, node2; its data remains there but is no longer updated",
		"picket will no longer record that only node1 has every write of script:/data, so make a note of it")
}

// TestForecastWithNewReplicas checks that the forecast for a configuration whose replicas have not reported yet
// starts the group where it is running, whether or not picket started it.
func TestForecastWithNewReplicas(t *testing.T) {
	plain := statustest.ReplicatedGroup("db", "script:/plain", "")
	for name, scene := range map[string]*statustest.Scene{
		"by hand":   statustest.NewScene(t),
		"by picket": statustest.NewScene(t, plain).GrantAndStart("db", "node2"),
	} {
		set := state.ConfigSet{Base: scene.State.Revision, Config: scene.State.Config, Running: map[ids.Group]ids.Node{"db": "node2"}}
		set.Config.Groups = []state.GroupConfig{statustest.ReplicatedGroup("db", statustest.DataResource, state.Promoted)}
		then, res := plan.SimulateEntry(scene.State, scene.Facts, state.Entry{Cmd: set}, plan.Assumptions{})
		if err := checkNoSecondInstance(then, set.Running); !res.OK() || err != nil || then.Owners["db"] != "node2" {
			t.Errorf("%s: %v, %v, %+v", name, res, err, then.Steps)
		}
		if changes := scene.State.DescribeChanges(&set.Config); name == "by picket" && !strings.HasPrefix(changes[0], "group db is restarted") {
			t.Errorf("%q", changes)
		}
	}
}

// TestMoveAwaitsReplica checks that a move waits for a replica that is behind, and is refused with instructions
// if the replica does not catch up.
func TestMoveAwaitsReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		op := control.Operation{Kind: "group-move", Group: "db", To: "node2"}
		if got := refusalText(t, statustest.NewReplicatedScene(t).AddNode2ToInSyncSet().RemoveNode2FromInSyncSet(), op); !strings.Contains(got, "may lack acknowledged writes") ||
			!strings.Contains(got, "-> repeat the command when the replica on node2 has caught up") {
			t.Errorf("%q", got)
		}
		behind := statustest.NewReplicatedScene(t).AddNode2ToInSyncSet().RemoveNode2FromInSyncSet()
		c := &clustertest.Cluster{Name: "node3", Led: "node3"}
		c.SetState(behind.State)
		r, _ := newTestOperations(c)
		r.View = func(context.Context) (core.View, error) { return behind.View, nil }
		inSync := statustest.NewReplicatedScene(t).AddNode2ToInSyncSet().State
		time.AfterFunc(time.Second, func() { c.SetState(inSync) })
		if a, err := r.Operate(t.Context(), op); err != nil || a.Index == 0 {
			t.Errorf("%+v, %v", a, err)
		}
	})
}

// TestResumeManagement checks that ending unmanaged mode or maintenance mode requires --accept-data-loss if it would
// demote a manually promoted primary.
func TestResumeManagement(t *testing.T) {
	for _, test := range []struct {
		pause  state.Command
		resume control.Operation
	}{
		{state.GroupManage{Group: "db", Unmanaged: true}, control.Operation{Kind: "group-manage", Group: "db"}},
		{state.NodeMaintenance{Node: "node2"}, control.Operation{Kind: "node-online", Node: "node2"}},
	} {
		t.Run(test.resume.Kind, func(t *testing.T) {
			scene := statustest.NewReplicatedScene(t).AddNode2ToInSyncSet()
			primary := state.Primary{Group: "db", Resource: statustest.DataResource, Node: "node2"}
			if got := refusalText(t, scene.Apply(test.pause), test.resume); got != "" || scene.State.IsPrimaryUnmanaged(primary) {
				t.Fatalf("resuming management without a second primary was refused or had no effect: %s", got)
			}
			scene.Apply(test.pause).ReportReplica(statustest.DataResource, state.Copy{Node: "node2", Is: state.CopyReady, Primary: true, After: scene.State.Group("db").Epoch})
			if got := refusalText(t, scene, test.resume); !strings.Contains(got, "is a primary on node2") || !strings.Contains(got, "--accept-data-loss") {
				t.Errorf("got refusal %q, want one that mentions the primary on node2 and --accept-data-loss", got)
			}
			test.resume.Force = true
			if got := refusalText(t, scene, test.resume); got != "" || scene.State.IsPrimaryUnmanaged(primary) {
				t.Errorf("resuming management with --accept-data-loss was refused or had no effect: %s", got)
			}
		})
	}
}

// TestAcceptLossDuringLeaderChange checks that a new leader does not accept a loss before it can tell whether that is necessary.
func TestAcceptLossDuringLeaderChange(t *testing.T) {
	scene := statustest.NewReplicatedScene(t).AddNode2ToInSyncSet().RemoveNode2FromInSyncSet()
	scene.Apply(state.NodeMode{Node: "node1", Standby: true}).Release("db")
	c := &clustertest.Cluster{Name: "node3", Led: "node3"}
	c.SetState(scene.State)
	r, _ := newTestOperations(c)
	early := []core.View{{}, {Leading: true}}
	r.View = func(context.Context) (core.View, error) {
		if len(early) == 0 {
			return scene.View, nil
		}
		v := early[0]
		early = early[1:]
		return v, nil
	}
	loss := scene.State.Replica(statustest.DataResource).OutOfSyncRecord("node2").Since
	_, err := r.Operate(t.Context(), control.Operation{Kind: "group-accept-loss", Group: "db", Node: "node2", Loss: loss})
	wantRefused(t, err, "node1 is online and has every write")
}
