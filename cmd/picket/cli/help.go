package cli

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
)

// printUsage prints the same usage text as cobra does, wrapped to fit a terminal. It avoids cobra's template,
// because text/template forces the linker to keep every exported method of every package. That would add 3.4 MB
// to a binary that the daemon locks in memory.
func printUsage(c *cobra.Command) error {
	var b strings.Builder
	b.WriteString("Usage:")
	if c.Runnable() {
		b.WriteString("\n  " + c.UseLine())
	}
	if c.HasAvailableSubCommands() {
		b.WriteString("\n  " + c.CommandPath() + " [command]")
	}
	if len(c.Aliases) > 0 {
		b.WriteString("\n\nAliases:\n  " + c.NameAndAliases())
	}
	if c.HasExample() {
		b.WriteString("\n\nExamples:\n" + c.Example)
	}
	if c.HasAvailableSubCommands() {
		writeCommandList(&b, c)
	}
	if c.HasAvailableLocalFlags() {
		b.WriteString("\n\nFlags:\n" + strings.TrimRight(c.LocalFlags().FlagUsagesWrapped(defaultWidth), " \n"))
	}
	if c.HasAvailableInheritedFlags() {
		b.WriteString("\n\nGlobal Flags:\n" + strings.TrimRight(c.InheritedFlags().FlagUsagesWrapped(defaultWidth), " \n"))
	}
	if c.HasAvailableSubCommands() {
		fmt.Fprintf(&b, "\n\nUse %q for more information about a command.", c.CommandPath()+" [command] --help")
	}
	c.Println(b.String())
	return nil
}

// writeCommandList lists the subcommands of c, by group if c has groups.
func writeCommandList(b *strings.Builder, c *cobra.Command) {
	list := func(title string, include func(*cobra.Command) bool) {
		b.WriteString("\n\n" + title)
		for _, sub := range c.Commands() {
			if include(sub) && (sub.IsAvailableCommand() || sub.Name() == "help") {
				fmt.Fprintf(b, "\n  %-*s %s", sub.NamePadding(), sub.Name(), sub.Short)
			}
		}
	}
	if len(c.Groups()) == 0 {
		list("Available Commands:", func(*cobra.Command) bool { return true })
		return
	}
	for _, g := range c.Groups() {
		list(g.Title, func(sub *cobra.Command) bool { return sub.GroupID == g.ID })
	}
	if !c.AllChildCommandsHaveGroup() {
		list("Additional Commands:", func(sub *cobra.Command) bool { return sub.GroupID == "" })
	}
}

// reflowHelp wraps the long help of c and of its subcommands to defaultWidth. It leaves paragraphs that contain
// an indented line unchanged.
func reflowHelp(c *cobra.Command) {
	var out []string
	for _, p := range strings.Split(c.Long, "\n\n") {
		if !strings.HasPrefix(p, " ") && !strings.Contains(p, "\n ") {
			p = strings.Join(wrap(p, defaultWidth), "\n")
		}
		out = append(out, p)
	}
	c.Long = strings.TrimSpace(strings.Join(out, "\n\n"))
	for _, k := range c.Commands() {
		reflowHelp(k)
	}
}

// Commands returns the tree of all commands with their help texts, for generating documentation.
func Commands() *cobra.Command {
	return newRunner(strings.NewReader(""), io.Discard, io.Discard, Hooks{}).rootCommand()
}
