package state

// This file holds the states that the planner derives for nodes and groups. They are not stored in the log. They are
// declared here because both the planner and the clients of the control API use them.

// NodeState is the state of a node, as the status reports it.
type NodeState string

// The states of a node.
const (
	NodeOnline  NodeState = "online"
	NodeJoining NodeState = "joining" // its current boot has not announced itself yet
	NodeLost    NodeState = "lost"    // it is unreachable, and no fence is open
	NodeFencing NodeState = "fencing"
	NodeFenced  NodeState = "fenced"
	NodeLeft    NodeState = "left" // it has shut down cleanly
)

// NodeStates returns all states of a node.
func NodeStates() []NodeState {
	return []NodeState{NodeOnline, NodeJoining, NodeLost, NodeFencing, NodeFenced, NodeLeft}
}

// GroupState is the state of a resource group, as the status reports it.
type GroupState string

// The states of a group.
const (
	GroupRunning   GroupState = "running"
	GroupStarting  GroupState = "starting"
	GroupStopping  GroupState = "stopping"
	GroupStopped   GroupState = "stopped"
	GroupHeld      GroupState = "held" // it should run, but must wait until it is safe or possible to start
	GroupFailed    GroupState = "failed"
	GroupUnmanaged GroupState = "unmanaged"
)

// GroupStates returns all states of a group.
func GroupStates() []GroupState {
	return []GroupState{GroupRunning, GroupStarting, GroupStopping, GroupStopped, GroupHeld, GroupFailed, GroupUnmanaged}
}
