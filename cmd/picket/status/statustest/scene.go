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

// DataResource is the resource of group db in a Replicated scene.
const DataResource ids.Resource = "script:/data"

// Scene is the view of a leader that entries of the log move on.
type Scene struct {
	core.View
	t testing.TB
}

// ReplicatedGroup is a group on node1 and node2 whose one resource has copies.
func ReplicatedGroup(g ids.Group, r ids.Resource, mode state.ReplicationMode) state.GroupConfig {
	return state.GroupConfig{
		Name: g, Nodes: []ids.Node{"node1", "node2"}, StartTimeout: time.Second, StopTimeout: time.Second,
		Resources: []state.ResourceConfig{{ID: r, Copies: mode, Script: &state.ScriptResource{Path: "/" + string(g)}}},
	}
}

// NewScene has the nodes of View, and these groups, of which no copy has spoken yet.
func NewScene(t testing.TB, groups ...state.GroupConfig) *Scene {
	s := &Scene{View: LeaderView(0), t: t}
	s.State.Format = state.Format
	c := s.State.Config
	c.Groups = groups
	return s.Apply(state.ConfigSet{Base: s.State.Revision, Config: c})
}

// NewReplicatedScene has db running on node1, which alone has its data so far.
func NewReplicatedScene(t testing.TB) *Scene {
	s := NewScene(t, ReplicatedGroup("db", DataResource, state.Promoted))
	s.ReportReplica(DataResource, state.Copy{Node: "node1", Is: state.CopyReady, Origin: "a", Primary: true})
	return s.ReportReplica(DataResource, state.Copy{Node: "node2", Is: state.CopyBusy, Why: "it is being copied"}).Start("db", "node1")
}

// Apply applies entries, all at the same time of 2026, and lets the planner look.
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

// ReportReplica is the word of a node on its copy.
func (s *Scene) ReportReplica(r ids.Resource, c state.Copy) *Scene {
	s.t.Helper()
	c.Boot = s.State.Node(c.Node).Up.Boot
	return s.Apply(state.ReplicaReport{Resource: r, Copy: c})
}

// Start has a node start a group.
func (s *Scene) Start(g ids.Group, n ids.Node) *Scene {
	s.t.Helper()
	up := s.State.Node(n).Up
	s.Apply(state.Grant{Group: g, To: up, Revision: s.State.Revision, Why: plan.RootCauseGroup(s.Plan, g).Nodes[0].Reason})
	return s.Apply(state.Started{Group: g, Inc: up, Epoch: s.State.Group(g).Epoch})
}

// Release has the owner give a group up.
func (s *Scene) Release(name ids.Group) *Scene {
	s.t.Helper()
	g := s.State.Group(name)
	return s.Apply(state.Released{Group: name, Inc: g.Owner, Epoch: g.Epoch})
}

// CatchUp puts node2 into the set of Data.
func (s *Scene) CatchUp() *Scene {
	s.t.Helper()
	g := s.State.Group("db")
	s.ReportReplica(DataResource, state.Copy{Node: "node2", Is: state.CopyReady})
	return s.Apply(state.ReplicaSet{Resource: DataResource, Inc: g.Owner, Epoch: g.Epoch, Node: "node2", Complete: true, Version: s.State.Replica(DataResource).Version})
}

// FallBehind takes node2 out of the set of Data.
func (s *Scene) FallBehind() *Scene {
	s.t.Helper()
	g := s.State.Group("db")
	return s.Apply(state.ReplicaSet{Resource: DataResource, Inc: g.Owner, Epoch: g.Epoch, Node: "node2", Why: "its link is cut", Bytes: 16 << 20})
}

// MarkUnreachable has a node that owns nothing fall silent.
func (s *Scene) MarkUnreachable(n ids.Node) *Scene {
	s.Facts.Nodes = slices.Clone(s.Facts.Nodes)
	for i := range s.Facts.Nodes {
		if f := &s.Facts.Nodes[i]; f.Name == n {
			f.Silent, f.Agreed, f.Age = true, true, time.Minute
		}
	}
	return s.Apply()
}
