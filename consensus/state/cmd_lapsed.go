package state

import (
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// Lapsed ends an ownership without a release and without fencing, because all resources that the owner may be
// running have expired or are harmless (rule 2). The owner becomes a [FormerOwner].
type Lapsed struct {
	Group ids.Group `json:"group"`
	Epoch ids.Epoch `json:"epoch"`
	// At is the log index of the Lapse from which the wait was measured, and Waited is the length of the wait
	// on the proposer's clock.
	At     uint64        `json:"at"`
	Waited time.Duration `json:"waited"`
}

func (cmd Lapsed) apply(c applyContext) Result {
	if r := c.requireEpoch(cmd.Group, cmd.Epoch); !r.OK() {
		return r
	}
	g := c.s.Group(cmd.Group)
	if why := cmd.whyUnproven(g); why != "" {
		return refuse(reason.RefusedEvidence, "node", string(g.Owner.Node), "why", why)
	}
	if r := c.s.UndetachedResource(g); r != "" {
		return refuse(reason.RefusedEvidence, "node", string(g.Owner.Node), "why", "no in-sync standby of "+string(r)+" has detached from it")
	}
	r := reason.New(reason.ProvenLapsed, "what", g.DescribeExpiring(), "group", string(g.Name), "node", string(g.Owner.Node),
		"waited", formatDuration(cmd.Waited), "bound", formatDuration(g.LapseFor), "sum", g.LapseFormula())
	if fenced := slices.Collect(g.ResourcesFencedByReplication()); len(fenced) > 0 {
		r = r.With("resource", string(fenced[0])).With("standbys", JoinNodes(c.s.DetachedStandbys(g, fenced[0])))
		r.Code = reason.ProvenDetached
	}
	c.recordFormerOwner(g)
	c.cancelInterruptedMove(c.mutableGroup(cmd.Group))
	c.endOwnership(c.mutableGroup(cmd.Group), r)
	c.dropIfUnconfigured(cmd.Group)
	c.reconcileHeldResources()
	return Result{}
}

// whyUnproven explains why the wait does not prove that the resources of g have expired. It returns "" if the
// wait does prove it.
func (cmd Lapsed) whyUnproven(g *Group) string {
	switch {
	case g.LapseAt == 0 || cmd.At != g.LapseAt:
		return fmt.Sprintf("the wait was measured from entry %d, but renewal of the addresses stopped at entry %d", cmd.At, g.LapseAt)
	case g.Proof().NeedsFencing():
		return "some resources that it may be running do not expire automatically"
	case cmd.Waited < g.LapseFor:
		return fmt.Sprintf("only %v of %v = %s have passed", cmd.Waited, g.LapseFor, g.LapseFormula())
	}
	return ""
}

func (cmd Lapsed) describe() string { return "address expiry in group " + string(cmd.Group) }

func (cmd Lapsed) event(s *State, _ uint64) Event {
	g := s.Group(cmd.Group)
	if g == nil {
		return Event{}
	}
	if slices.ContainsFunc(s.FormerOwners, func(f FormerOwner) bool { return f.Epoch == cmd.Epoch && f.Silenced }) {
		return groupEvent(cmd.Group, g.Why, "%s; the group's services on that node are cut off from the network", g.Why.Text())
	}
	return groupEvent(cmd.Group, g.Why, "%s", g.Why.Text())
}

func (cmd Lapsed) describePlanned() string {
	return fmt.Sprintf("epoch %d has expired: waited %v since entry %d", cmd.Epoch, cmd.Waited, cmd.At)
}
