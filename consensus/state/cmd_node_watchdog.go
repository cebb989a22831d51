package state

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// NodeWatchdog says that a node's declaration has changed. Nil takes it back.
type NodeWatchdog struct {
	Inc      ids.Incarnation `json:"inc"`
	Watchdog *Watchdog       `json:"watchdog,omitempty"`
}

// apply replaces what a node declares of its watchdog.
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

// HasDeclaredWatchdog reports whether the log says already what a node wants to declare. That the watchdog is armed is worth an
// entry only where what is declared does not count for want of it.
func (n *Node) HasDeclaredWatchdog(w *Watchdog) bool {
	return w.SameSettings(n.Watchdog) && (w == nil || !w.Armed || n.Watchdog.Armed || n.Guard != nil)
}

// SameSettings compares what is declared, not whether it is armed just now.
func (w *Watchdog) SameSettings(o *Watchdog) bool {
	if w == nil || o == nil {
		return w == o
	}
	return w.Device == o.Device && w.Identity == o.Identity && w.Timeout == o.Timeout && w.Longest == o.Longest &&
		w.Measured == o.Measured && w.Held == o.Held && slices.Equal(w.Doubts, o.Doubts)
}

// nextGuard returns what counts once w is declared for a boot of n, where n still holds what was declared before.
//
// A boot that owns nothing runs nothing, and before it starts something it arms what it declares: a new
// declaration stands for itself. One that owns something may run it under what was armed before, by this process or by
// one before it. There a declaration counts from its own index where it says that it is armed. One that is not armed
// yet (a restarted daemon opens nothing before it has a grant) only goes on with what was armed before, and with the
// longer of the two; where nothing was, it counts for nothing.
func (c applyContext) nextGuard(n *Node, boot ids.Boot, w *Watchdog) *Guard {
	if w == nil {
		return nil
	}
	fresh := &Guard{Since: c.index, Longest: w.Longest, Held: w.Held}
	if n.Up.Boot != boot || len(c.s.OwnedGroups(n.Name, boot)) == 0 {
		return fresh
	}
	same := n.Guard != nil && n.Watchdog != nil && n.Watchdog.Device == w.Device && !hasClearedDoubt(n.Watchdog, w)
	if same && (!w.Armed || (w.Longest >= n.Guard.Longest && w.Held == n.Guard.Held)) {
		return &Guard{Since: n.Guard.Since, Longest: max(n.Guard.Longest, w.Longest), Held: n.Guard.Held && w.Held}
	}
	if w.Armed {
		return fresh
	}
	return nil
}

// hasClearedDoubt reports whether a doubt of before is gone: what was doubtful until now begins to count now.
func hasClearedDoubt(was, is *Watchdog) bool {
	return slices.ContainsFunc(was.Doubts, func(d reason.Code) bool { return !slices.Contains(is.Doubts, d) })
}
