package status

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/cmd/picket/status/headline"
	"github.com/picket-ha/picket/consensus/reason"
)

// newBrief returns the short, human-readable form of a status, in which each cause and each action appears only
// once.
func newBrief(troubles []control.Trouble, conditions []timedCondition, p *control.Promise) *control.Brief {
	seen := headline.SeenClauses{}
	out := &control.Brief{Troubles: dedupeTroubles(seen, troubles)}
	out.Conditions = dedupeConditions(seen, conditions, troubles)
	if p != nil {
		out.Survives, _ = seen.DropSeen(p.Text)
		if strings.Count(out.Survives, "(") > strings.Count(out.Survives, ")") {
			out.Survives += ")"
		}
	}
	return out
}

// dedupeTroubles returns a copy of list in which each trouble omits the clauses and the action of earlier
// troubles.
func dedupeTroubles(seen headline.SeenClauses, list []control.Trouble) []control.Trouble {
	list = slices.Clone(list)
	var actions []string
	for i := range list {
		list[i].Text, _ = seen.DropSeen(list[i].Text)
		if slices.Contains(actions, list[i].Action) {
			list[i].Action = ""
		}
		actions = append(actions, list[i].Action)
	}
	return list
}

// dedupeConditions returns one condition per cause, omitting those whose cause the troubles have already named.
// The first condition is always kept, because it carries the code and the age of the worst fault.
func dedupeConditions(seen headline.SeenClauses, list []timedCondition, troubles []control.Trouble) []control.Condition {
	isDown := func(subject string) bool {
		return slices.ContainsFunc(troubles, func(t control.Trouble) bool {
			return t.State == control.TroubleDown && slices.Contains(t.Groups, subject)
		})
	}
	out := []control.Condition{}
	for i, c := range mergeByCause(list) {
		hasCause := strings.Contains(c.Reason.Text(), ": ")
		text, hasNewClause := seen.DropSeen(c.Reason.Text())
		if i > 0 && c.Reason.Code != reason.SecondCopy && (isDown(c.Subject) || hasCause && !hasNewClause) {
			continue
		}
		x := c.render()
		x.Text, x.Action = text, c.action()
		if len(troubles) > 0 && troubles[0].Action == x.Action {
			x.Action = "" // The action is shown with the trouble, which comes first.
		}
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
			headline.MaskNumbersAndNames(x.Value) == headline.MaskNumbersAndNames(y.Value))
	})
}

// action returns the recommended action. A command accepts only one name, so the command is given for the first
// node and the other nodes are listed after it.
func (a mergedCondition) action() string {
	if len(a.otherNodes) == 0 || a.first.Advice() == a.Reason.Advice() {
		return a.Reason.Advice()
	}
	if one := a.first.Advice(); strings.Contains(one, "picket ") {
		return one + "; do the same for " + strings.Join(a.otherNodes, ", ")
	}
	return a.Reason.Advice()
}
