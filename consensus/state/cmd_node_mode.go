package state

import (
	"fmt"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// NodeMode puts a node on standby or, if Standby is false, ends its standby, maintenance mode and drain. For
// limits the duration of standby, where 0 means no limit.
type NodeMode struct {
	Node     ids.Node      `json:"node"`
	Standby  bool          `json:"standby"`
	Operator string        `json:"operator"`
	For      time.Duration `json:"for,omitempty"`
}

func (cmd NodeMode) apply(c applyContext) Result {
	if r := checkOverrideDuration(cmd.For); !r.OK() {
		return r
	}
	n := c.mutableNode(cmd.Node)
	if n == nil {
		return refuse(reason.RefusedUnknown, "what", "node", "name", string(cmd.Node))
	}
	if n.Standby, n.StandbyTerm = cmd.Standby, c.overrideExpiry(cmd.For); !cmd.Standby {
		n.StandbyTerm, n.Maintenance, n.MaintenanceTerm = OverrideExpiry{}, false, OverrideExpiry{}
		c.releaseDrainOf(cmd.Node)
	}
	return Result{}
}

func (cmd NodeMode) describe() string { return "standby or online request for " + string(cmd.Node) }

func (cmd NodeMode) event(*State, uint64) Event {
	if !cmd.Standby {
		return nodeEvent(cmd.Node, "%s is online again (requested by %s)", cmd.Node, cmd.Operator)
	}
	event := nodeEvent(cmd.Node, "%s is on standby%s (requested by %s)", cmd.Node, durationSuffix(cmd.For), cmd.Operator)
	event.Line = fmt.Sprintf("%s wants to go standby, by %s", cmd.Node, cmd.Operator)
	return event
}
