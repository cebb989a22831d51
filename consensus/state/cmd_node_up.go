package state

import (
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/fencing"
)

// NodeUp announces a new daemon process on a boot. The log index of the entry becomes the generation of the
// incarnation.
type NodeUp struct {
	Node ids.Node `json:"node"`
	Boot ids.Boot `json:"boot"`
	// Session lets the process distinguish its own announcement from an earlier one on the same boot.
	Session uint64 `json:"session"`
	UUID    string `json:"uuid,omitempty"`
	Version string `json:"version,omitempty"`
	// Start is the start counter of the node's state directory, which increases each time the daemon starts.
	Start uint64 `json:"start,omitempty"`
	// Watchdog is the hardware watchdog that protects the resources of this boot, or nil.
	Watchdog *Watchdog `json:"watchdog,omitempty"`
	// Away is how long ago the previous process was last known to be running, by the node's wall clock, or 0 if unknown.
	// It is for display only, and shows for example how long a power failure lasted.
	Away time.Duration `json:"away,omitempty"`
}

// apply records the new incarnation. If only the daemon has restarted, the new process inherits the groups of
// its predecessor. If the machine has rebooted while the old boot owned groups, apply opens a fence for the old
// boot that needs no power command (rule 10).
func (cmd NodeUp) apply(c applyContext) Result {
	old := c.s.Node(cmd.Node)
	if old == nil {
		return refuse(reason.RefusedUnknown, "what", "node", "name", string(cmd.Node))
	}
	if err := ids.CheckBoot(cmd.Boot); err != nil {
		return refuse(reason.RefusedConfig, "why", err.Error())
	}
	if slices.Contains(old.MarkedBoots, cmd.Boot) {
		return refuse(reason.RefusedFenced, "node", string(cmd.Node))
	}
	// A delayed announcement from an earlier boot, or from a process that has left, must not replace the
	// running incarnation, let alone mark the boot that now owns groups for fencing (rule 3).
	if slices.Contains(old.PastBoots, cmd.Boot) || (old.Left && old.Up.Boot == cmd.Boot && old.Session == cmd.Session) {
		return refuse(reason.RefusedStale, "node", string(cmd.Node))
	}
	if old.Up.Boot == cmd.Boot && old.Session == cmd.Session {
		return Result{} // The proposer retried because it did not learn the outcome.
	}
	if cmd.Start != 0 && cmd.Start <= old.Start {
		return refuse(reason.RefusedRestored, "node", string(cmd.Node), "have", itoa(old.Start), "start", itoa(cmd.Start))
	}
	uuid, err := fencing.CanonicalUUID(cmd.UUID)
	if err != nil || fencing.IsFillerUUID(uuid) {
		uuid = "" // Treat the identity as unknown. Evidence that needs it is refused later.
	}
	prev := *old
	inc := ids.Incarnation{Node: cmd.Node, Boot: cmd.Boot, Gen: c.index}
	for _, o := range c.s.OwningBoots(cmd.Node) {
		if o.Boot == cmd.Boot {
			c.adoptGroups(o, inc)
		} else if c.s.OpenFence(cmd.Node, o.Boot) == nil {
			groups := joinGroups(c.s.OwnedGroups(o.Node, o.Boot))
			c.openFence(o, prev.UUID, reason.New(reason.NewBoot, "node", string(cmd.Node), "groups", groups), "", true)
		}
	}
	if prev.Up.Boot != "" && prev.Up.Boot != cmd.Boot && !prev.Left && !slices.Contains(prev.MarkedBoots, prev.Up.Boot) {
		c.recordCrash(cmd.Node, c.s.Fence(c.index) != nil)
	}
	if prev.Up.Boot != cmd.Boot {
		c.recordPowerReturn(cmd.Node)
		c.concludeIdentityDrill(&prev, uuid)
		c.forgetFormerOwners(func(f FormerOwner) bool { return f.Owner.Node == cmd.Node })
	}
	c.recordBootAfterDrill(cmd)
	c.recordReturnFromDrain(&prev, cmd.Boot)
	declared := cmd.Watchdog.clone()
	if declared != nil && CheckWatchdog(declared) != nil {
		declared = nil // An invalid declaration guarantees nothing, but is no reason to refuse the node.
	}
	n := c.mutableNode(cmd.Node)
	n.Guard, n.Watchdog = c.nextGuard(n, cmd.Boot, declared), declared
	if n.Up.Boot != cmd.Boot {
		n.TickIndex = 0
		if n.Up.Boot != "" {
			n.PastBoots = keepLast(append(slices.Clone(n.PastBoots), n.Up.Boot), MaxRememberedBoots)
		}
	}
	// Each process numbers its renewals from 1. TickIndex is kept within a boot, because the renewals of all
	// its generations determine how long it may act (rule 8).
	n.LastLeaseTick, n.Session, n.Start = 0, cmd.Session, max(n.Start, cmd.Start)
	n.Up = inc
	n.AddressDeadline = AddressDeadline{} // The new process may be unable to enforce it (rule 29).
	n.UUID = uuid
	n.Version = clip(cmd.Version)
	n.UpAt = c.at
	n.Leaving, n.Left = false, false
	if prev.UUID != "" && uuid != "" && uuid != prev.UUID {
		n.PowerCuts = nil // The recorded power cuts belong to a different machine.
	}
	return Result{}
}

func (cmd NodeUp) describe() string { return "announcement of " + string(cmd.Node) }

func (cmd NodeUp) event(s *State, index uint64) Event {
	event := nodeEvent(cmd.Node, "%s is up (boot %.8s, generation %d)", cmd.Node, cmd.Boot, index)
	event.Line = fmt.Sprintf("Status update for node %s: status active (boot %.8s, generation %d)", cmd.Node,
		cmd.Boot, index)
	if f := s.Fence(index); f != nil { // The node rebooted before its failure was detected.
		event.Reason = reason.Reason{Code: f.Reason.Code, Args: slices.Clone(f.Reason.Args)}
	}
	if cmd.Away > 0 {
		event.Reason.Args = append(event.Reason.Args, reason.Arg{Key: "away", Value: cmd.Away.String()})
	}
	return event
}

var _ selfReport = NodeUp{}

func (cmd NodeUp) reporter(*State) ids.Node                { return cmd.Node }
func (cmd NodeUp) withIncarnation(ids.Incarnation) Command { return cmd }

func (cmd NodeUp) isReflected(s *State, _ ids.Incarnation) bool {
	n := s.Node(cmd.Node)
	return n != nil && n.Up.Boot == cmd.Boot && n.Session == cmd.Session
}

func (cmd NodeUp) isRedundant(s *State) bool {
	return cmd.isReflected(s, ids.Incarnation{}) && !s.Node(cmd.Node).Left
}

// adoptGroups transfers the groups of an older generation to inc, the latest generation of the same boot. The
// machine and kernel are the same, so each resource still runs exactly once (rule 5).
func (c applyContext) adoptGroups(old, inc ids.Incarnation) {
	c.s.Groups = slices.Clone(c.s.Groups)
	for i := range c.s.Groups {
		if g := &c.s.Groups[i]; g.Epoch != 0 && g.Owner.SameBoot(old) {
			g.Owner = inc
			if g.Phase == PhaseStopFailed && c.has(ruleStopFailurePolicy) {
				continue // Keep Why, which still explains the failed stop.
			}
			if !c.s.needsStopReason(g) {
				g.Why = reason.New(reason.Adopted, "node", string(inc.Node))
			}
		}
	}
}

func joinGroups(g []ids.Group) string {
	out := ""
	for i, x := range g {
		if i > 0 {
			out += ","
		}
		out += string(x)
	}
	return out
}
