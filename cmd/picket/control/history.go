package control

import (
	"context"
	"time"
)

// History is the response of GET /v1/history.
type History struct {
	// AsOf is the end of the last period of each group.
	AsOf time.Time `json:"as_of"`
	// Groups omits the groups that consist only of clones. It is never null.
	Groups []GroupHistory `json:"groups"`
}

// GroupHistory is the availability of one group. Its lists begin with the oldest entry, and are never null.
type GroupHistory struct {
	Name string `json:"name"`
	// Periods are contiguous. Nothing is known about the time before the first one.
	Periods   []Period   `json:"periods"`
	Incidents []Incident `json:"incidents"`
}

// The values of [Period.State].
const (
	PeriodUp      = "up"
	PeriodDown    = "down"
	PeriodStopped = "stopped" // on request
	PeriodUnknown = "unknown"
)

// Period is a time during which a group was in one state.
type Period struct {
	From  time.Time `json:"from"`
	To    time.Time `json:"to"`
	State string    `json:"state"`
	// Node is set if State is [PeriodUp].
	Node string `json:"node,omitempty"`
}

// The values of [Incident.Kind].
const (
	IncidentFailover   = "failover"   // a failure, after which the group ran on another node
	IncidentRecovery   = "recovery"   // a failure, after which the group ran on the same node or for the first time
	IncidentSwitchover = "switchover" // a planned move
	IncidentRestart    = "restart"    // a planned stop and start on one node
	IncidentMove       = "move"       // a move whose cause and downtime are not recorded
	IncidentOngoing    = "ongoing"    // an outage that had not ended at [History.AsOf]
)

// Incident is one interruption of a group's service.
type Incident struct {
	Happening
	Kind string `json:"kind"`
	// From is the node that ran the group before, if that is known.
	From string `json:"from,omitempty"`
}

// History returns the availability of each group (GET /v1/history).
func (c *Client) History(ctx context.Context) (h History, err error) {
	return h, c.doJSON(ctx, "GET", "/v1/history", nil, &h)
}
