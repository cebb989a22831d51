package core

import (
	"cmp"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/resources"
)

// journalEntry tells what an applied entry did, in the words an operator uses. Until this daemon's own announcement is read
// back an entry may be older than the daemon, and comes with its own time: after a start of all nodes the leader says
// that it has applied little, so that a node which has read as much counts as caught up, and reads the rest of its old
// log after that.
func (c *Core) journalEntry(e Applied) {
	n := state.EventFor(&c.st, e.Index, e.Entry.Cmd, e.Result)
	if n.Kind == "" {
		return
	}
	j := Journal{Kind: n.Kind, Index: e.Index, Reason: n.Reason, Subject: n.Subject, Line: n.Line, Step: n.Step, Proposed: e.Entry.At}
	j.Text = cmp.Or(n.Text, n.Reason.Text())
	if c.inc.Gen == 0 {
		j.History, j.At = c.stage == lifeCatchUp && !c.lead.isReady(), e.Entry.At
	}
	c.emit(j)
}

// View is what a node knows at one moment, for status and why. Nothing in it is changed any more, so whatever is worked
// out for those who ask can be worked out anywhere.
type View struct {
	State     state.State
	Plan      plan.Plan
	Facts     plan.Facts
	stalePlan bool // Plan was made before Facts
	Leader    ids.Node
	Term      uint64
	Leading   bool // this node leads and has decided: Plan is its own
	// CaughtUp says that State is at least as new as the leader's was when this process first heard it.
	// Until then it is what this node's disk had.
	CaughtUp bool
	Inc      ids.Incarnation
	Links    []heartbeat.LinkView
	Peers    []heartbeat.PeerView
	Servers  []Server
	// Vote is the third one of two nodes; nil where the cluster has no such witness.
	Vote  *vote.Status
	Local []LocalGroup
	// Reach is what this node itself sees of its clients' network.
	Reach Connectivity
	// Lease is this node's own lease, nil while it has none.
	Lease *LeaseView
	// Ticks is the age of the newest lease of each node's boot that this process granted, and of its own.
	Ticks map[ids.Node]time.Duration
	// LeaveWaits are the groups of others, in words, whose stop a clean stop of this node waits for; "" for none.
	LeaveWaits string
}

// LeaseView is an owner's lease on its own clock.
type LeaseView struct {
	// Age is the time since the renewal that it rests on was sent. Left is the time until it ends, below
	// zero when it has ended.
	Age, Left time.Duration
	// Sent is when that renewal was sent, on the clock of Step.
	Sent time.Duration
}

// LocalGroup is one group as this node runs it.
type LocalGroup struct {
	Name      ids.Group
	Phase     resources.Phase
	MayRun    bool // something of it may run under the lease; also what the process before left, until it is taken over
	Expired   bool // its addresses have had no grant for their lifetime
	Resources []resources.ResourceState
}

// WithCurrentPlan is the view with a plan that was made from its facts, so that whoever asks reads ages of today. It decides, and
// has no place where leases are kept.
func (v View) WithCurrentPlan() View {
	if v.stalePlan {
		v.Plan, v.stalePlan = plan.Decide(v.State, v.Facts), false
	}
	return v
}

// View returns what this node knows now.
func (c *Core) View() View { return c.ViewWithCachedPlan().WithCurrentPlan() }

// ViewWithCachedPlan is View without Today.
func (c *Core) ViewWithCachedPlan() View {
	last, facts, stale := c.lead.planAndFacts()
	ticks, own := c.lead.leaseAges(), c.owner.leaseView()
	if own != nil {
		ticks[c.opt.Self] = own.Age
	}
	return View{
		State:      c.st,
		Plan:       last,
		Facts:      facts,
		stalePlan:  stale,
		Leader:     c.leader,
		Term:       c.term,
		Leading:    c.lead.isReady(),
		CaughtUp:   c.lifecycle.isCaughtUp(),
		Inc:        c.inc,
		Links:      c.peers.links(),
		Peers:      c.peers.views(),
		Servers:    append([]Server(nil), c.servers...),
		Vote:       c.witness.standing(),
		Ticks:      ticks,
		Reach:      c.connectivity.local(),
		LeaveWaits: c.lifecycle.awaitedGroups(),
		Lease:      own,
		Local:      c.owner.groupViews(),
	}
}

// Decision returns the newest decision that said something new, and how many of those there were.
func (c *Core) Decision() (uint64, Decision) { return c.lead.latestDecision() }
