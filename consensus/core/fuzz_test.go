package core

import (
	"encoding/json"
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
)

// FuzzMessage delivers arbitrary messages from an admitted node to a leader and to a follower. No message may
// cause a panic or a reset, or violate the invariants of the state.
func FuzzMessage(f *testing.F) {
	entry, err := state.Encode(state.Entry{Cmd: state.NodeMode{Node: "n2", Standby: true, Operator: "ann"}})
	if err != nil {
		f.Fatal(err)
	}
	inc := ids.Incarnation{Node: "n2", Boot: "b", Gen: 8}
	for _, m := range []Message{
		{Report: &Report{Entry: entry}}, {Renew: &Renew{Inc: inc}}, {Renewed: &Renewed{Inc: inc, K: 1}}, {Ask: &PermissionRequest{}}, {Stand: &PermissionReply{}}, {},
		{ClientCheck: &ClientCheckMessage{Inc: inc, Seq: 1, Results: []plan.ProbeResult{{Group: "web", Run: 9, Outcome: plan.ProbeUnreachable, LatestFailed: true}}}},
		{Reach: &ConnectivityMessage{Boot: "b", N: 7, Reach: Connectivity{Reached: []string{"gw"}, Missing: []string{"dns"}, Up: []string{"eth0"}, Down: []string{"eth1"}, Err: "no"}}},
	} {
		b, err := json.Marshal(m)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b, true)
		f.Add(b, false)
	}
	f.Fuzz(func(t *testing.T, raw []byte, leads bool) {
		var m Message
		if json.Unmarshal(raw, &m) != nil {
			return
		}
		b := newTestNode(t, "n1", clusterState(t, "up n1 boot=a uuid=1 session=77", "up n2 boot=b uuid=2"), Options{})
		if leads {
			b.becomeLeader()
		} else {
			b.becomeFollower()
		}
		b.step(Received{From: "n2", Msg: m})
		b.step(Tick{})
		if b.c.resetting {
			t.Fatalf("a message made its receiver reset itself: %s", raw)
		}
		for _, v := range state.Check(b.s) {
			t.Fatalf("%s: %s", v.Rule, v.Text)
		}
	})
}
