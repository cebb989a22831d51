package node

import (
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources/kinds"
)

// newPoolGuard creates the component that keeps connection pools from staying paused. It sees no configuration in shadow
// mode, or before the log has been replayed up to this process's announcement.
func (n *Node) newPoolGuard() *kinds.PoolGuard {
	return &kinds.PoolGuard{Self: n.self, Tell: n.emitGroupEvent, State: func() state.State {
		s := n.replica.State()
		self := s.Node(n.self)
		if n.ca.Shadow || self == nil || self.Session != n.session {
			return state.State{}
		}
		return s
	}}
}

// poolConditions reports the connection pools that this node cannot control.
func (n *Node) poolConditions() (out []plan.Condition) {
	for _, why := range n.poolGuard.Conditions() {
		out = append(out, plan.Condition{Subject: why.Get("group"), Reason: why})
	}
	return out
}
