package state

import (
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// NodeQuarantine takes the right to own from a node that was fenced too often; with Clear an operator gives it back.
type NodeQuarantine struct {
	Node     ids.Node `json:"node"`
	Clear    bool     `json:"clear,omitempty"`
	Operator string   `json:"operator,omitempty"`
}

// apply takes from a node the right to own, or gives it back. What it owns, and its vote, it keeps.
func (cmd NodeQuarantine) apply(c applyContext) Result {
	n := c.s.Node(cmd.Node)
	switch {
	case n == nil:
		return refuse(reason.RefusedUnknown, "what", "node", "name", string(cmd.Node))
	case cmd.Clear:
		n = c.mutableNode(cmd.Node)
		n.Quarantined, n.Cleared, n.Falls = 0, c.index, nil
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

// QuarantineReason says that a node was fenced too often to own anything, and why it was the last time; or nothing.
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

// MaxQuarantineCount bounds the number of fences that a quarantine is configured for: more are not remembered for every
// node.
const MaxQuarantineCount = 16

// quarantineLimit is how many fences within which window are too many; a Count of 0 for no number.
func (c *Config) quarantineLimit() Limit {
	if c.Quarantine == nil {
		return DefaultQuarantine
	}
	return *c.Quarantine
}

// ExceedsFenceLimit reports whether a node was fenced so often within the window of the configuration that it is to own nothing
// until an operator clears it, and how often. Fences that an operator asked for do not count, nor those before the last
// clearing.
func (s *State) ExceedsFenceLimit(n ids.Node) (count int, window time.Duration, exceeded bool) {
	l, node := s.Config.quarantineLimit(), s.Node(n)
	if l.Count <= 0 || node == nil {
		return 0, l.Window, false
	}
	count = len(s.countedFences(node))
	return count, l.Window, count >= l.Count
}

// countedFences are the fences that count against a node, newest first.
func (s *State) countedFences(node *Node) []uint64 {
	var out []uint64
	if s.FormatEnabled(8) {
		for _, f := range slices.Backward(node.Falls) {
			if fence := s.Fence(f.Entry); f.Alone && (fence == nil || !fence.Open()) {
				out = append(out, f.Entry)
			}
		}
		return out
	}
	// Before format 8 the time between two fences is that of their intents, as their proposers' calendars had it.
	newest, window := int64(0), s.Config.quarantineLimit().Window
	for i := len(s.Fences) - 1; i >= 0; i-- {
		f := &s.Fences[i]
		if f.Target.Node != node.Name || f.Open() || f.Operator != "" || f.ID <= node.Cleared {
			continue
		}
		if len(out) == 0 {
			newest = f.At
		}
		// A clock that was set between the two makes the distance meaningless: then the node is not excused by it.
		if d := time.Duration(newest-f.At) * time.Millisecond; d > window {
			break
		}
		out = append(out, f.ID)
	}
	return out
}
