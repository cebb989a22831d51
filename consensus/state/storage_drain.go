package state

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
)

// drainTime returns Timing.Drain if any resource that the groups' owners may be running needs it, and 0
// otherwise (rule 11).
func (c applyContext) drainTime(groups []ids.Group) time.Duration {
	for _, name := range groups {
		g := c.s.Group(name)
		for _, r := range slices.Concat(g.Held, g.Dropped) {
			exempt := c.has(ruleNoDrainForOwnCopy) && r.ToleratesLateWrites()
			if r.NeedsDrain() && !exempt {
				return c.s.Config.Timing.Drain
			}
		}
	}
	return 0
}

// ToleratesLateWrites reports whether the resource holds data, but loses nothing if its next owner starts while writes of
// the previous one are still in flight. That is true of synchronous PostgreSQL: each node has its own storage, and a write
// that has not reached every in-sync standby has not been acknowledged.
func (r ResourceConfig) ToleratesLateWrites() bool { return r.IsSynchronousPostgreSQL() }

// IsSynchronousPostgreSQL reports whether r is a postgresql resource with 'max_loss: 0'. The answer is derived from the options,
// because a new field would change the definition of every existing database, and thereby restart it.
func (r ResourceConfig) IsSynchronousPostgreSQL() bool {
	if r.Copies != Promoted || r.Kind() != "postgresql" {
		return false
	}
	var options struct {
		MaxLoss int64 `json:"max_loss"`
	}
	err := json.Unmarshal(r.Other.Options, &options)
	return err == nil && options.MaxLoss == 0
}
