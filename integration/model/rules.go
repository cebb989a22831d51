package model

import "github.com/picket-ha/picket/consensus/state"

// A Rule is a condition that the log cannot enforce, so the node or operator that acts must follow it. Each
// rule guards the steps whose code names it. Options.Without removes one.
type Rule string

// The rules that the product follows. Each belongs to one of the five principles in consensus/DESIGN.md.
const (
	// A group has one owner.
	ReleaseAfterStop      Rule = "an owner releases a group only after all its resources have stopped"
	NoStartAfterRelease   Rule = "an owner never starts a resource under an epoch that it has released"
	NoStartAfterReturn    Rule = "an owner never starts a resource under a grant that it has returned before applying it"
	ReturnOnlyNewGrants   Rule = "an owner returns a grant without a stop only if that is newer than its own announcement"
	FullExpiryWait        Rule = "the wait for expiry begins when extensions stop"
	WithdrawBeforeRelease Rule = "an owner answers health checks with 503 before it releases a group"
	AnswersExpire         Rule = "an owner stops answering 200 for a group that expires before the wait for expiry can end"
	// The lease follows the grant.
	LeaseAfterGrant       Rule = "a start requires a lease that was requested after the grant was applied"
	NoLeaseIfMarked       Rule = "a boot that is marked for fencing gets no lease"
	ApplyBeforeUsingLease Rule = "a node uses a lease only after applying every entry that was committed when it was issued"
	// Only certain evidence is proof.
	FullWatchdogWait     Rule = "the wait for the watchdog bound begins at the fence intent"
	OperatorVerifies     Rule = "an operator confirms a machine as down only after checking it"
	ReadBack             Rule = "a machine is reported as off only after its power state was read as off"
	HeartbeatRefutesOff  Rule = "a machine that sends heartbeats is not off, whatever its fence device reports"
	SimultaneousReadings Rule = "readings of two power supplies count only if they were taken at the same time"
	// Opposite power commands never overlap.
	AttemptOutlastsCommand Rule = "an attempt ends only when its command can no longer take effect"
	// A node that may have lost state does not participate.
	NoVoteAfterRestore Rule = "a voter that may have lost its state does not vote"
)

// Options selects and bounds the schedules that Check explores.
type Options struct {
	// Depth is the maximum number of steps in a schedule.
	Depth int
	// Without is a rule to remove, if any.
	Without Rule
	// Apply, if set, replaces state.Apply. Tests use it to remove one of its checks.
	Apply func(state.State, uint64, state.Entry) (state.State, state.Result)
	// StepFilter restricts the search to the steps whose text contains one of these strings. If it is nil, all
	// steps are taken.
	StepFilter []string
	// From lists the initial states of the search. If it is nil, Scenarios is used.
	From []Scenario
}

// A Scenario is an initial state of a search. It is described by the texts of the steps that lead to it from an
// idle cluster.
type Scenario struct {
	Name  string
	Steps []string
}
