package scenario

import (
	"fmt"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// parseDrain parses a step of a drain. Unless "with" lists the survivors, they are all other nodes that have not
// shut down.
func parseDrain(s state.State, l *Line) state.Command {
	c := state.NodeDrain{
		Node:      ids.Node(l.Word(1)),
		Step:      state.DrainStep(l.Word(2)),
		Entry:     l.Uint("entry", s.Drain.Entry),
		Operator:  "op",
		Keep:      l.HasWord("keep"),
		AllowDown: ParseGroups(l.Args["allow"]),
		Revision:  l.Uint("rev", s.Revision),
		Group:     ids.Group(l.Args["group"]),
	}
	if with, ok := l.Args["with"]; ok {
		for inc := range strings.SplitSeq(with, ",") {
			c.Survivors = append(c.Survivors, ParseIncarnation(s, inc))
		}
		return c
	}
	for _, n := range s.Nodes {
		if n.Name != c.Node && !n.Up.IsZero() && !n.Leaving {
			c.Survivors = append(c.Survivors, n.Up)
		}
	}
	return c
}

// ParseGroups parses a comma-separated list of group names, which may be empty.
func ParseGroups(list string) (out []ids.Group) {
	for g := range strings.FieldsFuncSeq(list, func(r rune) bool { return r == ',' }) {
		out = append(out, ids.Group(g))
	}
	return out
}

func writeDrain(b *strings.Builder, d state.Drain) {
	if d.IsZero() {
		return
	}
	fmt.Fprintf(b, "drain %s entry=%d", d.Node, d.Entry)
	writeFlag(b, "pending", !d.IsCompleted())
	writeExpiry(b, d.Pending)
	writeFlag(b, "keep", d.Keep)
	writeFlag(b, "returned", d.Returned)
	writeFlag(b, "suspended="+string(d.SuspendedFor), d.SuspendedFor != "")
	writeFlag(b, "allow="+strings.Join(ids.Strings(d.AllowDown), ","), d.AllowDown != nil)
	b.WriteString("\n")
}
