package cli

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// A suggestion names the picket command for something that users of pcs, crm, patronictl, systemctl or kubectl are
// likely to type. It is printed only after the command line has failed, so it never changes what a command does.
type suggestion struct {
	// guesses is a comma-separated list. Each guess is a command path without "picket", followed by the first argument
	// or by a flag. The argument "*" stands for any word that does not resemble a subcommand.
	guesses string
	advice  string
}

var suggestions = []suggestion{
	{"failover, promote, demote, takeover, switchover, move, migrate, relocate, node failover, node promote, " +
		"group failover, group promote, group demote, group switchover, group migrate, group relocate",
		"Failover is automatic. To move a group and its primary manually, run:\n  picket group move GROUP [--to NODE]"},
	{"group move --candidate, group move --node",
		"Name the group, and specify the destination with --to:\n  picket group move GROUP --to NODE"},
	{"drain, reboot, node reboot", "To move all groups off a node before you reboot it, run:\n  picket node drain NODE"},
	{"cordon, standby, evacuate, node cordon, node evacuate, node switchover",
		"To move all groups off a node and keep them off, run:\n  picket node standby NODE"},
	{"uncordon, unstandby, online, node uncordon, node unstandby, node unmaintenance, node ready, node resume",
		"To return a node to service after standby or maintenance, run:\n  picket node online NODE"},
	{"pause, maintenance, unmanage, group pause, group maintenance, node pause",
		"To stop managing a group or a node while its services keep running, run:\n  picket group unmanage GROUP\n  picket node maintenance NODE"},
	{"resume, manage, group resume",
		"To manage a group or a node again, run:\n  picket group manage GROUP\n  picket node online NODE"},
	{"resource, resources, service, services",
		"Resources are defined in the cluster configuration and managed in groups:\n  picket status\n  picket group start|stop|restart|move|cleanup GROUP\n  picket config show"},
	{"start, stop, restart, enable, disable",
		"To control a resource group, or the daemon on this node, run:\n  picket group start|stop|restart GROUP\n  systemctl start|stop picket"},
	{"group enable, group disable", "To start or stop a resource group, run:\n  picket group start|stop GROUP"},
	{"node start, node stop, node restart",
		"To start or stop picket on a node, run this on that node:\n  systemctl start|stop picket"},
	{"cleanup, refresh, reset-failed, group refresh, group reset-failed",
		"To clear the failures of a group, run:\n  picket group cleanup GROUP"},
	{"ban, unban, clear, group clear, group unmove, group unmigrate",
		"To keep a group off a node, lift that ban, or forget a manual move, run:\n  picket group ban GROUP --node NODE\n  picket group unban GROUP\n  picket group cleanup GROUP"},
	{"stonith, fencing, poweroff, node poweroff, node kill, fence *",
		"The fencing (STONITH) commands are:\n  picket fence devices       list the fence devices\n  picket fence history       list past fencing operations\n  picket fence test NODE     check a node's fence devices\n  picket node fence NODE     power off a node"},
	{"fence --confirm, fence confirm --yes-i-mean",
		"To confirm that a node is down, run:\n  picket fence confirm NODE --confirm NODE --reason TEXT"},
	{"fence test --watchdog", "To test a watchdog, which resets the machine, run:\n  picket fence drill NODE --watchdog"},
	{"fence list, fence ls, fence status, fence show, fence config",
		"For information about fencing, run:\n  picket fence devices\n  picket fence history"},
	{"log, logs, journal, history, tail",
		"To show the cluster's events, or the daemon's log on this node, run:\n  picket events [--follow]\n  journalctl -u picket"},
	{"list, ls, topology, describe, get, show, info, health, mon, monitor, top, watch, quorum, members, nodes, groups, is-active, status -w, " +
		"status nodes, status groups, status resources, status cluster, status quorum, status --full, " +
		"node list, node ls, node status, node show, group list, group ls, group status, group show",
		"To show all nodes and groups, or the details of one, run:\n  picket status [--all] [--watch]\n  picket why GROUP|NODE"},
	{"status -o, status --output, status --format",
		"For machine-readable output, run:\n  picket status --json"},
	{"cluster",
		"To create, join or inspect a cluster, run:\n  picket init\n  picket join ADDRESS\n  picket status"},
	{"setup, add, node add, node join",
		"To create a cluster, run picket init. To add a node, run:\n  picket token create        on a node of the cluster\n  picket join ADDRESS        on the new node"},
	{"remove, leave, node delete, node rm",
		"To remove a node from the cluster, run:\n  picket node remove NODE"},
	{"edit, edit-config, configure, create, delete, set, property, constraint, config edit, config set, config apply, config push, " +
		"group create, group add, group edit, group delete, group remove",
		"To change groups, resources, constraints or settings, edit a copy of the\ncluster configuration and apply it:\n  picket config show >cluster.yaml\n  picket apply cluster.yaml"},
	{"show-config, cib, cat, config dump, config export, config get, config view",
		"To print the cluster configuration, run:\n  picket config show"},
	{"validate, verify, check, diff, config check, config verify",
		"To check a configuration file, compare it, or check this machine, run:\n  picket config validate FILE\n  picket config diff FILE\n  picket doctor"},
	{"rollback, rollout, undo",
		"To restore an earlier cluster configuration, run:\n  picket config history\n  picket config rollback REV"},
	{"apply -f, apply --file, apply --filename",
		"Specify the file as an argument, without a flag:\n  picket apply FILE"},
	{"apply --confirm, config rollback --confirm",
		"To roll a change back unless you confirm it in time, run:\n  picket apply FILE --rollback-after TIME\n  picket config rollback REV --rollback-after TIME"},
	{"init --confirm, join --confirm", "To accept an address that this machine does not have, use --allow-missing ADDRESS."},
	{"group manage --force, node online --force", "To proceed although data may be lost, use --accept-data-loss."},
	{"token ls", "To list the join tokens, run:\n  picket token list"},
	{"daemon-reload, config reload",
		"To reload the node configuration, or apply a cluster configuration, run:\n  picket reload\n  picket apply FILE"},
	{"qdevice, arbiter",
		"The tie-breaker of a two-node cluster is called a witness. See:\n  picket witness --help"},
	{"report, sosreport",
		"To collect diagnostic information, run:\n  picket support"},
	{"ui, gui, dashboard",
		"To open the web UI, run:\n  picket web"},
	{"-v",
		"To print the version, run:\n  picket --version"},
}

// findSuggestion returns the advice for a command line that failed in cmd, or "" if there is none.
func findSuggestion(cmd *cobra.Command, args []string) string {
	// The parser keeps the arguments that precede an unknown flag.
	var words []string
	if positional := cmd.Flags().Args(); len(positional) > 0 {
		words = append(words, positional[0])
	}
	for _, arg := range args {
		if strings.HasPrefix(arg, "-") {
			name, _, _ := strings.Cut(arg, "=")
			words = append(words, name)
		}
	}
	if len(cmd.Flags().Args()) > 0 && len(cmd.SuggestionsFor(words[0])) == 0 {
		words = append(words, "*")
	}
	for _, word := range words {
		guess := strings.TrimPrefix(cmd.CommandPath()+" "+word, "picket ")
		for _, s := range suggestions {
			if slices.Contains(strings.Split(s.guesses, ", "), guess) {
				return s.advice
			}
		}
	}
	return ""
}

// usageMessage returns the text to print for a command line that cobra rejected with err.
func usageMessage(cmd *cobra.Command, args []string, err error) string {
	advice := findSuggestion(cmd, args)
	if advice == "" {
		return strings.TrimSpace(err.Error()) + "\nSee: " + cmd.CommandPath() + " --help"
	}
	// Cobra reports an unknown flag first, even if the flag follows an unknown command.
	if positional := cmd.Flags().Args(); len(positional) > 0 && cmd.HasSubCommands() && cmd.ValidateArgs(positional) != nil {
		err = unknownCommandError(cmd, positional[0])
	}
	return err.Error() + "\n" + advice
}

// explainMoveOfNode replaces the error of a move whose argument is a node, as it is in other tools. It returns any other
// error unchanged.
func (r *runner) explainMoveOfNode(ctx context.Context, op control.Operation, err error) error {
	e, ok := errors.AsType[*control.Error](err)
	if op.Kind != "group-move" || !ok || e.Class != control.ClassUsage && e.Class != control.ClassRefused ||
		!isNodeButNotGroup(r.statusOrEmpty(ctx), op.Group) {
		return err
	}
	node := op.Group
	return &control.Error{
		Class: e.Class,
		Code:  e.Code,
		Text: node + " is a node, not a resource group\n" +
			"To move one group to " + node + ", run: picket group move GROUP --to " + node + "\n" +
			"To move all groups off " + node + ", run: picket node standby " + node,
	}
}

// isNodeButNotGroup reports whether the cluster has a node, but no group, with the given name.
func isNodeButNotGroup(s control.Status, name string) bool {
	return slices.ContainsFunc(s.Nodes, func(n control.NodeStatus) bool { return n.Name == name }) &&
		!slices.ContainsFunc(s.Groups, func(g control.GroupStatus) bool { return g.Name == name })
}
