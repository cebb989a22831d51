package state

import (
	"fmt"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// Event is what an applied entry tells an operator; the zero value tells nothing.
type Event struct {
	Kind    string // node, fence, group or config
	Subject string // the node or group that it is about
	Reason  reason.Reason
	Text    string // "" for that of Reason
	// Line is what the log says instead of Text, in the words that an administrator of Heartbeat knows; "" for Text.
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

// withStep returns the news with its step set.
func (n Event) withStep(step Step) Event {
	n.Step = step
	return n
}

// EventFor is what an entry with that index did, or why it was refused. s is the state after it.
func EventFor(s *State, index uint64, cmd Command, r Result) Event {
	if r.OK() {
		return cmd.event(s, index)
	}
	return Event{Kind: "refused", Reason: r.Refused, Text: "refused: " + cmd.describe() + ": " + r.Refused.Text()}
}

// DescribeCommand names a command in an operator's words.
func DescribeCommand(cmd Command) string { return cmd.describe() }

// DescribePlanned is what a leader wants with a command, as golden stories and saved decisions show it. plan.Replay
// compares these descriptions across versions, so a reworded one needs an entry in its table of former wordings.
func DescribePlanned(cmd Command) string {
	if c, ok := cmd.(interface{ describePlanned() string }); ok {
		return c.describePlanned()
	}
	return fmt.Sprintf("%#v", cmd)
}

// genericDescription is what a command is called that no operator asks for.
const genericDescription = "an entry"

func nodeEvent(n ids.Node, text string, args ...any) Event {
	return Event{Kind: "node", Subject: string(n), Text: fmt.Sprintf(text, args...)}
}

func groupEvent(g ids.Group, why reason.Reason, text string, args ...any) Event {
	return Event{Kind: "group", Subject: string(g), Reason: why, Text: fmt.Sprintf(text, args...)}
}

// withDowntime adds to the reason of an event how long the group has already been down, if that is known.
func withDowntime(why reason.Reason, down time.Duration) reason.Reason {
	if down <= 0 {
		return why
	}
	return why.With("down", down.String())
}

// fenceEvent is about the target of a fence.
func (s *State) fenceEvent(id uint64, why reason.Reason, text string, args ...any) Event {
	f := s.Fence(id)
	if f == nil {
		return Event{}
	}
	return Event{Kind: "fence", Subject: string(f.Target.Node), Reason: why, Text: fmt.Sprintf(text, args...)}
}

// durationSuffix says for how long an operator wants something; "" for no end.
func durationSuffix(d time.Duration) string {
	if d == 0 {
		return ""
	}
	return " for " + d.String()
}
