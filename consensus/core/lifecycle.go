package core

import (
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/display"
)

// stage is the state of the node's lifecycle. It begins as lifeCatchUp and has these transitions:
//
//	lifeCatchUp  -> lifeCleaning   the node has caught up with the leader's log
//	lifeCleaning -> lifeAnnounce   no stray is left
//	lifeAnnounce -> lifeUp         the node has applied its own NodeUp
//	lifeUp       -> lifeAnnounce   a delayed NodeUp of another process has replaced its own
//	any of these -> lifeLeaving    a clean shutdown is requested
//	lifeLeaving  -> lifeLeft       the shutdown is complete, or the node has given up waiting for it
//
// Stages are compared with < and >=, so the order of the constants matters.
type stage int

const (
	lifeCatchUp  stage = iota // replaying the Raft log
	lifeCleaning              // stopping strays
	lifeAnnounce              // waiting to apply its own NodeUp
	lifeUp
	lifeLeaving // stopping and releasing its groups
	lifeLeft
)

// lifecycle takes the node through its stages from startup to shutdown, and reports the node's own state to the
// leader.
type lifecycle struct {
	*shared
	peers       *peers
	reports     *reportQueue
	owner       *owner
	exec        *executor
	lead        *leader
	witness     *witnessVoter
	applyTiming func() // Core.applyTiming

	catchUpIndex    uint64              // index to apply before the node counts as caught up
	startIndex      uint64              // index up to which the log was replayed at startup, without notifications
	unloggedPeers   []ids.Node          // nodes that had joined by startIndex and whose status has not been logged yet
	announceReadyAt time.Duration       // when the node began to wait for watchdog facts, or zero
	links           []state.LinkAddr    // addresses from the node configuration; if empty, the log is left unchanged
	refusedLinks    []state.LinkAddr    // addresses that the log has refused
	refusedWatchdog *state.NodeWatchdog // watchdog declaration that the log has refused

	cleanupSentAt time.Duration // when the list of strays was last sent to the leader, or zero
	blockedSentAt time.Duration // when a blocked cleanup was last reported to the leader, or zero
	drillSeenAt   time.Duration // when the node learned that it is the target of a drill, or zero

	shutdownState
	suspendDetector
}

// step advances the node through the stages of its lifecycle.
func (n *lifecycle) step() {
	switch n.stage {
	case lifeCatchUp:
		if n.isCaughtUp() {
			n.setStage(lifeCleaning)
			n.startIndex = n.st.Index
			for _, x := range n.st.Nodes {
				if x.Name != n.opt.Self && !x.Up.IsZero() {
					n.unloggedPeers = append(n.unloggedPeers, x.Name)
				}
			}
			n.applyTiming()
			n.owner.stopStrays()
			n.reportCleanup()
		}
	case lifeCleaning:
		n.reportCleanup()
		n.reportBlockedCleanup()
		if n.owner.hasNoStrays() {
			n.setStage(lifeAnnounce)
			n.owner.reserveRecordAction() // From now on, the record is authoritative for this boot, even if it is empty.
		}
	case lifeAnnounce:
		if n.inc.Gen != 0 {
			n.setStage(lifeUp)
			return
		}
		if node := n.st.Node(n.opt.Self); node != nil && slices.Contains(node.PastBoots, n.opt.Boot) {
			return // A later boot of this node has announced itself, so this boot can never own a group again.
		}
		if n.isAwaitingWatchdogFacts() {
			return
		}
		n.reports.enqueue("up", n.announcement())
	case lifeUp:
		// A delayed NodeUp from another process of this node has replaced this process's announcement.
		if node := n.st.Node(n.opt.Self); node != nil && node.Up != n.inc {
			n.clearAnnouncement()
			n.setStage(lifeAnnounce)
			return
		}
		n.logPeerStatus()
		n.reportLinks()
		n.reportWatchdog()
	case lifeLeaving:
		n.stepShutdown()
	}
}

// logPeerStatus logs the status of each node that had already joined when this process started, as soon as that
// status is known. A node that announces itself later is logged through its NodeUp.
func (n *lifecycle) logPeerStatus() {
	n.unloggedPeers = slices.DeleteFunc(n.unloggedPeers, func(name ids.Node) bool {
		x, peer, status := n.st.Node(name), n.peers.view(name), "active"
		switch {
		case x == nil || uint64(x.Up.Gen) > n.startIndex:
			return true
		case x.Left:
			status = "left"
		case !peer.Ever && !n.elapsedOrWake(n.opt.Now, n.timing.Dead):
			return false
		case peer.Silent:
			status = "dead"
		}
		n.journal("link", 0, reason.Reason{}, string(name), fmt.Sprintf("Status update for node %s: status %s", name, status))
		return true
	})
}

// isCaughtUp reports whether the local state is as new as the leader's was when this process first received its
// heartbeat. A node must not choose strays to stop, or announce itself, on the basis of a stale configuration.
//
// A leader that has not announced itself yet may still be replaying its own log, as happens when all nodes
// restart. Its applied index is therefore not used until it has announced itself or one lease period has
// passed.
func (n *lifecycle) isCaughtUp() bool {
	if n.st.Node(n.opt.Self) == nil || n.leader == "" {
		return false
	}
	if n.leader == n.opt.Self {
		return n.lead.isReady()
	}
	if n.catchUpIndex == 0 {
		p := n.peers.view(n.leader)
		if !p.Ever || p.Silent || p.Beat.Gen == 0 && !n.elapsedOrWake(n.opt.Now, n.timing.Lease) {
			return false
		}
		n.catchUpIndex = max(p.Beat.Applied, 1)
	}
	return n.st.Index >= n.catchUpIndex
}

// resetIfFenced resets the machine if this boot is marked for fencing (rule 10). An intent for another boot of
// this node has no effect.
func (n *lifecycle) resetIfFenced() {
	if n.isAwaitingDrillPowerOff() || n.mustReportSurvival() {
		return
	}
	if n.st.IsMarkedForFencing(n.opt.Self, n.opt.Boot) {
		n.resetMachine(n.selfReason(reason.RefusedFenced))
	}
}

// mustReportSurvival reports whether this boot is the target of an identity drill, and the log does not say yet that it has
// survived. It queues that report. A reset before then could pass for the effect of the device (rule 11).
func (n *lifecycle) mustReportSurvival() bool {
	for i := range n.st.Fences {
		if f := &n.st.Fences[i]; f.Identifies && !f.Survived && f.Target.Node == n.opt.Self && f.Target.Boot == n.opt.Boot {
			n.reports.enqueue("survived", state.DrillSurvived{Fence: f.ID})
			return true
		}
	}
	return false
}

// drillMargin is how long the target of a drill waits for its fence device, in addition to the deadline of an
// attempt.
const drillMargin = 15 * time.Second

// isAwaitingDrillPowerOff reports whether this machine is still waiting for the fence device under test to power it
// off. Waiting is safe because the node owns no group. If it reset itself like any other boot that is marked
// for fencing, a device that does nothing would pass the drill.
func (n *lifecycle) isAwaitingDrillPowerOff() bool {
	f := n.st.OpenFence(n.opt.Self, n.opt.Boot)
	if f == nil || f.Drill == "" || f.DrillFailed() || n.isLeader() {
		return false
	}
	if n.drillSeenAt == 0 {
		n.drillSeenAt = n.now
	}
	span := plan.AttemptDeadline
	for _, a := range f.Attempts {
		span = max(span, a.Deadline)
	}
	return !n.elapsedOrWake(n.drillSeenAt, span+drillMargin)
}

// announcement returns the NodeUp with which this process announces itself.
func (n *lifecycle) announcement() state.NodeUp {
	up := state.NodeUp{
		Node:     n.opt.Self,
		Boot:     n.opt.Boot,
		Session:  n.opt.Session,
		UUID:     n.opt.UUID,
		Version:  n.opt.Version,
		Start:    n.opt.Start,
		Watchdog: n.owner.watchdog.declaration(),
	}
	if n.opt.Away > 0 {
		up.Away = (n.opt.Away + n.now - n.opt.Now).Round(100 * time.Millisecond)
	}
	return up
}

// sendReports sends the leader the pending reports that the state does not reflect yet, except those for which
// delayed returns true. A disk claim is dropped once its group is no longer active on this node.
func (n *lifecycle) sendReports(delayed func(state.Command) bool) {
	n.reports.step(delayed, func(cmd state.Command) bool {
		claim, ok := cmd.(state.ClaimDisk)
		return n.st.ReflectsReport(cmd, n.inc) || ok && !n.owner.needsDiskClaim(claim)
	}, func(cmd state.Command, after time.Duration) state.Command {
		switch cmd := cmd.(type) {
		case state.NodeUp:
			return n.announcement() // The watchdog may have changed since the report was queued.
		case state.Released:
			// Without quorum, the release could not be recorded when it happened, so the report includes its
			// age.
			if cmd.Why.Code == reason.LeaseLost {
				cmd.Why = n.selfReason(reason.LeaseLost, "ago", formatMillis(after))
			}
			cmd.Down = n.owner.downtime(cmd.Group)
			return state.WithIncarnation(n.inc, cmd)
		case state.StopFailed:
			cmd.Down = n.owner.downtime(cmd.Group)
			return state.WithIncarnation(n.inc, cmd)
		}
		return state.WithIncarnation(n.inc, cmd)
	})
}

// setLinks replaces this node's addresses.
func (n *lifecycle) setLinks(links []state.LinkAddr) {
	n.links, n.refusedLinks = links, nil
	n.reports.drop("links") // A pending report may contain the old addresses.
}

// reportLinks reports this node's addresses if they differ from those in the log. Addresses that were refused
// are reported again only when the log would accept them, for example because the node that had them has moved.
func (n *lifecycle) reportLinks() {
	node := n.st.Node(n.opt.Self)
	if node == nil || node.Up != n.inc || len(n.links) == 0 || slices.Equal(node.Links, n.links) {
		return
	}
	cmd := state.NodeLinks{Inc: n.inc, Links: n.links}
	if slices.Equal(n.refusedLinks, n.links) {
		if _, r := state.Apply(n.st, n.st.Index+1, state.Entry{Cmd: cmd}); !r.OK() {
			return
		}
	}
	n.reports.enqueue("links", cmd)
}

// noteIfLinksRefused records and logs that the entry with this node's addresses was refused, for example because
// an address belongs to another node or to a service.
func (n *lifecycle) noteIfLinksRefused(e Applied) {
	cmd, ok := e.Entry.Cmd.(state.NodeLinks)
	if !ok || e.Result.OK() || cmd.Inc != n.inc || !slices.Equal(cmd.Links, n.links) {
		return
	}
	n.refusedLinks = cmd.Links
	n.reports.drop("links")
	n.journalSelf(e.Index, n.selfReason(reason.LinksRefused, "why", e.Result.Refused.Text()))
}

// A node that starts without a record stops the resources that an init script or an operator may have started
// on it (rule 5). Such groups are called strays. The leader does not grant a group while a node is stopping it
// as a stray, because two instances would run until that stop ends. No proof depends on these reports.

// reportCleanup sends the leader the list of strays that are still being stopped. A stray that has exceeded its
// stop timeout is omitted, so that it no longer delays a grant.
func (n *lifecycle) reportCleanup() {
	if n.leader == "" || n.cleanupSentAt != 0 && !n.elapsedOrWake(n.cleanupSentAt, n.timing.Retry) {
		return
	}
	var names []ids.Group
	for _, l := range n.owner.sortedGroups() {
		if l.state == localStray && !l.isStopped() && (l.leftover || n.now-l.grantedAt < l.stopTimeout) {
			names = append(names, l.name)
		}
	}
	if len(names) > 0 {
		n.cleanupSentAt = n.now
		n.wakeAt(n.now + n.timing.Retry)
		n.emit(Send{n.leader, Message{Cleans: names}})
	}
}

// reportBlockedCleanup reports the first stop of a stray that has taken too long, so that the status can show
// it.
func (n *lifecycle) reportBlockedCleanup() {
	for _, l := range n.owner.sortedGroups() {
		problem, ok := l.runner.Problem(n.now)
		if l.state != localStray || !ok || !n.elapsedOrWake(l.grantedAt, plan.SlowOperationThreshold) {
			continue
		}
		if n.leader != "" && (n.blockedSentAt == 0 || n.elapsedOrWake(n.blockedSentAt, n.timing.Retry)) {
			n.blockedSentAt = n.now
			n.wakeAt(n.now + n.timing.Retry)
			n.emit(Send{n.leader, Message{Cleanup: &plan.BlockedCleanup{Group: l.name, Resource: problem.ID, Why: display.Truncate(problem.Err, maxErrorLen)}}})
		}
		return
	}
}

// onLeaderChange makes the cleanup reports due immediately, for a new leader.
func (n *lifecycle) onLeaderChange() { n.cleanupSentAt, n.blockedSentAt = 0, 0 }

// watchdogFactsTimeout limits how long an announcement waits for the first WatchdogFacts.
const watchdogFactsTimeout = 500 * time.Millisecond

// reportWatchdog reports the watchdog declaration if it differs from the one in the log.
func (n *lifecycle) reportWatchdog() {
	want, node := n.owner.watchdog.declaration(), n.st.Node(n.opt.Self)
	if node == nil || node.Up != n.inc || node.HasDeclaredWatchdog(want) || (n.refusedWatchdog != nil && want.SameSettings(n.refusedWatchdog.Watchdog)) {
		n.reports.drop("watchdog")
		return
	}
	if old, ok := n.reports.pendingCmd("watchdog").(state.NodeWatchdog); ok && !old.Watchdog.SameSettings(want) {
		n.reports.drop("watchdog") // The pending report is outdated.
	}
	n.reports.enqueueOrUpdate("watchdog", state.NodeWatchdog{Inc: n.inc, Watchdog: want})
}

// noteIfWatchdogRefused records and logs that this node's watchdog declaration was refused. This process does
// not report the same declaration again.
func (n *lifecycle) noteIfWatchdogRefused(e Applied) {
	cmd, ok := e.Entry.Cmd.(state.NodeWatchdog)
	if !ok || e.Result.OK() || cmd.Inc != n.inc || cmd.Watchdog == nil {
		return
	}
	n.refusedWatchdog = &cmd
	n.journalSelf(e.Index, n.selfReason(reason.WatchdogFailed, "why", e.Result.Refused.Text()))
}

// isAwaitingWatchdogFacts reports whether the announcement should wait for the first WatchdogFacts. Otherwise
// the watchdog would be declared in a second entry, and any grant between the two entries would be refused.
func (n *lifecycle) isAwaitingWatchdogFacts() bool {
	if !n.wantsWatchdog() || n.owner.watchdog.hasReported() {
		return false
	}
	if n.announceReadyAt == 0 {
		n.announceReadyAt = n.now
	}
	return !n.elapsedOrWake(n.announceReadyAt, watchdogFactsTimeout)
}

// resetIfDiskSuspended resets a machine that cannot stop a former group with a replicated disk, and reports whether it did so. Nothing
// else ends the suspended writes without acknowledging them, and until then the new owner has no replica (rule 22).
func (n *lifecycle) resetIfDiskSuspended() bool {
	if n.stage == lifeCatchUp || n.stage >= lifeLeaving {
		return false
	}
	for i := range n.st.FormerOwners {
		f := &n.st.FormerOwners[i]
		if !f.Owner.SameBoot(n.inc) || !f.HasSuspendedDisk() {
			continue
		}
		isFormer := func(r state.ResourceConfig) bool { return slices.Contains(f.StillRunning, r.ID) }
		for _, l := range n.owner.sortedGroups() { // Without a record, the group is a stray, perhaps under a new name.
			isStuck := l.stopFailure != "" && !l.isStopped() && slices.ContainsFunc(l.held, isFormer)
			if isStuck && n.isResetHarmless(f) {
				n.resetMachine(n.selfReason(reason.StopFailed, "group", string(l.name), "why", l.stopFailure))
				return true
			}
		}
	}
	return false
}

func (n *lifecycle) isResetHarmless(f *state.FormerOwner) bool {
	return n.leader != "" && !n.isNeededForQuorum() && n.st.FindResetObstacle(f) == state.NoResetObstacle
}
