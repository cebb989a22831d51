package control

import (
	"time"
)

// FailedAction is the end of what a resource printed or logged when it failed.
type FailedAction struct {
	// Nodes lists the nodes on which the action failed with this output.
	Nodes []string `json:"nodes"`
	// Resource is the ID of the resource.
	Resource string `json:"resource"`
	// Action is "start", "stop" or "monitor", or "replica" for the upkeep of a replica or a clone.
	Action string `json:"action"`
	// Time is when the action last failed, by the clock of its node.
	Time time.Time `json:"time"`
	// Recovered is true if the action has succeeded since.
	Recovered bool `json:"recovered,omitempty"`
	// Output has the last lines, without secrets and control characters. It is omitted unless the reader is root or an
	// operator, because picket cannot recognize every secret.
	Output []string `json:"output,omitempty"`
}
