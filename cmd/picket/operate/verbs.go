// Package operate is what an operator can have the cluster do. Each verb has a file with its command line, its
// checks, and what the leader does.
package operate

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// Verb is an operation of an operator.
type Verb struct {
	// Kind is its name in control.Operation.
	Kind string
	// Object is what it is done to, and the field of the operation that must be set: group, node, text (an id),
	// address (text as it was typed), or "" for nothing.
	Object string
	// Operators says that members of the operators' group may do it, and not only root. Such a verb moves, stops
	// or clears something, and can be undone. What changes the configuration, the cluster or a machine's power
	// is for root.
	Operators bool
	// MayExpire says that it may be given a time after which it ends.
	MayExpire bool
	// Check finds what else is wrong with the form of an operation. It knows nothing of the cluster. It may be
	// nil.
	Check func(op control.Operation) *control.Error

	// Line is its command line. It is nil if the command does more than send the operation; then it is in
	// package cli.
	Line *Line

	// Command makes the log entry that carries it out, and the answer for the operator.
	Command func(op control.Operation) (state.Command, string)
	// Run carries it out on the leader, if one log entry is not enough.
	Run func(ctx context.Context, r *Operations, op control.Operation) (control.Answer, error)
	// RunHere carries it out on the node that was asked, whoever leads.
	RunHere func(ctx context.Context, r *Operations, op control.Operation) (control.Answer, error)

	// waits returns the promised effects that are not predicted to happen. Every verb that uses Command or
	// Operations.commit must set it.
	waits func(*prediction, control.Operation) []wait
	// checkEffective returns a refusal if the command would have no effect, now or later. It may be nil.
	checkEffective func(*prediction, control.Operation) error
}

// Line is the command line of a verb: picket PARENT USE.
type Line struct {
	Parent                    string // the parent command, "" for none
	Use, Short, Long, Example string
	// Flags adds the flags, which fill in the operation. typed is called after they are parsed. It may complete
	// the operation, and returns what is wrong with the flags.
	Flags func(f Flags, op *control.Operation) (typed func() error)
	// Ask returns what a person is asked first. It may be nil, or return a question without a warning, to ask
	// nothing.
	Ask func(op control.Operation) Question
	// Consequences returns what a person at a terminal reads before he has to type the node's name; "" to ask
	// nothing. Scripts are never asked.
	Consequences func(s control.Status, op control.Operation) string
	// But is ignored.
	//
	// Deprecated: The leader reports what a command waits for in control.Answer.Waiting.
	But func(s control.Status, op control.Operation) string
	// Show returns what is printed of the answer, and what is said beside it. If it is nil, the text is printed.
	// A command with Show has --json.
	Show func(a control.Answer) (answer, talk string)
}

// nodeConsequences adapts a function that needs only the node to Line.Consequences.
func nodeConsequences(describe func(control.Status, string) string) func(control.Status, control.Operation) string {
	return func(s control.Status, op control.Operation) string { return describe(s, op.Node) }
}

// Flags is the flag set of a command.
type Flags interface {
	BoolVar(p *bool, name string, value bool, usage string)
	StringVar(p *string, name, value, usage string)
	DurationVar(p *time.Duration, name string, value time.Duration, usage string)
}

// Question is asked before a dangerous operation.
type Question struct {
	Warning string
	Flags   string // what to give instead when there is no terminal
	Reason  string // the question for a reason; "" to ask for none
}

// Verbs returns all verbs.
func Verbs() []Verb { return verbs }

func findVerb(kind string) *Verb {
	for i := range verbs {
		if verbs[i].Kind == kind {
			return &verbs[i]
		}
	}
	return nil
}

// ForOperators reports whether operators who are not root may do operations of that kind.
func (r *Operations) ForOperators(kind string) bool { return r.verbs[kind].Operators }

// Check returns what is wrong with the form of an operation, or nil. It knows nothing of the cluster.
func Check(op control.Operation) *control.Error {
	v := findVerb(op.Kind)
	if v == nil {
		return control.Usage(unknownKindFormat, control.Truncate(op.Kind, 40))
	}
	have := map[string]string{"": "x", "text": op.Text, "address": op.Text, "node": op.Node, "group": op.Group}[v.Object]
	switch {
	case have == "":
		return control.Usage("operation %s requires the %s argument", op.Kind, v.Object)
	case op.For != 0 && !v.MayExpire:
		return control.Usage("operation %s does not accept --for, which applies only to %s", op.Kind, strings.Join(kindsThatExpire(), ", "))
	}
	if err := op.Check(); err != nil || v.Check == nil {
		return err
	}
	return v.Check(op)
}

// ExplainUnknownOperation explains the error of a daemon that does not know an operation which this program knows. Other errors stay
// as they are.
func ExplainUnknownOperation(err error, op control.Operation, daemon string) error {
	var e *control.Error
	if !errors.As(err, &e) || e.Class != control.ClassUsage ||
		e.Text != fmt.Sprintf(unknownKindFormat, op.Kind) && e.Text != fmt.Sprintf(unknownCommandFormat, op.Kind) {
		return err
	}
	return control.Refused(string(reason.RefusedOlder), daemon+" runs an older version of picket that does not support this command", upgradeFirstAdvice)
}

const upgradeFirstAdvice = "upgrade every node first by installing the new version and running picket reload; picket status shows the versions"

// What every version answers to an operation that it does not know: on its socket, and as the leader.
const (
	unknownKindFormat    = "operation %q is not known"
	unknownCommandFormat = "this version does not know the command %q"
)

// kindsThatExpire lists the operations that may be given an end.
func kindsThatExpire() []string {
	var out []string
	for _, v := range verbs {
		if v.MayExpire {
			out = append(out, v.Kind)
		}
	}
	return out
}

// operatorName is the operator as the log records him, with his reason.
func operatorName(op control.Operation) string {
	if op.Reason != "" {
		return op.Operator + " (" + op.Reason + ")"
	}
	return op.Operator
}

// durationSuffix says how long an operation lasts; "" for no end.
func durationSuffix(op control.Operation) string {
	if op.For == 0 {
		return ""
	}
	return fmt.Sprintf(" for %v", op.For)
}

// addForFlag adds --for, which ends an operation after some time.
func addForFlag(f Flags, op *control.Operation) func() error {
	f.DurationVar(&op.For, "for", 0, "undo the change automatically after this `TIME`, such as 30m or 2h (default: never)")
	return nil
}

// verbs lists all verbs. An error lists those that may expire in this order.
var verbs = []Verb{
	applyFile,
	applyCheck,
	configRollback,
	tokenCreate,
	tokenList,
	tokenRevoke,
	webToken,
	webList,
	webRevoke,
	keyRotate,
	caRotate,
	reload,
	upgradeFinalize,
	nodeStandby,
	nodeMaintenance,
	nodeOnline,
	nodeClear,
	nodeRemove,
	witnessUse,
	witnessOverrule,
	groupStart,
	groupStop,
	groupRestart,
	groupMove,
	groupBan,
	groupUnban,
	groupUnmanage,
	groupManage,
	groupCleanup,
	groupAcceptLoss,
	replicaCall,
	fence,
	fenceConfirm,
	fenceTest,
	watchdogDrill,
	fenceDrill,
	alertsTest,
}
