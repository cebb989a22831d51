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

// life takes the node from its start to its end, and says of it to the log what the log should know.
type life struct {
	*shared
	peers     *peers
	reports   *reports
	owner     *owner
	exec      *executor
	lead      *leader
	voter     *voter
	configure func() // takes over the timing in force

	caught   uint64              // applied index to reach before the node announces itself
	began    uint64              // the index up to which the log was read at the start: nobody was told of its entries
	joined   []ids.Node          // those that had joined by then, and of which nothing was said yet
	readyAt  time.Duration       // when it was ready to announce itself, zero before
	links    []state.LinkAddr    // the addresses of the node file; none leaves what the log says
	badLinks []state.LinkAddr    // those that the log has refused
	badDog   *state.NodeWatchdog // a declaration that it has refused

	cleansAt  time.Duration // when the leader was last told what is being cleaned up, zero before
	blockedAt time.Duration // when the leader was last told of a blocked cleanup, zero before
	drillSeen time.Duration // when it read that its power is to be cut for a drill, zero before

	going // the clean stop
	awake
}

// step takes the node through its life: catch up, clean up, announce, and at the end leave.
func (n *life) step() {
	switch n.stage {
	case lifeCatchUp:
		if n.caughtUp() {
			n.become(lifeCleaning)
			n.began = n.st.Index
			for _, x := range n.st.Nodes {
				if x.Name != n.opt.Self && !x.Up.IsZero() {
					n.joined = append(n.joined, x.Name)
				}
			}
			n.configure()
			n.owner.cleanUp()
			n.sayCleans()
		}
	case lifeCleaning:
		n.sayCleans()
		n.reportBlockedCleanup()
		if n.owner.clean() {
			n.become(lifeAnnounce)
			n.owner.record() // from now on the record, even an empty one, is the truth about this boot
		}
	case lifeAnnounce:
		if n.inc.Gen != 0 {
			n.become(lifeUp)
			return
		}
		if node := n.st.Node(n.opt.Self); node != nil && slices.Contains(node.Past, n.opt.Boot) {
			return // a later boot of this node has announced itself: this one never owns again
		}
		if n.waitsForFacts() {
			return
		}
		n.reports.say("up", n.announcement())
	case lifeUp:
		// A NodeUp of another process of this node (an old packet that was late) took our place.
		if node := n.st.Node(n.opt.Self); node != nil && node.Up != n.inc {
			n.unannounced()
			n.become(lifeAnnounce)
			return
		}
		n.found()
		n.sayLinks()
		n.sayWatchdog()
	case lifeLeaving:
		n.leave()
	}
}

// found says how this node finds the others when it has started, each as soon as that is known. Who comes later
// announces itself.
func (n *life) found() {
	n.joined = slices.DeleteFunc(n.joined, func(name ids.Node) bool {
		x, peer, is := n.st.Node(name), n.peers.of(name), "active"
		switch {
		case x == nil || uint64(x.Up.Gen) > n.began:
			return true
		case x.Left:
			is = "left"
		case !peer.Ever && !n.passed(n.opt.Now, n.timing.Dead):
			return false
		case peer.Silent:
			is = "dead"
		}
		n.journal("link", 0, reason.Reason{}, string(name), fmt.Sprintf("Status update for node %s: status %s", name, is))
		return true
	})
}

// caughtUp reports whether the local state is as new as the leader's was when it was first heard: a
// node never judges what to clean up, nor announces itself, by a stale configuration. A leader that has not announced
// itself yet may still be reading its own log, as after a start of all nodes: it is not waited for longer than a lease.
func (n *life) caughtUp() bool {
	if n.st.Node(n.opt.Self) == nil || n.leader == "" {
		return false
	}
	if n.leader == n.opt.Self {
		return n.lead.isReady()
	}
	if n.caught == 0 {
		p := n.peers.of(n.leader)
		if !p.Ever || p.Silent || p.Beat.Gen == 0 && !n.passed(n.opt.Now, n.timing.Lease) {
			return false
		}
		n.caught = max(p.Beat.Applied, 1)
	}
	return n.st.Index >= n.caught
}

// condemned resets the node when its own boot has an intent (rule 10). An intent of another boot
// is history.
func (n *life) condemned() {
	if n.drilled() {
		return
	}
	if n.st.IsMarkedForFencing(n.opt.Self, n.opt.Boot) {
		n.resetNow(n.about(reason.RefusedFenced))
	}
}

// drillPatience is how long a drilled machine waits for its fence device, beside the time that an attempt may take.
const drillPatience = 15 * time.Second

// drilled reports whether this machine still waits for its power to be cut by the fence device that is tried out. It
// owns nothing, so it may: if it reset itself like any condemned one, a device that does nothing would pass the drill.
func (n *life) drilled() bool {
	f := n.st.OpenFence(n.opt.Self, n.opt.Boot)
	if f == nil || f.Drill == "" || f.DrillFailed() || n.leads() {
		return false
	}
	if n.drillSeen == 0 {
		n.drillSeen = n.now
	}
	span := plan.AttemptDeadline
	for _, a := range f.Attempts {
		span = max(span, a.Deadline)
	}
	return !n.passed(n.drillSeen, span+drillPatience)
}

func (n *life) announcement() state.NodeUp {
	up := state.NodeUp{
		Node:     n.opt.Self,
		Boot:     n.opt.Boot,
		Session:  n.opt.Session,
		UUID:     n.opt.UUID,
		Version:  n.opt.Version,
		Start:    n.opt.Start,
		Watchdog: n.owner.dog.declaration(),
	}
	if n.opt.Away > 0 && n.st.FormatEnabled(8) {
		up.Away = (n.opt.Away + n.now - n.opt.Now).Round(100 * time.Millisecond)
	}
	return up
}

// report repeats to the leader what the log does not show yet. What is said of a disk has no effect any more once its
// group does not run here.
func (n *life) report(delayed func(state.Command) bool) {
	n.reports.step(delayed, func(cmd state.Command) bool {
		claim, ok := cmd.(state.ClaimDisk)
		return n.st.ReflectsReport(cmd, n.inc) || ok && !n.owner.claims(claim)
	}, func(cmd state.Command, after time.Duration) state.Command {
		switch cmd := cmd.(type) {
		case state.NodeUp:
			return n.announcement() // the watchdog may have changed since it was first said
		case state.Released:
			if cmd.Why.Code == reason.LeaseLost { // without a majority nobody could take it down at the time
				cmd.Why = n.about(reason.LeaseLost, "ago", ms(after))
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
func (n *life) setLinks(links []state.LinkAddr) {
	n.links, n.badLinks = links, nil
	n.reports.drop("links") // what was on its way may say what is no longer so
}

// sayLinks tells the log under which addresses this node is reached, where that is news. Addresses that
// were refused are offered again only when the log would accept them, for example because the node that had them has moved.
func (n *life) sayLinks() {
	node := n.st.Node(n.opt.Self)
	if node == nil || node.Up != n.inc || len(n.links) == 0 || slices.Equal(node.Links, n.links) {
		return
	}
	cmd := state.NodeLinks{Inc: n.inc, Links: n.links}
	if slices.Equal(n.badLinks, n.links) {
		if _, r := state.Apply(n.st, n.st.Index+1, state.Entry{Cmd: cmd}); !r.OK() {
			return
		}
	}
	n.reports.say("links", cmd)
}

// linksRefused notes that the log does not take this node's addresses: another node's, a service's.
func (n *life) linksRefused(e Applied) {
	cmd, ok := e.Entry.Cmd.(state.NodeLinks)
	if !ok || e.Result.OK() || cmd.Inc != n.inc || !slices.Equal(cmd.Links, n.links) {
		return
	}
	n.badLinks = cmd.Links
	n.reports.drop("links")
	n.tellOfSelf(e.Index, n.about(reason.LinksRefused, "why", e.Result.Refused.Text()))
}
