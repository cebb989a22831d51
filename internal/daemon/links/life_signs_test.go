package links

import (
	"context"
	"encoding/json"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/internal/daemon/cluster/clustertest"
)

// TestFindKernelResponses checks that a kernel is reported if it responded recently, after its daemon's
// heartbeats had stopped, because the machine may only be disconnected. If both stopped together, nothing is
// reported: either the machine has lost power, or its daemon stops its own groups.
func TestFindKernelResponses(t *testing.T) {
	const never = time.Duration(-1)
	for _, c := range []struct {
		what         string
		heard, lived time.Duration
		want         string
	}{
		{"it hung, and was cut off", 40 * time.Second, 12 * time.Second, "it responded to node1 12s ago"},
		{"it lost its power", 12 * time.Second, 12*time.Second + 300*time.Millisecond, ""},
		{"it was asked while its last heartbeats were under way", 13 * time.Second, 12 * time.Second, ""},
		{"it hung, and lost its power long ago", time.Hour, 2 * time.Minute, ""},
		{"this process has never heard it", never, 5 * time.Second, "it responded to node1 5s ago"},
		{"nobody has asked it", time.Minute, never, ""},
	} {
		up := func(n ids.Node) state.Node {
			return state.Node{Name: n, Role: state.Member, Up: ids.Incarnation{Node: n, Boot: "b", Gen: 1}}
		}
		cluster := &clustertest.Cluster{
			Name: "node1",
			Led:  "node1",
			Answer: func(to ids.Node, method string, body []byte) ([]byte, error) {
				if to != "node3" || method != rpcKernelResponses || string(body) != "node2" {
					t.Errorf("unexpected call to %s: %s %q", to, method, body)
				}
				return json.Marshal([]string{"node3 says so"})
			},
		}
		cluster.SetState(state.State{Nodes: []state.Node{up("node1"), up("node2"), up("node3")}})
		g := &LifeSigns{
			Cluster:    cluster,
			LastAnswer: func(ids.Node) time.Duration { return c.lived },
			Timing:     func(state.State) state.Timing { return state.Timing{Dead: 2 * time.Second} },
			View: func(context.Context) (core.View, error) {
				return core.View{
					Links: []heartbeat.LinkView{
						{Peer: "node2", Interface: "eth0", Age: c.heard},
						{Peer: "node2", Interface: "eth1", Age: never},
						{Peer: "node3", Interface: "eth0"},
					},
				}, nil
			},
		}
		want := "node3 says so"
		if c.want != "" {
			want = c.want + "; " + want
		}
		if got := g.FindKernelResponses(t.Context(), "node2"); got != want {
			t.Errorf("%s: %q, want %q", c.what, got, want)
		}
	}
}
