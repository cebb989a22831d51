package core

import (
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/resources"
)

// journalAppliedEntry emits the journal entry that describes an applied log entry to an operator.
//
// Until this process has applied its own announcement, a log entry may be older than the process, so the
// journal entry carries the time of the proposal. Being caught up is not a sufficient test. After all nodes
// have restarted, the leader reports a low applied index, and a node that reaches that index counts as caught
// up although it has yet to replay the rest of its old log.
func (c *Core) journalAppliedEntry(e Applied) {
	n := state.EventFor(&c.st, e.Index, e.Entry.Cmd, e.Result)
	if n.Kind == "" {
		return
	}
	j := Journal{Kind: n.Kind, Index: e.Index, Reason: n.Reason, Subject: n.Subject, Line: n.Line, Step: n.Step, Proposed: e.Entry.At}
	if j.Text = n.Text; j.Text == "" {
		j.Text = n.Reason.Text()
	}
	if c.inc.Gen == 0 {
		j.History, j.At = c.stage == lifeCatchUp && !c.lead.isReady(), e.Entry.At
	}
	c.emit(j)
}

// View is a snapshot of what a node knows, for the status and why commands. Its contents are never modified
// afterward, so any goroutine may use it.
type View struct {
	State     state.State
	Plan      plan.Plan
	Facts     plan.Facts
	stalePlan bool // Plan is older than Facts
	Leader    ids.Node
	Term      uint64
	Leading   bool // this node is the leader and is ready, and otherwise Plan and Facts are empty
	// CaughtUp is true if State is at least as new as the leader's state was when this process first received a
	// heartbeat from the leader. Until then, State reflects only this node's own disk.
	CaughtUp bool
	Inc      ids.Incarnation
	Links    []heartbeat.LinkView
	Peers    []heartbeat.PeerView
	Servers  []Server // without those that never vote
	// Vote is the status of a two-node cluster's witness vote, or nil if the cluster has no witness store.
	Vote  *vote.Status
	Local []LocalGroup
	// Reach is this node's own connectivity to the client network.
	Reach Connectivity
	// Lease is this node's own lease, or nil if it has none.
	Lease *LeaseView
	// AddressDeadline is the deadline that this node enforces, or 0 if there is none.
	AddressDeadline time.Duration
	// Ticks holds, for each node, the age of the newest lease that this process granted to its current boot. It
	// also holds the age of this node's own lease.
	Ticks map[ids.Node]time.Duration
	// LeaveWaits is a comma-separated list of the groups on other nodes whose stop this node's shutdown is
	// waiting for, or "" if there are none.
	LeaveWaits string
}

// LeaseView describes an owner's lease, measured on the owner's clock.
type LeaseView struct {
	// Age is the time since the newest granted renewal was sent. Left is the time until the lease ends, which
	// is negative if it has ended.
	Age, Left time.Duration
	// Sent is when that renewal was sent, on the clock that is passed to Step.
	Sent time.Duration
}

// LocalGroup describes the state of one group on this node.
type LocalGroup struct {
	Name      ids.Group
	Phase     resources.Phase
	MayRun    bool // resources may be running under the lease, including any that the previous process left
	Expired   bool // the lifetime of its addresses has passed without a lease grant
	Resources []resources.ResourceState
	Kept      bool // the group keeps running when the lease ends
	// Failure is why the latest start or stop has failed, or "".
	Failure string
}

// WithCurrentPlan returns the view with a plan that was made from the view's facts, so that the ages in the
// plan are current. It may run the planner, so it should not be called on the goroutine that renews leases.
func (v View) WithCurrentPlan() View {
	if v.stalePlan {
		v.Plan, v.stalePlan = plan.Decide(v.State, v.Facts), false
	}
	return v
}

// View returns a snapshot of what this node knows now.
func (c *Core) View() View { return c.ViewWithCachedPlan().WithCurrentPlan() }

// ViewWithCachedPlan is like View, but does not run the planner. The plan may be older than the facts until the
// caller calls View.WithCurrentPlan.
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
		Servers:    append([]Server(nil), c.possibleVoters()...),
		Vote:       c.witness.voteStatus(),
		Ticks:      ticks,
		Reach:      c.connectivity.localConnectivity(),
		LeaveWaits: c.lifecycle.formatAwaitedGroups(),
		Lease:      own,

		AddressDeadline: c.owner.deadline.inEffect(),

		Local: c.owner.groupViews(),
	}
}

// LatestDecision returns the number of decisions that differed from their predecessor, and the newest of them.
func (c *Core) LatestDecision() (uint64, Decision) { return c.lead.latestDecision() }
