package cli

import (
	"errors"
	"slices"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
)

// aliases lists, by command path, the names under which other tools know a command. An alias has exactly the effect
// that its name has in those tools; a name that is only similar belongs in suggestions. Do not add an alias below a
// command that accepts arguments, such as "picket fence", because it would hide a node of that name.
var aliases = map[string][]string{
	"picket status":          {"list", "ls", "topology"},
	"picket why":             {"describe"},
	"picket config show":     {"get", "view"},
	"picket config validate": {"check", "verify"},
	"picket group move":      {"migrate", "switchover"},
	"picket group start":     {"enable"},
	"picket group stop":      {"disable"},
	"picket token list":      {"ls"},
}

// addAliases sets the aliases of c and of its subcommands.
func addAliases(c *cobra.Command) {
	c.Aliases = aliases[c.CommandPath()]
	for _, sub := range c.Commands() {
		addAliases(sub)
	}
}

// switchoverCommand returns "picket group move" as a top-level command.
func (r *runner) switchoverCommand() *cobra.Command {
	commands := r.verbCommands("group")
	c := commands[slices.IndexFunc(commands, func(c *cobra.Command) bool { return c.Name() == "move" })]
	c.Use = "switchover" + c.Use[len("move"):]
	c.GroupID = "act"
	c.Short = "Move a group to another node (same as picket group move)"
	c.Long += "\n\nThis command is the same as \"picket group move\". To move all groups off a node, use \"picket node standby\"."
	c.Example = "  picket switchover web\n  picket switchover web --to node2"
	move := c.RunE
	c.RunE = func(cmd *cobra.Command, args []string) error {
		err := move(cmd, args)
		var e *control.Error
		if errors.As(err, &e) && (e.Class == control.ClassUsage || e.Class == control.ClassRefused) &&
			isNodeButNotGroup(r.statusOrEmpty(cmd.Context()), args[0]) {
			node := args[0]
			return commandError{&control.Error{
				Class: e.Class,
				Code:  e.Code,
				Text: node + " is a node, not a resource group\n" +
					"To move one group to " + node + ", run: picket switchover GROUP --to " + node + "\n" +
					"To move all groups off " + node + ", run: picket node standby " + node,
			}}
		}
		return err
	}
	return c
}

// isNodeButNotGroup reports whether the cluster has a node, but no group, with the given name.
func isNodeButNotGroup(s control.Status, name string) bool {
	return slices.ContainsFunc(s.Nodes, func(n control.NodeStatus) bool { return n.Name == name }) &&
		!slices.ContainsFunc(s.Groups, func(g control.GroupStatus) bool { return g.Name == name })
}
