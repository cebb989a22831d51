package headline

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
)

const (
	// startGracePeriod is how long a group may spend starting, stopping or moving on after a failed start before an
	// operator is needed.
	startGracePeriod = 10 * time.Second
	// maxWait is how long picket waits for something that has no timeout of its own before it asks for an operator.
	maxWait = 2 * time.Minute
	// MaxInitialSync takes the place of maxWait for the initial synchronization of a replica.
	MaxInitialSync = 12 * time.Hour
)

// LimitWait gives a deadline to a problem that picket has been handling for the given time, unless it has one. If no time
// is left, it marks the problem as overdue.
func LimitWait(p *reason.Problem, waited time.Duration) {
	if p.DeadlineMS > 0 || p.Overdue {
		return
	}
	limit := maxWait
	if p.Code == reason.CopyFirst {
		limit = MaxInitialSync
	}
	p.SetDeadline(limit - waited)
	p.Overdue = p.DeadlineMS == 0
}

// IsRoutineTransition reports whether a trouble is an ordered start or stop that has not yet taken unusually long.
func IsRoutineTransition(t control.Trouble) bool {
	return t.Ordered && t.ForMS < startGracePeriod.Milliseconds() && !reason.Code(t.Code).Has(reason.Requested)
}

// TroubleUrgency returns whether and how soon an operator must act on a trouble, as a value of
// control.Headline.Act.
func TroubleUrgency(t control.Trouble) string {
	p := troubleWithProblem(t).Problem
	switch {
	case t.State == control.TroubleDanger && p.Code.Has(reason.Requested):
		return control.ActNone
	case t.State == control.TroubleDanger && (p.Code != reason.CopyFirst || p.Overdue):
		return control.ActSoon
	case p.Overdue:
		return control.ActNow
	case p.Code.Has(reason.Transient), IsRoutineTransition(t), awaitsRestartedBMC(p):
		return control.ActWait
	case p.Code == reason.MonitorUnsure, p.Code == reason.ClientCheckFailed: // picket acts if the check does not recover.
		return control.ActWait
	case p.Code == reason.StartFailedHere && t.ForMS >= startGracePeriod.Milliseconds(), p.Code == reason.NoCandidate && t.ForMS >= maxWait.Milliseconds():
		return control.ActNow
	case len(p.Remedy) == 0, p.DeadlineMS > 0 && p.Code.Has(reason.AboutLink):
		return control.ActWait
	}
	return control.ActNow
}

// awaitsRestartedBMC reports whether fencing only waits until a restarted BMC can be trusted.
func awaitsRestartedBMC(p *reason.Problem) bool {
	return p.Code == reason.FenceUnproven && slices.ContainsFunc(p.Causes, func(c reason.Cause) bool { return reason.AwaitsRestartedBMC(c.Detail()) })
}

// problemUrgency is like ConditionUrgency, but also considers the deadline.
func problemUrgency(p *reason.Problem) string {
	switch {
	case !p.Overdue:
		return ConditionUrgency(p.Code)
	case p.Code.Severity() == reason.Critical:
		return control.ActNow
	}
	return control.ActSoon
}

// ConditionUrgency returns whether and how soon an operator must act on a condition with the given code, as a
// value of control.Headline.Act.
func ConditionUrgency(code reason.Code) string {
	switch {
	case code.Has(reason.Requested):
		return control.ActNone
	case code.Has(reason.Transient):
		return control.ActWait
	case code.Has(reason.Urgent):
		return control.ActNow
	}
	return control.ActSoon
}

// Ordered lists the codes of the conditions that result from an operator's request.
var Ordered = reason.CodesWith(reason.Requested)
