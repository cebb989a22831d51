package core

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// maxLinger bounds how long a node that could go stays for a fence that needs it: two attempts of
// a fence device. A fence that takes longer than that may take for ever.
const maxLinger = 2 * plan.AttemptDeadline

// shutdownState is how far a clean stop has come.
type shutdownState struct {
	shutdownAt     time.Duration // when it began
	neverAnnounced bool          // no process of this state directory has ever announced itself
	lastBusyAt     time.Duration // when something was last seen running, or left to finish
	lingerSince    time.Duration // when everything was at rest first
	// When, and up to which entry, the log knew that it is complete.
	leftAt    time.Duration
	leftIndex uint64
	remote    remoteStops // what still runs elsewhere
}

// beginShutdown begins the clean stop, once.
func (n *lifecycle) beginShutdown() {
	if n.stage < lifeLeaving {
		n.neverAnnounced = n.stage < lifeAnnounce && n.opt.Start == 1
		n.shutdownAt = n.now
		n.setStage(lifeLeaving)
		n.warnOfQuorumLoss()
	}
}

// stepShutdown is the clean stop: tell the log, stop everything in order, tell the log again, go. Where the
// log cannot be told within the lease, everything is stopped all the same.
func (n *lifecycle) stepShutdown() {
	node := n.st.Node(n.opt.Self)
	// A process that was never announced has nothing to hand over, nor has one that owns nothing and hears no majority.
	unannounced := n.inc.Gen == 0 || node == nil || node.Up != n.inc
	idle := len(n.st.OwnedGroups(n.opt.Self, n.opt.Boot)) == 0
	if !unannounced && !node.Leaving && !n.hasElapsed(n.shutdownAt, n.timing.Lease) && !(idle && n.isIsolated()) {
		n.reports.enqueue("leave", state.NodeLeave{Inc: n.inc})
		return
	}
	running := n.owner.stopAll(n.hasRunningDependent)
	needed := !running && n.mustLinger()
	if running || n.lastBusyAt == 0 || needed {
		n.lastBusyAt = n.now
	}
	giveUp := unannounced || n.hasElapsed(n.lastBusyAt, n.timing.Lease) || (idle && n.isIsolated()) // nobody takes what there is to say
	switch {
	case running && !n.owner.isStopStuck():
	case node != nil && node.Left && node.Up == n.inc && (needed || n.mustLingerAsLeader()):
	case node != nil && node.Left && node.Up == n.inc:
		n.setStage(lifeLeft)
		n.emit(Exit{Clean: true})
	case needed:
		n.reports.drop("left") // said while there was no leader, and not so any more
	case running || giveUp:
		n.setStage(lifeLeft)
		// Nobody waits for a node that was never up, nor for one that owns nothing and can be given nothing.
		n.emit(Exit{Clean: !running && (n.neverAnnounced || !unannounced && idle)})
	case idle:
		n.reports.enqueue("left", state.NodeLeave{Inc: n.inc, Done: true})
	}
}

// hasRunningDependent reports whether a group has to wait with its stop for one that comes after it, here or on another node. The
// leader keeps that order everywhere (consensus/plan); a node that leaves without one keeps it among its own groups.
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

// mustLinger reports whether a node that has stopped everything must stay a little longer: it executes a
// power command itself, or its going would take the majority along while a fence is under way. A machine
// that was powered off and not yet on again would stay off: nobody without a majority commands it (rule 15).
func (n *lifecycle) mustLinger() bool {
	if n.mustStayForRemoteStops() {
		n.lingerSince = n.now
		return true
	}
	if n.lingerSince == 0 {
		n.lingerSince = n.now
	}
	if n.hasElapsed(n.lingerSince, maxLinger) || n.inc.Gen == 0 {
		return false
	}
	if n.exec.isBusy() || n.witness.isHandoverPending() { // it would take the third vote along
		return true
	}
	if n.leader == "" || len(n.servers) < 2 || !n.isNeededForQuorum() {
		return false
	}
	for i := range n.st.Fences {
		f := &n.st.Fences[i]
		if owed, _ := plan.PendingPowerOn(&n.st, f); owed != "" || (f.Open() && len(f.Devices) > 0) {
			return true
		}
	}
	return false
}

// warnOfQuorumLoss says what the others will be without: a clean stop is not refused, since the machine may
// be on its way down, but nobody should find out by an outage.
func (n *lifecycle) warnOfQuorumLoss() {
	if n.inc.Gen == 0 || n.leader == "" || len(n.servers) < 2 || !n.isNeededForQuorum() {
		return
	}
	n.journalSelf(0, n.selfReason(reason.LeaveMajority))
}
