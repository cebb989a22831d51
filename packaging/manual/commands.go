package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// commandPage returns the man page of one command.
func commandPage(e edition, c *cobra.Command) string {
	var b strings.Builder
	b.WriteString(e.titleLine(pageName(c), 8, "System Administration"))
	fmt.Fprintf(&b, ".SH NAME\n%s \\- %s\n", escape(pageName(c)), escape(strings.ToLower(c.Short[:1])+c.Short[1:]))
	global := formatOptions(c.InheritedFlags()) // Call this before UseLine, which only then knows that the command has flags.
	b.WriteString(".SH SYNOPSIS\n" + formatSynopsis(c.UseLine()) + "\n")
	if len(availableDescendants(c)) > 0 {
		b.WriteString(".br\n" + formatSynopsis(c.CommandPath()+" COMMAND") + "\n")
	}
	long, exit := c.Long, ""
	if long == "" {
		long = c.Short + "."
	}
	b.WriteString(".SH DESCRIPTION\n")
	for i, p := range strings.Split(long, "\n\n") {
		if codes, ok := strings.CutPrefix(p, "Exit codes: "); ok {
			exit = codes
			continue
		}
		b.WriteString(formatParagraph(p, i == 0))
	}
	if len(availableDescendants(c)) > 0 {
		b.WriteString(".SH COMMANDS\n" + formatCommandList(c.Commands()))
	}
	if own := formatOptions(c.LocalFlags()); own != "" {
		b.WriteString(".SH OPTIONS\n" + own)
	}
	if global != "" {
		b.WriteString(".SH GLOBAL OPTIONS\n" + global)
	}
	if exit != "" {
		b.WriteString(".SH EXIT STATUS\n" + escapeLines(exit) + "\n")
	}
	if c.Example != "" {
		b.WriteString(".SH EXAMPLES\n" + formatVerbatim(c.Example))
	}
	b.WriteString(".SH SEE ALSO\n" + strings.Join(seeAlsoEntries(c), ",\n") + "\n")
	return b.String()
}

// formatParagraph converts a paragraph of help text to roff. The text is filled, unless its lines are indented,
// in which case they are kept verbatim.
func formatParagraph(p string, first bool) string {
	start := ".PP\n"
	if first {
		start = ""
	}
	if !strings.HasPrefix(p, " ") && !strings.Contains(p, "\n ") {
		return start + escapeLines(p) + "\n"
	}
	intro, rest, _ := strings.Cut(p, "\n")
	if !strings.HasPrefix(intro, " ") {
		start += escapeLines(intro) + "\n"
		p = rest
	}
	return start + formatVerbatim(p)
}

var (
	literalPattern     = regexp.MustCompile(`(^|[ \[])(--?[a-z][a-z-]*|[a-z][a-z|-]*)`)
	placeholderPattern = regexp.MustCompile(`[A-Z][A-Z=]*`)
)

// formatSynopsis converts a usage line to roff, with literal words in bold and placeholders in italics.
func formatSynopsis(use string) string {
	use = placeholderPattern.ReplaceAllString(use, "\x01$0\x02")
	use = literalPattern.ReplaceAllString(use, "$1\x03$2\x02")
	return strings.NewReplacer("\x01", `\fI`, "\x03", `\fB`, "\x02", `\fR`).Replace(escape(use))
}

// formatCommandList lists the available commands, each with a reference to its page and its summary.
func formatCommandList(list []*cobra.Command) string {
	var b strings.Builder
	for _, c := range list {
		if !c.IsAvailableCommand() {
			continue
		}
		fmt.Fprintf(&b, ".TP\n.BR %s (8)\n%s.\n", escape(pageName(c)), escapeLines(c.Short))
	}
	return b.String()
}

// formatOptions lists flags as the help text does, with the name of the value and any default that is not a
// zero value.
func formatOptions(flags *pflag.FlagSet) string {
	var b strings.Builder
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Hidden || f.Name == "help" {
			return
		}
		value, usage := pflag.UnquoteUsage(f)
		b.WriteString(".TP\n")
		if f.Shorthand != "" {
			fmt.Fprintf(&b, "\\fB%s\\fR, ", escape("-"+f.Shorthand))
		}
		fmt.Fprintf(&b, "\\fB%s\\fR", escape("--"+f.Name))
		if value != "" {
			fmt.Fprintf(&b, " \\fI%s\\fR", escape(value))
		}
		switch f.DefValue {
		case "", "0", "false", "[]", "0s":
		default:
			if f.Value.Type() == "string" {
				usage += fmt.Sprintf(" (default %q)", f.DefValue)
			} else {
				usage += fmt.Sprintf(" (default %s)", f.DefValue)
			}
		}
		b.WriteString("\n" + escapeLines(usage) + "\n")
	})
	return b.String()
}

var commandMention = regexp.MustCompile(`picket( [a-z]+)+`)

// seeAlsoEntries returns references to the page of a command's parent and to the pages of the commands that its
// help mentions.
func seeAlsoEntries(c *cobra.Command) []string {
	seen := []string{}
	add := func(x *cobra.Command) {
		if name := escape(pageName(x)); x != c && !slices.Contains(seen, name) {
			seen = append(seen, name)
		}
	}
	add(c.Parent())
	for _, m := range commandMention.FindAllString(strings.ReplaceAll(c.Long, "\n", " ")+"\n"+c.Example, -1) {
		if x, _, err := c.Root().Find(strings.Fields(m)[1:]); err == nil && x.IsAvailableCommand() {
			add(x)
		}
	}
	for i, name := range seen {
		seen[i] = ".BR " + name + " (8)"
	}
	return seen
}

// These markers in the handwritten picket.8 are replaced with generated lists.
const (
	commandsMarker = ".\\\" COMMANDS\n"
	optionsMarker  = ".\\\" OPTIONS\n"
)

// overviewPage returns picket(8). It inserts the lists of commands and flags into the handwritten page, and
// replaces the first line with the title line.
func overviewPage(e edition, page string, root *cobra.Command) (string, error) {
	var all strings.Builder
	for _, g := range root.Groups() {
		fmt.Fprintf(&all, ".SS %s\n", escape(strings.TrimSuffix(g.Title, ":")))
		for _, c := range root.Commands() {
			if c.GroupID == g.ID {
				all.WriteString(formatCommandList(append([]*cobra.Command{c}, availableDescendants(c)...)))
			}
		}
	}
	_, page, _ = strings.Cut(page, "\n")
	for mark, list := range map[string]string{commandsMarker: all.String(), optionsMarker: formatOptions(root.LocalFlags())} {
		if strings.Count(page, mark) != 1 {
			return "", fmt.Errorf("packaging/picket.8 needs one line %q", mark)
		}
		page = strings.Replace(page, mark, list, 1)
	}
	return e.titleLine("picket", 8, "System Administration") + page, nil
}
