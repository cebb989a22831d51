package status

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/cmd/picket/status/headline"
	"github.com/picket-ha/picket/consensus/reason"
)

// newBrief makes the short form of a status, for people.
func newBrief(troubles []control.Trouble, conditions []dated, p *control.Promise) *control.Brief {
	h := headline.Said{}
	out := &control.Brief{Troubles: briefTroubles(h, troubles)}
	out.Conditions = briefConditions(h, conditions, troubles)
	if p != nil {
		out.Survives, _ = h.Unsaid(p.Text)
		if strings.Count(out.Survives, "(") > strings.Count(out.Survives, ")") {
			out.Survives += ")"
		}
	}
	return out
}

// briefTroubles leaves out of each trouble what an earlier one has said.
func briefTroubles(h headline.Said, list []control.Trouble) []control.Trouble {
	list = slices.Clone(list)
	var actions []string
	for i := range list {
		list[i].Text, _ = h.Unsaid(list[i].Text)
		if slices.Contains(actions, list[i].Action) {
			list[i].Action = ""
		}
		actions = append(actions, list[i].Action)
	}
	return list
}

// briefConditions returns one condition for each cause, without those whose cause the troubles have named. The first
// condition always stays: it has the code and the age of the worst fault.
func briefConditions(h headline.Said, list []dated, troubles []control.Trouble) []control.Condition {
	down := func(subject string) bool {
		return slices.ContainsFunc(troubles, func(t control.Trouble) bool {
			return t.State == control.TroubleDown && slices.Contains(t.Groups, subject)
		})
	}
	out := []control.Condition{}
	for i, c := range joinAlike(list) {
		long := strings.Contains(c.Reason.Text(), ": ")
		text, fresh := h.Unsaid(c.Reason.Text())
		if i > 0 && c.Reason.Code != reason.SecondCopy && (down(c.Subject) || long && !fresh) {
			continue
		}
		x := c.render()
		x.Text, x.Action = text, c.action()
		if len(troubles) > 0 && troubles[0].Action == x.Action {
			x.Action = "" // it is shown with the service, which comes first
		}
		out = append(out, x)
	}
	return out
}

// jointCondition stands for several conditions that differ only in names.
type jointCondition struct {
	dated
	first reason.Reason
	more  []string // the other nodes for which it holds
}

// nameArgs are the arguments in which conditions with one cause may differ.
var nameArgs = []string{"node", "device", "executor", "interface", "self", "to", "address", "by"}

// joinAlike joins conditions that have one cause.
func joinAlike(list []dated) []jointCondition {
	var out []jointCondition
	for _, c := range list {
		i := slices.IndexFunc(out, func(o jointCondition) bool { return sameCause(o.first, c.Reason) })
		if i < 0 {
			out = append(out, jointCondition{dated: c, first: c.Reason})
			continue
		}
		o := &out[i]
		o.Reason.Args = slices.Clone(o.Reason.Args)
		for j, a := range c.Reason.Args {
			if v := strings.Split(o.Reason.Args[j].Value, ", "); slices.Contains(nameArgs, a.Key) && !slices.Contains(v, a.Value) {
				o.Reason.Args[j].Value = strings.Join(append(v, a.Value), ", ")
			}
		}
		if a := c.Reason.Get("node"); a != o.first.Get("node") && !slices.Contains(o.more, a) {
			o.more = append(o.more, a)
		}
	}
	return out
}

func sameCause(a, b reason.Reason) bool {
	return a.Code == b.Code && a.Get("why") != "" && slices.EqualFunc(a.Args, b.Args, func(x, y reason.Arg) bool {
		return x.Key == y.Key && (slices.Contains(nameArgs, x.Key) || slices.Contains(changingArgs, x.Key) && x.Key != "why" ||
			headline.Gist(x.Value) == headline.Gist(y.Value))
	})
}

// action is what to do. A command takes one name: it is given for the first node, and the others are listed.
func (a jointCondition) action() string {
	if len(a.more) == 0 || a.first.Action() == a.Reason.Action() {
		return a.Reason.Action()
	}
	if one := a.first.Action(); strings.Contains(one, "picket ") {
		return one + "; do the same for " + strings.Join(a.more, ", ")
	}
	return a.Reason.Action()
}
