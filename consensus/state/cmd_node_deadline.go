package state

import (
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// NodeDeadline replaces a node's declaration of its address deadline (rule 29). The node's next NodeUp withdraws it.
type NodeDeadline struct {
	Inc      ids.Incarnation `json:"inc"`
	Deadline AddressDeadline `json:"deadline"`
}

func (cmd NodeDeadline) apply(c applyContext) Result {
	if r := c.requireCurrent(cmd.Inc); !r.OK() {
		return r
	}
	d := cmd.Deadline
	if d.Seq <= c.s.Node(cmd.Inc.Node).AddressDeadline.Seq {
		return refuse(reason.RefusedStale, "node", string(cmd.Inc.Node))
	}
	if d.After < 0 || d.After > MaxLifetime {
		return refuse(reason.RefusedConfig, "why", "the address deadline is out of range")
	}
	d.Problem = clip(d.Problem)
	c.mutableNode(cmd.Inc.Node).AddressDeadline = d
	return Result{}
}

func (cmd NodeDeadline) describe() string { return "address deadline of " + string(cmd.Inc.Node) }

func (cmd NodeDeadline) event(*State, uint64) Event {
	switch node, d := cmd.Inc.Node, cmd.Deadline; {
	case d.After > 0:
		return nodeEvent(node, "%s has armed an address deadline of %v", node, d.After)
	case d.Problem != "":
		return nodeEvent(node, "%s cannot arm an address deadline, so its virtual IPs fail over more slowly: %s", node, clip(d.Problem))
	default:
		return nodeEvent(node, "%s has disarmed its address deadline", node)
	}
}

var _ selfReport = NodeDeadline{}

func (cmd NodeDeadline) reporter(*State) ids.Node { return cmd.Inc.Node }

// withIncarnation leaves the report unchanged, because it is a promise of the process that made it.
func (cmd NodeDeadline) withIncarnation(ids.Incarnation) Command { return cmd }

func (cmd NodeDeadline) isReflected(s *State, _ ids.Incarnation) bool {
	n := s.Node(cmd.Inc.Node)
	return n == nil || n.Up != cmd.Inc || n.Left || n.AddressDeadline.Seq >= cmd.Deadline.Seq
}

func (cmd NodeDeadline) isRedundant(s *State) bool {
	return cmd.Inc.Gen <= s.Index && cmd.isReflected(s, cmd.Inc)
}
