package control

import (
	"time"
)

// ConfigText is one revision of the cluster configuration. It is the response of GET /v1/config.
type ConfigText struct {
	// Source is the YAML text exactly as it was applied. It is empty if no configuration has been applied yet.
	Source string `json:"source"`
	// Revision is the number that identifies this configuration.
	Revision uint64 `json:"revision"`
	// Applied is when the configuration was applied.
	Applied time.Time `json:"applied,omitzero"`
	// By is the user who applied it, for example "root(uid 0)".
	By string `json:"by,omitempty"`
	// LastKnown is true if no leader has confirmed the response. The configuration then comes from the
	// responding node's own Raft log and may be out of date.
	LastKnown bool `json:"last_known,omitempty"`
}

// ConfigRevision summarizes one applied cluster configuration. GET /v1/config-history returns a list of them.
type ConfigRevision struct {
	// Revision is the number that identifies the configuration. Pass it to [Client.Config] to get the text.
	Revision uint64 `json:"revision"`
	// Applied is when the configuration was applied. Applied and By are absent if an older version of picket
	// applied it.
	Applied time.Time `json:"applied,omitzero"`
	// By is the user who applied it.
	By string `json:"by,omitempty"`
	// Summary describes the changes from the previous revision in sentences. It is never null.
	Summary []string `json:"summary"`
	// Bytes is the length of the configuration's text.
	Bytes int `json:"bytes"`
	// InForce is true for the active revision, which is the newest.
	InForce bool `json:"in_force"`
	// Unconfirmed is true if the revision was applied with a time limit and has not been confirmed.
	Unconfirmed bool `json:"unconfirmed,omitempty"`
	// PendingConfirmation is set for the active revision while it is waiting for its confirmation.
	PendingConfirmation *PendingConfirmation `json:"pending_confirmation,omitempty"`
	// LastKnown is true if no leader has confirmed the list. The list then comes from the responding node's own
	// Raft log and may be out of date.
	LastKnown bool `json:"last_known,omitempty"`
}

// PendingConfirmation describes an active cluster configuration that is rolled back unless it is confirmed in time.
type PendingConfirmation struct {
	// Revision is the unconfirmed revision.
	Revision uint64 `json:"revision"`
	// By is the user who applied it.
	By string `json:"by,omitempty"`
	// RollbackTo is the last confirmed revision. If it is 0, there is none, and the rollback removes all groups.
	RollbackTo uint64 `json:"rollback_to"`
	// WithinMS is the time that was allowed for the confirmation, in milliseconds.
	WithinMS int64 `json:"within_ms"`
	// RemainingMS is the time until the rollback in milliseconds, or 0 if the rollback is due. Without a leader,
	// it is the last value that the Raft log recorded, and the rollback may be closer.
	RemainingMS int64 `json:"remaining_ms"`
	// Code is CONFIG_UNCONFIRMED, or CONFIG_ROLLBACK_BLOCKED if the rollback is due but has to wait.
	Code string `json:"code"`
	// Text describes the situation in one sentence.
	Text string `json:"text"`
	// Action tells the operator what to do.
	Action string `json:"action"`
}

// AutomaticRollback describes the rollback of a cluster configuration that was not confirmed in time.
type AutomaticRollback struct {
	// Revision is the revision that was rolled back.
	Revision uint64 `json:"revision"`
	// RollbackTo is the revision that was restored under a new number, or 0 if there was none.
	RollbackTo uint64 `json:"rollback_to"`
	// Time is when the rollback happened, by the leader's clock.
	Time time.Time `json:"time,omitzero"`
	// Text describes the rollback in one sentence.
	Text string `json:"text"`
	// Action tells the operator what to do.
	Action string `json:"action"`
}
