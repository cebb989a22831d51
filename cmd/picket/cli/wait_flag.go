package cli

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/cmd/picket/internal/waitfor"
	"github.com/picket-ha/picket/internal/display"
)

// commandEffect is the effect for which the --wait flag of a command waits.
type commandEffect struct {
	// until completes the flag's help, which begins with "wait until".
	until     string
	condition func(waitfor.Command) waitfor.Condition
	// precheck, if set, returns an error if the effect could not be observed. The command is then not run.
	precheck func(s control.Status, args []string) error
}

var (
	groupMovedEffect    = commandEffect{until: "the group is running on the new node", condition: waitfor.Command.GroupMoved}
	groupSettledEffect  = commandEffect{until: "the group is running, unless it is set to stop", condition: waitfor.Command.GroupSettled}
	configurationEffect = commandEffect{until: "every group is in its configured state", condition: waitfor.Command.ConfigurationInEffect}
	joinedEffect        = commandEffect{until: "this node is online", condition: waitfor.Command.Joined}
	nodeAvailableEffect = commandEffect{until: "the node is online and can run groups", condition: waitfor.Command.NodeAvailable}
	rotationEffect      = commandEffect{until: "the rotation is complete", condition: waitfor.Command.KeysRotated}
)

// commandEffects lists, by command path, the commands that can return before their effect is complete.
// docs/how-to/scripting.md has the same list.
var commandEffects = map[string]commandEffect{
	"picket apply":           configurationEffect,
	"picket ca rotate":       rotationEffect,
	"picket config cancel":   configurationEffect,
	"picket config rollback": configurationEffect,
	"picket group ban":       {until: "the group is running on another node", condition: waitfor.Command.GroupBanned},
	"picket group cleanup":   groupSettledEffect,
	"picket group manage":    groupSettledEffect,
	"picket group move":      groupMovedEffect,
	"picket group restart":   {until: "the group has restarted", condition: waitfor.Command.GroupRestarted},
	"picket group start":     {until: "the group is running", condition: waitfor.Command.GroupStarted},
	"picket group stop":      {until: "the group has stopped", condition: waitfor.Command.GroupStopped},
	"picket group unban":     groupSettledEffect,
	"picket init":            joinedEffect,
	"picket join":            joinedEffect,
	"picket key rotate":      rotationEffect,
	"picket node fence":      {until: "the node is confirmed down and its groups have failed over", condition: waitfor.Command.NodeFenced, precheck: requireOtherNode},
	"picket node online":     nodeAvailableEffect,
	"picket node remove":     {until: "the node no longer votes and the heartbeat key is replaced", condition: waitfor.Command.NodeRemoved, precheck: requireOtherNode},
	"picket node standby":    {until: "the node's groups are running on other nodes", condition: waitfor.Command.NodeEvacuated},
	"picket node undrain":    nodeAvailableEffect,
	"picket witness use":     {until: "the witness vote is available at the new address", condition: waitfor.Command.WitnessInUse},
}

// requireOtherNode rejects a command that would cut this node off from the cluster.
func requireOtherNode(s control.Status, args []string) error {
	if s.Node == "" || s.Node != args[0] {
		return nil
	}
	return control.Usage("--wait cannot be used on %s itself, which would not see the result: run the command on another node", s.Node)
}

// addWaitFlags adds --wait and --timeout to those of c and its subcommands that commandEffects lists.
func (r *runner) addWaitFlags(c *cobra.Command) {
	for _, sub := range c.Commands() {
		r.addWaitFlags(sub)
	}
	effect, ok := commandEffects[c.CommandPath()]
	if !ok {
		return
	}
	var wait bool
	var timeout time.Duration
	c.Flags().BoolVar(&wait, "wait", false, "wait until "+effect.until)
	addWaitTimeoutFlag(c, &timeout, "with --wait: stop waiting after this `TIME`")
	run := c.RunE
	c.RunE = func(cmd *cobra.Command, args []string) error {
		dryRun, _ := cmd.Flags().GetBool("dry-run") // Most commands have no such flag.
		switch {
		case !wait && cmd.Flags().Changed("timeout"):
			return commandError{control.Usage("--timeout limits only the time that --wait waits: add --wait, or remove --timeout")}
		case !wait || dryRun:
			return run(cmd, args)
		}
		return wrapRunErrors(func(cmd *cobra.Command, args []string) error {
			return r.runAndWait(cmd, args, run, effect, timeout)
		})(cmd, args)
	}
}

// runAndWait calls run, which is the command without --wait, and then waits for its effect. It holds back JSON
// output in order to add the result of the wait to the same object.
func (r *runner) runAndWait(cmd *cobra.Command, args []string, run func(*cobra.Command, []string) error, effect commandEffect, timeout time.Duration) error {
	before := r.statusOrEmpty(cmd.Context())
	if effect.precheck != nil {
		if err := effect.precheck(before, args); err != nil {
			return err
		}
	}
	stdout := r.stdout
	var output bytes.Buffer
	if r.jsonRequested {
		r.stdout = &output
	}
	err := run(cmd, args)
	r.stdout = stdout
	if err != nil {
		stdout.Write(output.Bytes())
		return err
	}
	condition := effect.condition(waitfor.Command{Operation: r.lastOperation, Answer: r.lastAnswer, Before: before})
	w, err := r.waitUntil(cmd.Context(), condition.After(r.lastAnswer.Index), timeout)
	switch {
	case r.jsonRequested && err != nil:
		e := &control.Error{Class: control.ClassInternal, Text: "the command was accepted, but the wait for its effect was interrupted"}
		errors.As(err, &e)
		return errors.Join(err, r.printJSONWithField(output.Bytes(), "error", e))
	case err != nil:
		return err
	case r.jsonRequested:
		if err := r.printJSONWithField(output.Bytes(), "wait", w); err != nil {
			return err
		}
	case w.Met:
		r.printText(display.Printable(w.Condition))
	}
	return r.finishWait(w)
}

// printJSONWithField prints a JSON object, which must not be empty, with an additional last field.
func (r *runner) printJSONWithField(object []byte, name string, value any) error {
	encoded, err := json.Marshal(value)
	if err != nil {
		return err
	}
	fields := bytes.TrimSuffix(bytes.TrimSpace(object), []byte("}"))
	return r.printJSON(json.RawMessage(fmt.Appendf(nil, "%s,%q:%s}", fields, name, encoded)))
}
