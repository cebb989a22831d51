package control

import "time"

// The values of [Drain.State].
const (
	DrainDraining  = "draining"  // the node's groups are moving, so it must not go down yet
	DrainDrained   = "drained"   // the node runs nothing, or is down
	DrainSuspended = "suspended" // a group needs the node, so it must not go down
	DrainReturning = "returning" // the node is back, and the lock is released when it is healthy
)

// Drain describes the drain lock, which gives one node at a time the right to go down.
type Drain struct {
	// Node is the node that holds the lock.
	Node string `json:"node"`
	// State is [DrainDraining], [DrainDrained], [DrainSuspended] or [DrainReturning].
	State string `json:"state"`
	// Entry identifies this drain. It is the Raft log index at which the node acquired the lock.
	Entry uint64 `json:"entry"`
	// Since is when the node acquired the lock, and Operator is the user who requested that.
	Since    time.Time `json:"since,omitzero"`
	Operator string    `json:"operator"`
	// Keep is true if the node's return does not release the lock.
	Keep bool `json:"keep,omitempty"`
	// AllowDown lists the groups that may be down while the node is drained.
	AllowDown []string `json:"allow_down,omitempty"`
}
