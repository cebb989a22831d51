package state

import (
	"fmt"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// Event describes the effect of an entry to an operator. The zero value means that there is nothing to report.
type Event struct {
	Kind    string // node, fence, group, config, alert or refused
	Subject string // the node or group concerned
	Reason  reason.Reason
	Text    string // if empty, use the text of Reason
	// Line, if set, replaces Text in the daemon's log. It uses wording that is familiar to administrators of
	// Heartbeat.
	Line string
	// Step is set for the entries that programs need to recognize and whose reason code does not identify them.
	Step Step
}

// Step identifies what an entry does, independently of its wording. The values appear in JSON and must not change.
type Step string

// The steps of a failover.
const (
	StepGrant       Step = "grant"        // a group is assigned to a node
	StepRelease     Step = "release"      // the active node has stopped a group and released it
	StepPowerOff    Step = "power-off"    // an attempt to power a node off begins
	StepPowerFailed Step = "power-failed" // an attempt to power a node off or on has failed, was refused or has expired
)

// withStep returns the event with its Step set.
func (n Event) withStep(step Step) Event {
	n.Step = step
	return n
}

// EventFor returns the event that describes the effect or the refusal of the entry with the given index. s is
// the state after that entry.
func EventFor(s *State, index uint64, cmd Command, r Result) Event {
	if r.OK() {
		return cmd.event(s, index)
	}
	return Event{Kind: "refused", Reason: r.Refused, Text: "refused: " + cmd.describe() + ": " + r.Refused.Text()}
}

// DescribeCommand returns a noun phrase that names cmd in messages for operators.
func DescribeCommand(cmd Command) string { return cmd.describe() }

// DescribePlanned describes a command that the leader plans to propose, as it appears in golden test scenarios
// and saved decisions. plan.Replay compares these descriptions across versions, so a reworded one needs an
// entry in its table of former wordings.
func DescribePlanned(cmd Command) string {
	if c, ok := cmd.(interface{ describePlanned() string }); ok {
		return c.describePlanned()
	}
	return fmt.Sprintf("%#v", cmd)
}

// genericDescription is the description of commands that no operator requests directly.
const genericDescription = "an entry"

func nodeEvent(n ids.Node, text string, args ...any) Event {
	return Event{Kind: "node", Subject: string(n), Text: fmt.Sprintf(text, args...)}
}

func groupEvent(g ids.Group, why reason.Reason, text string, args ...any) Event {
	return Event{Kind: "group", Subject: string(g), Reason: why, Text: fmt.Sprintf(text, args...)}
}

// withDowntime adds to an event's reason how long the group has already been down, if that is known.
func withDowntime(why reason.Reason, down time.Duration) reason.Reason {
	if down <= 0 {
		return why
	}
	return why.With("down", down.String())
}

// fenceEvent returns an event whose subject is the target of the given fence, or the zero Event if there is no
// such fence.
func (s *State) fenceEvent(id uint64, why reason.Reason, text string, args ...any) Event {
	f := s.Fence(id)
	if f == nil {
		return Event{}
	}
	return Event{Kind: "fence", Subject: string(f.Target.Node), Reason: why, Text: fmt.Sprintf(text, args...)}
}

// durationSuffix returns " for " followed by d, or "" for an override without a time limit.
func durationSuffix(d time.Duration) string {
	if d == 0 {
		return ""
	}
	return " for " + d.String()
}
