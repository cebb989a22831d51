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
)

// completeTimeout bounds the wait for the daemon after the Tab key. Without an answer no names are offered.
var completeTimeout = 300 * time.Millisecond

// completion is one word that a shell may fill in, with the description that it shows beside it.
type completion struct{ text, description string }

// completers list the values of the placeholders (words in capitals) in a command's Use line and in a flag's help. A
// flag's own name, in capitals, goes before its placeholder. Nothing is offered for a placeholder that is not here.
var completers = map[string]func(r *runner, cmd *cobra.Command, args []string) []completion{
	"NODE":     (*runner).offerNodes,
	"NODES":    (*runner).offerNodes,
	"GROUP":    (*runner).offerGroups,
	"RESOURCE": (*runner).offerResources,
	"DEVICE":   (*runner).offerDevices,
	"REV":      (*runner).offerRevisions,
	"REPLAY":   (*runner).offerDecisions,
	"REVISION": (*runner).offerRevisions,
	"CODE":     offerCodes,
	"IF=ADDR":  func(*runner, *cobra.Command, []string) []completion { return offerLinks(true) },
	"NIC":      func(*runner, *cobra.Command, []string) []completion { return offerLinks(false) },
	"TIME":     fixedWords("10m", "30m", "1h", "2h", "8h", "24h"),
	"EVERY":    fixedWords("500ms", "1s", "2s", "5s", "10s"),
	"LEVEL":    fixedWords("debug", "info", "warn", "error"),
	"ROLE":     fixedWords("member", "witness"),
	"COLOR":    fixedWords(colourWords...),
	"WATCHDOG": func(*runner, *cobra.Command, []string) []completion {
		found, _ := filepath.Glob("/dev/watchdog*")
		return fixedWords(append(found, "auto", "off")...)(nil, nil, nil)
	},
}

// typedByHand are flags that exist so that a person types a name once more: they are never completed.
var typedByHand = []string{"confirm", "yes-i-mean"}

func fixedWords(words ...string) func(*runner, *cobra.Command, []string) []completion {
	return func(*runner, *cobra.Command, []string) []completion {
		var out []completion
		for _, w := range words {
			out = append(out, completion{text: w})
		}
		return out
	}
}

// completing reports whether a shell asks for completions.
func completing(args []string) bool {
	return len(args) > 0 && (args[0] == cobra.ShellCompRequestCmd || args[0] == cobra.ShellCompNoDescRequestCmd)
}

// completions adds completion to a command and to those below it.
func (r *runner) completions(c *cobra.Command) {
	places := argumentWords(c)
	if c.ValidArgsFunction == nil && c.Use != "picket" {
		c.ValidArgsFunction = func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
			if len(args) >= len(places) {
				return nil, cobra.ShellCompDirectiveNoFileComp
			}
			return r.complete(places[len(args)], cmd, args, typed)
		}
	}
	flag := func(f *pflag.Flag) {
		word, _ := pflag.UnquoteUsage(f)
		if name := strings.ToUpper(f.Name); completers[name] != nil {
			word = name
		}
		if slices.Contains(typedByHand, f.Name) {
			word = ""
		}
		values := func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
			return r.complete([]string{word}, cmd, args, typed)
		}
		_ = c.RegisterFlagCompletionFunc(f.Name, values)
	}
	c.LocalNonPersistentFlags().VisitAll(flag)
	c.PersistentFlags().VisitAll(flag)
	for _, sub := range c.Commands() {
		r.completions(sub)
	}
}

// argumentWords reads the placeholders of each argument from a command's Use line: of "diff [REV [REV] | FILE]" the
// first is REV or FILE, the second REV.
func argumentWords(c *cobra.Command) (places [][]string) {
	at, value := 0, false
	for _, t := range strings.Fields(c.Use)[1:] {
		word := strings.Trim(t, "[].")
		switch {
		case t == "|":
			at, value = 0, false
		case strings.HasPrefix(word, "-"):
			value = !strings.HasSuffix(t, "]") // the next word is the flag's
		case value:
			value = false
		default:
			if at == len(places) {
				places = append(places, nil)
			}
			places[at] = append(places[at], strings.Split(word, "|")...)
			at++
		}
	}
	return places
}

// complete lists the values of some placeholders that begin with what is typed. A word in small letters is its own
// value.
func (r *runner) complete(words []string, cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
	var out []string
	before, last := "", typed
	then := cobra.ShellCompDirectiveNoFileComp
	for _, w := range words {
		var list []completion
		switch give := completers[w]; {
		case w == "FILE" || w == "PATH":
			then = cobra.ShellCompDirectiveDefault
		case w == "DIR":
			then = cobra.ShellCompDirectiveFilterDirs
		case w == "NODES": // separated by commas
			i := strings.LastIndexByte(typed, ',') + 1
			before, last = typed[:i], typed[i:]
			list = slices.DeleteFunc(give(r, cmd, args), func(o completion) bool {
				return slices.Contains(strings.Split(before, ","), o.text)
			})
		case give != nil:
			list = give(r, cmd, args)
		case w == strings.ToLower(w) && w != "string" && w != "duration":
			list = []completion{{text: w}}
		}
		for _, o := range list {
			// Completions reach the shell as lines, so a value with a line break would come as two.
			if o.text != "" && strings.HasPrefix(o.text, last) && printable(o.text) == o.text &&
				!strings.ContainsAny(o.text, "\t\n") {
				out = append(out, cobra.CompletionWithDesc(before+o.text, plain(o.description)))
			}
		}
	}
	return out, then
}

// askQuickly asks the daemon, and takes no answer for an empty one.
func askQuickly[T any](cmd *cobra.Command, ask func(context.Context) (T, error)) T {
	ctx, cancel := context.WithTimeout(cmd.Context(), completeTimeout)
	defer cancel()
	answer, err := ask(ctx)
	if err != nil {
		var none T
		return none
	}
	return answer
}

func (r *runner) offerNodes(cmd *cobra.Command, _ []string) (out []completion) {
	s := askQuickly(cmd, r.client().Status)
	for _, n := range s.Nodes {
		about := n.Role + ", " + n.State
		if n.Mode != "" && n.Mode != "active" {
			about += ", " + n.Mode
		}
		out = append(out, completion{n.Name, about})
	}
	return out
}

func (r *runner) offerGroups(cmd *cobra.Command, _ []string) (out []completion) {
	for _, g := range askQuickly(cmd, r.client().Status).Groups {
		about := g.State
		if g.Owner != "" {
			about += " on " + g.Owner
		}
		out = append(out, completion{g.Name, about})
	}
	return out
}

// offerResources are those of the group that the command names.
func (r *runner) offerResources(cmd *cobra.Command, args []string) (out []completion) {
	for _, g := range askQuickly(cmd, r.client().Status).Groups {
		for _, x := range g.Resources {
			if len(args) == 0 || args[0] == g.Name {
				out = append(out, completion{x.ID, x.State})
			}
		}
	}
	return out
}

// offerDevices are the fence devices of the node that the command names.
func (r *runner) offerDevices(cmd *cobra.Command, args []string) (out []completion) {
	for _, n := range askQuickly(cmd, r.client().Status).Nodes {
		for _, f := range n.Fence {
			if len(args) == 0 || args[0] == n.Name {
				out = append(out, completion{f.Device, fmt.Sprintf("for %s, %s", n.Name, f.State)})
			}
		}
	}
	return out
}

func (r *runner) offerRevisions(cmd *cobra.Command, _ []string) (out []completion) {
	list := askQuickly(cmd, r.client().ConfigHistory)
	for _, c := range slices.Backward(list) {
		about := strings.Join(c.Summary, "; ")
		if c.InForce {
			about = "current; " + about
		}
		out = append(out, completion{fmt.Sprint(c.Revision), control.Cut(about, 80)})
	}
	return out
}

func (r *runner) offerDecisions(*cobra.Command, []string) (out []completion) {
	list, _ := r.hooks.Decisions(r.paths)
	for _, d := range list {
		out = append(out, completion{filepath.Base(d.File), control.Cut(strings.Join(d.Do, "; "), 80)})
	}
	return out
}

func offerCodes(*runner, *cobra.Command, []string) (out []completion) {
	for _, e := range reason.All() {
		out = append(out, completion{string(e.Code), upperArguments(e.Text)})
	}
	return out
}

// offerLinks are this machine's NICs that may carry heartbeats, with their addresses or without.
func offerLinks(addresses bool) (out []completion) {
	nics, _ := net.Interfaces()
	for _, n := range nics {
		list, _ := n.Addrs()
		for _, a := range list {
			p, err := netip.ParsePrefix(a.String())
			if err != nil || p.Addr().IsLoopback() || p.Addr().IsLinkLocalUnicast() {
				continue
			}
			if !addresses {
				out = append(out, completion{n.Name, a.String()})
				break
			}
			out = append(out, completion{text: n.Name + "=" + p.Addr().String()})
		}
	}
	return out
}
