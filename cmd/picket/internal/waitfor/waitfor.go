// Package waitfor defines the conditions for which "picket wait" and the --wait flag wait. A condition is a pure
// function of the cluster status; package cli polls the status and keeps the time.
//
// A condition never holds on outdated information. [Condition.Evaluate] accepts only a status that a confirmed
// leader has produced, and a node counts as online only if the leader has a recent heartbeat from it.
package waitfor

import (
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
)

// Condition is a state of the cluster that a command can wait for.
type Condition struct {
	// Description states the condition as a clause, such as "the cluster is healthy".
	Description string
	// Index is a Raft log index that the responding node must have applied, normally that of a command.
	Index uint64
	// Check evaluates a status that is known to be current. Call it through [Condition.Evaluate].
	Check func(Observation) Result
}

// Observation is one response of the daemon.
type Observation struct {
	control.Status
	// MaxHeartbeatAge is the age beyond which a heartbeat no longer shows that its sender is online. The status
	// shows a failed node as online until the failure detector's timeout, so a caller that can afford to wait
	// passes the time since it began to wait.
	MaxHeartbeatAge time.Duration
}

// Outcome classifies a [Result].
type Outcome int

// The outcomes of an evaluation.
const (
	NotMet      Outcome = iota // the cluster reports that the condition does not hold
	Met                        // the condition holds
	Unavailable                // there is no current status
	Failed                     // the command that was to bring the condition about has failed or was given up
	UnknownName                // the condition refers to a group or a node that the cluster does not have
)

// Result is the evaluation of a condition.
type Result struct {
	Outcome Outcome
	// Missing explains every outcome other than Met.
	Missing []Finding
	// Ignored lists the warnings that do not affect the condition, but that a reader might expect to.
	Ignored []Finding
}

// Finding is a fact about a group, a node or, if Subject is empty, the cluster.
type Finding struct {
	Subject string `json:"subject,omitempty"`
	control.ReasonText
}

// Evaluate reports whether the condition holds, and what is missing otherwise.
func (c Condition) Evaluate(o Observation) Result {
	switch {
	case o.Source != control.SourceLeader || !o.Quorum.OK:
		return Result{Outcome: Unavailable, Missing: []Finding{whyUnconfirmed(o.Status)}}
	case o.Index < c.Index:
		return Result{Outcome: Unavailable, Missing: []Finding{
			newFinding(o.Node, reason.CatchingUp, "node", o.Node, "index", fmt.Sprint(o.Index))}}
	}
	return c.Check(o)
}

// After returns c with the requirement that the responding node has applied the Raft log up to index.
func (c Condition) After(index uint64) Condition {
	c.Index = index
	return c
}

// AllowingUnknownNames returns a condition that waits for an unknown group or node to appear.
func (c Condition) AllowingUnknownNames() Condition {
	check := c.Check
	c.Check = func(o Observation) Result {
		r := check(o)
		if r.Outcome == UnknownName {
			r.Outcome = NotMet
		}
		return r
	}
	return c
}

// leaderlessCodes are the conditions that explain why a node has no status from a confirmed leader.
var leaderlessCodes = []reason.Code{reason.NodeRemoved, reason.NodeReplaced, reason.Leaderless, reason.NoQuorum,
	reason.NoLeader, reason.CatchingUp}

func whyUnconfirmed(s control.Status) Finding {
	if found := findConditions(s, "", leaderlessCodes...); len(found) > 0 {
		return found[0]
	}
	return newFinding(s.Node, reason.StatusUnconfirmed, "node", s.Node)
}

// metUnless returns the result for a condition that holds if nothing is missing. It lists each finding once,
// because the status reports many facts both as a condition and as the reason of a group.
func metUnless(missing []Finding) Result {
	if len(missing) == 0 {
		return Result{Outcome: Met}
	}
	seen := map[Finding]bool{}
	return Result{Outcome: NotMet, Missing: slices.DeleteFunc(missing, func(f Finding) bool {
		isRepeated := seen[f]
		seen[f] = true
		return isRepeated
	})}
}

func newFinding(subject string, code reason.Code, args ...string) Finding {
	r := reason.New(code, args...)
	return Finding{subject, control.ReasonText{Code: string(code), Text: r.Text()}.WithRemedy(r.Remedy())}
}

func conditionFinding(c control.Condition) Finding {
	return problemFinding(c.Subject, control.ReasonText{Code: c.Code, Text: c.Text, Action: c.Action}, c.Problem)
}

// problemFinding returns a finding with the remedy of p, which may be nil.
func problemFinding(subject string, why control.ReasonText, p *reason.Problem) Finding {
	if p != nil && why.Action != "" {
		why = why.WithRemedy(p.Remedy)
	}
	return Finding{subject, why}
}

// findConditions returns the conditions of s that have one of the codes and, unless subject is empty, that
// subject.
func findConditions(s control.Status, subject string, codes ...reason.Code) (out []Finding) {
	for _, c := range s.Conditions {
		if (subject == "" || c.Subject == subject) && slices.Contains(codes, reason.Code(c.Code)) {
			out = append(out, conditionFinding(c))
		}
	}
	return out
}

// unknownName returns the result for a group or a node that the status does not list. kind is "group" or "node".
// Until the first configuration has been applied, the cluster is being set up and any name may still appear.
func unknownName(s control.Status, kind, name string) Result {
	f := newFinding(name, reason.RefusedUnknown, "what", kind, "name", name)
	f.Action = "check the name with: picket status"
	if s.Revision == 0 {
		return Result{Outcome: NotMet, Missing: []Finding{f, newFinding("", reason.NoConfig)}}
	}
	return Result{Outcome: UnknownName, Missing: []Finding{f}}
}
