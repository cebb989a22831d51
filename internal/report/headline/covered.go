package headline

import (
	"slices"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
)

// pairing is a headline together with a condition that it may cover.
type pairing struct {
	status    *control.Status
	headline  *control.Headline
	problem   *reason.Problem // of the headline
	isOutage  bool            // the headline is about an outage
	condition *control.Condition
}

func (p pairing) is(code reason.Code) bool { return p.condition.Code == string(code) }
func (p pairing) hasSameCode() bool        { return p.condition.Code == p.headline.Codes[0] }
func (p pairing) hasSameNode() bool {
	return p.headline.Node != "" && p.condition.Subject == p.headline.Node
}
func (p pairing) hasSameGroup() bool { return slices.Contains(p.headline.Groups, p.condition.Subject) }
func (p pairing) hasOwnRemedy() bool { return !p.problem.Remedy.Includes(p.condition.Problem.Remedy) }

// coverings lists the ways in which a headline covers a condition. The first that applies decides. amend adds to the
// headline what the reader would otherwise miss, unless the headline is about an outage.
var coverings = []struct {
	applies func(pairing) bool
	amend   func(pairing)
}{
	// The condition follows from the lack of a leader.
	{applies: func(p pairing) bool {
		return p.status.LacksLeaderOrQuorum() && reason.Code(p.condition.Code).Has(reason.AboutLeadership)
	}},
	// The condition is the reason why quorum is at risk.
	{applies: func(p pairing) bool {
		return p.is(reason.NodesApart) && p.problem.Code == reason.NoQuorum && !p.status.LacksLeaderOrQuorum()
	}},
	// The headline warns against following its remedy.
	{applies: func(p pairing) bool {
		return p.is(reason.NodeNotAdmitted) && p.hasSameCode() && p.hasOwnRemedy() && hasCondition(p.status, reason.ForeignCluster)
	}},
	// The condition concerns the same interface.
	{applies: func(p pairing) bool {
		return p.is(reason.LinkMTU) && p.problem.Code == reason.ClientLinkMTU && isPathOf(p.condition.Problem.Causes[0], p.problem.Causes[0])
	}},
	// The lost node is a voter.
	{
		applies: func(p pairing) bool { return p.hasSameNode() && p.is(reason.VoterDown) },
		amend:   func(p pairing) { addQuorumWarning(p.headline) },
	},
	// The fence device was lost together with the node.
	{
		applies: func(p pairing) bool {
			return p.hasSameNode() && p.is(reason.FenceDeviceFailed) && areDevicesUnresponsive(p.status, p.headline.Node)
		},
		amend: func(p pairing) {
			if h := p.headline; h.Codes[0] != string(reason.FenceUnproven) && !slices.Contains(h.Codes, p.condition.Code) {
				h.Why = append(h.Why, "its fence device is not responding either")
			}
		},
	},
	// The condition adds nothing about the same node.
	{applies: func(p pairing) bool {
		return p.hasSameNode() && (p.hasSameCode() || !p.hasOwnRemedy())
	}},
	// The condition is the outage itself.
	{applies: func(p pairing) bool {
		return p.isOutage && p.hasSameGroup() && (p.is(reason.GroupFailed) || p.is(reason.NoCandidate) || p.hasSameCode())
	}},
	// The group waits for the same daemon, which may still return.
	{applies: func(p pairing) bool {
		return p.is(reason.WaitsForFence) && p.problem.Code == reason.WaitsForFence && p.hasSameGroup()
	}},
	// The headline has its cause and its remedy.
	{applies: func(p pairing) bool {
		return !p.hasOwnRemedy() && reason.Seen(p.problem.Causes).HasFact(p.condition.Problem.Causes[0])
	}},
}

// markCovered marks the conditions in s.Brief that headline h covers, and adds their codes to h.
func markCovered(s *control.Status, h *control.Headline, problem *reason.Problem, isOutage bool) {
	for i := range s.Brief.Conditions {
		c := &s.Brief.Conditions[i]
		p := pairing{s, h, problem, isOutage, c}
		for _, covering := range coverings {
			if c.Told || !covering.applies(p) {
				continue
			}
			if covering.amend != nil && !isOutage {
				covering.amend(p)
			}
			c.Told = true
			if !slices.Contains(h.Codes, c.Code) {
				h.Codes = append(h.Codes, c.Code)
			}
		}
	}
}
