// Package operate implements the commands with which an operator controls the cluster. Each command is a Verb,
// defined in one file together with its command line, its validation and its implementation on the leader.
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
	"github.com/picket-ha/picket/internal/display"
)

// Verb defines one kind of operator command. Exactly one of Command, Run and RunHere must be set.
type Verb struct {
	// Kind is the verb's name in control.Operation.
	Kind string
	// Object is the kind of the verb's argument, and selects the field of the operation that must be set:
	// "group", "node", "text" (such as an ID), "address" (op.Text exactly as typed), or "" for no argument.
	Object string
	// Operators is true if members of the operators' Unix group may use the verb, and not only root. Such a
	// verb moves, stops or clears something and can be undone. Verbs that change the configuration, the cluster
	// itself or a machine's power are reserved for root.
	Operators bool
	// MayExpire is true if the operation accepts a duration after which its effect ends.
	MayExpire bool
	// Check performs additional validation of an operation's form, without any knowledge of the cluster. It may
	// be nil.
	Check func(op control.Operation) *control.Error

	// Line defines the verb's command line. It is nil if the command does more than send the operation, in
	// which case package cli defines it.
	Line *Line

	// Command returns the single log entry that implements the operation, and the text of the answer.
	Command func(op control.Operation) (state.Command, string)
	// Run implements the operation on the leader, for verbs that need more than a single log entry.
	Run func(ctx context.Context, r *Operations, op control.Operation) (control.Answer, error)
	// RunHere implements the operation on the node that received it, regardless of which node is the leader.
	RunHere func(ctx context.Context, r *Operations, op control.Operation) (control.Answer, error)

	// waits returns the promised effects that are not predicted to happen. Every verb that uses Command or
	// Operations.commit must set it.
	waits func(*prediction, control.Operation) []wait
	// pending replaces the text of the answer if the effect has to wait. A verb whose text promises an effect
	// must set it.
	pending func(control.Operation) string
	// excludesNode is true if the verb keeps groups off the operation's node, so that it can leave a group with
	// nowhere to run.
	excludesNode bool
	// movesGroups is true if the verb can move a primary, and is then refused if that would lose data.
	movesGroups bool
	// checkEffective returns a refusal if the command would have no effect, now or later. It may be nil.
	checkEffective func(*prediction, control.Operation) error
	// already describes a cluster in which the operation has nothing left to change. If it is set,
	// Operations.commit writes no log entry in that case, and the answer has the index of the current state.
	already func(control.Operation) string
	// alwaysActs is true if every successful operation counts as a change, even without a log entry.
	alwaysActs bool
}

// Line defines the command line of a verb, which has the form "picket PARENT USE".
type Line struct {
	Parent                    string // the parent command, "" for none
	Use, Short, Long, Example string
	// Flags registers the flags that fill in the operation. The returned function, if not nil, is called after
	// the flags have been parsed. It may complete the operation, and returns an error if the flags are invalid.
	Flags func(f Flags, op *control.Operation) (typed func() error)
	// Ask returns the confirmation prompt for the operation. There is no prompt if Ask is nil or returns a
	// Question without a Warning.
	Ask func(op control.Operation) Question
	// Consequences returns the warning that an operator at a terminal sees before having to type the node's
	// name, or "" to skip the prompt. Scripts are never prompted.
	Consequences func(s control.Status, op control.Operation) string
	// Show formats the answer as the command's output and an accompanying remark for the operator. If Show is
	// nil, the answer's text is printed.
	Show func(a control.Answer) (answer, talk string)
}

// adaptNodeConsequences adapts a function that needs only the node's name for use as Line.Consequences.
func adaptNodeConsequences(describe func(control.Status, string) string) func(control.Status, control.Operation) string {
	return func(s control.Status, op control.Operation) string { return describe(s, op.Node) }
}

// Flags is the part of a command's flag set that verbs use.
type Flags interface {
	BoolVar(p *bool, name string, value bool, usage string)
	StringVar(p *string, name, value, usage string)
	DurationVar(p *time.Duration, name string, value time.Duration, usage string)
}

// Question is the confirmation prompt for a dangerous operation.
type Question struct {
	Warning string
	Flags   string // names the flags to pass instead if there is no terminal
	Reason  string // prompt for a reason, or "" if none is needed
}

// Verbs returns all verbs. The caller must not modify the slice.
func Verbs() []Verb { return verbs }

func findVerb(kind string) *Verb {
	for i := range verbs {
		if verbs[i].Kind == kind {
			return &verbs[i]
		}
	}
	return nil
}

// ForOperators reports whether operators other than root may run operations of the given kind.
func (r *Operations) ForOperators(kind string) bool { return r.verbs[kind].Operators }

// Check returns a usage error if an operation is malformed, and nil otherwise. It does not depend on the state
// of the cluster.
func Check(op control.Operation) *control.Error {
	v := findVerb(op.Kind)
	if v == nil {
		return control.Usage(unknownKindFormat, display.Truncate(op.Kind, 40))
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

// ExplainUnknownOperation turns the error of an older daemon that does not know op into a refusal that tells
// the operator to upgrade. daemon names that daemon in the message. Other errors are returned unchanged.
func ExplainUnknownOperation(err error, op control.Operation, daemon string) error {
	var e *control.Error
	if !errors.As(err, &e) || e.Class != control.ClassUsage ||
		e.Text != fmt.Sprintf(unknownKindFormat, op.Kind) && e.Text != fmt.Sprintf(unknownCommandFormat, op.Kind) {
		return err
	}
	return control.Refused(string(reason.RefusedOlder), daemon+" runs an older version of picket that does not support this command", upgradeFirstAdvice)
}

const upgradeFirstAdvice = "upgrade every node first by installing the new version and running picket reload; picket status shows the versions"

// Formats of the errors that every version returns for an unknown operation, on its control socket and as the
// leader, respectively. ExplainUnknownOperation matches them exactly.
const (
	unknownKindFormat    = "operation %q is not known"
	unknownCommandFormat = "this version does not know the command %q"
)

// kindsThatExpire returns the kinds of operation that accept a duration.
func kindsThatExpire() []string {
	var out []string
	for _, v := range verbs {
		if v.MayExpire {
			out = append(out, v.Kind)
		}
	}
	return out
}

// operatorNameWithReason returns the operator's name as the Raft log records it, followed by the reason if one was given.
func operatorNameWithReason(op control.Operation) string {
	if op.Reason != "" {
		return op.Operator + " (" + op.Reason + ")"
	}
	return op.Operator
}

// durationSuffix returns a suffix such as " for 2h0m0s" if the operation expires, and "" otherwise.
func durationSuffix(op control.Operation) string {
	if op.For == 0 {
		return ""
	}
	return fmt.Sprintf(" for %v", op.For)
}

// addExpiryFlag registers the --for flag, which makes an operation expire.
func addExpiryFlag(f Flags, op *control.Operation) func() error {
	f.DurationVar(&op.For, "for", 0, "undo the change automatically after this `TIME`, such as 30m or 2h (default: never)")
	return nil
}

// addMoveFlags registers the flags of an operation that moves groups, and that can expire.
func addMoveFlags(f Flags, op *control.Operation) func() error {
	AddAcceptLossFlag(f, &op.AcceptLoss)
	return addExpiryFlag(f, op)
}

// verbs lists all verbs. The order determines how Check lists the verbs that may expire.
var verbs = []Verb{
	applyFile,
	applyCheck,
	configRollback,
	applyUnconfirmed,
	configConfirm,
	configCancel,
	tokenCreate,
	tokenList,
	tokenRevoke,
	bootstrapInstall,
	bootstrapRevoke,
	bootstrapProgress,
	webToken,
	webList,
	webRevoke,
	keyRotate,
	caRotate,
	reload,
	upgradeFinalize,
	upgradePostpone,
	nodeStandby,
	nodeMaintenance,
	nodeOnline,
	nodeDrain,
	nodeUndrain,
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
