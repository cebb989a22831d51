// Package statustest builds cluster states and leader views for tests.
package statustest

import (
	"fmt"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
)

// LeaderView returns the view of the leader node3 in a three-node cluster. node1 runs the given number of
// groups, and every fence device has passed its checks.
func LeaderView(groups int) core.View {
	v := core.View{Leading: true, Leader: "node3"}
	s := &v.State
	s.Format, s.Revision, s.Index = state.Format, 1, 10
	s.Config = state.Config{Cluster: "prod"}
	s.Config.Timing, _ = state.Profile("default")
	v.Facts = plan.Facts{Self: "node3", Settled: time.Minute, Uptime: time.Hour}
	for i, n := range []ids.Node{"node1", "node2", "node3"} {
		dev := state.FenceDevice{ID: "ipmi-1", Level: 1, IPMI: &state.IPMIOpts{Host: string(n)}}
		s.Config.Nodes = append(s.Config.Nodes, state.NodeConfig{Name: n, Fence: []state.FenceDevice{dev}})
		up := ids.Incarnation{Node: n, Boot: "5c0a7e32-7d9c-4b0c-9df4-6d7b2b6d4a11", Gen: uint64(i) + 2}
		s.Nodes = append(s.Nodes,
			state.Node{Name: n, Role: state.Member, Up: up, UUID: fmt.Sprintf("8f3a5c1e-0d2b-4e6f-9a7c-00000000000%d", i)})
		v.Facts.Nodes = append(v.Facts.Nodes, plan.NodeFact{Name: n, Ever: true, Boot: up.Boot, Voter: true})
		for _, e := range []ids.Node{"node1", "node2", "node3"} {
			v.Facts.Devices = append(v.Facts.Devices, plan.DeviceFact{Executor: e, Node: n, Device: "ipmi-1", OK: true})
		}
	}
	for i := range groups {
		g := state.GroupConfig{
			Name:         ids.Group(fmt.Sprintf("g%04d", i)),
			Nodes:        []ids.Node{"node1", "node2", "node3"},
			StartTimeout: time.Second,
			StopTimeout:  time.Second,
			Resources:    []state.ResourceConfig{{ID: ids.Resource(fmt.Sprintf("r%d", i))}},
		}
		s.Config.Groups = append(s.Config.Groups, g)
		s.Groups = append(s.Groups, state.Group{
			Name:      g.Name,
			Owner:     s.Nodes[0].Up,
			Epoch:     ids.Epoch(i + 3),
			LastEpoch: ids.Epoch(i + 3),
			Phase:     state.PhaseStarted,
			Held:      g.Resources,
		})
	}
	s.Index += uint64(groups)
	return v
}

// StateWithWatchdogs returns a state with two members, n1 and n2, that have declared the watchdogs w1 and w2,
// and a witness node n3. Every node is configured to have a watchdog.
func StateWithWatchdogs(w1, w2 *state.Watchdog) state.State {
	t, _ := state.Profile("default")
	s := state.State{Format: state.Format, Revision: 1, Config: state.Config{Timing: t}}
	for i, w := range []*state.Watchdog{w1, w2, nil} {
		n := ids.Node(fmt.Sprintf("n%d", i+1))
		x := state.Node{Name: n, Role: state.Member, Up: ids.Incarnation{Node: n, Boot: "b", Gen: 1}, Watchdog: w}
		nc := state.NodeConfig{Name: n, Watchdog: &state.WatchdogConfig{}}
		if i == 2 {
			x.Role = state.Witness
		}
		s.Nodes, s.Config.Nodes = append(s.Nodes, x), append(s.Config.Nodes, nc)
	}
	return s
}
