package cli

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/cmd/picket/internal/waitfor"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/display"
)

func (r *runner) waitCommand() *cobra.Command {
	c := parentCommand("wait", "look", "Wait until the cluster, a group or a node is ready",
		r.waitHealthyCommand(), r.waitGroupCommand(), r.waitNodeCommand(), r.waitSafeToStopCommand())
	c.Long = `Blocks until a condition holds or the timeout expires. The command changes nothing, and it trusts
only a current status from the leader. It keeps waiting while the daemon is not running, the
machine has not joined a cluster, or there is no quorum, so a boot script can run it at any time.
With --timeout 0, it checks once. See docs/how-to/scripting.md.

Exit codes: 0 the condition holds, 7 the timeout expired and the condition does not hold, 3 the
timeout expired and the daemon or the leader could not be reached, 2 the command line is invalid or
a name is unknown. A name is unknown only after a cluster configuration has been applied.`
	c.Example = `  picket wait healthy --timeout 10m
  picket wait group web --on node2`
	return c
}

func (r *runner) waitHealthyCommand() *cobra.Command {
	var ignore []string
	c := r.configureWaitCommand(&cobra.Command{
		Use:   "healthy [--ignore CODE]",
		Short: "Wait until every node is online and every group is running",
		Long: `Waits until every node is online, every node that should vote does so, the witness vote is
available if the cluster has one, every group that should run is running and passes its health
checks, every replica is in sync, no group is starting, stopping or moving, and the status reports
no fault.

Warnings about the cluster's design or an operator's request do not count. For example, a cluster
can be healthy without fence devices, with a node on standby, with a stopped group, before it has
a configuration, and before an upgrade is finalized. docs/how-to/scripting.md lists these warnings.`,
		Args: exactArgs(),
	}, func([]string) (waitfor.Condition, error) {
		for i, code := range ignore {
			ignore[i] = strings.ToUpper(code)
			if !slices.ContainsFunc(reason.All(), func(e reason.Entry) bool { return string(e.Code) == ignore[i] }) {
				return waitfor.Condition{}, control.Usage("--ignore: '%s' is not a reason code; to list the codes, run: picket explain", code)
			}
		}
		return waitfor.Healthy(ignore), nil
	})
	c.Flags().StringSliceVar(&ignore, "ignore", nil, "also accept the warning with this reason `CODE` (repeatable)")
	return c
}

func (r *runner) waitGroupCommand() *cobra.Command {
	var node string
	var stopped bool
	var c *cobra.Command
	c = r.configureWaitCommand(&cobra.Command{
		Use:   "group GROUP [--on NODE] [--stopped]",
		Short: "Wait until a resource group is running",
		Long: `Waits until GROUP is running and passes its health checks, with no restart, move or configuration
change pending. The command keeps waiting while the group has failed, because picket tries again.`,
		Args: exactArgs("GROUP"),
	}, func(args []string) (waitfor.Condition, error) {
		switch hasNode := c.Flags().Changed("on"); {
		case hasNode && node == "":
			return waitfor.Condition{}, control.Usage("--on requires the name of a node, but its value is empty")
		case hasNode && stopped:
			return waitfor.Condition{}, control.Usage("--on and --stopped cannot be used together")
		case stopped:
			return waitfor.GroupStopped(args[0]), nil
		}
		return waitfor.GroupRunning(args[0], node), nil
	})
	c.Flags().StringVar(&node, "on", "", "wait until the group is running on this `NODE`")
	c.Flags().BoolVar(&stopped, "stopped", false, "wait until the group is stopped instead")
	return c
}

func (r *runner) waitNodeCommand() *cobra.Command {
	return r.configureWaitCommand(&cobra.Command{
		Use:   "node [NODE]",
		Short: "Wait until a node is online",
		Long: `Waits until NODE is online, votes and receives the Raft log. NODE defaults to this node. A node
that is on standby or in maintenance mode counts as online. So does a node that gets no vote
because the number of voters would be even, such as the second of two nodes without a witness.`,
		Args: atMostOneArg,
	}, func(args []string) (waitfor.Condition, error) { return waitfor.NodeOnline(strings.Join(args, "")), nil })
}

func (r *runner) waitSafeToStopCommand() *cobra.Command {
	return r.configureWaitCommand(&cobra.Command{
		Use:   "safe-to-stop [NODE]",
		Short: "Wait until a node can be shut down without an outage",
		Long: `Waits until the cluster would keep its quorum, its groups and their in-sync replicas if NODE were
shut down. NODE defaults to this node.

The command reserves nothing, so two nodes that wait at the same time can both succeed. Unless a
single script takes the nodes down one at a time, use "picket node drain" instead.`,
		Args: atMostOneArg,
	}, func(args []string) (waitfor.Condition, error) { return waitfor.SafeToStop(strings.Join(args, "")), nil })
}

func atMostOneArg(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	return exactArgs("")(cmd, args)
}

// configureWaitCommand sets up c to wait for the condition that its arguments describe, and returns c.
func (r *runner) configureWaitCommand(c *cobra.Command, condition func(args []string) (waitfor.Condition, error)) *cobra.Command {
	var asJSON, allowUnknown bool
	var timeout time.Duration
	c.RunE = wrapRunErrors(func(cmd *cobra.Command, args []string) error {
		if _, err := optionalNodeArg(cmd, args); err != nil { // It rejects an empty group name as well.
			return err
		}
		cond, err := condition(args)
		if err != nil {
			return err
		}
		if allowUnknown {
			cond = cond.AllowingUnknownNames()
		}
		w, err := r.waitUntil(cmd.Context(), cond, timeout)
		if err != nil {
			return err
		}
		text := ""
		if w.Met {
			text = display.Printable(w.Condition)
		}
		if err := r.printResult(asJSON, w, text); err != nil {
			return err
		}
		if !asJSON && w.Met {
			for _, line := range findingLines(w.Ignored) {
				r.notef("note: %s", line)
			}
		}
		return r.finishWait(w)
	})
	addJSONFlag(c, &asJSON)
	addWaitTimeoutFlag(c, &timeout, "give up after this `TIME`; 0 checks once")
	if len(argumentPlaceholders(c)) > 0 {
		c.Flags().BoolVar(&allowUnknown, "allow-unknown", false, "wait for an unknown group or node to appear instead of exiting with code 2")
	}
	return c
}

// addWaitTimeoutFlag adds the flag --timeout, which defaults to defaultWaitTimeout.
func addWaitTimeoutFlag(c *cobra.Command, timeout *time.Duration, usage string) {
	*timeout = defaultWaitTimeout
	c.Flags().Var((*timeoutFlag)(timeout), "timeout", usage)
}

// timeoutFlag is a duration flag that rejects negative values, which other tools read as "wait forever".
type timeoutFlag time.Duration

func (t *timeoutFlag) String() string { return time.Duration(*t).String() }

func (t *timeoutFlag) Type() string { return "duration" }

func (t *timeoutFlag) Set(s string) error {
	d, err := time.ParseDuration(s)
	if err != nil || d < 0 {
		return errors.New("use 0 or a positive duration with a unit, such as 90s, 10m or 1h")
	}
	*t = timeoutFlag(d)
	return nil
}
