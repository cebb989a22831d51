package state

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// ConfigSet replaces the cluster configuration. It is refused unless Base, the revision on which the edit was
// based, is still the current revision.
type ConfigSet struct {
	Base     uint64 `json:"base"`
	Config   Config `json:"config"`
	Operator string `json:"operator"`
	// Summary describes the changes in sentences, for display only (see [State.DescribeChanges]). The proposer
	// generates it. If Apply did, two versions of picket could derive different states from the same log.
	Summary []string `json:"summary,omitempty"`
	// Running maps groups to the nodes on which they already run, although picket did not start them. Each
	// group is adopted on that node.
	Running map[ids.Group]ids.Node `json:"running,omitempty"`
	// ConfirmWithin, if not 0, is the time after which the configuration is rolled back unless a ConfigConfirm has
	// confirmed it.
	ConfirmWithin time.Duration `json:"confirm_within,omitempty"`
}

func (cmd ConfigSet) apply(c applyContext) Result {
	if cmd.ConfirmWithin != 0 && !c.has(ruleAutomaticRollback) { // This refusal must come first, because it keeps the entry out of the log.
		return Result{Refused: c.s.MissingRuleReason("an automatic rollback", ruleAutomaticRollback)}
	}
	if cmd.Base != c.s.Revision {
		return refuse(reason.RefusedRevision, "have", itoa(c.s.Revision), "want", itoa(cmd.Base))
	}
	if f, what := RequiredFormat(&cmd.Config); !c.s.FormatEnabled(f) {
		return Result{Refused: c.s.FormatNotEnabledReason(what, f)}
	}
	if err := CheckConfig(&cmd.Config); err != nil {
		return refuse(reason.RefusedConfig, "why", clip(err.Error()))
	}
	if r := c.s.CheckRoles(&cmd.Config); !r.OK() {
		return r
	}
	if why := c.s.WhyFormerOwnerOverlaps(&cmd.Config); why != "" && c.has(RuleFormerOwnersBindConfig) {
		return refuse(reason.RefusedConfig, "why", clip(why))
	}
	if r := cmd.updateConfirmation(c); !r.OK() {
		return r
	}
	cmd.install(c)
	return Result{}
}

// install replaces the entire configuration. An owned group stays in the state, with its reserved resources,
// until its owner has released it (rule 4).
func (cmd ConfigSet) install(c applyContext) {
	var groups []Group
	for _, g := range c.s.Groups {
		if gc := cmd.Config.Group(g.Name); gc != nil || g.Epoch != 0 {
			g.dropUnlistedBans(gc)
			c.clearFailuresOfChanged(&g, c.s.Config.Group(g.Name), gc)
			c.recordAddedDuringMove(&g, c.s.Config.Group(g.Name), gc)
			g.reconcileClientFailures(c.s.Config.Group(g.Name), gc)
			g.aliasHeldToConfig(gc)
			c.noteKeepSetting(&g, gc)
			c.notePromisedResources(&g, &cmd.Config)
			groups = append(groups, g)
		}
	}
	for _, gc := range cmd.Config.Groups {
		if c.s.Group(gc.Name) == nil {
			groups = append(groups, Group{Name: gc.Name, Since: c.at})
		}
	}
	for i := range groups {
		cmd.inheritLastEpoch(c, &groups[i])
		cmd.pinRunningGroup(c, &groups[i])
		cmd.applyStartSetting(c, &groups[i])
	}
	slices.SortFunc(groups, func(a, b Group) int { return strings.Compare(string(a.Name), string(b.Name)) })
	c.s.History = c.s.appendHistory(cmd, c.index, c.at)
	was := c.s.Config
	c.s.Config, c.s.Revision, c.s.Groups = cmd.Config, c.index, groups
	c.reconcileHeldResources()
	c.limitPeakStandbys()
	c.refreshFenceDevices()
	c.reconcilePowerCuts(&was)
	c.reconcileAlerts(&was)
}

// inheritLastEpoch gives an unowned group the latest epoch of the groups that had its promotable resources until now. The
// reports of replicas are dated by that epoch (Copy.After). If it returned to 0 with a renaming, the oldest reports would
// count as current.
func (cmd ConfigSet) inheritLastEpoch(c applyContext, g *Group) {
	gc := cmd.Config.Group(g.Name)
	if !c.has(ruleEpochFollowsReplica) || gc == nil || g.Epoch != 0 {
		return
	}
	for i := range gc.Resources {
		if r := &gc.Resources[i]; r.Copies == Promoted {
			if previous := c.s.Group(c.s.GroupOf(r.ID)); previous != nil {
				g.LastEpoch = max(g.LastEpoch, previous.LastEpoch)
			}
		}
	}
}

// pinRunningGroup directs an unowned group to the node on which it already runs. This happens in the entry that
// introduces the group, so that no grant can precede it.
func (cmd ConfigSet) pinRunningGroup(c applyContext, g *Group) {
	to, gc := cmd.Running[g.Name], cmd.Config.Group(g.Name)
	if c.has(ruleAdoptRunningGroup) && g.Epoch == 0 && gc != nil && slices.Contains(gc.Nodes, to) && cmd.Config.StartDisabledBy(g.Name) == "" {
		g.MoveTo, g.MoveTerm, g.Why = to, OverrideExpiry{}, reason.New(reason.RanAlready, "node", string(to))
	}
}

// applyStartSetting stops a group when 'start: false' begins to apply to it, and allows it to run when the
// setting no longer does. An operator's stop outlasts the setting, so that restoring an earlier configuration
// does not start a group that was stopped at that time.
func (cmd ConfigSet) applyStartSetting(c applyContext, g *Group) {
	switch was, is := c.s.Config.StartDisabledBy(g.Name) != "", cmd.Config.StartDisabledBy(g.Name) != ""; {
	case is && !was && g.Stopped:
		g.StoppedBy = cmp.Or(g.StoppedBy, "an operator") // A stop from before format 8 has no operator name.
	case is && !was:
		g.setStopped(true)
	case was && !is && g.StoppedBy == "":
		g.setStopped(false)
	}
}

func (cmd ConfigSet) describe() string { return "configuration by " + cmd.Operator }

func (cmd ConfigSet) event(s *State, index uint64) Event {
	text := fmt.Sprintf("configuration revision %d set by %s", index, cmd.Operator)
	if p := s.Confirmation; p != nil {
		text += fmt.Sprintf("; it is rolled back to %s unless it is confirmed within %v", p.DescribeTarget(), p.Within)
	}
	return Event{Kind: "config", Text: text}
}
