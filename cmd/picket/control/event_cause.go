package control

import (
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// Arg returns the value of an argument of the event's reason, or an empty string.
func (e Event) Arg(key string) string {
	for _, a := range e.Args {
		if a.Key == key {
			return a.Value
		}
	}
	return ""
}

// EndsFailedAttempt reports whether e ends a failed attempt to start a group or to power off a node.
func (e Event) EndsFailedAttempt() bool {
	return e.Step == string(state.StepPowerFailed) || e.Group != "" && e.Code == string(reason.StartFailedHere)
}

// StartsAttempt reports whether e begins an attempt to start a group or to power off a node.
func (e Event) StartsAttempt() bool {
	return e.Step == string(state.StepPowerOff) || e.Step == string(state.StepGrant)
}
