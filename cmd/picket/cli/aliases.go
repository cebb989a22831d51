package cli

import (
	"cmp"
	"errors"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Each task has one spelling in the help, in messages and in the manual. This file keeps all other spellings working,
// and docs/reference/older-spellings.md lists them.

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

// renamedFlags maps, by command path, the older name of a flag to its current name.
var renamedFlags = map[string]map[string]string{
	"picket apply":           {"confirm": "rollback-after"},
	"picket config rollback": {"confirm": "rollback-after"},
	"picket fence confirm":   {"yes-i-mean": "confirm"},
	"picket group manage":    {"force": "accept-data-loss"},
	"picket init":            {"confirm": "allow-missing"},
	"picket join":            {"confirm": "allow-missing"},
	"picket node online":     {"force": "accept-data-loss"},
}

// movedCommands maps the older path of a command to its current path.
var movedCommands = map[string]string{
	"picket fence":      "picket node fence",
	"picket switchover": "picket group move",
}

// currentPath returns the path by which the tables of this package know c.
func currentPath(c *cobra.Command) string {
	return cmp.Or(movedCommands[c.CommandPath()], c.CommandPath())
}

// addOlderSpellings adds the hidden spellings to a tree of commands that is otherwise complete.
func (r *runner) addOlderSpellings(root *cobra.Command) {
	addAliases(root)
	addSwitchover(root)
	acceptNodeAfterFence(root)
	r.acceptWatchdogInFenceTest(findCommand(root, "picket fence test"))
}

func findCommand(root *cobra.Command, path string) *cobra.Command {
	c, _, _ := root.Find(strings.Fields(path)[1:]) // TestOlderSpellingsWork covers every path.
	return c
}

// addAliases applies aliases and renamedFlags to c and to its subcommands.
func addAliases(c *cobra.Command) {
	c.Aliases = aliases[c.CommandPath()]
	renamed := renamedFlags[c.CommandPath()]
	c.Flags().SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		return pflag.NormalizedName(cmp.Or(renamed[name], name))
	})
	for _, sub := range c.Commands() {
		addAliases(sub)
	}
}

// shareFlags gives c hidden flags that set the same variables as the flags of current.
func shareFlags(c, current *cobra.Command) {
	current.LocalFlags().VisitAll(func(f *pflag.Flag) {
		hidden := *f
		hidden.Hidden = true
		c.Flags().AddFlag(&hidden)
	})
}

func addSwitchover(root *cobra.Command) {
	move := findCommand(root, movedCommands["picket switchover"])
	c := &cobra.Command{
		Use:    "switchover GROUP",
		Short:  move.Short,
		Hidden: true,
		Args:   func(_ *cobra.Command, args []string) error { return move.ValidateArgs(args) },
		RunE:   move.RunE,
	}
	c.SetHelpFunc(func(*cobra.Command, []string) { _ = move.Help() }) // Help never fails.
	shareFlags(c, move)
	root.AddCommand(c)
}

// acceptNodeAfterFence makes "picket fence" take any word that is not one of its subcommands for a node to power off.
func acceptNodeAfterFence(root *cobra.Command) {
	c, current := findCommand(root, "picket fence"), findCommand(root, movedCommands["picket fence"])
	shareFlags(c, current)
	c.RunE = current.RunE
	c.Args = func(cmd *cobra.Command, args []string) error {
		switch len(args) {
		case 0:
			// Do not ask for the missing NODE. Someone who meant "confirm" and typed "--confirm" would then cut the power.
			return errors.New("missing command: use devices, history, test, drill or confirm")
		case 1:
			return nil
		}
		return rejectUnknownSubcommand(cmd, args)
	}
}

func (r *runner) acceptWatchdogInFenceTest(c *cobra.Command) {
	watchdog, confirm := c.Flags().Bool("watchdog", false, ""), c.Flags().String("confirm", "", "")
	c.Flag("watchdog").Hidden, c.Flag("confirm").Hidden = true, true
	check := c.RunE
	drill := wrapRunErrors(func(cmd *cobra.Command, args []string) error { return r.runWatchdogDrill(cmd, args[0], *confirm) })
	c.RunE = func(cmd *cobra.Command, args []string) error {
		if *watchdog {
			return drill(cmd, args)
		}
		return check(cmd, args)
	}
}
