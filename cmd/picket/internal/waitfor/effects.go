package waitfor

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// Command is an operation that the cluster has accepted. Each of its methods returns the condition that the effect
// of one kind of operation is complete. Unlike the conditions of "picket wait", these can have the outcome Failed.
type Command struct {
	Operation control.Operation
	Answer    control.Answer
	// Before is the status from just before the operation. It is empty if the daemon did not provide one.
	Before control.Status
}

// failedIf returns the outcome Failed if there are any failures, and otherwise the result for missing.
func failedIf(failures, missing []Finding) Result {
	if len(failures) == 0 {
		return metUnless(missing)
	}
	r := metUnless(failures)
	r.Outcome = Failed
	return r
}

// startFailures explains why a group that should run will not do so without a repair, or returns nil. picket
// retries a failed group, but with growing delays and on nodes where it has already failed.
func startFailures(o Observation, g control.GroupStatus) []Finding {
	if g.Wanted == control.WantedStopped {
		return nil
	}
	if g.Is(state.GroupFailed) || reason.Code(g.Reason.Code) == reason.FailedIgnored {
		return []Finding{{g.Name, g.Reason}}
	}
	return findConditions(o.Status, g.Name, reason.AddedFailed)
}

// runFailures is like startFailures for a command that is pointless once the group is set to stop.
func runFailures(o Observation, g control.GroupStatus) []Finding {
	if g.Wanted == control.WantedStopped {
		return whyNotRunning(o, g)
	}
	return startFailures(o, g)
}

// groupCondition returns a condition about the operation's group, which has failed if the group has been removed.
func (c Command) groupCondition(description string, check func(Observation, control.GroupStatus) Result) Condition {
	name := c.Operation.Group
	return Condition{Description: "group " + name + " " + description, Check: func(o Observation) Result {
		if g := findGroup(o.Status, name); g != nil {
			return check(o, *g)
		}
		return failedIf([]Finding{newFinding(name, reason.Removed)}, nil)
	}}
}

// GroupStarted is the effect of a start: the group is running.
func (c Command) GroupStarted() Condition {
	return c.groupCondition("is running", func(o Observation, g control.GroupStatus) Result {
		return failedIf(runFailures(o, g), whyNotRunning(o, g))
	})
}

// GroupStopped is the effect of a stop.
func (c Command) GroupStopped() Condition {
	return c.groupCondition("is stopped", func(o Observation, g control.GroupStatus) Result {
		missing := whyNotStopped(o, g)
		if g.Wanted != control.WantedStopped { // Somebody has started the group again.
			return failedIf(missing, nil)
		}
		return metUnless(missing)
	})
}

// GroupSettled is the effect of a command that removes an obstacle: the group is in its requested state.
func (c Command) GroupSettled() Condition {
	return c.groupCondition("is in its requested state", func(o Observation, g control.GroupStatus) Result {
		return failedIf(startFailures(o, g), whyNotAsRequested(o, g))
	})
}

// GroupRestarted is the effect of a restart: the group has been started again on the same node.
func (c Command) GroupRestarted() Condition {
	before := findGroup(c.Before, c.Operation.Group)
	return c.groupCondition("has restarted", func(o Observation, g control.GroupStatus) Result {
		failures, missing := runFailures(o, g), whyNotRunning(o, g)
		switch {
		case len(missing) > 0 || before == nil:
		case g.Owner != before.Owner && g.Epoch > c.Answer.Index:
			failures = endedElsewhere(o, g)
		case g.Epoch == before.Epoch && g.Since.Equal(before.Since):
			// The status may predate the command. The end of a restart updates Since.
			missing = []Finding{newFinding(g.Name, reason.Restarting, "node", g.Owner)}
		}
		return failedIf(failures, missing)
	})
}

// GroupMoved is the effect of a move: the group is running on the target.
func (c Command) GroupMoved() Condition {
	target, before := cmp.Or(c.Operation.To, c.Answer.To), findGroup(c.Before, c.Operation.Group)
	return c.groupCondition("is running on "+cmp.Or(target, "another node"), func(o Observation, g control.GroupStatus) Result {
		failures, missing := runFailures(o, g), whyNotRunning(o, g)
		wasReassigned := c.Answer.Index != 0 && g.Epoch > c.Answer.Index
		wasCanceled := c.Answer.To != "" && g.MoveTo != target
		switch {
		case len(missing) > 0, g.Owner == target, slices.Contains(g.RunsOn, target):
		case target == "" && wasReassigned && (before == nil || g.Owner != before.Owner):
		case wasReassigned || wasCanceled:
			failures = endedElsewhere(o, g)
		default:
			missing = []Finding{runsOnOwner(g)}
		}
		return failedIf(failures, missing)
	})
}

// endedElsewhere says where a group is running and, if the status shows that, where it has failed.
func endedElsewhere(o Observation, g control.GroupStatus) []Finding {
	return append([]Finding{runsOnOwner(g)}, findConditions(o.Status, g.Name, reason.FailedHere)...)
}

// GroupBanned is the effect of a ban: the group is in its requested state, and not on the operation's node.
func (c Command) GroupBanned() Condition {
	return c.groupCondition("has moved off "+c.Operation.Node, func(o Observation, g control.GroupStatus) Result {
		return failedIf(startFailures(o, g), whyNotMovedOff(o, g, c.Operation.Node))
	})
}

func whyNotMovedOff(o Observation, g control.GroupStatus, node string) []Finding {
	missing := whyNotAsRequested(o, g)
	switch {
	case len(missing) > 0 || g.Owner != node:
		return missing
	case g.Is(state.GroupUnmanaged):
		return []Finding{{g.Name, g.Reason}}
	}
	return []Finding{runsOnOwner(g)}
}

// whyInTransition explains what a group is in the middle of, or returns nil if it is at rest.
func whyInTransition(g control.GroupStatus) []Finding {
	switch {
	case g.Pending != nil:
		return []Finding{{g.Name, *g.Pending}}
	case g.Is(state.GroupStarting, state.GroupStopping) || reason.Code(g.Reason.Code) == reason.WaitsForAfterStop:
		return []Finding{{g.Name, g.Reason}}
	}
	return nil
}

// checkDisplacedGroups applies whyNotDone to the groups that the operation takes from its node or leaves without a
// node. Any other group only has to be at rest, because an earlier run of the command may have displaced it.
func (c Command) checkDisplacedGroups(o Observation, whyNotDone func(control.GroupStatus) []Finding) (failures, missing []Finding) {
	node := c.Operation.Node
	for _, g := range o.Groups {
		before := findGroup(c.Before, g.Name)
		if g.Owner == node || before != nil && before.Owner == node || slices.Contains(c.Answer.Down, g.Name) {
			failures, missing = append(failures, startFailures(o, g)...), append(missing, whyNotDone(g)...)
		} else {
			missing = append(missing, whyInTransition(g)...)
		}
	}
	return failures, missing
}

// NodeEvacuated is the effect of standby: the node's groups are running on other nodes.
func (c Command) NodeEvacuated() Condition {
	node := c.Operation.Node
	return Condition{Description: "all groups have moved off " + node, Check: func(o Observation) Result {
		failures, missing := c.checkDisplacedGroups(o, func(g control.GroupStatus) []Finding { return whyNotMovedOff(o, g, node) })
		if n := findNode(o.Status, node); n != nil && n.Mode == control.ModeActive {
			f := newFinding(node, reason.Eligible, "node", node)
			f.Text = node + " is no longer on standby"
			failures = append(failures, f)
		}
		return failedIf(failures, missing)
	}}
}

// NodeFenced is the effect of fencing: the node has been confirmed down, and its groups have failed over. The node
// may have rebooted since, and may even have received a group again.
func (c Command) NodeFenced() Condition {
	node := c.Operation.Node
	return Condition{Description: node + " is fenced and its groups have failed over", Check: func(o Observation) Result {
		failures, missing := c.checkDisplacedGroups(o, func(g control.GroupStatus) []Finding { return whyNotAsRequested(o, g) })
		// The node has this state from the command's Raft log entry until it is confirmed down.
		if n := findNode(o.Status, node); n != nil && n.Is(state.NodeFencing) {
			missing = append(whyAbsent(o, *n), missing...)
		}
		return failedIf(failures, missing)
	}}
}

// NodeAvailable is the effect of ending standby or maintenance mode: the node is online and may run groups, and the
// groups that start or fail back as a result have done so.
func (c Command) NodeAvailable() Condition {
	node := c.Operation.Node
	return Condition{Description: node + " is online and can run groups", Check: func(o Observation) Result {
		return withNode(o, node, func(n control.NodeStatus) Result {
			// Only an operator ends these states, or has just set them again.
			failures := findConditions(o.Status, node, state.AllRestrictions.WithoutDrain().Filter(barsNode).Codes()...)
			missing := append(whyNotOnline(o, n), findConditions(o.Status, node, reason.WatchdogMissing)...)
			for _, g := range o.Groups {
				missing = append(missing, whyInTransition(g)...)
			}
			return failedIf(failures, missing)
		})
	}}
}

func barsNode(r state.Restriction) bool { return !r.IsOfGroup() && r.Forbids(state.ActGrant) }

// NodeRemoved is the effect of removing a node: it no longer votes, and the heartbeat key that it knows has been
// replaced.
func (c Command) NodeRemoved() Condition {
	node := c.Operation.Node
	return Condition{Description: node + " is removed and the heartbeat key is replaced", Check: func(o Observation) Result {
		voters := countVotingNodes(o.Status)
		if o.Witness != nil && o.Witness.Epoch != "" {
			voters++
		}
		missing := whyKeyNotRotated(o)
		if findNode(o.Status, node) != nil || o.Quorum.Voters > voters {
			f := newFinding(node, reason.NodeRemoved, "node", node, "cluster", o.Cluster)
			f.Text, f.Action = node+" still counts as a voter", ""
			missing = append(missing, f)
		}
		return metUnless(missing)
	}}
}

// KeysRotated is the effect of rotating the heartbeat key or the CA, which rotates the heartbeat key last.
func (c Command) KeysRotated() Condition {
	return Condition{Description: "the rotation is complete", Check: func(o Observation) Result {
		return metUnless(append(whyKeyNotRotated(o), findConditions(o.Status, "", reason.CANotTaken)...))
	}}
}

func whyKeyNotRotated(o Observation) []Finding {
	if known := findConditions(o.Status, "", reason.KeyRotating); len(known) > 0 || !o.RotatingKey {
		return known
	}
	return []Finding{{ReasonText: control.ReasonText{Code: string(reason.KeyRotating), Text: "the heartbeat key is being rotated"}}}
}

// WitnessInUse is the effect of choosing a witness: the vote is stored there and is available to both nodes, or has
// been removed. A cluster that does not have exactly two nodes has no vote to wait for.
func (c Command) WitnessInUse() Condition {
	return Condition{Description: "the witness setting is in effect", Check: func(o Observation) Result {
		if len(o.PossibleVoters()) != 2 {
			return metUnless(nil)
		}
		return metUnless(append(findConditions(o.Status, "", reason.WitnessFails), whyWitnessUnavailable(o.Status)...))
	}}
}

// ConfigurationInEffect is the effect of applying a cluster configuration: every group is in its requested state,
// with its configured resources.
func (c Command) ConfigurationInEffect() Condition {
	return Condition{Description: "the configuration is in effect on all groups", Check: func(o Observation) Result {
		var failures, missing []Finding
		if c.Answer.Index != 0 && o.Revision > c.Answer.Revision {
			f := newFinding("", reason.ConfigChanged)
			f.Text, f.Action = fmt.Sprintf("revision %d has been replaced by revision %d", c.Answer.Revision, o.Revision), "see: picket config history"
			failures = append(failures, f)
		}
		for _, g := range o.Groups {
			failures, missing = append(failures, startFailures(o, g)...), append(missing, whyNotAsRequested(o, g)...)
		}
		return failedIf(failures, missing)
	}}
}

// Joined is the effect of creating or joining a cluster: this node is online and votes.
func (Command) Joined() Condition { return NodeOnline("") }

// standingWarnings are the warnings that do not keep a cluster from being healthy, because waiting would not end
// them or because they describe the past. Every other warning counts, including one from a newer version.
// docs/how-to/scripting.md has the same list.
var standingWarnings = reason.CodesWith(reason.Standing)

// Healthy is the condition that every node is online and votes, the witness vote is available, every group is in
// its requested state, every replica is in sync, and the status has no warning other than standingWarnings and
// those whose codes are in ignore.
func Healthy(ignore []string) Condition {
	return Condition{Description: "the cluster is healthy", Check: func(o Observation) Result {
		var missing, ignored []Finding
		for _, n := range o.Nodes {
			missing = append(missing, whyNotOnline(o, n)...)
		}
		missing = slices.Concat(missing, whyWitnessUnavailable(o.Status), whyDrainInProgress(o.Status))
		for _, g := range o.Groups {
			missing = slices.Concat(missing, whyNotAsRequested(o, g), whyReplicasNotReady(o.Status, g))
		}
		for _, c := range o.Conditions {
			switch {
			case c.Severity == "info":
			case slices.Contains(standingWarnings, reason.Code(c.Code)) || slices.Contains(ignore, c.Code):
				ignored = append(ignored, conditionFinding(c))
			default:
				missing = append(missing, conditionFinding(c))
			}
		}
		r := metUnless(missing)
		r.Ignored = ignored
		return r
	}}
}

// whyWitnessUnavailable explains why a cluster that needs its witness store cannot count on the witness vote. A
// cluster with more than two nodes does not use the store.
func whyWitnessUnavailable(s control.Status) []Finding {
	w := s.Witness
	if w == nil || len(s.PossibleVoters()) > 2 {
		return nil
	}
	if known := findConditions(s, "", reason.VoteSpent); len(known) > 0 {
		return known
	}
	if w.Moving {
		return []Finding{newFinding("", reason.VoteSpent, "why", "it has not moved to the new witness yet")}
	}
	if w.Epoch == "" || w.Holder != "" || s.Quorum.Reachable < s.Quorum.Voters {
		return []Finding{newFinding("", reason.VoteSpent, "why", w.Text)}
	}
	return nil
}

// whyDrainInProgress reports a node that is being drained, or that has returned and not released the drain lock yet.
// A node that stays drained is like a node on standby.
func whyDrainInProgress(s control.Status) []Finding {
	switch d := s.Drain; {
	case d != nil && d.State == control.DrainDraining:
		return []Finding{newFinding(d.Node, reason.NodeDraining, "node", d.Node, "why", "its groups are moving")}
	case d != nil && d.State == control.DrainReturning:
		if known := findConditions(s, d.Node, reason.DrainReturning); len(known) > 0 {
			return known
		}
		return []Finding{newFinding(d.Node, reason.DrainReturning, "node", d.Node, "why", "the lock is about to be released")}
	}
	return nil
}

// whyReplicasNotReady lists the replicas of a started group that are not ready or not in sync. It skips the clones
// on a node that runs no groups, which may be stopped there, and the instances of a service that elects its own
// leader, of which picket knows only whether they lead.
func whyReplicasNotReady(s control.Status, g control.GroupStatus) (out []Finding) {
	if g.Wanted == control.WantedStopped || g.Is(state.GroupUnmanaged) {
		return nil
	}
	for _, c := range g.Copies {
		n := findNode(s, c.Node)
		switch {
		case n == nil || !n.Is(state.NodeOnline): // The node itself is reported as missing.
		case c.Kind == "followed", c.Kind == "cloned" && n.Restriction().Forbids(state.ActRunClones|state.ActManage):
		case c.State != "ready" || c.Kind == "promoted" && !c.Complete && !c.Async:
			why := "its state is " + c.State
			if c.State == "ready" {
				why = "it is running, but is not in sync yet"
			}
			if c.Text != "" {
				why += "; " + c.Text
			}
			out = append(out, newFinding(g.Name, reason.CopyBusy, "resource", c.Resource, "node", c.Node, "why", why))
		}
	}
	return out
}
