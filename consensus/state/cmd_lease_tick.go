package state

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// Tick is one lease renewal. K is its sequence number within the incarnation.
type Tick struct {
	Inc ids.Incarnation `json:"inc"`
	K   uint64          `json:"k"`
}

// LeaseTick grants a batch of lease renewals. It has no effect from format 7 on.
type LeaseTick struct {
	Ticks []Tick `json:"ticks,omitempty"`
}

// apply grants the renewals. It skips a renewal whose boot is marked for fencing, whose generation is outdated,
// whose node has left, or whose sequence number does not increase, and accepts the rest of the batch. From
// format 7 on it accepts none, because the leader then grants leases without log entries, and the two
// mechanisms must never be active together.
func (cmd LeaseTick) apply(c applyContext) Result {
	var r Result
	if c.has(ruleLeaseRounds) {
		return r
	}
	for _, t := range cmd.Ticks {
		if !c.requireCurrent(t.Inc).OK() || t.K <= c.s.Node(t.Inc.Node).LastLeaseTick {
			continue
		}
		n := c.mutableNode(t.Inc.Node)
		n.LastLeaseTick, n.TickIndex = t.K, c.index
		r.Accepted = append(r.Accepted, t)
	}
	return r
}

func (LeaseTick) describe() string { return genericDescription }

func (LeaseTick) event(*State, uint64) Event { return Event{} }

// Renumber replaces the addresses of several nodes in one step. Nodes that have exchanged addresses need it, because
// NodeLinks refuses an address that is still recorded for another node.
type Renumber struct {
	Nodes []NodeAddresses `json:"nodes"`
}

// NodeAddresses is the complete list of one node's addresses.
type NodeAddresses struct {
	Node  ids.Node   `json:"node"`
	Links []LinkAddr `json:"links"`
}

func (cmd Renumber) apply(c applyContext) Result {
	if len(cmd.Nodes) == 0 {
		return refuse(reason.RefusedConfig, "why", "no node is specified")
	}
	after := *c.s
	after.Nodes = slices.Clone(after.Nodes)
	for i, x := range cmd.Nodes {
		at := slices.IndexFunc(after.Nodes, func(n Node) bool { return n.Name == x.Node })
		switch {
		case at < 0:
			return refuse(reason.RefusedUnknown, "what", "node", "name", clip(string(x.Node)))
		case slices.ContainsFunc(cmd.Nodes[:i], func(y NodeAddresses) bool { return y.Node == x.Node }):
			return refuse(reason.RefusedConfig, "why", "node "+string(x.Node)+" is specified twice")
		}
		after.Nodes[at].Links = slices.Clone(x.Links)
	}
	for _, x := range cmd.Nodes {
		if r := checkNewLinks(&after, x.Node, x.Links); !r.OK() {
			return r
		}
	}
	c.s.Nodes = after.Nodes
	return Result{}
}

func (Renumber) describe() string { return "new addresses of several nodes" }

func (cmd Renumber) event(*State, uint64) Event {
	var parts []string
	for _, x := range cmd.Nodes {
		parts = append(parts, describeLinks(x.Node, x.Links))
	}
	return nodeEvent("", "%s", strings.Join(parts, "; "))
}
