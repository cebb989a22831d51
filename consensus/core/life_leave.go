package core

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// finishPatience bounds how long a node that could go stays for a fence that needs it: two attempts of
// a fence device. A fence that takes longer than that may take for ever.
const finishPatience = 2 * plan.AttemptDeadline

// going is how far a clean stop has come.
type going struct {
	leaveAt time.Duration // when it began
	unknown bool          // no process of this state directory has ever announced itself
	restAt  time.Duration // when something was last seen running, or left to finish
	doneAt  time.Duration // when everything was at rest first
	// When, and up to which entry, the log knew that it is complete.
	leftAt    time.Duration
	leftIndex uint64
	others    others // what still runs elsewhere
}

// shutdown begins the clean stop, once.
func (n *life) shutdown() {
	if n.stage < lifeLeaving {
		n.unknown = n.stage < lifeAnnounce && n.opt.Start == 1
		n.leaveAt = n.now
		n.become(lifeLeaving)
		n.warnOfLeaving()
	}
}

// leave is the clean stop: tell the log, stop everything in order, tell the log again, go. Where the
// log cannot be told within the lease, everything is stopped all the same.
func (n *life) leave() {
	node := n.st.Node(n.opt.Self)
	// A process that was never announced has nothing to hand over, nor has one that owns nothing and hears no majority.
	stranger := n.inc.Gen == 0 || node == nil || node.Up != n.inc
	idle := len(n.st.OwnedGroups(n.opt.Self, n.opt.Boot)) == 0
	if !stranger && !node.Leaving && !n.passed(n.leaveAt, n.timing.Lease) && !(idle && n.alone()) {
		n.reports.say("leave", state.NodeLeave{Inc: n.inc})
		return
	}
	running := n.owner.stopAll(n.followed)
	needed := !running && n.finishing()
	if running || n.restAt == 0 || needed {
		n.restAt = n.now
	}
	late := stranger || n.passed(n.restAt, n.timing.Lease) || (idle && n.alone()) // nobody takes what there is to say
	switch {
	case running && !n.owner.stuck():
	case node != nil && node.Left && node.Up == n.inc && (needed || n.lastToLead()):
	case node != nil && node.Left && node.Up == n.inc:
		n.become(lifeLeft)
		n.do(Exit{Clean: true})
	case needed:
		n.reports.drop("left") // said while there was no leader, and not so any more
	case running || late:
		n.become(lifeLeft)
		// Nobody waits for a node that was never up, nor for one that owns nothing and can be given nothing.
		n.do(Exit{Clean: !running && (n.unknown || !stranger && idle)})
	case idle:
		n.reports.say("left", state.NodeLeave{Inc: n.inc, Done: true})
	}
}

// followed reports whether a group has to wait with its stop for one that comes after it, here or on another node. The
// leader keeps that order everywhere (consensus/plan); a node that leaves without one keeps it among its own groups.
func (n *life) followed(name ids.Group) bool {
	return slices.ContainsFunc(n.st.Config.Groups, func(gc state.GroupConfig) bool {
		if !slices.Contains(gc.After, name) {
			return false
		}
		if n.owner.runs(gc.Name) {
			return true
		}
		g := n.st.Group(gc.Name)
		return n.leader != "" && g != nil && g.Epoch != 0 && g.Owner.Node != n.opt.Self && !n.st.IsUnmanaged(g) &&
			n.peers.hears(g.Owner.Node) && !n.st.IsMarkedForFencing(g.Owner.Node, g.Owner.Boot)
	})
}

// finishing reports whether a node that has stopped everything must stay a little longer: it executes a
// power command itself, or its going would take the majority along while a fence is under way. A machine
// that was powered off and not yet on again would stay off: nobody without a majority commands it (rule 15).
func (n *life) finishing() bool {
	if n.keepsMajority() {
		n.doneAt = n.now
		return true
	}
	if n.doneAt == 0 {
		n.doneAt = n.now
	}
	if n.passed(n.doneAt, finishPatience) || n.inc.Gen == 0 {
		return false
	}
	if n.exec.busy() || n.voter.returns() { // it would take the third vote along
		return true
	}
	if n.leader == "" || len(n.servers) < 2 || !n.decides() {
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

// warnOfLeaving says what the others will be without: a clean stop is not refused, since the machine may
// be on its way down, but nobody should find out by an outage.
func (n *life) warnOfLeaving() {
	if n.inc.Gen == 0 || n.leader == "" || len(n.servers) < 2 || !n.decides() {
		return
	}
	n.tellOfSelf(0, n.about(reason.LeaveMajority))
}
