package scenario

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// replicationModes maps the prefix of a replicated resource's name to its replication mode.
var replicationModes = map[string]state.ReplicationMode{"data": state.Promoted, "clone": state.Cloned, "leader": state.Followed}

// parseReplicaCommand parses the commands for replicated resources, and returns nil for any other line. R is a
// resource such as data1. An attribute command without a value deletes the attribute.
//
//	copy R N STATE [primary] [origin=X] [score=NUMBER] [offset=NUMBER] [after=EPOCH] [cause=TEXT] [kind=CAUSE] [boot=B] [complete=MS] [lacks=BYTES]
//	    [unreplicated=TEXT]
//	stopped-at R offset=NUMBER [e=EPOCH]
//	include R N [v=VERSION] [by=INC] [e=EPOCH]
//	exclude R N [bytes=NUMBER] [cause=TEXT] [by=INC] [e=EPOCH]
//	reads G N [STATE] [maxlag=NUMBER] [boot=B]
//	accept G N [loss=NUMBER]
//	attribute N|- NAME [VALUE] by=INC [boot=B]
func parseReplicaCommand(s state.State, l *Line) state.Command {
	r, n := ParseResource(l.Word(1)).ID, ids.Node(l.Word(2))
	g := cmp.Or(s.Group(s.GroupOf(r)), &state.Group{})
	switch l.Word(0) {
	case "copy":
		return state.ReplicaReport{Resource: r, Copy: state.Copy{
			Node:     n,
			Boot:     cmp.Or(ids.Boot(l.Args["boot"]), ParseIncarnation(s, l.Word(2)).Boot),
			Is:       state.CopyState(l.Word(3)),
			Why:      l.Args["cause"],
			Cause:    state.CopyCause(l.Args["kind"]),
			Primary:  l.HasWord("primary"),
			Origin:   l.Args["origin"],
			Detached: ids.Epoch(l.Uint("detached", 0)),
			After:    ids.Epoch(l.Uint("after", uint64(g.LastEpoch-g.Epoch))),
			Async:    state.AsyncProgress{CompleteAt: int64(l.Uint("complete", 0)), Lacks: int64(l.Uint("lacks", 0))},
			Score:    int64(l.Uint("score", 0)),
			Position: state.Position{Epoch: ids.Epoch(l.Uint("written", 0)), Offset: int64(l.Uint("offset", 0))},

			Unreplicated: l.Args["unreplicated"],
		}}
	case "include", "exclude":
		c := state.ReplicaSet{Resource: r, Inc: g.Owner, Epoch: ids.Epoch(l.Uint("e", uint64(g.Epoch))), Node: n,
			Why: l.Args["cause"], Bytes: int64(l.Uint("bytes", 0))}
		if by, ok := l.Args["by"]; ok {
			c.Inc = ParseIncarnation(s, by)
		}
		if x := s.Replica(r); x != nil && l.Word(0) == "include" {
			c.Complete, c.Version = true, l.Uint("v", x.Version)
		}
		return c
	case "stopped-at":
		return state.ReplicaSet{Resource: r, Inc: g.Owner, Epoch: ids.Epoch(l.Uint("e", uint64(g.Epoch))), Node: g.Owner.Node,
			Stop: state.Position{Offset: int64(l.Uint("offset", 0))}}
	case "reads":
		c := state.ReadReport{Group: ids.Group(l.Word(1)), Node: n}
		if gc := s.Config.Group(c.Group); gc != nil && gc.ReplicaOf != nil {
			c = state.NewReadReport(gc, ParseIncarnation(s, l.Word(2)), state.ReadState(l.Word(3)))
		}
		c.Boot, c.MaxLag = cmp.Or(ids.Boot(l.Args["boot"]), c.Boot), int64(l.Uint("maxlag", uint64(c.MaxLag)))
		return c
	case "accept":
		return state.ReplicaAccept{Group: ids.Group(l.Word(1)), Node: n, Loss: l.Uint("loss", 0), Operator: "op"}
	case "attribute":
		a := state.Attribute{Node: ids.Node(strings.Trim(l.Word(1), "-")), Name: l.Word(2), Boot: ids.Boot(l.Args["boot"]), Value: l.Word(3)}
		return state.AttributeSet{By: ParseIncarnation(s, l.Args["by"]), Attribute: a, Delete: a.Value == ""}
	}
	return nil
}

func writeReplicas(b *strings.Builder, s state.State) {
	for _, r := range s.Replicas {
		fmt.Fprintf(b, "replica %s complete=%v@%d", r.Resource, r.Complete, r.Version)
		if r.Stop.Known() {
			fmt.Fprintf(b, " stop=%d", r.Stop.Offset)
		}
		for _, x := range r.Behind {
			fmt.Fprintf(b, " behind=%s@%d+%d", x.Node, x.Since, x.Bytes)
		}
		for _, c := range r.Copies {
			fmt.Fprintf(b, " %s=%s", c.Node, c.Is)
		}
		b.WriteString("\n")
	}
	for _, a := range s.Attributes {
		fmt.Fprintf(b, "attribute %s/%s %s=%s", a.Node, a.Boot, a.Name, a.Value)
		writeFlag(b, "over", !s.IsAttributeValid(a))
		b.WriteString("\n")
	}
}
