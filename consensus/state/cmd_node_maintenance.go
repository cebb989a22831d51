package state

import (
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// NodeMaintenance puts a node into maintenance mode, for the duration For or until NodeMode ends it.
type NodeMaintenance struct {
	Node     ids.Node      `json:"node"`
	For      time.Duration `json:"for,omitempty"`
	Operator string        `json:"operator"`
}

// apply is refused while the node has an open fence, because fencing that has begun must finish first.
func (cmd NodeMaintenance) apply(c applyContext) Result {
	if r := checkOverrideDuration(cmd.For); !r.OK() {
		return r
	}
	for i := range c.s.Fences {
		if f := &c.s.Fences[i]; f.IsOpen() && f.Target.Node == cmd.Node {
			return refuse(reason.RefusedOpen, "what", "the fencing of "+string(cmd.Node),
				"why", "a node that is marked for fencing cannot enter maintenance mode")
		}
	}
	n := c.mutableNode(cmd.Node)
	if n == nil {
		return refuse(reason.RefusedUnknown, "what", "node", "name", string(cmd.Node))
	}
	n.Maintenance, n.MaintenanceTerm = true, c.overrideExpiry(cmd.For)
	return Result{}
}

func (cmd NodeMaintenance) describe() string { return "maintenance of " + string(cmd.Node) }

func (cmd NodeMaintenance) event(*State, uint64) Event {
	return nodeEvent(cmd.Node, "%s is in maintenance mode%s (requested by %s): picket does not start or stop its resources or fence it", cmd.Node,
		durationSuffix(cmd.For), cmd.Operator)
}
