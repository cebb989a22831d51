//go:build integration

package node

import (
	"slices"
	"testing"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/cmd/picket/members"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/heartbeat"
)

// TestMemoryIsFed sees that heartbeats carry the end of the sender's log, that what is heard is compared
// with what was heard before, and that a node that went back in time is not let in: the parts above are
// worth nothing unless a running node uses them.
func TestMemoryIsFed(t *testing.T) {
	t.Parallel()
	y := newYard(t, 3)
	y.formed("prod")
	lead := y.leading().running()
	if err := lead.raft.Barrier(t.Context()); err != nil { // an entry that no state machine sees: the log ends beyond what is applied
		t.Fatal(err)
	}
	var others []ids.Node
	for _, b := range y.boxes {
		if n := b.running(); n != lead {
			others = append(others, n.self)
		}
	}
	eventually(t, 10*time.Second, "heartbeats with the end of the log", func() bool {
		v, err := y.box(others[0]).running().View(t.Context())
		if err != nil {
			return false
		}
		for _, p := range v.Peers {
			if p.Peer == lead.self {
				return p.Beat.LastIndex > p.Beat.Applied && p.Beat.LastIndex == lead.raft.LastIndex()
			}
		}
		return false
	})
	for i, n := range others {
		eventually(t, 10*time.Second, "a memory of "+string(n), func() bool {
			is := known(lead, n)
			return is.Start > 0 && is.Last > 0
		})
		if lead.stores.Restored(n) || !lead.admitted(n, "") {
			t.Fatalf("%s is refused although it lost nothing", n)
		}
		// The leader remembers more than the node has: more starts of the one, more entries of the other.
		is, s := known(lead, n), lead.replica.State()
		more := heartbeat.Beat{From: n, Boot: "before", Session: y.box(n).running().session, Start: is.Start}
		if i == 0 {
			more.Start += 100
		} else {
			is.Last += 1 << 20
		}
		more.LastIndex, more.Applied = is.Last, is.Last
		lead.stores.Heard(s.Node(n).Admitted, s.Node(n).Key, more)
		eventually(t, 10*time.Second, string(n)+" to be refused", func() bool { return !lead.admitted(n, "") })
		st, err := lead.status.Status(t.Context())
		if err != nil || !slices.ContainsFunc(st.Conditions, func(c control.Condition) bool {
			return c.Code == string(reason.NodeShutOut) && c.Subject == string(n) && c.Action != ""
		}) {
			t.Errorf("status does not say that %s is refused: %v, %v", n, st.Conditions, err)
		}
	}
}

// known is what a node remembers of the store of another.
func known(n *Node, of ids.Node) members.StoreMemory {
	s := n.replica.State()
	x := s.Node(of)
	if x == nil {
		return members.StoreMemory{}
	}
	return n.stores.Known(of, x, members.StoreClaim{Key: x.Key})
}
