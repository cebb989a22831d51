package statustest

import (
	"slices"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
)

// DataResource is the replicated resource of group db in the scene that NewReplicatedScene returns.
const DataResource ids.Resource = "script:/data"

// Scene is a leader's view that a test advances by applying log entries. Its methods return the scene so that
// calls can be chained.
type Scene struct {
	core.View
	t testing.TB
}

// ReplicatedGroup returns the configuration of a group on node1 and node2 whose only resource r has the given
// replication mode.
func ReplicatedGroup(g ids.Group, r ids.Resource, mode state.ReplicationMode) state.GroupConfig {
	return state.GroupConfig{
		Name: g, Nodes: []ids.Node{"node1", "node2"}, StartTimeout: time.Second, StopTimeout: time.Second,
		Resources: []state.ResourceConfig{{ID: r, Copies: mode, Script: &state.ScriptResource{Path: "/" + string(g)}}},
	}
}

// NewScene returns a scene with the nodes of LeaderView and the given groups. No node has reported on its
// replicas yet.
func NewScene(t testing.TB, groups ...state.GroupConfig) *Scene {
	s := &Scene{View: LeaderView(0), t: t}
	c := s.State.Config
	c.Groups = groups
	return s.Apply(state.ConfigSet{Base: s.State.Revision, Config: c})
}

// NewReplicatedScene returns a scene in which group db runs on node1, and the replica on node2 is still being
// initialized.
func NewReplicatedScene(t testing.TB) *Scene {
	s := NewScene(t, ReplicatedGroup("db", DataResource, state.Promoted))
	s.ReportReplica(DataResource, state.Copy{Node: "node1", Is: state.CopyReady, Origin: "a", Primary: true})
	return s.ReportReplica(DataResource, state.Copy{Node: "node2", Is: state.CopyBusy, Why: "it is being copied"}).GrantAndStart("db", "node1")
}

// Apply applies the commands, all with the same fixed timestamp, and then runs the planner. It fails the test
// if a command is refused.
func (s *Scene) Apply(cmds ...state.Command) *Scene {
	s.t.Helper()
	at := time.Date(2026, 3, 1, 3, 0, 0, 0, time.UTC).UnixMilli()
	for _, cmd := range cmds {
		next, r := state.Apply(s.State, s.State.Index+1, state.Entry{At: at, Cmd: cmd})
		if !r.OK() {
			s.t.Fatalf("%T: %s", cmd, r.Refused.Text())
		}
		s.State = next
	}
	s.Plan = plan.Decide(s.State, s.Facts)
	return s
}

// ReportReplica applies the report c of a node about its replica of resource r.
func (s *Scene) ReportReplica(r ids.Resource, c state.Copy) *Scene {
	s.t.Helper()
	c.Boot = s.State.Node(c.Node).Up.Boot
	return s.Apply(state.ReplicaReport{Resource: r, Copy: c})
}

// GrantAndStart grants group g to node n and records that the group has started.
func (s *Scene) GrantAndStart(g ids.Group, n ids.Node) *Scene {
	s.t.Helper()
	up := s.State.Node(n).Up
	s.Apply(state.Grant{Group: g, To: up, Revision: s.State.Revision, Why: plan.RootCauseGroup(s.Plan, g).Nodes[0].Reason})
	return s.Apply(state.Started{Group: g, Inc: up, Epoch: s.State.Group(g).Epoch})
}

// Release records that the owner has released the named group.
func (s *Scene) Release(name ids.Group) *Scene {
	s.t.Helper()
	g := s.State.Group(name)
	return s.Apply(state.Released{Group: name, Inc: g.Owner, Epoch: g.Epoch})
}

// AddNode2ToInSyncSet adds node2 to the in-sync set of DataResource.
func (s *Scene) AddNode2ToInSyncSet() *Scene {
	s.t.Helper()
	g := s.State.Group("db")
	s.ReportReplica(DataResource, state.Copy{Node: "node2", Is: state.CopyReady})
	return s.Apply(state.ReplicaSet{Resource: DataResource, Inc: g.Owner, Epoch: g.Epoch, Node: "node2", Complete: true, Version: s.State.Replica(DataResource).Version})
}

// RemoveNode2FromInSyncSet removes node2 from the in-sync set of DataResource.
func (s *Scene) RemoveNode2FromInSyncSet() *Scene {
	s.t.Helper()
	g := s.State.Group("db")
	return s.Apply(state.ReplicaSet{Resource: DataResource, Inc: g.Owner, Epoch: g.Epoch, Node: "node2", Why: "its link is cut", Bytes: 16 << 20})
}

// MarkUnreachable changes the facts so that node n has sent no heartbeat for a minute, and then runs the
// planner. It does not fence the node.
func (s *Scene) MarkUnreachable(n ids.Node) *Scene {
	s.Facts.Nodes = slices.Clone(s.Facts.Nodes)
	for i := range s.Facts.Nodes {
		if f := &s.Facts.Nodes[i]; f.Name == n {
			f.Silent, f.Agreed, f.Age = true, true, time.Minute
		}
	}
	return s.Apply()
}
