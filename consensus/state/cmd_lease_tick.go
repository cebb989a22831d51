package state

import (
	"github.com/picket-ha/picket/consensus/ids"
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
