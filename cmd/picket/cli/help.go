package cli

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
)

// commandsByTask is the top-level help. It must name every top-level command, and fit on a console of 24 lines.
const commandsByTask = `See what is wrong         status, why GROUP|NODE, events, explain CODE
Check this machine        doctor, support (collects data for a bug report)
Monitor the cluster       web, metrics, alerts, alerts test
Create a cluster          init, bootstrap (unattended), witness (for two nodes)
Add or remove a node      token create, join (on the new node), node remove
Add or change a service   config new|show (prints a file to edit), apply FILE
Review or undo a change   config validate|diff|history|rollback
Switch a service over     group move, group cleanup (forgets moves and bans)
Control a service         group start|stop|restart, group cleanup (failures)
Patch or reboot a node    node drain|undrain
Keep services off a node  node standby|online (all), group ban|unban (one)
Work on running services  node maintenance|online (all), group unmanage|manage
Predict a failover        simulate
Check fencing             fence devices|history|test, fence drill (cuts power)
Power off a hung node     node fence
Declare a node to be off  fence confirm (can destroy data if it is running)
Maintain PostgreSQL       postgresql status|restart|reinit|recover
Upgrade picket            reload (also rereads node.yaml), upgrade finalize
Replace keys              key rotate (heartbeats), ca rotate (certificates)
Migrate to picket         import, shadow
Scripts and other tasks   wait, version, completion, daemon, debug`

// modeTable says which of five similar commands to use. docs/how-to/maintenance.md has the same table with more detail.
const modeTable = `  Task                       Command           Services   Ends with
  Patch or reboot a node     node drain        move away  reboot, node undrain
  Keep all groups off it     node standby      move away  node online
  Keep one group off it      group ban         move away  group unban
  Work on a node's services  node maintenance  stay       node online
  Work on one service        group unmanage    stay       group manage`

// withModeTable adds modeTable to the help of c, and returns c.
func withModeTable(c *cobra.Command) *cobra.Command {
	c.Long = "For planned work, choose a command from this table. Services that stay do not fail over.\n\n" + modeTable
	return c
}

// printUsage prints the same usage text as cobra does, wrapped to fit a terminal. It avoids cobra's template,
// because text/template forces the linker to keep every exported method of every package. That would add 3.4 MB
// to a binary that the daemon locks in memory.
func printUsage(c *cobra.Command) error {
	if !c.HasParent() {
		c.Println(commandsByTask)
		return nil
	}
	var b strings.Builder
	b.WriteString("Usage:")
	if c.Runnable() {
		b.WriteString("\n  " + c.UseLine())
	}
	if c.HasAvailableSubCommands() {
		b.WriteString("\n  " + c.CommandPath() + " [command]")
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

func writeCommandList(b *strings.Builder, c *cobra.Command) {
	b.WriteString("\n\nAvailable Commands:")
	for _, sub := range c.Commands() {
		if sub.IsAvailableCommand() {
			fmt.Fprintf(b, "\n  %-*s %s", sub.NamePadding(), sub.Name(), sub.Short)
		}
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
