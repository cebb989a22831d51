package operate

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"reflect"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/daemon/cluster/clustertest"
)

// newTestOperations returns an Operations for the bootstrapped cluster c, and its RPC handlers.
func newTestOperations(c *clustertest.Cluster) (*Operations, cluster.CallMux) {
	calls := cluster.CallMux{}
	return New(Options{
		Cluster: c,
		Log:     slog.New(slog.DiscardHandler),
		Founded: func(context.Context) bool { return true },
		View: func(context.Context) (core.View, error) {
			return core.View{Leading: c.Leads(), Facts: plan.Facts{Self: c.Name}}, nil
		},
	}, calls), calls
}

// TestCommandVerbs checks the log entry that each verb with a Command function creates, and that the verb
// describes the result.
func TestCommandVerbs(t *testing.T) {
	const by, hour = "root(uid 0) (tidy up)", time.Hour
	want := map[string]state.Command{
		"node-standby":     state.NodeMode{Node: "node2", Standby: true, Operator: by, For: hour},
		"node-maintenance": state.NodeMaintenance{Node: "node2", Operator: by, For: hour},
		"node-clear":       state.NodeQuarantine{Node: "node2", Clear: true, Operator: by},
		"group-start":      state.GroupMode{Group: "web", Operator: by},
		"group-stop":       state.GroupMode{Group: "web", Stopped: true, Operator: by},
		"group-restart":    state.GroupRestart{Group: "web", Resource: "ip:x", Operator: by},
		"group-cleanup":    state.Cleanup{Group: "web", Operator: by},
		"group-ban":        state.GroupBan{Group: "web", Node: "node2", Operator: by, For: hour},
		"group-unban":      state.GroupBan{Group: "web", Node: "node2", Lift: true, Operator: by},
		"group-unmanage":   state.GroupManage{Group: "web", Unmanaged: true, Operator: by, For: hour},
	}
	for _, v := range Verbs() {
		if v.Command == nil {
			continue
		}
		op := control.Operation{
			Kind:     v.Kind,
			Node:     "node2",
			Group:    "web",
			Resource: "ip:x",
			For:      hour,
			Operator: "root(uid 0)",
			Reason:   "tidy up",
		}
		if cmd, text := v.Command(op); !reflect.DeepEqual(cmd, want[v.Kind]) || text == "" {
			t.Errorf("%s: %+v, %q", v.Kind, cmd, text)
		}
		delete(want, v.Kind)
	}
	for kind := range want {
		t.Errorf("expected verb %s was not found", kind)
	}
}

// TestDuplicateOperationRunsOnce checks that an operation that is sent again with the same ID runs only once,
// unless the first attempt failed.
func TestDuplicateOperationRunsOnce(t *testing.T) {
	c := &clustertest.Cluster{Name: "node1", Led: "node1"}
	c.SetState(state.State{Format: state.Format, Nodes: []state.Node{{Name: "node1", Role: state.Member}}})
	r, _ := newTestOperations(c)
	op := control.Operation{Kind: "node-standby", Node: "node9", ID: "a"}
	for range 2 {
		if _, err := r.Operate(t.Context(), op); control.ExitCode(err) != control.ExitRefused {
			t.Fatal(err)
		}
	}
	op.Node = "node1"
	first, err := r.Operate(t.Context(), op)
	again, err2 := r.Operate(t.Context(), op)
	if err != nil || err2 != nil || !reflect.DeepEqual(first, again) || len(c.Proposed()) != 3 {
		t.Errorf("first call = %+v, %v; duplicate = %+v, %v; %d proposals; want equal responses and 3 proposals", first, err, again, err2, len(c.Proposed()))
	}
}

// TestForwardToLeader checks that the leader learns the operator's name and node, that its refusal is returned
// intact, and that a missing response is reported as an unknown outcome.
func TestForwardToLeader(t *testing.T) {
	var received control.Operation
	var leaderErr error
	c := &clustertest.Cluster{
		Name: "node1",
		Led:  "node2",
		Answer: func(_ ids.Node, method string, body []byte) ([]byte, error) {
			if err := json.Unmarshal(body, &received); err != nil || method != callOperate {
				t.Error(method, err)
			}
			return []byte(`{"text":"done","index":7}`), leaderErr
		},
	}
	r, calls := newTestOperations(c)
	op := control.Operation{Kind: "group-stop", Group: "web", Operator: "ann(uid 0)"}
	if a, err := r.Operate(t.Context(), op); err != nil || a.Index != 7 || received.Operator != "ann(uid 0) at node1" {
		t.Errorf("Operate = %+v, %v, forwarded with operator %q; want index 7 and ann(uid 0) at node1", a, err, received.Operator)
	}
	leaderErr = cluster.EncodeRemoteError(control.Refused("REFUSED_OWNED", "no", "wait"))
	var e *control.Error
	if _, err := r.Operate(t.Context(), op); !errors.As(err, &e) || e.Code != "REFUSED_OWNED" || e.Action != "wait" {
		t.Errorf("%v", err)
	}
	leaderErr = &mesh.CallError{To: "node2", MayHaveRun: true, Err: errors.New("silence")}
	if _, err := r.Operate(t.Context(), op); !errors.As(err, &e) || e.Class != control.ClassUnknown {
		t.Errorf("%v", err)
	}
	if _, err := calls.Dispatch(t.Context(), "node3", callOperate, []byte(`{"kind":"group-stop","group":"web"}`)); err == nil {
		t.Error("a follower executed an operation that another node forwarded")
	}
}

// TestOperationTargetingLeader checks that a leader which is the target of an operation steps down and lets the
// requesting node retry with the new leader. It must not forward the operation, because fencing would cut off
// the response.
func TestOperationTargetingLeader(t *testing.T) {
	for _, kind := range []string{"fence", "fence-test", "node-remove"} {
		t.Run(kind, func(t *testing.T) {
			c := &clustertest.Cluster{Name: "node3", Led: "node3"}
			c.Answer = func(to ids.Node, method string, _ []byte) ([]byte, error) {
				t.Errorf("the target of the operation called %s on %s instead of letting the requester retry", method, to)
				return nil, errors.New("no")
			}
			c.SetState(state.State{
				Format: state.Format,
				Nodes: []state.Node{
					{Name: "node3", Role: state.Member, Up: ids.Incarnation{Node: "node3", Boot: "b"}},
				},
				Config: state.Config{
					Nodes: []state.NodeConfig{{Name: "node3", Fence: []state.FenceDevice{{ID: "ipmi-1"}}}},
				},
			})
			r, calls := newTestOperations(c)
			r.StepDown = func(context.Context) error { c.Led = "node1"; return nil }
			_, err := calls.Dispatch(t.Context(), "node1", callOperate, []byte(`{"kind":"`+kind+`","node":"node3"}`))
			var re *mesh.RemoteError
			if !errors.As(err, &re) || !cluster.IsNoLeader(cluster.DecodeRemoteError(re)) || len(c.Proposed()) != 0 {
				t.Errorf("%v; %d proposals", err, len(c.Proposed()))
			}
		})
	}
}
