package state

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// Limits of ConfigSet.ConfirmWithin.
const (
	MinConfirmWithin = 10 * time.Second
	MaxConfirmWithin = 24 * time.Hour
)

// PendingConfirmation records that the current configuration is rolled back unless an operator confirms it in time. It
// is never modified in place.
type PendingConfirmation struct {
	// Revision is the unconfirmed revision, which is always the current one. Operator names who applied it.
	Revision uint64 `json:"revision"`
	Operator string `json:"operator,omitempty"`
	// Within is the time that the operator has to confirm the revision.
	Within time.Duration `json:"within"`
	// Elapsed is how much of Within had certainly passed before the entry with index Entry was applied. That
	// entry is the ConfigSet or the latest ConfigWait. A leader measures the rest on its own clock.
	Elapsed time.Duration `json:"elapsed,omitempty"`
	Entry   uint64        `json:"entry"`
	// Previous is the last confirmed configuration, which a rollback restores, and PreviousRevision is its
	// revision. If there is none, PreviousRevision is 0, and Previous is the first configuration without its
	// groups and its source text.
	Previous         Config `json:"previous"`
	PreviousRevision uint64 `json:"previous_revision,omitempty"`
}

// DescribeTarget returns a noun phrase for the configuration that a rollback restores.
func (p *PendingConfirmation) DescribeTarget() string {
	return describeRollbackTarget(p.PreviousRevision)
}

func describeRollbackTarget(revision uint64) string {
	if revision == 0 {
		return "a configuration without groups"
	}
	return "revision " + itoa(revision)
}

// RollbackRecord describes the rollback of an unconfirmed revision.
type RollbackRecord struct {
	// Entry is the log index of the rollback, and thus the revision that it created. At is the proposer's
	// wall-clock time in Unix milliseconds, for display only.
	Entry uint64 `json:"entry"`
	At    int64  `json:"at"`
	// Revision is the unconfirmed revision, and Within is the time that was allowed for its confirmation. To is
	// the revision that was restored, or 0 if there was none.
	Revision uint64        `json:"revision"`
	Within   time.Duration `json:"within"`
	To       uint64        `json:"to,omitempty"`
	// Automatic is set if the time ran out, and not set if an operator rolled back earlier.
	Automatic bool `json:"automatic,omitempty"`
}

// Reason returns the reason that describes an automatic rollback.
func (r RollbackRecord) Reason() reason.Reason {
	return reason.New(reason.ConfigRolledBack, "revision", itoa(r.Revision), "within", r.Within.String(), "target", describeRollbackTarget(r.To))
}

// ReplacesConfig reports whether cmd replaces the cluster configuration if it is applied.
func ReplacesConfig(cmd Command) bool {
	switch cmd.(type) {
	case ConfigSet, ConfigRollback:
		return true
	}
	return false
}

// updateConfirmation begins, replaces or ends a pending confirmation before the configuration of cmd is
// installed. It refuses a change without a time limit while another one is unconfirmed, because that change would
// confirm it implicitly.
func (cmd ConfigSet) updateConfirmation(c applyContext) Result {
	was := c.s.Confirmation
	switch {
	case cmd.ConfirmWithin == 0 && was == nil:
		return Result{}
	case cmd.ConfirmWithin == 0 && cmd.Config.Source == was.Previous.Source:
		c.recordRollback(false)
		return Result{}
	case cmd.ConfirmWithin == 0:
		return refuse(reason.RefusedUnconfirmed, "revision", itoa(was.Revision), "operator", was.Operator)
	case cmd.ConfirmWithin < MinConfirmWithin || cmd.ConfirmWithin > MaxConfirmWithin:
		return refuse(reason.RefusedConfig, "why", fmt.Sprintf("the time for the confirmation must be %v to %v", MinConfirmWithin, MaxConfirmWithin))
	}
	p := &PendingConfirmation{Revision: c.index, Operator: clip(cmd.Operator), Within: cmd.ConfirmWithin, Entry: c.index}
	p.Previous, p.PreviousRevision = c.s.RollbackTarget(&cmd.Config)
	if why := c.s.whyIrreversible(&p.Previous, &cmd.Config); why != "" {
		return refuse(reason.RefusedIrreversible, "why", clip(why))
	}
	c.s.Confirmation = p
	return Result{}
}

// RollbackTarget returns the configuration that a rollback would restore if next were applied now and not
// confirmed, and the revision of that configuration.
//
// The first configuration is rolled back only to the extent that its groups are removed. Its timing, watchdogs and
// fence devices must remain, because they protect the groups until they have stopped.
func (s *State) RollbackTarget(next *Config) (Config, uint64) {
	switch {
	case s.Confirmation != nil:
		return s.Confirmation.Previous, s.Confirmation.PreviousRevision
	case s.Revision != 0:
		return s.Config, s.Revision
	}
	empty := *next
	empty.Groups, empty.Source = nil, ""
	empty.Alerts = cloneWithout(next.Alerts, func(t AlertTarget) bool { return len(t.Groups) > 0 })
	return empty, 0
}

// whyIrreversible explains why installing next and then previous would not be safe without an operator, or returns "".
// Installing next can discard parts of the state that previous does not restore.
func (s *State) whyIrreversible(previous, next *Config) string {
	if err := CheckConfig(previous); err != nil {
		return "the previous configuration is no longer valid: " + err.Error()
	}
	for i := range previous.Groups {
		old := &previous.Groups[i]
		for _, r := range old.Resources {
			keeps := func(g GroupConfig) bool { return hasPromotable(g.Resources, r.ID) }
			if r.Copies == Promoted && !slices.ContainsFunc(next.Groups, keeps) {
				return fmt.Sprintf("the change removes %s, so picket would no longer know which of its replicas are in sync", r.ID)
			}
		}
		if g := s.Group(old.Name); g != nil {
			if why := s.whyRestrictionIsLost(g, previous, next.Group(g.Name)); why != "" {
				return why
			}
		}
	}
	for i := range s.Fences {
		node := s.Fences[i].Target.Node
		was, is := previous.Node(node), next.Node(node)
		if s.Fences[i].IsOpen() && was != nil && is != nil && !slices.EqualFunc(was.Fence, is.Fence, sameDevice) {
			return fmt.Sprintf("%s is being fenced, and a rollback of its fence devices would discard the results of the fencing attempts", node)
		}
	}
	return ""
}

// whyRestrictionIsLost explains how changing the configuration of group g to next, which is nil if the group is
// removed, and then restoring previous would start the group where it must not run now. It returns "" if it would not.
func (s *State) whyRestrictionIsLost(g *Group, previous *Config, next *GroupConfig) string {
	if previous.StartDisabledBy(g.Name) != "" {
		return ""
	}
	stoppedByOperator := g.Stopped && (g.StoppedBy != "" || s.Config.StartDisabledBy(g.Name) == "")
	if next == nil && (stoppedByOperator || g.Unmanaged || g.Halted != "") {
		return fmt.Sprintf("the change removes group %s, which is stopped or unmanaged, and a rollback would start it", g.Name)
	}
	for _, b := range g.Bans {
		if slices.Contains(previous.Group(g.Name).Nodes, b.Node) && (next == nil || !slices.Contains(next.Nodes, b.Node)) {
			return fmt.Sprintf("the change ends the ban of group %s from %s, and a rollback would not restore the ban", g.Name, b.Node)
		}
	}
	return ""
}

// RollbackObstacle explains why the automatic rollback of the pending confirmation must wait, or returns "" if it
// need not.
func (s *State) RollbackObstacle() string {
	return cmp.Or(s.whyRollbackStrandsData(), s.whyRollbackStartsTwice())
}

// whyRollbackStartsTwice explains how the rollback could start a second instance, or returns "".
func (s *State) whyRollbackStartsTwice() string {
	return cmp.Or(s.WhyRestrictionEnds(&s.Confirmation.Previous), s.WhyFormerOwnerOverlaps(&s.Confirmation.Previous))
}

// whyRollbackStrandsData explains that only nodes which the previous configuration omits have in-sync replicas of a resource,
// so that the group would stop and could not start anywhere. It returns "" if that is not so.
func (s *State) whyRollbackStrandsData() string {
	for _, g := range s.Confirmation.Previous.Groups {
		listed := func(n ids.Node) bool { return slices.Contains(g.Nodes, n) }
		for _, r := range g.Resources {
			if x := s.Replica(r.ID); r.Copies == Promoted && x != nil && len(x.Complete) > 0 && !slices.ContainsFunc(x.Complete, listed) {
				return fmt.Sprintf("only %s has every write of %s, and group %s could no longer run there", JoinNodes(x.Complete), r.ID, g.Name)
			}
		}
	}
	return ""
}

// recordRollback ends the pending confirmation because the current entry restores the previous configuration.
func (c applyContext) recordRollback(automatic bool) {
	p := c.s.Confirmation
	c.s.RolledBack = RollbackRecord{Entry: c.index, At: c.at, Revision: p.Revision, Within: p.Within, To: p.PreviousRevision, Automatic: automatic}
	c.s.Confirmation = nil
}

// ConfirmRefusal returns the reason why the given revision cannot be confirmed because it is no longer the current
// one. It returns the zero Reason if it is the current one.
func (s *State) ConfirmRefusal(revision uint64) reason.Reason {
	switch r := s.RolledBack; {
	case revision == s.Revision:
		return reason.Reason{}
	case revision == r.Revision && r.Automatic:
		return reason.New(reason.RefusedRolledBack, "revision", itoa(revision), "why", "it was not confirmed within "+r.Within.String())
	case revision == r.Revision && r.Entry != 0:
		return reason.New(reason.RefusedRolledBack, "revision", itoa(revision), "why", "an operator requested that")
	}
	return reason.New(reason.RefusedRevision, "have", itoa(s.Revision), "want", itoa(revision))
}

// requireUnconfirmed refuses the command unless the given revision is waiting for its confirmation.
func (c applyContext) requireUnconfirmed(revision uint64) Result {
	if why := c.s.ConfirmRefusal(revision); !why.IsZero() {
		return Result{Refused: why}
	}
	if c.s.Confirmation == nil {
		return refuse(reason.RefusedUnknown, "what", "unconfirmed revision", "name", itoa(revision))
	}
	return Result{}
}

// checkConfirmation checks the invariants of the pending confirmation and of the record of the last rollback.
func checkConfirmation(s *State, violate func(rule, f string, a ...any)) {
	p := s.Confirmation
	if !s.Has(ruleAutomaticRollback) && (p != nil || s.RolledBack != RollbackRecord{}) {
		violate("format", "a confirmation of the configuration requires format 9")
	}
	if p == nil {
		return
	}
	if p.Revision != s.Revision || p.PreviousRevision >= p.Revision || p.Entry < p.Revision || p.Entry > s.Index {
		violate("confirmation", "revision %d is unconfirmed since entry %d, but the current revision is %d", p.Revision, p.Entry, s.Revision)
	}
	if p.Within < MinConfirmWithin || p.Within > MaxConfirmWithin || p.Elapsed < 0 || p.Elapsed > p.Within {
		violate("confirmation", "%v of %v have elapsed for revision %d", p.Elapsed, p.Within, p.Revision)
	}
}

// checkStepConfirmation checks that an unconfirmed revision ends only by its confirmation, by a rollback to the last
// confirmed configuration, or by another unconfirmed revision with the same target. An automatic rollback must not
// come early or follow a confirmation.
func checkStepConfirmation(old, new State, cmd Command) (v []Violation) {
	violate := func(f string, a ...any) { v = append(v, Violation{"confirmation", fmt.Sprintf(f, a...)}) }
	o, n := old.Confirmation, new.Confirmation
	replaced := new.Revision != old.Revision
	rollback, automatic := cmd.(ConfigRollback)
	confirm, confirms := cmd.(ConfigConfirm)
	switch {
	case replaced && automatic && (o == nil || rollback.Revision != o.Revision || rollback.Elapsed < o.Within):
		violate("revision %d is rolled back although it is confirmed or its time has not run out", old.Revision)
	case o == n:
	case o == nil:
		if old.Revision != 0 && (n.PreviousRevision != old.Revision || !reflect.DeepEqual(n.Previous, old.Config)) {
			violate("revision %d would not be rolled back to revision %d", n.Revision, old.Revision)
		}
	case n != nil:
		target := o.Previous
		if new.Has(RuleStandbyByDefault) && !old.Has(RuleStandbyByDefault) {
			target.migrateMayCommitAlone()
		}
		if n.PreviousRevision != o.PreviousRevision || !reflect.DeepEqual(n.Previous, target) {
			violate("%T changes the target of the rollback", cmd)
		}
		if !replaced && (n.Within != o.Within || n.Elapsed < o.Elapsed) {
			violate("%T changes the deadline of revision %d", cmd, o.Revision)
		}
	case replaced && (new.Config.Source != o.Previous.Source || automatic && !reflect.DeepEqual(new.Config, o.Previous)):
		violate("%T replaces the unconfirmed revision %d without restoring the previous configuration", cmd, o.Revision)
	case !replaced && (!confirms || confirm.Revision != o.Revision):
		violate("%T confirms revision %d", cmd, o.Revision)
	}
	return v
}
