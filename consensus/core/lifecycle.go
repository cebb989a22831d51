package core

import (
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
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
	lifeCatchUp  stage = iota // replaying the log
	lifeCleaning              // stopping strays
	lifeAnnounce              // waiting for its own NodeUp
	lifeUp
	lifeLeaving // waiting to own nothing
	lifeLeft
)

// lifecycle takes the node from its start to its end, and says of it to the log what the log should know.
type lifecycle struct {
	*shared
	peers       *peers
	reports     *reportQueue
	owner       *owner
	exec        *executor
	lead        *leader
	witness     *witnessVoter
	applyTiming func() // takes over the timing in force

	catchUpIndex    uint64              // applied index to reach before the node announces itself
	startIndex      uint64              // the index up to which the log was read at the start: nobody was told of its entries
	unloggedPeers   []ids.Node          // those that had joined by then, and of which nothing was said yet
	announceReadyAt time.Duration       // when it was ready to announce itself, zero before
	links           []state.LinkAddr    // the addresses of the node file; none leaves what the log says
	refusedLinks    []state.LinkAddr    // those that the log has refused
	refusedWatchdog *state.NodeWatchdog // a declaration that it has refused

	cleanupSentAt time.Duration // when the leader was last told what is being cleaned up, zero before
	blockedSentAt time.Duration // when the leader was last told of a blocked cleanup, zero before
	drillSeenAt   time.Duration // when it read that its power is to be cut for a drill, zero before

	shutdownState // the clean stop
	suspendDetector
}

// step takes the node through its life: catch up, clean up, announce, and at the end leave.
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
			n.owner.requestRecord() // from now on the record, even an empty one, is the truth about this boot
		}
	case lifeAnnounce:
		if n.inc.Gen != 0 {
			n.setStage(lifeUp)
			return
		}
		if node := n.st.Node(n.opt.Self); node != nil && slices.Contains(node.Past, n.opt.Boot) {
			return // a later boot of this node has announced itself: this one never owns again
		}
		if n.isAwaitingWatchdogFacts() {
			return
		}
		n.reports.enqueue("up", n.announcement())
	case lifeUp:
		// A NodeUp of another process of this node (an old packet that was late) took our place.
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

// logPeerStatus says how this node finds the others when it has started, each as soon as that is known. Who comes later
// announces itself.
func (n *lifecycle) logPeerStatus() {
	n.unloggedPeers = slices.DeleteFunc(n.unloggedPeers, func(name ids.Node) bool {
		x, peer, status := n.st.Node(name), n.peers.view(name), "active"
		switch {
		case x == nil || uint64(x.Up.Gen) > n.startIndex:
			return true
		case x.Left:
			status = "left"
		case !peer.Ever && !n.hasElapsed(n.opt.Now, n.timing.Dead):
			return false
		case peer.Silent:
			status = "dead"
		}
		n.journal("link", 0, reason.Reason{}, string(name), fmt.Sprintf("Status update for node %s: status %s", name, status))
		return true
	})
}

// isCaughtUp reports whether the local state is as new as the leader's was when it was first heard: a
// node never judges what to clean up, nor announces itself, by a stale configuration. A leader that has not announced
// itself yet may still be reading its own log, as after a start of all nodes: it is not waited for longer than a lease.
func (n *lifecycle) isCaughtUp() bool {
	if n.st.Node(n.opt.Self) == nil || n.leader == "" {
		return false
	}
	if n.leader == n.opt.Self {
		return n.lead.isReady()
	}
	if n.catchUpIndex == 0 {
		p := n.peers.view(n.leader)
		if !p.Ever || p.Silent || p.Beat.Gen == 0 && !n.hasElapsed(n.opt.Now, n.timing.Lease) {
			return false
		}
		n.catchUpIndex = max(p.Beat.Applied, 1)
	}
	return n.st.Index >= n.catchUpIndex
}

// resetIfFenced resets the node when its own boot has an intent (rule 10). An intent of another boot
// is history.
func (n *lifecycle) resetIfFenced() {
	if n.isAwaitingDrill() {
		return
	}
	if n.st.IsMarkedForFencing(n.opt.Self, n.opt.Boot) {
		n.resetMachine(n.selfReason(reason.RefusedFenced))
	}
}

// drillMargin is how long a drilled machine waits for its fence device, beside the time that an attempt may take.
const drillMargin = 15 * time.Second

// isAwaitingDrill reports whether this machine still waits for its power to be cut by the fence device that is tried out. It
// owns nothing, so it may: if it reset itself like any condemned one, a device that does nothing would pass the drill.
func (n *lifecycle) isAwaitingDrill() bool {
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
	return !n.hasElapsed(n.drillSeenAt, span+drillMargin)
}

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
	if n.opt.Away > 0 && n.st.FormatEnabled(8) {
		up.Away = (n.opt.Away + n.now - n.opt.Now).Round(100 * time.Millisecond)
	}
	return up
}

// sendReports repeats to the leader what the log does not show yet. What is said of a disk has no effect any more once its
// group does not run here.
func (n *lifecycle) sendReports(delayed func(state.Command) bool) {
	n.reports.step(delayed, func(cmd state.Command) bool {
		claim, ok := cmd.(state.ClaimDisk)
		return n.st.ReflectsReport(cmd, n.inc) || ok && !n.owner.needsClaim(claim)
	}, func(cmd state.Command, after time.Duration) state.Command {
		switch cmd := cmd.(type) {
		case state.NodeUp:
			return n.announcement() // the watchdog may have changed since it was first said
		case state.Released:
			if cmd.Why.Code == reason.LeaseLost { // without a majority nobody could take it down at the time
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

// setLinks takes over other addresses of this node.
func (n *lifecycle) setLinks(links []state.LinkAddr) {
	n.links, n.refusedLinks = links, nil
	n.reports.drop("links") // what was on its way may say what is no longer so
}

// reportLinks tells the log under which addresses this node is reached, where that is news. Addresses that
// were refused are offered again only when the log would accept them, for example because the node that had them has moved.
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

// checkLinksRefused notes that the log does not take this node's addresses: another node's, a service's.
func (n *lifecycle) checkLinksRefused(e Applied) {
	cmd, ok := e.Entry.Cmd.(state.NodeLinks)
	if !ok || e.Result.OK() || cmd.Inc != n.inc || !slices.Equal(cmd.Links, n.links) {
		return
	}
	n.refusedLinks = cmd.Links
	n.reports.drop("links")
	n.journalSelf(e.Index, n.selfReason(reason.LinksRefused, "why", e.Result.Refused.Text()))
}
