package cli

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// TestCommandReference checks that the manual's command reference matches the help texts. With -update it rewrites the page.
func TestCommandReference(t *testing.T) {
	const page = "../../../docs/reference/commands.md"
	want := commandReference(Commands())
	if *update {
		if err := os.WriteFile(page, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(string(got), want); d != "" {
		t.Errorf("%s is stale; run go test ./cmd/picket/cli -run TestCommandReference -update (-page +help):\n%s", page, d)
	}
}

const commandReferenceIntro = `# Command reference

<!-- Generated from the help texts by: go test ./cmd/picket/cli -run TestCommandReference -update -->

This page describes every ~picket~ command. ~picket help COMMAND~ and the man pages, such as ~man picket-group-move~,
contain the same information. Unless a command's description says otherwise, you can run it on any node. See also the
[exit codes](exit-codes.md) and the required [permissions](../security.md#access-control).

To enable tab completion of commands, nodes and groups without a package, see ~picket completion --help~.
`

// commandReference renders an index of the commands by group, followed by a section for each command.
func commandReference(root *cobra.Command) string {
	var index, sections strings.Builder
	for _, group := range root.Groups() {
		fmt.Fprintf(&index, "\n**%s**\n\n| Command | Description |\n|---|---|\n", strings.TrimSuffix(group.Title, ":"))
		for _, c := range visibleCommands(root) {
			if c.GroupID == group.ID {
				index.WriteString(commandRow(c))
			}
		}
	}
	for _, c := range visibleCommands(root) {
		writeCommand(&sections, c, "##")
	}
	return strings.ReplaceAll(commandReferenceIntro, "~", "`") + "\n## Commands by purpose\n" + index.String() +
		"\n## Global flags\n" + flagTable(root.PersistentFlags()) + sections.String()
}

func visibleCommands(c *cobra.Command) []*cobra.Command {
	return slices.DeleteFunc(slices.Clone(c.Commands()), func(sub *cobra.Command) bool { return !sub.IsAvailableCommand() })
}

func commandRow(c *cobra.Command) string {
	return fmt.Sprintf("| [`%s`](#%s) | %s. |\n", c.CommandPath(), strings.ReplaceAll(c.CommandPath(), " ", "-"), escapeMarkdown(c.Short))
}

// writeCommand writes the section of a command, and below it those of its subcommands.
func writeCommand(b *strings.Builder, c *cobra.Command, level string) {
	fmt.Fprintf(b, "\n%s %s\n\n%s.\n", level, c.CommandPath(), escapeMarkdown(c.Short))
	flags := flagTable(c.LocalFlags())
	if !c.HasAvailableSubCommands() || c.Use != c.Name() || flags != "" {
		b.WriteString(codeBlock(strings.TrimSuffix(c.UseLine(), " [flags]")))
	}
	for paragraph := range strings.SplitSeq(c.Long, "\n\n") {
		// As in the help, everything from the first indented line on is preformatted.
		prose, preformatted, found := strings.Cut("\n"+paragraph, "\n ")
		if prose = strings.TrimSpace(prose); prose != "" {
			b.WriteString("\n" + escapeMarkdown(prose) + "\n")
		}
		if found {
			b.WriteString(codeBlock(" " + preformatted))
		}
	}
	b.WriteString(flags)
	if c.Example != "" {
		b.WriteString("\nExamples:\n" + codeBlock(c.Example))
	}
	if c.HasAvailableSubCommands() {
		b.WriteString("\n| Subcommand | Description |\n|---|---|\n")
		for _, sub := range visibleCommands(c) {
			b.WriteString(commandRow(sub))
		}
	}
	for _, sub := range visibleCommands(c) {
		writeCommand(b, sub, level+"#")
	}
}

// flagTable renders the visible flags, or nothing if there are none.
func flagTable(flags *pflag.FlagSet) string {
	var rows strings.Builder
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Hidden || f.Name == "help" {
			return
		}
		value, usage := pflag.UnquoteUsage(f)
		name := strings.TrimSpace("--" + f.Name + " " + value)
		if f.Shorthand != "" {
			name = "-" + f.Shorthand + ", " + name
		}
		if usage = escapeMarkdown(usage); !slices.Contains([]string{"", "0", "0s", "false", "[]"}, f.DefValue) {
			usage += " (default `" + f.DefValue + "`)"
		}
		fmt.Fprintf(&rows, "| `%s` | %s |\n", strings.ReplaceAll(name, "|", `\|`), usage)
	})
	if rows.Len() == 0 {
		return ""
	}
	return "\n| Flag | Description |\n|---|---|\n" + rows.String()
}

// codeBlock renders text that the help indents by two spaces as an indented Markdown block.
func codeBlock(text string) string {
	var b strings.Builder
	for line := range strings.SplitSeq(text, "\n") {
		b.WriteString("\n" + strings.TrimRight("    "+strings.TrimPrefix(line, "  "), " "))
	}
	return b.String() + "\n"
}

var escapeMarkdown = strings.NewReplacer(`\`, `\\`, "`", "\\`", "*", `\*`, "<", `\<`, "|", `\|`, "\n#", "\n\\#").Replace
