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
	// LastKnown is true if no leader has confirmed the list. The list then comes from the responding node's own
	// Raft log and may be out of date.
	LastKnown bool `json:"last_known,omitempty"`
}
