package convert

import (
	"fmt"
	"slices"
	"strings"

	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/plaintext"
)

// ClusterFile renders the result as a cluster configuration in YAML.
func (r Result) ClusterFile() string {
	var b strings.Builder
	fmt.Fprintf(&b, "# Generated from %s by picket import %s.\n# Review this file, then run:\n",
		r.Source, strings.ToLower(r.Manager))
	for _, c := range r.setupCommands() {
		fmt.Fprintf(&b, "#   %s\n", c.line)
	}
	fmt.Fprintf(&b, "#   picket apply --dry-run FILE\ncluster: %s\n", r.Cluster)
	if r.Timing != "" {
		fmt.Fprintf(&b, "timing: %s\n", r.Timing)
	}
	if r.InitialDead > 0 {
		fmt.Fprintf(&b, "heartbeat: {initial_dead: %s}\n", display.Duration(r.InitialDead))
	}
	r.writeConnectivity(&b)
	b.WriteString("nodes:\n")
	for _, n := range r.Nodes {
		r.writeNode(&b, n)
	}
	if len(r.Groups) > 0 {
		b.WriteString("groups:\n")
	}
	for _, g := range r.Groups {
		g.write(&b)
	}
	if len(r.Alerts) > 0 {
		b.WriteString("alerts:\n")
	}
	for _, keys := range r.Alerts {
		writeItem(&b, "  ", keys)
	}
	for _, id := range slices.Sorted(slices.Values(r.LeftOut)) {
		fmt.Fprintf(&b, "# not imported: %s\n", id)
	}
	return b.String()
}

func (r Result) writeConnectivity(b *strings.Builder) {
	if len(r.Pings) == 0 {
		return
	}
	var hosts []string
	for _, p := range r.Pings {
		var addrs []string
		for _, a := range p.Addrs {
			addrs = append(addrs, a.String())
		}
		if p.IsSingleHost() {
			hosts = append(hosts, YAMLScalar(addrs[0]))
		} else {
			hosts = append(hosts, YAMLFlowMap(Pair{Key: "name", Value: p.Name}, ListPair("any", addrs)))
		}
	}
	keys := []Pair{{Key: "ping", Value: "[" + strings.Join(hosts, ", ") + "]", YAML: true}}
	if r.Damping > 0 {
		keys = append(keys, Pair{Key: "damping", Value: display.Duration(r.Damping)})
	}
	fmt.Fprintf(b, "connectivity: %s\n", YAMLFlowMap(keys...))
}

func (r Result) writeNode(b *strings.Builder, n Node) {
	switch {
	case len(n.Fence) > 0:
		fmt.Fprintf(b, "  %s:\n    fence:\n", n.Name)
	case r.Fencing:
		fmt.Fprintf(b, "  %s: {} # add a fence device\n", n.Name)
	default:
		fmt.Fprintf(b, "  %s: {}\n", n.Name)
	}
	for _, keys := range n.Fence {
		writeItem(b, "      ", keys)
	}
}

func (g Group) write(b *strings.Builder) {
	for _, was := range g.Was {
		fmt.Fprintf(b, "  # %s\n", was)
	}
	fmt.Fprintf(b, "  %s:\n    nodes: [%s]\n", g.Name, strings.Join(g.Nodes, ", "))
	if g.Stopped != "" {
		fmt.Fprintf(b, "    start: false # %s\n", g.Stopped)
	}
	if g.Failback {
		b.WriteString("    failback: true\n")
	}
	for _, l := range []struct {
		key    string
		groups []string
	}{{"with", g.With}, {"apart", g.Apart}, {"after", g.After}, {"beside", g.Beside}} {
		switch len(l.groups) {
		case 0:
		case 1:
			fmt.Fprintf(b, "    %s: %s\n", l.key, l.groups[0])
		default:
			fmt.Fprintf(b, "    %s: [%s]\n", l.key, strings.Join(l.groups, ", "))
		}
	}
	for _, p := range g.Settings {
		writePair(b, "    ", p)
	}
	b.WriteString("    resources:\n")
	for _, r := range g.Resources {
		writeItem(b, "      ", r.Keys)
	}
	if len(g.Checks) > 0 {
		b.WriteString("    checks:\n")
	}
	for _, c := range g.Checks {
		writeItem(b, "      ", c.Keys)
	}
}

// writeItem writes keys as one item of a YAML block sequence, with indent before each line.
func writeItem(b *strings.Builder, indent string, keys []Pair) {
	for i, p := range keys {
		switch {
		case p.Key == "": // a comment that replaces the item
			writePair(b, indent, p)
		case i == 0:
			writePair(b, indent+"- ", p)
		default:
			writePair(b, indent+"  ", p)
		}
	}
}

// writePair writes p and its nested keys in block style. The first line starts with prefix.
func writePair(b *strings.Builder, prefix string, p Pair) {
	b.WriteString(prefix)
	switch {
	case p.Key == "":
		fmt.Fprintf(b, "# %s\n", p.Note)
		return
	case len(p.Below) > 0:
		fmt.Fprintf(b, "%s:", p.Key)
	default:
		b.WriteString(p.inline())
	}
	if p.Note != "" {
		fmt.Fprintf(b, " # %s", p.Note)
	}
	if looksLikeTemplate(p.Value) {
		b.WriteString(" " + plaintext.LiteralComment)
	}
	b.WriteByte('\n')
	for _, q := range p.Below {
		writePair(b, strings.Repeat(" ", len(prefix)+2), q)
	}
}
