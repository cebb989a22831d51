package status

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
)

// newBrief returns the short, human-readable form of a status, in which each cause and each action appears only
// once.
func newBrief(troubles []control.Trouble, conditions []timedCondition, p *control.Promise) *control.Brief {
	var seen reason.Seen
	out := &control.Brief{Troubles: dedupeTroubles(&seen, troubles)}
	out.Conditions = dedupeConditions(&seen, conditions, troubles)
	if p != nil {
		out.Survives = seen.OmitDetails(p.Text)
	}
	return out
}

// dedupeTroubles returns a copy of list in which each trouble omits the details and the action of earlier
// troubles.
func dedupeTroubles(seen *reason.Seen, list []control.Trouble) []control.Trouble {
	list = slices.Clone(list)
	var given reason.Remedy
	for i, t := range list {
		for _, c := range t.Problem.Causes {
			if seen.HasDetail(c) {
				list[i].Text = c.OmitDetail(list[i].Text)
			}
		}
		if given.Includes(t.Problem.Remedy) {
			list[i].Action = ""
		}
		*seen, given = append(*seen, t.Problem.Causes...), append(given, t.Problem.Remedy...)
		list[i].Problem = nil // The full list has it.
	}
	return list
}

// dedupeConditions returns one condition per cause, omitting those whose cause the troubles have already named.
// The first condition is always kept, because it carries the code and the age of the worst fault.
func dedupeConditions(seen *reason.Seen, list []timedCondition, troubles []control.Trouble) []control.Condition {
	isDown := func(subject string) bool {
		return slices.ContainsFunc(troubles, func(t control.Trouble) bool {
			return t.State == control.TroubleDown && slices.Contains(t.Groups, subject)
		})
	}
	out, inTroubles := []control.Condition{}, *seen
	for i, c := range mergeByCause(list) {
		cause := c.Reason.Cause()
		repeatsDetail := slices.ContainsFunc(inTroubles, func(o reason.Cause) bool {
			isSameSubject := o.Get("node") == cause.Get("node") && o.Get("group") == cause.Get("group")
			return isSameSubject && reason.Seen{o}.HasDetail(cause) || o.Quotes(cause)
		})
		if i > 0 && c.Reason.Code != reason.SecondCopy && (isDown(c.Subject) || repeatsDetail) {
			continue
		}
		x := c.render()
		p := x.Problem
		p.Causes, p.Remedy = seen.Shorten(p.Causes), c.remedy()
		if len(troubles) > 0 && slices.Equal(troubles[0].Problem.Remedy, p.Remedy) {
			p.Remedy = nil // It is shown with the trouble, which comes first.
		}
		x.Text, x.Action = reason.Sentence(p.Causes), p.Remedy.String()
		out = append(out, x)
	}
	return out
}

// mergedCondition represents several conditions that differ only in the names of nodes, devices or links.
type mergedCondition struct {
	timedCondition
	// the reason of the first condition, before merging
	first      reason.Reason
	otherNodes []string // the other nodes to which the condition applies
}

// nameArgs lists the reason arguments in which conditions with the same cause may differ.
var nameArgs = []string{"node", "device", "executor", "interface", "self", "to", "address", "by"}

// mergeByCause merges conditions that have the same cause. Their differing names become comma-separated lists.
func mergeByCause(list []timedCondition) []mergedCondition {
	var out []mergedCondition
	for _, c := range list {
		i := slices.IndexFunc(out, func(o mergedCondition) bool { return hasSameCause(o.first, c.Reason) })
		if i < 0 {
			out = append(out, mergedCondition{timedCondition: c, first: c.Reason})
			continue
		}
		o := &out[i]
		o.Reason.Args = slices.Clone(o.Reason.Args)
		for j, a := range c.Reason.Args {
			if v := strings.Split(o.Reason.Args[j].Value, ", "); slices.Contains(nameArgs, a.Key) && !slices.Contains(v, a.Value) {
				o.Reason.Args[j].Value = strings.Join(append(v, a.Value), ", ")
			}
		}
		if a := c.Reason.Get("node"); a != o.first.Get("node") && !slices.Contains(o.otherNodes, a) {
			o.otherNodes = append(o.otherNodes, a)
		}
	}
	return out
}

// hasSameCause reports whether a and b have the same code and the same stated cause, ignoring names and
// numbers.
func hasSameCause(a, b reason.Reason) bool {
	return a.Code == b.Code && a.Get("why") != "" && slices.EqualFunc(a.Args, b.Args, func(x, y reason.Arg) bool {
		return x.Key == y.Key && (slices.Contains(nameArgs, x.Key) || slices.Contains(volatileArgs, x.Key) && x.Key != "why" ||
			reason.MaskNumbers(x.Value) == reason.MaskNumbers(y.Value))
	})
}

// remedy returns the advice for all the conditions. A command accepts only one name, so it is given for the first
// node and the other nodes are listed after it.
func (a mergedCondition) remedy() reason.Remedy {
	one, all := a.first.Remedy(), a.Reason.Remedy()
	if len(a.otherNodes) == 0 || slices.Equal(one, all) {
		return all
	}
	return append(one, reason.Do("do the same for "+strings.Join(a.otherNodes, ", ")))
}
