package state

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// An asynchronous node is not among GroupConfig.Nodes. The rules for unlisted nodes therefore keep it from receiving the group and
// from joining the in-sync set, on which proof and min_standbys rest.

// AsyncNode is a node that has replicas of a group's promotable resources, for which no write waits.
type AsyncNode struct {
	Node ids.Node `json:"node"`
	// Delay is how long the replicas wait before they apply a write that they have received.
	Delay time.Duration `json:"delay,omitempty"`
}

// MaxReplayDelay is the largest AsyncNode.Delay.
const MaxReplayDelay = 7 * 24 * time.Hour

// AsyncProgress is what an asynchronous replica knows about the writes that it may lack. It is for display only.
type AsyncProgress struct {
	// CompleteAt is a wall-clock time of the primary, in Unix milliseconds, before which the replica lacks nothing, or 0.
	CompleteAt int64 `json:"complete_at,omitempty"`
	// Lacks is the number of bytes that the replica is known to lack. The primary may have written more.
	Lacks int64 `json:"lacks,omitempty"`
}

// DescribeLoss describes the data that is lost if the replica on node n is promoted.
func (p AsyncProgress) DescribeLoss(n ids.Node) string {
	cost := OutOfSyncNode{Node: n, At: p.CompleteAt}.DescribeLoss()
	if p.Lacks > 0 {
		cost += " (at least " + FormatBytes(p.Lacks) + ")"
	}
	return cost
}

// AsyncNode returns the group's entry for an asynchronous node, or nil. The receiver may be nil.
func (g *GroupConfig) AsyncNode(n ids.Node) *AsyncNode {
	for i := 0; g != nil && i < len(g.Async); i++ {
		if g.Async[i].Node == n {
			return &g.Async[i]
		}
	}
	return nil
}

// Lists reports whether n is one of the group's nodes or asynchronous nodes.
func (g *GroupConfig) Lists(n ids.Node) bool {
	return slices.Contains(g.Nodes, n) || g.AsyncNode(n) != nil
}

// NodesFor returns the nodes on which the group's resource r may run or have a replica. The caller must not modify the elements.
func (g *GroupConfig) NodesFor(r *ResourceConfig) []ids.Node {
	nodes := slices.Clip(g.Nodes)
	if r.Copies == Promoted {
		for _, a := range g.Async {
			nodes = append(nodes, a.Node)
		}
	}
	return nodes
}

func checkAsyncNodes(g *GroupConfig) error {
	if len(g.Async) > MaxNodes || len(g.Async) > 0 && !g.HasPromotable() {
		return fmt.Errorf("group %s cannot have %d asynchronous nodes", g.Name, len(g.Async))
	}
	for i, a := range g.Async {
		if err := ids.CheckName("node name", string(a.Node)); err != nil {
			return err
		}
		if slices.Contains(g.Nodes, a.Node) || g.AsyncNode(a.Node) != &g.Async[i] {
			return fmt.Errorf("group %s lists %s twice", g.Name, a.Node)
		}
		if a.Delay < 0 || a.Delay > MaxReplayDelay {
			return fmt.Errorf("group %s: %s cannot have a replay delay of %v", g.Name, a.Node, a.Delay)
		}
	}
	return nil
}

// describeAsyncNodes returns a predicate for a summary of changes.
func describeAsyncNodes(list []AsyncNode) string {
	if len(list) == 0 {
		return "no longer has asynchronous replicas"
	}
	names := make([]string, len(list))
	for i, a := range list {
		names[i] = string(a.Node)
		if a.Delay > 0 {
			names[i] += fmt.Sprintf(" (delayed by %v)", a.Delay)
		}
	}
	return "has asynchronous replicas on " + strings.Join(names, ", ")
}

// IsReplicaOnly reports whether n is an admitted node with the role ReplicaOnly.
func (s *State) IsReplicaOnly(n ids.Node) bool {
	node := s.Node(n)
	return node != nil && node.Role == ReplicaOnly
}

// CountPossibleVoters returns the number of nodes that vote or may get a vote.
func (s *State) CountPossibleVoters() (count int) {
	for i := range s.Nodes {
		if s.Nodes[i].Role != ReplicaOnly {
			count++
		}
	}
	return count
}

// checkReplicaOnlyAdmission refuses to admit n with the role ReplicaOnly if commits would wait for it, now or after a rollback.
func (c applyContext) checkReplicaOnlyAdmission(n ids.Node) Result {
	if !c.has(ruleAsyncNodes) {
		return Result{Refused: c.s.MissingRuleReason("the role replica", ruleAsyncNodes)}
	}
	if len(c.s.Nodes) == 0 {
		return refuse(reason.RefusedConfig, "why", "the first node must vote")
	}
	groups := c.s.Config.Groups
	if p := c.s.Confirmation; p != nil {
		groups = slices.Concat(groups, p.Previous.Groups)
	}
	return checkNotAmongNodes(groups, func(o ids.Node) bool { return o == n })
}

// CheckRoles refuses a configuration in which a node with the role ReplicaOnly could own a group.
func (s *State) CheckRoles(c *Config) Result { return checkNotAmongNodes(c.Groups, s.IsReplicaOnly) }

func checkNotAmongNodes(groups []GroupConfig, isReplicaOnly func(ids.Node) bool) Result {
	for i := range groups {
		g := &groups[i]
		if at := slices.IndexFunc(g.Nodes, isReplicaOnly); at >= 0 {
			return refuse(reason.RefusedConfig, "why", fmt.Sprintf("group %s lists %s under 'nodes', but a node with the role replica "+
				"belongs under 'async_nodes'; to run groups there, remove the node and join it as a member", g.Name, g.Nodes[at]))
		}
	}
	return Result{}
}
