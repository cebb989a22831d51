package model

import "github.com/picket-ha/picket/consensus/state"

// Rule is what the log cannot see, and whoever acts keeps by itself. Each guards the steps that name it.
type Rule string

// The rules, by what the product does. Each belongs to one of the five principles in consensus/DESIGN.md.
const (
	// Of one owner.
	ReleaseAfterStop    Rule = "an owner releases a group only after all its resources have stopped"
	NoStartAfterRelease Rule = "an owner never starts a resource under an epoch that it has released"
	FullExpiryWait      Rule = "the wait for expiry begins when extensions stop"
	// Of the lease.
	LeaseAfterGrant       Rule = "a start requires a lease that was requested after the grant was applied"
	NoLeaseIfMarked       Rule = "a boot that is marked for fencing gets no lease"
	ApplyBeforeUsingLease Rule = "a node uses a lease only after applying every entry that was committed when it was issued"
	// Of proof.
	FullWatchdogWait     Rule = "the wait for the watchdog bound begins at the fence intent"
	OperatorVerifies     Rule = "an operator confirms a machine as down only after checking it"
	ReadBack             Rule = "a machine is reported as off only after its power state was read as off"
	HeartbeatRefutesOff  Rule = "a machine that sends heartbeats is not off, whatever its fence device reports"
	SimultaneousReadings Rule = "readings of two power supplies count only if they were taken at the same time"
	// Of power commands.
	AttemptOutlastsCommand Rule = "an attempt ends only when its command can no longer take effect"
	// Of who may have forgotten.
	NoVoteAfterRestore Rule = "a voter that may have lost its state does not vote"
)

// Options say what is walked.
type Options struct {
	// Depth is the number of steps of the longest schedules.
	Depth int
	// Without is a rule that nobody keeps.
	Without Rule
	// Apply stands in for state.Apply, where a check of it is to be missing.
	Apply func(state.State, uint64, state.Entry) (state.State, state.Result)
	// StepFilter has a part of the text of each step that is taken; nil: all are.
	StepFilter []string
	// From are the schedules that lead to the worlds at which the walk begins; nil stands for Scenes.
	From []Scenario
}

// Scenario is a world at which a walk begins, by the steps that lead to it.
type Scenario struct {
	Name  string
	Steps []string
}
