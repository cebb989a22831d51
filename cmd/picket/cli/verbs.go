package cli

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/internal/api/operate"
	"github.com/picket-ha/picket/internal/display"
)

// verbCommands returns the commands for the verbs that belong to the named parent command.
func (r *runner) verbCommands(parent string) []*cobra.Command {
	var out []*cobra.Command
	for _, v := range operate.Verbs() {
		if v.Line != nil && v.Line.Parent == parent {
			out = append(out, r.verbCommand(v))
		}
	}
	return out
}

// verbCommand returns the command for one verb. The command builds an operation from its arguments, sends it to
// the daemon, and prints the response.
func (r *runner) verbCommand(v operate.Verb) *cobra.Command {
	l := v.Line
	op := control.Operation{Kind: v.Kind}
	var asJSON bool
	var finishFlags func() error
	var names []string
	if v.Object != "" {
		names = strings.Fields(l.Use)[1:2]
	}
	c := &cobra.Command{
		Use:     l.Use,
		Short:   l.Short,
		Long:    l.Long,
		Example: l.Example,
		Args:    exactArgs(names...),
		RunE: wrapRunErrors(func(cmd *cobra.Command, args []string) error {
			switch v.Object {
			case "node":
				op.Node = args[0]
			case "group":
				op.Group = args[0]
			case "address":
				op.Text = args[0]
			case "text":
				op.Text = strings.ToLower(strings.TrimSpace(args[0]))
			}
			if finishFlags != nil {
				if err := finishFlags(); err != nil {
					return err
				}
			}
			if l.Ask != nil {
				if err := r.promptForNodeAndReason(l.Ask(op), &op); err != nil {
					return err
				}
			}
			if l.Consequences != nil {
				if err := r.confirmConsequences(cmd, l.Consequences, op); err != nil {
					return err
				}
			}
			if err := r.refuseStartAfterRestore(cmd.Context(), op); err != nil {
				return err
			}
			a, err := r.sendOperation(cmd, op)
			if err != nil {
				return r.explainMoveOfNode(cmd.Context(), op, err)
			}
			text, note := a.Text, ""
			if l.Show != nil {
				text, note = l.Show(a)
			}
			if a.JoinCommand != "" && r.stdoutIsTerminal() {
				text = renderJoinInstructions(a.JoinCommand)
			}
			if err := r.printResult(asJSON, a, display.Printable(text)); err != nil {
				return err
			}
			if note != "" && !asJSON {
				r.notef("%s", note)
			}
			return nil
		}),
	}
	if l.Flags != nil {
		finishFlags = l.Flags(c.Flags(), &op)
	}
	addJSONFlag(c, &asJSON)
	return c
}

// promptForNodeAndReason prompts for the node's name and, if q requires one, for a reason, unless flags have already
// set them in op. It never assumes an answer: without a terminal, the flags are required. It does nothing if q
// has no warning.
func (r *runner) promptForNodeAndReason(q operate.Question, op *control.Operation) error {
	if q.Warning == "" {
		return nil
	}
	if (op.Confirm == "" || (q.Reason != "" && op.Reason == "")) && !r.mayPrompt() {
		return control.Usage("%s, so %s", r.whyNoPrompt(), q.Flags)
	}
	if op.Confirm == "" {
		op.Typed = true
		r.notef("%s", q.Warning)
		name, err := r.prompt("Type the node's name to confirm: ")
		if err != nil {
			return control.Refused("", "canceled: no confirmation was given", "")
		}
		op.Confirm = name
	}
	if op.Confirm != op.Node {
		return control.Refused("", fmt.Sprintf("canceled: '%s' does not match the node name '%s'", op.Confirm, op.Node), "")
	}
	if q.Reason == "" || op.Reason != "" {
		return nil
	}
	var err error
	if op.Reason, err = r.prompt(q.Reason); err != nil {
		return control.Refused("", "canceled: no confirmation was given", "")
	}
	if op.Reason == "" {
		return control.Refused("", "canceled: a reason is required", "")
	}
	return nil
}

// newOperationID returns a random ID, by which the daemon distinguishes a retry from a new operation.
func newOperationID() string {
	var b [12]byte
	rand.Read(b[:]) // crypto/rand never fails.
	return hex.EncodeToString(b[:])
}

// sendOperation asks the daemon to execute op, and prints the warnings and notes of the response to stderr.
func (r *runner) sendOperation(cmd *cobra.Command, op control.Operation) (control.Answer, error) {
	if err := operate.Check(op); err != nil {
		return control.Answer{}, err
	}
	ctx, cancel := requestContext(cmd)
	defer cancel()
	op.ID = newOperationID()
	a, err := r.client().Operate(ctx, op)
	// The running daemon is older and does not know this field.
	if err != nil && op.Typed && strings.Contains(err.Error(), `"typed"`) {
		op.Typed = false
		a, err = r.client().Operate(ctx, op)
	}
	const who = "this node's daemon or the leader"
	if err != nil {
		return a, operate.ExplainUnknownOperation(err, op, who)
	}
	if err := operate.RefuseOutdatedFinalizeAnswer(a, op, who); err != nil {
		return a, err
	}
	r.lastOperation, r.lastAnswer = op, a
	r.changed = r.changed || a.Changed && !op.DryRun
	for _, w := range a.Warnings {
		r.warnOnce(w)
	}
	for _, w := range a.Notes {
		r.notef("note: %s", w)
	}
	return a, nil
}

// warnOnce prints a warning unless it has already been printed, because the daemon repeats the warnings of the
// local validation. It also suppresses warnings about pendingPasswordFiles.
func (r *runner) warnOnce(w string) {
	if r.warned == nil {
		r.warned = map[string]bool{}
	}
	if !r.warned[w] && !slices.ContainsFunc(r.pendingPasswordFiles, func(p string) bool { return strings.Contains(w, p) }) {
		r.warned[w] = true
		r.notef("warning: %s", w)
	}
}

// quickQueryTimeout limits a query that only serves a warning or a hint. It is short because an operator who
// needs to power off a node may be in a hurry.
const quickQueryTimeout = 3 * time.Second

// confirmConsequences warns a user at a terminal how op will affect services, and prompts for the node's name.
// It does not prompt a script, but it rejects a name that the script supplies if that name is wrong.
func (r *runner) confirmConsequences(cmd *cobra.Command, warning func(control.Status, control.Operation) string, op control.Operation) error {
	if op.Confirm == "" && !r.mayPrompt() {
		return nil
	}
	var s control.Status
	if op.Confirm == "" {
		s = r.statusOrEmpty(cmd.Context()) // If the daemon does not respond, the user must still type the name.
	}
	return r.promptForNodeAndReason(operate.Question{Warning: warning(s, op)}, &op)
}

// statusOrEmpty returns the status if the daemon responds within quickQueryTimeout, and an empty status
// otherwise.
func (r *runner) statusOrEmpty(ctx context.Context) control.Status {
	ctx, cancel := context.WithTimeout(ctx, quickQueryTimeout)
	defer cancel()
	s, _ := r.client().Status(ctx)
	return s
}
