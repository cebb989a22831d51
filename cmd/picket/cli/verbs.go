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
	"github.com/picket-ha/picket/cmd/picket/operate"
)

// verbs makes the commands of the verbs under another command.
func (r *runner) verbs(under string) []*cobra.Command {
	var out []*cobra.Command
	for _, v := range operate.Verbs() {
		if v.Line != nil && v.Line.Parent == under {
			out = append(out, r.verb(v))
		}
	}
	return out
}

// verb makes the command of one verb: it fills an operation, sends it, and prints the answer.
func (r *runner) verb(v operate.Verb) *cobra.Command {
	l := v.Line
	op := control.Operation{Kind: v.Kind}
	var asJSON bool
	var typed func() error
	var names []string
	if v.Object != "" {
		names = strings.Fields(l.Use)[1:2]
	}
	c := &cobra.Command{
		Use:     l.Use,
		Short:   l.Short,
		Long:    l.Long,
		Example: l.Example,
		Args:    exactly(names...),
		RunE: runE(func(cmd *cobra.Command, args []string) error {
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
			if typed != nil {
				if err := typed(); err != nil {
					return err
				}
			}
			if l.Ask != nil {
				if err := r.ask(l.Ask(op), &op); err != nil {
					return err
				}
			}
			if l.Consequences != nil {
				if err := r.confirmWarning(cmd, l.Consequences, op); err != nil {
					return err
				}
			}
			a, err := r.send(cmd, op)
			if err != nil {
				return err
			}
			text, note := a.Text, ""
			if l.Show != nil {
				text, note = l.Show(a)
			}
			if a.JoinCommand != "" && r.screen() {
				text = renderInvitation(a.JoinCommand)
			}
			if err := r.print(asJSON, a, printable(text)); err != nil {
				return err
			}
			if note != "" && !asJSON {
				r.say("%s", note)
			}
			return nil
		}),
	}
	if l.Flags != nil {
		typed = l.Flags(c.Flags(), &op)
	}
	if l.Show != nil {
		jsonFlag(c, &asJSON)
	}
	if l.Parent == "" {
		c.GroupID = "act"
		c.AddCommand(r.verbs(c.Name())...)
	}
	if v.Kind == "fence" {
		c.AddCommand(r.fenceDevices(), r.fenceHistory(), r.fenceDrill())
	}
	return c
}

// ask fills what the flags did not give by asking a person at a terminal. Nothing is ever
// assumed: without a terminal the flags are wanted.
func (r *runner) ask(q operate.Question, op *control.Operation) error {
	if q.Warning == "" {
		return nil
	}
	if (op.Confirm == "" || (q.Reason != "" && op.Reason == "")) && !r.terminal() {
		return control.Usage("stdin is not a terminal, so %s", q.Flags)
	}
	if op.Confirm == "" {
		op.Typed = true
		r.say("%s", q.Warning)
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

// newID makes the id of one command, by which the daemon tells a repeat from a second command.
func newID() string {
	var b [12]byte
	rand.Read(b[:]) // never fails (crypto/rand)
	return hex.EncodeToString(b[:])
}

// send has the daemon carry out one operation, and prints warnings and notes to stderr.
func (r *runner) send(cmd *cobra.Command, op control.Operation) (control.Answer, error) {
	if err := operate.Check(op); err != nil {
		return control.Answer{}, err
	}
	ctx, cancel := timed(cmd)
	defer cancel()
	op.ID = newID()
	a, err := r.client().Operate(ctx, op)
	if err != nil && op.Typed && strings.Contains(err.Error(), `"typed"`) { // the daemon that still runs is older
		op.Typed = false
		a, err = r.client().Operate(ctx, op)
	}
	const who = "this node's daemon or the leader"
	if err != nil {
		return a, operate.OfOlder(err, op, who)
	}
	if err := operate.CheckFinalized(a, op, who); err != nil {
		return a, err
	}
	for _, w := range a.Warnings {
		r.warn(w)
	}
	for _, w := range a.Notes {
		r.say("note: %s", w)
	}
	return a, nil
}

// warn prints each warning once: the daemon repeats those that were found here before.
func (r *runner) warn(w string) {
	if r.warned == nil {
		r.warned = map[string]bool{}
	}
	if !r.warned[w] && !slices.ContainsFunc(r.unwritten, func(p string) bool { return strings.Contains(w, p) }) {
		r.warned[w] = true
		r.say("warning: %s", w)
	}
}

// warningTimeout bounds the wait for status before a warning: whoever has to cut a machine's power may be in a hurry.
const warningTimeout = 3 * time.Second

// confirmWarning warns a person at a terminal of what a command does to services, and asks for the node's name. Scripts
// are not asked, but a name that they give has to be the right one.
func (r *runner) confirmWarning(cmd *cobra.Command, warning func(control.Status, control.Operation) string, op control.Operation) error {
	if op.Confirm == "" && !r.terminal() {
		return nil
	}
	var s control.Status
	if op.Confirm == "" {
		s = r.statusAtHand(cmd.Context()) // without an answer the name is asked for all the same
	}
	return r.ask(operate.Question{Warning: warning(s, op)}, &op)
}

// statusAtHand is the status if it comes soon, and otherwise an empty one.
func (r *runner) statusAtHand(ctx context.Context) control.Status {
	ctx, cancel := context.WithTimeout(ctx, warningTimeout)
	defer cancel()
	s, _ := r.client().Status(ctx)
	return s
}
