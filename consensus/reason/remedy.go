package reason

import (
	"slices"
	"strings"
)

// Step is one part of the advice for an operator.
type Step struct {
	// Text says what to do, or introduces Command.
	Text string `json:"text"`
	// Command is the command to run, if there is one. A word in capital letters, such as FILE, is a placeholder.
	Command string `json:"command,omitempty"`
	// DestroysData is true if the step can destroy data when the operator misjudges the situation.
	DestroysData bool `json:"destroys_data,omitempty"`
}

// Do returns a step without a command.
func Do(text string) Step { return Step{Text: text} }

// Run returns a step in which text introduces a command.
func Run(text, command string) Step { return Step{Text: text, Command: command} }

// Risky returns the step, marked as one that can destroy data.
func (s Step) Risky() Step {
	s.DestroysData = true
	return s
}

// String returns the text, followed by the command if there is one.
func (s Step) String() string {
	if s.Command == "" {
		return s.Text
	}
	return s.Text + ": " + s.Command
}

// Remedy is the advice for one problem, in the order in which it should be read.
type Remedy []Step

// String returns the steps as one sentence.
func (r Remedy) String() string {
	texts := make([]string, len(r))
	for i, s := range r {
		texts[i] = s.String()
	}
	return strings.Join(texts, clauseSeparator)
}

// Split separates the steps that are always safe from those that can destroy data.
func (r Remedy) Split() (harmless, risky Remedy) {
	for _, s := range r {
		if s.DestroysData {
			risky = append(risky, s)
		} else {
			harmless = append(harmless, s)
		}
	}
	return harmless, risky
}

// Includes reports whether r has every step of other.
func (r Remedy) Includes(other Remedy) bool {
	return !slices.ContainsFunc(other, func(s Step) bool { return !slices.Contains(r, s) })
}

// The keys of the arguments in which a reason carries its own remedy. A command belongs to the step before it.
const (
	keyStep      = "do"
	keyRiskyStep = "do_risky"
	keyCommand   = "do_command"
)

// IsRemedy reports whether the argument is part of a remedy that WithRemedy added.
func (a Arg) IsRemedy() bool { return a.Key == keyStep || a.Key == keyRiskyStep || a.Key == keyCommand }

// WithRemedy returns a copy of the reason with more specific advice than the catalogue has. Versions before 0.4.0 read only
// the text of the first step, so a reason that is sent to other nodes should have one step without a command.
func (r Reason) WithRemedy(steps ...Step) Reason {
	r.Args = slices.DeleteFunc(slices.Clone(r.Args), Arg.IsRemedy)
	for _, s := range steps {
		key := keyStep
		if s.DestroysData {
			key = keyRiskyStep
		}
		r.Args = append(r.Args, Arg{key, s.Text})
		if s.Command != "" {
			r.Args = append(r.Args, Arg{keyCommand, s.Command})
		}
	}
	return r
}

// Remedy returns the advice for an operator, or nil if none is needed.
func (r Reason) Remedy() (steps Remedy) {
	for _, a := range r.Args {
		switch {
		case a.Value == "":
		case a.Key == keyStep, a.Key == keyRiskyStep:
			steps = append(steps, Step{Text: a.Value, DestroysData: a.Key == keyRiskyStep})
		case a.Key == keyCommand && len(steps) > 0:
			steps[len(steps)-1].Command = a.Value
		}
	}
	if len(steps) > 0 {
		return steps
	}
	for _, s := range define(r.Code).remedy {
		s.Text, s.Command = r.expand(s.Text), r.expand(s.Command)
		if s.Text != "" {
			steps = append(steps, s)
		}
	}
	return steps
}

// Advice returns the remedy as one sentence, or "" if none is needed.
func (r Reason) Advice() string { return r.Remedy().String() }
