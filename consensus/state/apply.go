package state

import (
	"slices"
	"strconv"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// Result is the outcome of applying an entry. A refused entry changes only State.Index.
type Result struct {
	// Refused is the reason why the entry was refused, or the zero Reason if it was applied.
	Refused reason.Reason
	// Accepted lists the renewals that a LeaseTick granted. The leader replies only to these (rule 12).
	Accepted []Tick
}

// OK reports whether the entry was applied and not refused.
func (r Result) OK() bool { return r.Refused.IsZero() }

// refuse returns a refusal with the given code. kv holds the alternating keys and values of its arguments.
func refuse(c reason.Code, kv ...string) Result { return Result{Refused: reason.New(c, kv...)} }

// Apply applies the committed entry e, which has the given log index, and returns the next state. It does not
// modify s. Apply is total: every command yields a state and a result on every state, and never a panic.
func Apply(s State, index uint64, e Entry) (State, Result) { return applyEntry(s, index, e, nil) }

// applyEntry implements Apply. d may be nil.
func applyEntry(s State, index uint64, e Entry, d *Draft) (State, Result) {
	s.Index = index
	if e.Cmd == nil {
		return s, refuse(reason.RefusedUnknown, "what", "command", "name", "?")
	}
	if r := s.checkCommandFormat(e.Cmd); !r.OK() {
		return s, r
	}
	next := d.workingCopy(s)
	c := applyContext{s: next, index: index, at: e.At, draft: d}
	if r := c.refuseDuplicateOrRecordID(e); !r.OK() {
		return s, r
	}
	r := e.Cmd.apply(c)
	if !r.OK() {
		return s, r
	}
	c.pruneFailures()
	if ReplacesConfig(e.Cmd) || len(next.Replicas) > 0 {
		c.reconcileReplicas()
		c.dropVoidReadReports()
	}
	return *next, r
}

// applyContext holds the state that Apply is building, and the log index and wall-clock time of the entry being
// applied.
type applyContext struct {
	s     *State
	index uint64
	at    int64
	draft *Draft
}

// mutableNode clones the list of nodes and returns a pointer to node n in the clone, which the caller may
// modify. It returns nil if there is no such node.
func (c applyContext) mutableNode(n ids.Node) *Node {
	if c.s.Node(n) == nil {
		return nil
	}
	c.s.Nodes = slices.Clone(c.s.Nodes)
	return c.s.Node(n)
}

// mutableGroup is like mutableNode, for a group.
func (c applyContext) mutableGroup(g ids.Group) *Group {
	if c.s.Group(g) == nil {
		return nil
	}
	if c.draft == nil || c.draft.group != g {
		c.s.Groups = slices.Clone(c.s.Groups)
	}
	return c.s.Group(g)
}

// mutableFence is like mutableNode, for a fence.
func (c applyContext) mutableFence(id uint64) *Fence {
	if c.s.Fence(id) == nil {
		return nil
	}
	c.s.Fences = slices.Clone(c.s.Fences)
	return c.s.Fence(id)
}

// requireCurrent refuses the command unless inc is the latest incarnation of its node, has not shut down and is
// not marked for fencing. It enforces rule 3 and rule 10.
func (c applyContext) requireCurrent(inc ids.Incarnation) Result {
	n := c.s.Node(inc.Node)
	switch {
	case n == nil:
		return refuse(reason.RefusedUnknown, "what", "node", "name", string(inc.Node))
	case slices.Contains(n.MarkedBoots, inc.Boot):
		return refuse(reason.RefusedFenced, "node", string(inc.Node))
	case n.Up != inc || inc.Gen == 0 || n.Left:
		return refuse(reason.RefusedStale, "node", string(inc.Node))
	}
	return Result{}
}

// requireEpoch refuses the command unless group g is owned in epoch e.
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

// requireOwner refuses the command unless inc owns group g in epoch e.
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

// clip truncates s to MaxReason bytes and removes invalid UTF-8. JSON does not preserve invalid UTF-8, so a
// node that restored a snapshot would otherwise have a different digest than one that applied the log.
func clip(s string) string {
	if len(s) > MaxReason {
		s = s[:MaxReason]
	}
	return strings.ToValidUTF8(s, "")
}

// clipReason limits the number of arguments and the length of the strings in a reason from an entry.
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

// keepLast returns the last n elements of s, or s itself if it has no more than n.
func keepLast[T any](s []T, n int) []T {
	if len(s) > n {
		return slices.Clone(s[len(s)-n:])
	}
	return s
}

// MaxAppliedCommands is the number of recent command IDs that the state keeps for deduplication.
const MaxAppliedCommands = 1024

// AppliedCommand records the ID of an operator command and the log index at which it was applied.
type AppliedCommand struct {
	ID    string `json:"id"`
	Index uint64 `json:"index"`
}

// IndexOfCommand returns the log index at which the command with the given ID was applied, or 0 if the state
// has no record of it.
func (s *State) IndexOfCommand(id string) uint64 {
	if i := slices.IndexFunc(s.AppliedCommands, func(d AppliedCommand) bool { return d.ID == id }); i >= 0 {
		return s.AppliedCommands[i].Index
	}
	return 0
}

// refuseDuplicateOrRecordID refuses an entry whose ID has already been applied, and otherwise records the ID in the new
// state. Only the state machine can detect a duplicate, because both entries may be in flight at once and come
// from different leaders.
func (c applyContext) refuseDuplicateOrRecordID(e Entry) Result {
	if e.ID == "" {
		return Result{}
	}
	if !c.has(ruleCommandIDs) {
		return Result{Refused: c.s.MissingRuleReason("the id of "+e.Cmd.describe(), ruleCommandIDs)}
	}
	id := clip(e.ID)
	if at := c.s.IndexOfCommand(id); at != 0 {
		return refuse(reason.RefusedRepeated, "index", itoa(at))
	}
	c.s.AppliedCommands = keepLast(append(slices.Clip(c.s.AppliedCommands), AppliedCommand{ID: id, Index: c.index}), MaxAppliedCommands)
	return Result{}
}
