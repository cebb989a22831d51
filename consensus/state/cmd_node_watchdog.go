package state

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// NodeWatchdog replaces a node's watchdog declaration. A nil Watchdog withdraws it.
type NodeWatchdog struct {
	Inc      ids.Incarnation `json:"inc"`
	Watchdog *Watchdog       `json:"watchdog,omitempty"`
}

func (cmd NodeWatchdog) apply(c applyContext) Result {
	if r := c.requireCurrent(cmd.Inc); !r.OK() {
		return r
	}
	if cmd.Watchdog != nil {
		if err := CheckWatchdog(cmd.Watchdog); err != nil {
			return refuse(reason.RefusedConfig, "why", clip(err.Error()))
		}
	}
	n := c.mutableNode(cmd.Inc.Node)
	n.Guard = c.nextGuard(n, cmd.Inc.Boot, cmd.Watchdog)
	n.Watchdog = cmd.Watchdog.clone()
	return Result{}
}

func (cmd NodeWatchdog) describe() string { return "watchdog of " + string(cmd.Inc.Node) }

func (cmd NodeWatchdog) event(*State, uint64) Event {
	node, w := cmd.Inc.Node, cmd.Watchdog
	if w == nil {
		return nodeEvent(node, "%s no longer has a watchdog that can be used for fencing", node)
	}
	return nodeEvent(node, "%s protects its groups with watchdog %s (%s, timeout %s, resets within %s)", node, w.Device, w.Identity,
		w.Timeout, w.Longest)
}

var _ selfReport = NodeWatchdog{}

func (cmd NodeWatchdog) reporter(*State) ids.Node { return cmd.Inc.Node }

func (cmd NodeWatchdog) withIncarnation(inc ids.Incarnation) Command { cmd.Inc = inc; return cmd }

func (cmd NodeWatchdog) isReflected(s *State, inc ids.Incarnation) bool {
	n := s.Node(inc.Node)
	return n == nil || n.HasDeclaredWatchdog(cmd.Watchdog)
}

func (cmd NodeWatchdog) isRedundant(s *State) bool {
	n := s.Node(cmd.Inc.Node)
	return n != nil && n.Up == cmd.Inc && n.HasDeclaredWatchdog(cmd.Watchdog)
}

// HasDeclaredWatchdog reports whether the state already reflects the declaration w. That the watchdog is now
// armed requires a new entry only if the current declaration has no Guard because it was not armed.
func (n *Node) HasDeclaredWatchdog(w *Watchdog) bool {
	return w.SameSettings(n.Watchdog) && (w == nil || !w.Armed || n.Watchdog.Armed || n.Guard != nil)
}

// SameSettings reports whether w and o are equal, ignoring Armed. Either may be nil.
func (w *Watchdog) SameSettings(o *Watchdog) bool {
	if w == nil || o == nil {
		return w == o
	}
	return w.Device == o.Device && w.Identity == o.Identity && w.Timeout == o.Timeout && w.Longest == o.Longest &&
		w.Measured == o.Measured && w.Held == o.Held && slices.Equal(w.Doubts, o.Doubts)
}

// nextGuard returns the Guard that applies once w is declared for the given boot of n. The node must still hold
// its previous declaration.
//
// A boot that owns no groups runs nothing, and it arms the declared watchdog before it starts a resource, so
// its declaration takes effect as given. A boot that owns groups may be running them under settings that this
// or an earlier process armed. Its declaration therefore takes effect, from the current index, only if it
// states that the watchdog is armed. An unarmed declaration (a restarted daemon does not open the device until
// its lease is renewed) only continues the existing Guard, with the longer of the two reset times. If there is
// no Guard to continue, the result is nil.
func (c applyContext) nextGuard(n *Node, boot ids.Boot, w *Watchdog) *Guard {
	if w == nil {
		return nil
	}
	fresh := &Guard{Since: c.index, Longest: w.Longest, Held: w.Held}
	if n.Up.Boot != boot || len(c.s.OwnedGroups(n.Name, boot)) == 0 {
		return fresh
	}
	same := n.Guard != nil && n.Watchdog != nil && n.Watchdog.Device == w.Device && !hasClearedWatchdogDoubt(n.Watchdog, w)
	if same && (!w.Armed || (w.Longest >= n.Guard.Longest && w.Held == n.Guard.Held)) {
		return &Guard{Since: n.Guard.Since, Longest: max(n.Guard.Longest, w.Longest), Held: n.Guard.Held && w.Held}
	}
	if w.Armed {
		return fresh
	}
	return nil
}

// hasClearedWatchdogDoubt reports whether the new declaration lacks a doubt that the old one had. Such a watchdog
// counts as evidence only from now on.
func hasClearedWatchdogDoubt(was, is *Watchdog) bool {
	return slices.ContainsFunc(was.Doubts, func(d reason.Code) bool { return !slices.Contains(is.Doubts, d) })
}
