package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// command is the page of one command.
func command(e edition, c *cobra.Command) string {
	var b strings.Builder
	b.WriteString(e.head(page(c), 8, "System Administration"))
	fmt.Fprintf(&b, ".SH NAME\n%s \\- %s\n", esc(page(c)), esc(strings.ToLower(c.Short[:1])+c.Short[1:]))
	global := options(c.InheritedFlags()) // before the line of usage, which then knows that there are flags
	b.WriteString(".SH SYNOPSIS\n" + synopsis(c.UseLine()) + "\n")
	if len(below(c)) > 0 {
		b.WriteString(".br\n" + synopsis(c.CommandPath()+" COMMAND") + "\n")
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
		b.WriteString(paragraph(p, i == 0))
	}
	if len(c.Aliases) > 0 {
		b.WriteString(".SH ALIASES\n" + lines(strings.Join(c.Aliases, ", ")) + "\n")
	}
	if len(below(c)) > 0 {
		b.WriteString(".SH COMMANDS\n" + commands(c.Commands()))
	}
	if own := options(c.LocalFlags()); own != "" {
		b.WriteString(".SH OPTIONS\n" + own)
	}
	if global != "" {
		b.WriteString(".SH GLOBAL OPTIONS\n" + global)
	}
	if exit != "" {
		b.WriteString(".SH EXIT STATUS\n" + lines(exit) + "\n")
	}
	if c.Example != "" {
		b.WriteString(".SH EXAMPLES\n" + verbatim(c.Example))
	}
	b.WriteString(".SH SEE ALSO\n" + strings.Join(related(c), ",\n") + "\n")
	return b.String()
}

// paragraph is a paragraph of help: filled, or as it is where its lines are indented.
func paragraph(p string, first bool) string {
	start := ".PP\n"
	if first {
		start = ""
	}
	if !strings.HasPrefix(p, " ") && !strings.Contains(p, "\n ") {
		return start + lines(p) + "\n"
	}
	intro, rest, _ := strings.Cut(p, "\n")
	if !strings.HasPrefix(intro, " ") {
		start += lines(intro) + "\n"
		p = rest
	}
	return start + verbatim(p)
}

var (
	literal     = regexp.MustCompile(`(^|[ \[])(--?[a-z][a-z-]*|[a-z][a-z|-]*)`)
	placeholder = regexp.MustCompile(`[A-Z][A-Z=]*`)
)

// synopsis marks what is typed as it is, and what stands for something.
func synopsis(use string) string {
	use = placeholder.ReplaceAllString(use, "\x01$0\x02")
	use = literal.ReplaceAllString(use, "$1\x03$2\x02")
	return strings.NewReplacer("\x01", `\fI`, "\x03", `\fB`, "\x02", `\fR`).Replace(esc(use))
}

// commands lists commands, each with what it does and the page that says more.
func commands(list []*cobra.Command) string {
	var b strings.Builder
	for _, c := range list {
		if !c.IsAvailableCommand() {
			continue
		}
		fmt.Fprintf(&b, ".TP\n.BR %s (8)\n%s.\n", esc(page(c)), lines(c.Short))
	}
	return b.String()
}

// options lists flags as the help does: with the word of the value, and a default that says something.
func options(flags *pflag.FlagSet) string {
	var b strings.Builder
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Hidden || f.Name == "help" {
			return
		}
		value, usage := pflag.UnquoteUsage(f)
		b.WriteString(".TP\n")
		if f.Shorthand != "" {
			fmt.Fprintf(&b, "\\fB%s\\fR, ", esc("-"+f.Shorthand))
		}
		fmt.Fprintf(&b, "\\fB%s\\fR", esc("--"+f.Name))
		if value != "" {
			fmt.Fprintf(&b, " \\fI%s\\fR", esc(value))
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
		b.WriteString("\n" + lines(usage) + "\n")
	})
	return b.String()
}

var mentioned = regexp.MustCompile(`picket( [a-z]+)+`)

// related are the pages of the commands around one, and of those that its help names.
func related(c *cobra.Command) []string {
	seen := []string{}
	see := func(x *cobra.Command) {
		if name := esc(page(x)); x != c && !slices.Contains(seen, name) {
			seen = append(seen, name)
		}
	}
	see(c.Parent())
	for _, m := range mentioned.FindAllString(strings.ReplaceAll(c.Long, "\n", " ")+"\n"+c.Example, -1) {
		if x, _, err := c.Root().Find(strings.Fields(m)[1:]); err == nil && x.IsAvailableCommand() {
			see(x)
		}
	}
	for i, name := range seen {
		seen[i] = ".BR " + name + " (8)"
	}
	return seen
}

// Marks in the page that is written by hand.
const (
	commandsHere = ".\\\" COMMANDS\n"
	optionsHere  = ".\\\" OPTIONS\n"
)

// filled puts the lists of commands and flags into the page on picket.
func filled(e edition, page string, root *cobra.Command) (string, error) {
	var all strings.Builder
	for _, g := range root.Groups() {
		fmt.Fprintf(&all, ".SS %s\n", esc(strings.TrimSuffix(g.Title, ":")))
		for _, c := range root.Commands() {
			if c.GroupID == g.ID {
				all.WriteString(commands(append([]*cobra.Command{c}, below(c)...)))
			}
		}
	}
	_, page, _ = strings.Cut(page, "\n")
	for mark, list := range map[string]string{commandsHere: all.String(), optionsHere: options(root.LocalFlags())} {
		if strings.Count(page, mark) != 1 {
			return "", fmt.Errorf("packaging/picket.8 needs one line %q", mark)
		}
		page = strings.Replace(page, mark, list, 1)
	}
	return e.head("picket", 8, "System Administration") + page, nil
}
