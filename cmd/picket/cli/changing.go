package cli

import (
	"context"
	"errors"
	"slices"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/internal/config"
)

// changingCommands lists the commands that change the cluster or this machine. With --json, each of them prints
// exactly one object that has the field "changed", even if it fails. The section "Commands that change
// something" of docs/reference/exit-codes.md describes what each one does when it is repeated.
var changingCommands = []string{
	"picket alerts test",
	"picket apply",
	"picket bootstrap",
	"picket bootstrap install",
	"picket bootstrap revoke",
	"picket ca rotate",
	"picket config cancel",
	"picket config confirm",
	"picket config rollback",
	"picket fence confirm",
	"picket fence drill",
	"picket fence test",
	"picket group accept-loss",
	"picket group ban",
	"picket group cleanup",
	"picket group manage",
	"picket group move",
	"picket group restart",
	"picket group start",
	"picket group stop",
	"picket group unban",
	"picket group unmanage",
	"picket init",
	"picket join",
	"picket key rotate",
	"picket node clear",
	"picket node drain",
	"picket node fence",
	"picket node maintenance",
	"picket node online",
	"picket node remove",
	"picket node standby",
	"picket node undrain",
	"picket postgresql accept-archive-gap",
	"picket postgresql acknowledge-slots",
	"picket postgresql create-empty",
	"picket postgresql recover",
	"picket postgresql reinit",
	"picket postgresql restart",
	"picket reload",
	"picket shadow end",
	"picket token create",
	"picket token revoke",
	"picket upgrade finalize",
	"picket upgrade postpone",
	"picket web",
	"picket web revoke",
	"picket witness add",
	"picket witness overrule",
	"picket witness remove",
	"picket witness use",
}

// changeResult is the JSON output of a changing command that has nothing more specific to report.
type changeResult struct {
	Changed bool   `json:"changed"`
	Text    string `json:"text"`
}

// printChange prints text, or with --json a changeResult.
func (r *runner) printChange(changed bool, text string) error {
	return r.printResult(r.jsonRequested, changeResult{Changed: changed, Text: text}, text)
}

// failureResult is the JSON output of a changing command that failed.
type failureResult struct {
	// Changed is true if the command changed something before it failed, or if its outcome is unknown.
	Changed bool           `json:"changed"`
	Error   *control.Error `json:"error"`
	// Differences lists the settings in which init or join contradicts the node that this machine is.
	Differences []config.Difference `json:"differences,omitempty"`
}

// classFailed is the class of an error that does not come from the control API. Its exit code is 1.
const classFailed control.Class = "failed"

// isJSONRequested reports whether the command line asks cmd for JSON. It also examines args, because cobra stops
// parsing at the first invalid flag.
func isJSONRequested(cmd *cobra.Command, args []string) bool {
	f := cmd.Flags().Lookup("json")
	if f == nil || f.Changed {
		return f != nil && f.Value.String() == "true"
	}
	if end := slices.Index(args, "--"); end >= 0 {
		args = args[:end]
	}
	return slices.Contains(args, "--json") || slices.Contains(args, "--json=true")
}

// mayPrompt reports whether a person can answer a question. A command with --json is taken to run in a script,
// even if that script has a terminal.
func (r *runner) mayPrompt() bool { return !r.jsonRequested && r.stdinIsTerminal() }

// whyNoPrompt explains why mayPrompt is false.
func (r *runner) whyNoPrompt() string {
	if r.stdinIsTerminal() {
		return "--json disables prompts"
	}
	return "stdin is not a terminal"
}

// printFailureJSON prints err as the JSON output of a changing command, unless the command was not asked for JSON
// or has already printed its result.
func (r *runner) printFailureJSON(cmd *cobra.Command, err error) {
	if r.printedJSON || !slices.Contains(changingCommands, cmd.CommandPath()) || !isJSONRequested(cmd, r.args) {
		return
	}
	e, ok := errors.AsType[*control.Error](err)
	if !ok {
		e = &control.Error{Class: classFailed, Text: err.Error()}
	}
	res := failureResult{Changed: r.changed || e.Class == control.ClassUnknown || errors.Is(err, context.Canceled), Error: e}
	if conflict, ok := errors.AsType[*config.ConflictError](err); ok {
		res.Differences = conflict.Differences
	}
	_ = r.printJSON(res) // strings always encode
}
