package state

import (
	"fmt"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// NodeMode sets standby, or clears it and maintenance. For is how long standby lasts; 0: until it is cleared.
type NodeMode struct {
	Node     ids.Node      `json:"node"`
	Standby  bool          `json:"standby"`
	Operator string        `json:"operator"`
	For      time.Duration `json:"for,omitempty"`
}

func (cmd NodeMode) apply(c ctx) Result {
	if r := checkTerm(cmd.For); !r.OK() {
		return r
	}
	n := c.node(cmd.Node)
	if n == nil {
		return refuse(reason.RefusedUnknown, "what", "node", "name", string(cmd.Node))
	}
	if n.Standby, n.StandbyTerm = cmd.Standby, c.term(cmd.For); !cmd.Standby {
		n.StandbyTerm, n.Maintenance, n.MaintenanceTerm = Term{}, false, Term{}
	}
	return Result{}
}

func (cmd NodeMode) what() string { return "standby or online request for " + string(cmd.Node) }

func (cmd NodeMode) news(*State, uint64) News {
	if !cmd.Standby {
		return ofNode(cmd.Node, "%s is online again (requested by %s)", cmd.Node, cmd.Operator)
	}
	news := ofNode(cmd.Node, "%s is on standby%s (requested by %s)", cmd.Node, lasting(cmd.For), cmd.Operator)
	news.Line = fmt.Sprintf("%s wants to go standby, by %s", cmd.Node, cmd.Operator)
	return news
}

// NodeMaintenance takes picket's hands off a node, for a while or until NodeMode clears it.
type NodeMaintenance struct {
	Node     ids.Node      `json:"node"`
	For      time.Duration `json:"for,omitempty"`
	Operator string        `json:"operator"`
}

// apply is refused while a boot of the node is condemned and not proven dead: what has begun is finished first.
func (cmd NodeMaintenance) apply(c ctx) Result {
	if r := checkTerm(cmd.For); !r.OK() {
		return r
	}
	for i := range c.s.Fences {
		if f := &c.s.Fences[i]; f.Open() && f.Target.Node == cmd.Node {
			return refuse(reason.RefusedOpen, "what", "the fencing of "+string(cmd.Node),
				"why", "a node that is marked for fencing cannot enter maintenance mode")
		}
	}
	n := c.node(cmd.Node)
	if n == nil {
		return refuse(reason.RefusedUnknown, "what", "node", "name", string(cmd.Node))
	}
	n.Maintenance, n.MaintenanceTerm = true, c.term(cmd.For)
	return Result{}
}

func (cmd NodeMaintenance) what() string { return "maintenance of " + string(cmd.Node) }

func (cmd NodeMaintenance) news(*State, uint64) News {
	return ofNode(cmd.Node, "%s is in maintenance mode%s (requested by %s): picket does not start or stop its resources or fence it", cmd.Node,
		lasting(cmd.For), cmd.Operator)
}
