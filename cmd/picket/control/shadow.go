package control

import (
	"time"
)

// Shadow compares what another cluster manager did with the services and what picket would have done. It is the
// response of GET /v1/shadow, which is available only in shadow mode.
type Shadow struct {
	// Cluster is the name of the cluster.
	Cluster string `json:"cluster"`
	// Since is when the shadow cluster was created.
	Since time.Time `json:"since"`
	// Decisions is the number of records.
	Decisions int `json:"decisions"`
	// Differences is the number of records in which picket would have acted differently.
	Differences int `json:"differences"`
	// Groups gives the current location of each resource group. It is never null.
	Groups []ShadowGroup `json:"groups"`
	// Records lists the decisions, oldest first. It is never null.
	Records []ShadowRecord `json:"records"`
}

// ShadowGroup compares where a resource group is running with where picket would run it.
type ShadowGroup struct {
	// Group is the name of the group.
	Group string `json:"group"`
	// On lists the nodes on which the group is really running.
	On []string `json:"on"`
	// Picket is the node on which picket would run the group, or "" if there is none.
	Picket string `json:"picket"`
	// Text explains why the location is unknown, or where the group is running only in part. Otherwise it is
	// empty.
	Text string `json:"text,omitempty"`
}

// The values of [ShadowRecord.Kind].
const (
	ShadowMove  = "move"  // a group moved to another node or was down
	ShadowTwice = "twice" // a group or resource ran on several nodes at once
	ShadowFence = "fence" // picket would have fenced a node
)

// ShadowRecord compares one decision of picket or of the other cluster manager with what the other of the two
// did.
type ShadowRecord struct {
	// ID identifies the record. A later record with the same ID replaces the earlier one.
	ID string `json:"id"`
	// Time is when the incident began.
	Time time.Time `json:"time"`
	// Kind is [ShadowMove], [ShadowTwice] or [ShadowFence].
	Kind string `json:"kind"`
	// Group is the resource group concerned, unless the record is about fencing.
	Group string `json:"group,omitempty"`
	// Node is the node that picket would have fenced.
	Node string `json:"node,omitempty"`
	// Other describes what the other cluster manager did.
	Other string `json:"other"`
	// Picket describes what picket would have done.
	Picket string `json:"picket"`
	// Why gives picket's reason.
	Why string `json:"why,omitempty"`
	// OtherDownMS is the group's actual downtime under the other cluster manager, in milliseconds.
	OtherDownMS int64 `json:"other_down_ms"`
	// PicketDownMS is the downtime that the group would have had under picket, in milliseconds. It does not
	// include the time that resources take to start.
	PicketDownMS int64 `json:"picket_down_ms"`
	// Same is true if both cluster managers made the same decision.
	Same bool `json:"same"`
	// Times counts the occurrences that the record stands for.
	Times int `json:"times"`
}
