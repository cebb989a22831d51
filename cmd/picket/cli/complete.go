package cli

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/display"
)

// completeTimeout limits how long tab completion waits for the daemon. If the daemon does not respond in time,
// no names are offered.
var completeTimeout = 300 * time.Millisecond

// completion is a word that the shell can insert, with the description that the shell displays next to it.
type completion struct{ text, description string }

// completers maps each placeholder (an uppercase word in a command's Use line or in a flag's help) to a
// function that lists its values. For a flag, an entry for the flag's uppercase name takes precedence over one
// for its placeholder. Apart from FILE, PATH and DIR, a placeholder without an entry has no completions.
var completers = map[string]func(r *runner, cmd *cobra.Command, args []string) []completion{
	"NODE":     (*runner).completeNodes,
	"NODES":    (*runner).completeNodes,
	"GROUP":    (*runner).completeGroups,
	"RESOURCE": (*runner).completeResources,
	"DEVICE":   (*runner).completeDevices,
	"REV":      (*runner).completeRevisions,
	"REPLAY":   (*runner).completeDecisions,
	"REVISION": (*runner).completeRevisions,
	"CODE":     completeReasonCodes,
	"IF=ADDR":  func(*runner, *cobra.Command, []string) []completion { return completeLinks(true) },
	"NIC":      func(*runner, *cobra.Command, []string) []completion { return completeLinks(false) },
	"TIME":     fixedWordCompleter("10m", "30m", "1h", "2h", "8h", "24h"),
	"EVERY":    fixedWordCompleter("500ms", "1s", "2s", "5s", "10s"),
	"LEVEL":    fixedWordCompleter("debug", "info", "warn", "error"),
	"ROLE":     fixedWordCompleter("member", "witness", "replica"),
	"COLOR":    fixedWordCompleter(colorModes...),
	"WATCHDOG": func(*runner, *cobra.Command, []string) []completion {
		found, _ := filepath.Glob("/dev/watchdog*")
		return fixedWordCompleter(append(found, "auto", "off")...)(nil, nil, nil)
	},
}

func fixedWordCompleter(words ...string) func(*runner, *cobra.Command, []string) []completion {
	return func(*runner, *cobra.Command, []string) []completion {
		var out []completion
		for _, w := range words {
			out = append(out, completion{text: w})
		}
		return out
	}
}

// isCompletionRequest reports whether args are a shell's request for completions.
func isCompletionRequest(args []string) bool {
	return len(args) > 0 && (args[0] == cobra.ShellCompRequestCmd || args[0] == cobra.ShellCompNoDescRequestCmd)
}

// registerCompletions adds argument and flag completion to c and to all of its subcommands.
func (r *runner) registerCompletions(c *cobra.Command) {
	placeholders := argumentPlaceholders(c)
	if c.ValidArgsFunction == nil && c.Use != "picket" {
		c.ValidArgsFunction = func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
			if len(args) >= len(placeholders) {
				return nil, cobra.ShellCompDirectiveNoFileComp
			}
			return r.completePlaceholders(placeholders[len(args)], cmd, args, typed)
		}
	}
	registerFlag := func(f *pflag.Flag) {
		word, _ := pflag.UnquoteUsage(f)
		if name := strings.ToUpper(f.Name); completers[name] != nil {
			word = name
		}
		if f.Name == "confirm" { // Its purpose is to make the user type a name a second time.
			word = ""
		}
		values := func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
			return r.completePlaceholders([]string{word}, cmd, args, typed)
		}
		_ = c.RegisterFlagCompletionFunc(f.Name, values)
	}
	c.LocalNonPersistentFlags().VisitAll(registerFlag)
	c.PersistentFlags().VisitAll(registerFlag)
	for _, sub := range c.Commands() {
		r.registerCompletions(sub)
	}
}

// argumentPlaceholders returns the possible placeholders for each positional argument in the Use line of c. For
// "diff [REV [REV] | FILE]", the first argument is REV or FILE and the second is REV.
func argumentPlaceholders(c *cobra.Command) (placeholders [][]string) {
	position, isFlagValue := 0, false
	for _, t := range strings.Fields(c.Use)[1:] {
		word := strings.Trim(t, "[].")
		switch {
		case t == "|":
			position, isFlagValue = 0, false
		case strings.HasPrefix(word, "-"):
			isFlagValue = !strings.HasSuffix(t, "]") // The next word is the flag's value.
		case isFlagValue:
			isFlagValue = false
		default:
			if position == len(placeholders) {
				placeholders = append(placeholders, nil)
			}
			placeholders[position] = append(placeholders[position], strings.Split(word, "|")...)
			position++
		}
	}
	return placeholders
}

// completePlaceholders returns the values of the given placeholders that begin with typed, and the directive
// for the shell. A lowercase word is a literal that completes to itself.
func (r *runner) completePlaceholders(placeholders []string, cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
	var out []string
	before, last := "", typed
	directive := cobra.ShellCompDirectiveNoFileComp
	for _, w := range placeholders {
		var list []completion
		switch completer := completers[w]; {
		case w == "FILE" || w == "PATH":
			directive = cobra.ShellCompDirectiveDefault
		case w == "DIR":
			directive = cobra.ShellCompDirectiveFilterDirs
		case w == "NODES": // a comma-separated list
			i := strings.LastIndexByte(typed, ',') + 1
			before, last = typed[:i], typed[i:]
			list = slices.DeleteFunc(completer(r, cmd, args), func(o completion) bool {
				return slices.Contains(strings.Split(before, ","), o.text)
			})
		case completer != nil:
			list = completer(r, cmd, args)
		case w == strings.ToLower(w) && w != "string" && w != "duration":
			list = []completion{{text: w}}
		}
		for _, o := range list {
			// The shell receives one completion per line, so it would split a value that contains a line break.
			if o.text != "" && strings.HasPrefix(o.text, last) && display.Printable(o.text) == o.text &&
				!strings.ContainsAny(o.text, "\t\n") {
				out = append(out, cobra.CompletionWithDesc(before+o.text, display.Line(o.description)))
			}
		}
	}
	return out, directive
}

// fetchForCompletion calls fetch with a deadline of completeTimeout. It returns the zero value if fetch fails.
func fetchForCompletion[T any](cmd *cobra.Command, fetch func(context.Context) (T, error)) T {
	ctx, cancel := context.WithTimeout(cmd.Context(), completeTimeout)
	defer cancel()
	answer, err := fetch(ctx)
	if err != nil {
		var none T
		return none
	}
	return answer
}

func (r *runner) completeNodes(cmd *cobra.Command, _ []string) (out []completion) {
	s := fetchForCompletion(cmd, r.client().Status)
	for _, n := range s.Nodes {
		description := n.Role + ", " + n.State
		if n.Mode != "" && n.Mode != control.ModeActive {
			description += ", " + n.Mode
		}
		out = append(out, completion{n.Name, description})
	}
	return out
}

func (r *runner) completeGroups(cmd *cobra.Command, _ []string) (out []completion) {
	for _, g := range fetchForCompletion(cmd, r.client().Status).Groups {
		description := g.State
		if g.Owner != "" {
			description += " on " + g.Owner
		}
		out = append(out, completion{g.Name, description})
	}
	return out
}

// completeResources lists the resources of the group named in args, or of all groups if args is empty.
func (r *runner) completeResources(cmd *cobra.Command, args []string) (out []completion) {
	for _, g := range fetchForCompletion(cmd, r.client().Status).Groups {
		for _, x := range g.Resources {
			if len(args) == 0 || args[0] == g.Name {
				out = append(out, completion{x.ID, x.State})
			}
		}
	}
	return out
}

// completeDevices lists the fence devices of the node named in args, or of all nodes if args is empty.
func (r *runner) completeDevices(cmd *cobra.Command, args []string) (out []completion) {
	for _, n := range fetchForCompletion(cmd, r.client().Status).Nodes {
		for _, f := range n.Fence {
			if len(args) == 0 || args[0] == n.Name {
				out = append(out, completion{f.Device, fmt.Sprintf("for %s, %s", n.Name, f.State)})
			}
		}
	}
	return out
}

func (r *runner) completeRevisions(cmd *cobra.Command, _ []string) (out []completion) {
	list := fetchForCompletion(cmd, r.client().ConfigHistory)
	for _, c := range slices.Backward(list) {
		description := strings.Join(c.Summary, "; ")
		if c.InForce {
			description = "current; " + description
		}
		out = append(out, completion{fmt.Sprint(c.Revision), display.Truncate(description, 80)})
	}
	return out
}

func (r *runner) completeDecisions(*cobra.Command, []string) (out []completion) {
	list, _ := r.hooks.Decisions(r.paths)
	for _, d := range list {
		out = append(out, completion{filepath.Base(d.File), display.Truncate(strings.Join(d.Do, "; "), 80)})
	}
	return out
}

func completeReasonCodes(*runner, *cobra.Command, []string) (out []completion) {
	for _, e := range reason.All() {
		out = append(out, completion{string(e.Code), upperPlaceholders(e.Text)})
	}
	return out
}

// completeLinks lists this machine's network interfaces that could carry heartbeats. If withAddresses is set,
// it lists each of their addresses in the form IF=ADDR.
func completeLinks(withAddresses bool) (out []completion) {
	nics, _ := net.Interfaces()
	for _, n := range nics {
		list, _ := n.Addrs()
		for _, a := range list {
			p, err := netip.ParsePrefix(a.String())
			if err != nil || p.Addr().IsLoopback() || p.Addr().IsLinkLocalUnicast() {
				continue
			}
			if !withAddresses {
				out = append(out, completion{n.Name, a.String()})
				break
			}
			out = append(out, completion{text: n.Name + "=" + p.Addr().String()})
		}
	}
	return out
}
