package state

import (
	"github.com/picket-ha/picket/consensus/ids"
)

// LeasesByRounds reports whether the leader grants leases by a round of the voters, and not by LeaseTick entries.
func (s *State) LeasesByRounds() bool { return s.FormatEnabled(7) }

// Tick is one accepted renewal.
type Tick struct {
	Inc ids.Incarnation `json:"inc"`
	K   uint64          `json:"k"`
}

// LeaseTick is the batch of renewals granted by one entry.
type LeaseTick struct {
	Ticks []Tick `json:"ticks,omitempty"`
}

// apply grants renewals. A tick of a condemned boot, of an older generation, of a node that left,
// or one that does not rise, is not accepted; the others of the batch are. From format 7 on none is: the leader grants
// without an entry, and the two ways never go side by side.
func (cmd LeaseTick) apply(c applyContext) Result {
	var r Result
	if c.formatEnabled(7) {
		return r
	}
	for _, t := range cmd.Ticks {
		if !c.requireCurrent(t.Inc).OK() || t.K <= c.s.Node(t.Inc.Node).TickK {
			continue
		}
		n := c.mutableNode(t.Inc.Node)
		n.TickK, n.TickIndex = t.K, c.index
		r.Accepted = append(r.Accepted, t)
	}
	return r
}

func (LeaseTick) describe() string { return genericDescription }

func (LeaseTick) event(*State, uint64) Event { return Event{} }
