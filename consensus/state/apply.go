package state

import (
	"slices"
	"strconv"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// Result is what an entry came to. A refused entry changes nothing but State.Index.
type Result struct {
	// Refused is why the entry was refused; zero when it applied.
	Refused reason.Reason
	// Accepted are the renewals that a LeaseTick granted: only these are answered (rule 12).
	Accepted []Tick
}

// OK reports whether the entry applied.
func (r Result) OK() bool { return r.Refused.IsZero() }

func refuse(c reason.Code, kv ...string) Result { return Result{Refused: reason.New(c, kv...)} }

// Apply applies the committed entry with the given log index. It is total: any command on any state
// gives a state and a result, and never a panic. s itself is not changed.
func Apply(s State, index uint64, e Entry) (State, Result) {
	s.Index = index
	if e.Cmd == nil {
		return s, refuse(reason.RefusedUnknown, "what", "command", "name", "?")
	}
	if r := s.checkCommandFormat(e.Cmd); !r.OK() {
		return s, r
	}
	next := s
	c := applyContext{s: &next, index: index, at: e.At}
	if r := c.deduplicate(e); !r.OK() {
		return s, r
	}
	r := e.Cmd.apply(c)
	if !r.OK() {
		return s, r
	}
	c.pruneFailures()
	if _, set := e.Cmd.(ConfigSet); set || len(next.Replicas) > 0 {
		c.reconcileReplicas()
	}
	return next, r
}

// applyContext is one application: the state being made, the entry's index and wall clock.
type applyContext struct {
	s     *State
	index uint64
	at    int64
}

// mutableNode returns a node of a cloned list, ready to be changed.
func (c applyContext) mutableNode(n ids.Node) *Node {
	if c.s.Node(n) == nil {
		return nil
	}
	c.s.Nodes = slices.Clone(c.s.Nodes)
	return c.s.Node(n)
}

func (c applyContext) mutableGroup(g ids.Group) *Group {
	if c.s.Group(g) == nil {
		return nil
	}
	c.s.Groups = slices.Clone(c.s.Groups)
	return c.s.Group(g)
}

func (c applyContext) mutableFence(id uint64) *Fence {
	if c.s.Fence(id) == nil {
		return nil
	}
	c.s.Fences = slices.Clone(c.s.Fences)
	return c.s.Fence(id)
}

// requireCurrent checks that inc is the newest incarnation of its node and is not condemned: rule 3 and
// rule 10 in one place.
func (c applyContext) requireCurrent(inc ids.Incarnation) Result {
	n := c.s.Node(inc.Node)
	switch {
	case n == nil:
		return refuse(reason.RefusedUnknown, "what", "node", "name", string(inc.Node))
	case slices.Contains(n.Condemned, inc.Boot):
		return refuse(reason.RefusedFenced, "node", string(inc.Node))
	case n.Up != inc || inc.Gen == 0 || n.Left:
		return refuse(reason.RefusedStale, "node", string(inc.Node))
	}
	return Result{}
}

// requireEpoch checks that the group has an owner, of that epoch.
func (c applyContext) requireEpoch(g ids.Group, e ids.Epoch) Result {
	gr := c.s.Group(g)
	if gr == nil {
		return refuse(reason.RefusedUnknown, "what", "group", "name", string(g))
	}
	if gr.Epoch == 0 || gr.Epoch != e {
		return refuse(reason.RefusedNotOwner, "node", string(gr.Owner.Node), "group", string(g), "epoch", itoa(uint64(e)))
	}
	return Result{}
}

// requireOwner checks that inc owns the group at that epoch.
func (c applyContext) requireOwner(g ids.Group, inc ids.Incarnation, e ids.Epoch) Result {
	gr := c.s.Group(g)
	if gr == nil {
		return refuse(reason.RefusedUnknown, "what", "group", "name", string(g))
	}
	if gr.Epoch == 0 || gr.Epoch != e || gr.Owner != inc {
		return refuse(reason.RefusedNotOwner, "node", string(inc.Node), "group", string(g), "epoch", itoa(uint64(e)))
	}
	return Result{}
}

func itoa(n uint64) string { return strconv.FormatUint(n, 10) }

// clip bounds a text and keeps it valid UTF-8: what JSON cannot carry unchanged would give a node that
// restored a snapshot another digest than one that applied the log.
func clip(s string) string {
	if len(s) > MaxReason {
		s = s[:MaxReason]
	}
	return strings.ToValidUTF8(s, "")
}

// clipReason bounds a reason that came with an entry.
func clipReason(r reason.Reason) reason.Reason {
	out := reason.Reason{Code: reason.Code(clip(string(r.Code)))}
	for i, a := range r.Args {
		if i == MaxArgs {
			break
		}
		out.Args = append(out.Args, reason.Arg{Key: clip(a.Key), Value: clip(a.Value)})
	}
	return out
}

func keepLast[T any](s []T, n int) []T {
	if len(s) > n {
		return slices.Clone(s[len(s)-n:])
	}
	return s
}
