package control

import (
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// Event describes something that happened in the cluster. Each line of the response of GET /v1/events is one
// Event.
type Event struct {
	// Seq is the sequence number of the event. It starts at 1 each time the responding daemon starts and
	// increases by one per event. It is 0 for events from before that start.
	Seq uint64 `json:"seq"`
	// Time is when the responding node observed the event, by its own clock. For an event that is known only
	// from the Raft log, it is when the entry was proposed, by the clock of the proposing node.
	Time time.Time `json:"time"`
	// Index is the index of the Raft log entry that caused the event, or 0 for a local event.
	Index uint64 `json:"index,omitempty"`
	// Node is the node that the event concerns, if any.
	Node string `json:"node,omitempty"`
	// Group is the resource group that the event concerns, if any.
	Group string `json:"group,omitempty"`
	// Kind is "node", "link", "fence", "group", "service", "resource", "config", "operator", "raft" or "gap". A gap stands
	// for events that are no longer stored.
	Kind string `json:"kind"`
	// Code is the reason code, if the event has one.
	Code string `json:"code,omitempty"`
	// Text describes the event for a person.
	Text string `json:"text"`
	// Args lists the arguments of the reason, in order.
	Args []Arg `json:"args,omitempty"`
	// Step identifies a step of a failover whose Code does not: "grant", "release", "power-off" or
	// "power-failed". It is empty for other events, and for those recorded by older versions.
	Step string `json:"step,omitempty"`
	// Cause is an opaque value that is equal for events that a client may display as one, such as repeated
	// attempts that fail for the same reason, or the same thing happening to many groups. It is empty for an
	// event that should not be merged with others.
	Cause string `json:"cause,omitempty"`
	// Shadow is true in shadow mode, in which the event reports a decision that was not carried out.
	Shadow bool `json:"shadow,omitempty"`
}

// Arg is a named argument of an event's reason, such as the node or the duration that appears in its text.
type Arg struct {
	Key   string `json:"key"`
	Value string `json:"value"`
}

// NewEvent returns an event of the given kind with the current time and the code, text and arguments of r.
func NewEvent(kind string, r reason.Reason) Event {
	e := Event{Time: time.Now(), Kind: kind, Code: string(r.Code), Text: r.Text()}
	for _, a := range r.Args {
		e.Args = append(e.Args, Arg{Key: a.Key, Value: a.Value})
	}
	return e
}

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

// WithRemedy returns r with the given advice. A ReasonText must stay comparable, so it cannot hold the steps themselves.
func (r ReasonText) WithRemedy(remedy reason.Remedy) ReasonText {
	r.Action, r.Risky = remedy.String(), ""
	first := slices.IndexFunc(remedy, func(s reason.Step) bool { return s.DestroysData })
	for last, step := range remedy {
		if step.DestroysData {
			r.Risky = remedy[first : last+1].String()
		}
	}
	return r
}

// Remedy returns Action as steps, of which those that can destroy data are marked.
func (r ReasonText) Remedy() reason.Remedy {
	steps := reason.Remedy{reason.Do(r.Action)}
	if before, after, found := strings.Cut(r.Action, r.Risky); found && r.Risky != "" {
		steps = reason.Remedy{reason.Do(strings.TrimSuffix(before, "; ")), reason.Do(r.Risky).Risky(), reason.Do(strings.TrimPrefix(after, "; "))}
	}
	return slices.DeleteFunc(steps, func(s reason.Step) bool { return s.Text == "" })
}
