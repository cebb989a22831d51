package state

import (
	"fmt"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// DrainStep identifies what a NodeDrain does to the drain lock.
type DrainStep string

// The steps of a drain. The leader proposes DrainSuspend and DrainReturn automatically, and the others on behalf of
// an operator's command.
const (
	DrainAcquire  DrainStep = "acquire"  // take the lock, or drain its holder again
	DrainRenew    DrainStep = "renew"    // the requester is still waiting
	DrainCancel   DrainStep = "cancel"   // the requester has given up waiting
	DrainComplete DrainStep = "complete" // the groups run elsewhere, so the node may go down
	DrainSuspend  DrainStep = "suspend"  // a group needs the node
	DrainReturn   DrainStep = "return"   // the node is back and healthy
	DrainRelease  DrainStep = "release"  // an operator ends the drain
)

// NodeDrain performs one step of a node's drain (rule 26).
type NodeDrain struct {
	Node ids.Node  `json:"node"`
	Step DrainStep `json:"step"`
	// Entry is the Drain.Entry of the drain that the step belongs to, so that a delayed step cannot affect a later
	// drain. It is 0 for the step that takes a free lock. DrainRelease ignores it.
	Entry    uint64 `json:"entry,omitempty"`
	Operator string `json:"operator,omitempty"`
	// Keep and AllowDown are added to the drain by DrainAcquire.
	Keep      bool        `json:"keep,omitempty"`
	AllowDown []ids.Group `json:"allow_down,omitempty"`
	// Revision and Survivors are the configuration and the other nodes on which the leader relied when it found
	// DrainAcquire or DrainComplete to be safe.
	Revision  uint64            `json:"revision,omitempty"`
	Survivors []ids.Incarnation `json:"survivors,omitempty"`
	// Group is the group that needs the node, for DrainSuspend.
	Group ids.Group `json:"group,omitempty"`
}

func (cmd NodeDrain) apply(c applyContext) Result {
	d := &c.s.Drain
	if cmd.Step == DrainAcquire {
		return cmd.acquire(c)
	}
	if d.IsZero() || d.Node != cmd.Node || d.Entry != cmd.Entry && cmd.Step != DrainRelease {
		return refuse(reason.DrainEnded, "node", clip(string(cmd.Node)))
	}
	switch {
	case cmd.Step == DrainComplete:
		return cmd.complete(c)
	case cmd.Step == DrainRenew && !d.IsCompleted():
		d.Pending = c.overrideExpiry(DrainRequestTimeout)
	case cmd.Step == DrainSuspend && c.s.Group(cmd.Group) != nil && c.s.Group(cmd.Group).Epoch == 0:
		d.SuspendedFor = cmd.Group
	case cmd.Step == DrainRelease, cmd.Step == DrainCancel && !d.IsCompleted(), cmd.Step == DrainReturn && d.Returned:
		*d = Drain{}
	default:
		return Result{Refused: d.HeldReason()}
	}
	return Result{}
}

// acquire gives a free lock to the node. If the node holds the lock already, it is drained again, and its earlier
// return no longer counts, because the requester is about to take it down once more.
func (cmd NodeDrain) acquire(c applyContext) Result {
	d := &c.s.Drain
	for _, g := range cmd.AllowDown {
		if c.s.Group(g) == nil {
			return refuse(reason.RefusedUnknown, "what", "group", "name", clip(string(g)))
		}
	}
	allowDown := slices.DeleteFunc(slices.Concat(d.AllowDown, cmd.AllowDown), func(g ids.Group) bool { return c.s.Group(g) == nil })
	slices.Sort(allowDown)
	if r := c.checkSurvivors(cmd, allowDown); !r.OK() {
		return r
	}
	if cmd.Entry != d.Entry {
		return refuse(reason.UnsafeUnconfirmed, "node", string(cmd.Node), "why", "another request has changed its drain in the meantime")
	}
	if !d.IsCompleted() {
		d.Pending = c.overrideExpiry(DrainRequestTimeout)
	}
	if d.IsZero() {
		d.Node, d.Entry, d.At, d.Operator = cmd.Node, c.index, c.at, clip(cmd.Operator)
	}
	d.Keep, d.AllowDown = d.Keep || cmd.Keep, nilIfEmpty(slices.Compact(allowDown))
	d.SuspendedFor, d.Returned = "", false
	return Result{}
}

// complete records that the node may go down. From then on, the drain has no time limit.
func (cmd NodeDrain) complete(c applyContext) Result {
	d := &c.s.Drain
	if d.SuspendedFor != "" {
		return refuse(reason.DrainSuspended, "node", string(d.Node), "group", string(d.SuspendedFor))
	}
	if r := c.checkSurvivors(cmd, d.AllowDown); !r.OK() {
		return r
	}
	for i := range c.s.Groups {
		g, gc := &c.s.Groups[i], c.s.Config.Group(c.s.Groups[i].Name)
		needed := gc != nil && slices.Contains(gc.Nodes, d.Node) && !g.Stopped && !slices.Contains(d.AllowDown, g.Name)
		if g.Owner.Node == d.Node || needed && g.Epoch != 0 && g.Phase != PhaseStarted {
			return refuse(reason.UnsafeMoving, "group", string(g.Name), "why", "it has not started on another node yet")
		}
	}
	d.Pending = OverrideExpiry{}
	return Result{}
}

func (cmd NodeDrain) describe() string { return "the drain of " + string(cmd.Node) }

func (cmd NodeDrain) describePlanned() string {
	return fmt.Sprintf("%s step of the drain of %s from entry %d", cmd.Step, cmd.Node, cmd.Entry)
}

func (cmd NodeDrain) event(*State, uint64) Event {
	switch cmd.Step {
	case DrainAcquire:
		return nodeEvent(cmd.Node, "%s holds the drain lock and is being drained (requested by %s)", cmd.Node, cmd.Operator)
	case DrainCancel:
		return nodeEvent(cmd.Node, "the drain of %s was canceled before it was complete (requested by %s)", cmd.Node, cmd.Operator)
	case DrainComplete:
		return nodeEvent(cmd.Node, "%s is drained and may go down", cmd.Node)
	case DrainSuspend:
		return Event{Kind: "node", Subject: string(cmd.Node), Reason: reason.New(reason.DrainSuspended, "node", string(cmd.Node), "group", string(cmd.Group))}
	case DrainReturn:
		return nodeEvent(cmd.Node, "%s is back and healthy, and has released the drain lock", cmd.Node)
	case DrainRelease:
		return nodeEvent(cmd.Node, "%s is no longer drained (requested by %s)", cmd.Node, cmd.Operator)
	}
	return Event{}
}
