package control

import (
	"time"
)

// ConfigText is the cluster file in force.
type ConfigText struct {
	// Source is the file as it was applied, "" before the first apply.
	Source   string `json:"source"`
	Revision uint64 `json:"revision"`
	// Applied and By: when, and by whom.
	Applied time.Time `json:"applied,omitzero"`
	By      string    `json:"by,omitempty"`
	// LastKnown says that no leader has confirmed the answer: the file is the last one in the node's own log.
	LastKnown bool `json:"last_known,omitempty"`
}

// ConfigRevision is one applied cluster file of the answer of GET /v1/config-history.
type ConfigRevision struct {
	Revision uint64 `json:"revision"`
	// Applied and By: when, and by whom; absent for a file that an older version applied.
	Applied time.Time `json:"applied,omitzero"`
	By      string    `json:"by,omitempty"`
	// Summary says in sentences what it changed against the one before. Never null.
	Summary []string `json:"summary"`
	// Bytes is the length of its text.
	Bytes int `json:"bytes"`
	// InForce is true for the newest one.
	InForce bool `json:"in_force"`
	// LastKnown says that no leader has confirmed the list: it is that of the node's own log.
	LastKnown bool `json:"last_known,omitempty"`
}
