package state

import (
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// NodeQuarantine quarantines a node that was fenced too often or, if Clear is set, lifts the quarantine at an
// operator's request.
type NodeQuarantine struct {
	Node     ids.Node `json:"node"`
	Clear    bool     `json:"clear,omitempty"`
	Operator string   `json:"operator,omitempty"`
}

// apply sets or clears the quarantine. A quarantined node keeps its current groups and its vote.
func (cmd NodeQuarantine) apply(c applyContext) Result {
	n := c.s.Node(cmd.Node)
	switch {
	case n == nil:
		return refuse(reason.RefusedUnknown, "what", "node", "name", string(cmd.Node))
	case cmd.Clear:
		n = c.mutableNode(cmd.Node)
		n.Quarantined, n.QuarantineClearedAt, n.Crashes = 0, c.index, nil
		return Result{}
	case n.Quarantined != 0:
		return refuse(reason.RefusedExists, "what", "a quarantine of", "name", string(cmd.Node))
	}
	if count, window, exceeded := c.s.ExceedsFenceLimit(cmd.Node); !exceeded {
		return refuse(reason.RefusedOpen, "what", "the fencing history of "+string(cmd.Node),
			"why", fmt.Sprintf("it was fenced %d times in %v", count, window))
	}
	c.mutableNode(cmd.Node).Quarantined = c.index
	return Result{}
}

func (cmd NodeQuarantine) describe() string { return "quarantine of " + string(cmd.Node) }

func (cmd NodeQuarantine) event(s *State, _ uint64) Event {
	if cmd.Clear {
		return nodeEvent(cmd.Node, "%s may run groups again (cleared by %s)", cmd.Node, cmd.Operator)
	}
	return Event{Kind: "node", Subject: string(cmd.Node), Reason: s.QuarantineReason(s.Node(cmd.Node))}
}

func (cmd NodeQuarantine) describePlanned() string {
	return fmt.Sprintf("quarantine %s", cmd.Node)
}

// QuarantineReason returns a reason that states how often n was fenced and why it was fenced last. It returns
// the zero Reason if n is not quarantined and has not reached the limit.
func (s *State) QuarantineReason(n *Node) reason.Reason {
	count, window, exceeded := s.ExceedsFenceLimit(n.Name)
	if n.Quarantined == 0 && !exceeded {
		return reason.Reason{}
	}
	why := "the node failed repeatedly"
	for i := range s.Fences {
		if f := &s.Fences[i]; f.Target.Node == n.Name && f.Operator == "" {
			why = f.Reason.BriefPast(string(n.Name))
		}
	}
	return reason.New(reason.NodeQuarantined, "node", string(n.Name), "count", fmt.Sprint(count), "window",
		window.String(), "why", why)
}

// MaxQuarantineCount is the largest valid Count in Config.Quarantine. It bounds the number of crashes that the
// state must keep per node.
const MaxQuarantineCount = 16

// quarantineLimit returns the configured or default quarantine limit. A Count of 0 disables quarantine.
func (c *Config) quarantineLimit() Limit {
	if c.Quarantine == nil {
		return DefaultQuarantine
	}
	return *c.Quarantine
}

// ExceedsFenceLimit reports whether node n was fenced often enough within the configured window to be
// quarantined. It also returns the number of fences and the window. Fences that an operator requested, and
// those from before the quarantine was last cleared, do not count.
func (s *State) ExceedsFenceLimit(n ids.Node) (count int, window time.Duration, exceeded bool) {
	l, node := s.Config.quarantineLimit(), s.Node(n)
	if l.Count <= 0 || node == nil {
		return 0, l.Window, false
	}
	count = len(s.countedFences(node))
	return count, l.Window, count >= l.Count
}

// countedFences returns the IDs of the fences that count toward the node's quarantine, newest first.
func (s *State) countedFences(node *Node) []uint64 {
	if !s.Has(ruleTimedByEntries) {
		return s.countedFencesByWallClock(node)
	}
	var out []uint64
	for _, f := range slices.Backward(node.Crashes) {
		if fence := s.Fence(f.Entry); f.CountsForQuarantine && (fence == nil || !fence.IsOpen()) {
			out = append(out, f.Entry)
		}
	}
	return out
}
