package core

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// maxLinger limits how long a node that is ready to exit stays for a fence that needs it. It allows for two
// attempts, because a fence that takes longer may never finish.
const maxLinger = 2 * plan.AttemptDeadline

// shutdownState tracks the progress of a clean shutdown.
type shutdownState struct {
	shutdownAt     time.Duration // when the shutdown began
	neverAnnounced bool          // no process of this state directory has ever announced itself
	lastBusyAt     time.Duration // when a group was last seen running, or the node was last needed
	lingerSince    time.Duration // when the node first had no group left to wait for
	// leftAt and leftIndex are the time and the log index at which the log was first seen to record the
	// shutdown as complete.
	leftAt    time.Duration
	leftIndex uint64
	remote    remoteStops // groups that are still running on other nodes
}

// beginShutdown begins a clean shutdown. Further calls have no effect.
func (n *lifecycle) beginShutdown() {
	if n.stage < lifeLeaving {
		n.neverAnnounced = n.stage < lifeAnnounce && n.opt.Start == 1
		n.shutdownAt = n.now
		n.setStage(lifeLeaving)
		n.warnIfShutdownLosesQuorum()
	}
}

// stepShutdown advances the clean shutdown. The node reports that it is leaving, stops its groups in dependency
// order, reports that it has left, and exits. If the first report is not committed within one lease period, the
// groups are stopped anyway.
func (n *lifecycle) stepShutdown() {
	node := n.st.Node(n.opt.Self)
	// A process that is not announced has nothing to hand over, and neither has one that owns no group and
	// cannot reach a quorum.
	unannounced := n.inc.Gen == 0 || node == nil || node.Up != n.inc
	idle := len(n.st.OwnedGroups(n.opt.Self, n.opt.Boot)) == 0
	if !unannounced && !node.Leaving && !n.elapsedOrWake(n.shutdownAt, n.timing.Lease) && !(idle && n.lacksLeaderAndQuorum()) {
		n.reports.enqueue("leave", state.NodeLeave{Inc: n.inc})
		return
	}
	running := n.owner.stopGroupsForShutdown(n.hasRunningDependent)
	needed := !running && n.mustLinger()
	if running || n.lastBusyAt == 0 || needed {
		n.lastBusyAt = n.now
	}
	// No leader will accept the final report.
	giveUp := unannounced || n.elapsedOrWake(n.lastBusyAt, n.timing.Lease) || (idle && n.lacksLeaderAndQuorum())
	switch {
	case running && !n.owner.isStopStuck():
	case node != nil && node.Left && node.Up == n.inc && (needed || n.mustLingerAsLeader()):
	case node != nil && node.Left && node.Up == n.inc:
		n.setStage(lifeLeft)
		n.emit(Exit{Clean: true})
	case needed:
		n.reports.drop("left") // The report was queued while there was no leader, and is no longer true.
	case running || giveUp:
		n.setStage(lifeLeft)
		// The exit still counts as clean if no node waits for this one, because it was never up, or because it
		// owns no group and cannot be granted one.
		n.emit(Exit{Clean: !running && (n.neverAnnounced || !unannounced && idle)})
	case idle && !n.owner.mayHaveSuspendedPrimary(): // The report would also end this boot's former ownerships.
		n.reports.enqueue("left", state.NodeLeave{Inc: n.inc, Done: true})
	}
}

// hasRunningDependent reports whether the stop of a group must wait for a group that is ordered after it, on
// this node or another. A leader enforces that order across the cluster (see consensus/plan). A node that shuts
// down without a leader enforces it only among its own groups.
func (n *lifecycle) hasRunningDependent(name ids.Group) bool {
	return slices.ContainsFunc(n.st.Config.Groups, func(gc state.GroupConfig) bool {
		if !slices.Contains(gc.After, name) {
			return false
		}
		if n.owner.isRunning(gc.Name) {
			return true
		}
		g := n.st.Group(gc.Name)
		return n.leader != "" && g != nil && g.Epoch != 0 && g.Owner.Node != n.opt.Self && !n.st.IsUnmanaged(g) &&
			n.peers.isReachable(g.Owner.Node) && !n.st.IsMarkedForFencing(g.Owner.Node, g.Owner.Boot)
	})
}

// mustLinger reports whether a node that has stopped all of its groups must stay a little longer. That is the
// case while it executes a power attempt, while the witness vote is being handed over, and while the cluster
// needs it for quorum to finish a fence or to stop other groups. Otherwise a machine that has been powered off
// would stay off, because no node without quorum may power it on (rule 15).
func (n *lifecycle) mustLinger() bool {
	if n.mustStayForRemoteStops() {
		n.lingerSince = n.now
		return true
	}
	if n.lingerSince == 0 {
		n.lingerSince = n.now
	}
	if n.elapsedOrWake(n.lingerSince, maxLinger) || n.inc.Gen == 0 {
		return false
	}
	if n.exec.hasUncommittedAttempt() || n.witness.isHandoverPending() { // Exiting now would leave the partner without the witness vote.
		return true
	}
	if n.leader == "" || len(n.possibleVoters()) < 2 || !n.isNeededForQuorum() {
		return false
	}
	for i := range n.st.Fences {
		f := &n.st.Fences[i]
		if owed, _ := plan.PendingPowerOn(&n.st, f); owed != "" || (f.IsOpen() && len(f.Devices) > 0) {
			return true
		}
	}
	return false
}

// warnIfShutdownLosesQuorum logs a warning if the shutdown will cost the cluster its quorum. The shutdown is not
// refused, because the machine may be going down anyway, but the operator should not have to learn of the loss
// through an outage.
func (n *lifecycle) warnIfShutdownLosesQuorum() {
	if n.inc.Gen == 0 || n.leader == "" || len(n.possibleVoters()) < 2 || !n.isNeededForQuorum() {
		return
	}
	n.journalSelf(0, n.selfReason(reason.LeaveMajority))
}
