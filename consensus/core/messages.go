package core

import (
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/lease"
	"github.com/picket-ha/picket/consensus/plan"
)

// Message is a message between nodes, which is sent over mutual TLS. Exactly one field is set.
type Message struct {
	Report   *Report              `json:"report,omitempty"`
	Renew    *Renew               `json:"renew,omitempty"`
	Renewed  *Renewed             `json:"renewed,omitempty"`
	Ask      *PermissionRequest   `json:"ask,omitempty"`
	Stand    *PermissionReply     `json:"stand,omitempty"`
	Devices  []plan.DeviceFact    `json:"devices,omitempty"`
	Reach    *ConnectivityMessage `json:"reach,omitempty"`
	Ready    *Ready               `json:"ready,omitempty"`
	Vote     *VoteReport          `json:"vote,omitempty"`
	Checksum *Checksum            `json:"checksum,omitempty"`
	// EarlierRounds is sent once to each new leader. Its loss only lengthens a wait.
	EarlierRounds *EarlierRounds `json:"earlier_rounds,omitempty"`
	// ClientCheck is sent to every node, and only while the configuration has a client check.
	ClientCheck *ClientCheckMessage `json:"client_check,omitempty"`
	// Cleans lists the groups that a starting node is still stopping. The node repeats the message as long as
	// there are any.
	Cleans []ids.Group `json:"cleans,omitempty"`
	// Cleanup describes a stop that has kept a starting node from announcing itself for a long time. The node
	// repeats the message as long as that is the case.
	Cleanup *plan.BlockedCleanup `json:"cleanup,omitempty"`
	// Unanswered is how long a health check on the sender has been without a result. It is sent to every node.
	Unanswered time.Duration `json:"unanswered,omitempty"`
	// Older versions ignore Poll and Notice.
	Poll   *Poll   `json:"poll,omitempty"`
	Notice *Notice `json:"notice,omitempty"`
}

// Report asks the leader to propose an encoded log entry. The sender repeats it until the state reflects the
// entry, so a lost report causes only a delay.
type Report struct{ Entry []byte }

// Renew is an owner's request to extend its lease. Applied is the index of the newest entry that the owner has
// applied.
type Renew struct {
	Inc     ids.Incarnation `json:"inc"`
	Renewal lease.Renewal   `json:"renewal"`
	Applied uint64          `json:"applied"`
	// Advances lists the stops that have been given more time.
	Advances []StopProgress `json:"advances,omitempty"`
	// Working lists the groups in which the owner is doing something whose timeout it enforces itself. Older owners do not send it.
	Working []ids.Group `json:"working,omitempty"`
	// Doings lists the groups whose actual state differs from what the log shows.
	Doings []plan.GroupActivity `json:"doings,omitempty"`
}

// Renewed is the lease grant for renewal number K. The owner must apply the entry at Index before it acts on
// the grant. That entry is the newest one that was committed when the round began.
type Renewed struct {
	Inc   ids.Incarnation `json:"inc"`
	K     uint64          `json:"k"`
	Index uint64          `json:"index"`
}

// PermissionRequest asks the leader whether attempt N of a fence is still valid. An executor sends it
// immediately before each power command (rule 15).
type PermissionRequest struct {
	Fence uint64 `json:"fence"`
	N     int    `json:"n"`
	Nonce uint64 `json:"nonce"`
}

// PermissionReply is the leader's answer to the PermissionRequest with the same Nonce.
type PermissionReply struct {
	Nonce uint64 `json:"nonce"`
	OK    bool   `json:"ok"`
}
